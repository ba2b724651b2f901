/**
 * Handles a rare case of a transfer: it executes one batch above the proven history (decision 021). This is necessary if all proven
 * batches are executed, and the roots that are still needed belong to the next instance. Nobody can prove the batch of that instance yet.
 * The steps:
 *  1. A member that signed such a root is asked for the batch of that instance.
 *  2. The batch is executed on the staged state, the root is computed, and the batch is undone.
 *  3. The roots are compared.
 *
 * Invariants
 *  1. Only one batch is tried at a time, and each member can provide only one batch for a trial.
 *  2. A batch is tried only if it continues the history of the state, and if its time is not earlier than the time of the state. So if a
 *     correct member has the same root afterwards, this root confirms both the batch and the state.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { type ProvenBatch, segmentOf, timestampMsOf } from "./segments.ts";
import type { TransferPort } from "./transfer-contract.ts";
import type { Witnesses } from "./witnesses.ts";

const REQUEST_TIMEOUT_US = 1_000_000;
/** The first trial begins only after there was no progress for this long. */
const PATIENCE_US = 3_000_000;

export interface TrialOptions {
  readonly view: View;
  readonly crypto: Crypto;
  readonly port: TransferPort;
  readonly witnesses: Witnesses;
}

export class Trial {
  readonly #options: TrialOptions;
  /** The last instance of the proven history. A trial executes the batch directly above it. 0 if no trial has begun. */
  #tryAfter = 0;
  /**
   * How long this replica waits before a trial. The waiting time doubles with each trial. Otherwise a lying member could cause one trial
   * after another, and the other members would have no time to answer.
   */
  #patienceUs = PATIENCE_US;
  #asked: { readonly member: ReplicaId; readonly instance: number; readonly untilUs: number } | null = null;
  /** Members that did not answer. They are asked again when all other members have not answered either. */
  readonly #silent = new Set<ReplicaId>();
  /** The member whose batch is being executed on the staged state now. */
  #trying: ReplicaId | null = null;
  /**
   * The instance of a trial whose root matched, or 0. Once this replica has executed the batch that is decided in this instance, the state
   * is certainly right.
   */
  settledFrom = 0;

  constructor(options: TrialOptions) {
    this.#options = options;
  }

  /**
   * Prepares a trial of the batch above `end`, where the proven history ends. `executed` is the last instance of the state, and there was
   * no progress since `progressUs`. Returns the instance up to which the log has to be executed first, or null.
   */
  advance({ executed, end, progressUs }: { executed: number; end: number; progressUs: number }): number | null {
    if (executed < this.#tryAfter) return this.#tryAfter;
    const members = this.#options.witnesses.at(end + 1);
    if (members.length === 0) return null;
    if (this.#tryAfter === end) this.#ask(members, end + 1);
    else if (this.#options.port.nowUs() - progressUs >= this.#patienceUs) {
      this.#tryAfter = end;
      this.#patienceUs *= 2;
    }
    return null;
  }

  /** Asks one of these members for the batch of the instance, and another one when no answer comes. */
  #ask(members: readonly ReplicaId[], instance: number): void {
    const { port, view } = this.#options;
    const nowUs = port.nowUs();
    if (this.#asked && this.#asked.instance === instance && nowUs < this.#asked.untilUs) return;
    if (this.#asked) this.#silent.add(this.#asked.member);
    if (members.every((id) => this.#silent.has(id))) this.#silent.clear();
    const member = members.find((id) => !this.#silent.has(id));
    this.#asked = null;
    if (member === undefined) return;
    this.#asked = { member, instance, untilUs: nowUs + REQUEST_TIMEOUT_US };
    port.send(member, { type: "FETCH_HISTORY", view: view.id, regency: 0, from: instance, to: instance });
  }

  /** Returns whether this message answers the last request, and begins with the instance after `place`. */
  awaits(from: ReplicaId, message: MessageOf<"HISTORY">, place: Position): boolean {
    const asked = this.#asked;
    const answers = asked?.member === from && asked.instance === message.from && message.from === place.instance + 1;
    return answers && message.batches.length > 0;
  }

  /** Takes an answer for which `awaits` returned true. Returns the batch to try, or null if it does not continue the state. */
  begin(from: ReplicaId, message: MessageOf<"HISTORY">, place: Position): ProvenBatch | null {
    const { crypto, view, witnesses } = this.#options;
    this.#asked = null;
    const segment = segmentOf(crypto, view, { ...message, batches: message.batches.slice(0, 1) });
    const batch = segment.batches[0] as ProvenBatch;
    const timestampMs = decoded(() => timestampMsOf(batch));
    const inOrder = !isRejection(timestampMs) && timestampMs >= place.timestampMs;
    if (segment.previous === place.digest && inOrder) {
      this.#trying = from;
      return batch;
    }
    witnesses.contradicted(from);
    return null;
  }

  /** Takes the root that the state would have after this instance. The root is null if the batch of that instance cannot be executed. */
  tried(instance: number, root: Digest | null): void {
    const { witnesses } = this.#options;
    const member = this.end();
    if (member === null) return;
    if (root === null) witnesses.contradicted(member);
    else if (witnesses.tried(member, instance, root)) this.settledFrom = instance;
  }

  /** Ends the trial. Returns the member whose batch was being tried, or null. */
  end(): ReplicaId | null {
    const member = this.#trying;
    this.#trying = null;
    return member;
  }
}
