/**
 * A *trial* executes one batch above the proven history (decision 021). It is needed in the rare case that all proven
 * batches are executed and the missing roots belong to the next instance, whose batch cannot be proven yet.
 * 1. A member that signed such a root is asked for the batch of that instance.
 * 2. The batch is executed on the staged state, the root is computed, and the batch is undone.
 * 3. The roots are compared.
 *
 * Invariants
 * 1. One batch is tried at a time, and each member can provide only one.
 * 2. A batch is tried only if it continues the history of the state and its timestamp does not decrease. So the same
 *    root at a correct member confirms both the batch and the state.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { assert, decoded, isRejection } from "../../protocol/base/errors.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { Progress } from "../../protocol/ordering/progress.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { AnswerTimeout } from "./answer-timeout.ts";
import type { Confirmers } from "./confirmers.ts";
import type { DonorSearch } from "./donor-search.ts";
import { HISTORY_ANSWER } from "./log-requests.ts";
import { type ProvenBatch, segmentOf, timestampMsOf } from "./segments.ts";
import type { TransferPort } from "./transfer-contract.ts";

/** Time without progress before the first trial. */
const FIRST_WAIT_US = 3_000_000;
/** The first limit on a member's silence. An answer that is arriving may take `ARRIVING_TIMES` as long. */
const FIRST_SILENCE_US = 1_000_000;
const ARRIVING_TIMES = 10;

export interface TrialOptions {
  readonly view: View;
  readonly crypto: Crypto;
  readonly port: TransferPort;
  readonly confirmers: Confirmers;
  readonly donors: Pick<DonorSearch, "forTrial">;
}

export class Trial {
  readonly #options: TrialOptions;
  /** The end of the proven history, above which the trial runs; 0 before the first. */
  #tryAfter = 0;
  /** Exponential backoff, so that a faulty member cannot monopolize the trials. */
  #waitUs = FIRST_WAIT_US;
  #asked: { readonly member: ReplicaId; readonly instance: number; readonly timeout: AnswerTimeout } | null = null;
  /** Members that did not answer. They are retried after all others have failed too. */
  readonly #silent = new Set<ReplicaId>();
  /** Doubles whenever all members have failed, so that any link suffices in the end. */
  #silenceUs = FIRST_SILENCE_US;
  /** The member whose batch is being executed. */
  #trying: ReplicaId | null = null;
  /**
   * The instance of a trial whose root matched, or 0. The state is known to be correct once that instance is decided
   * and executed.
   */
  settledFrom = 0;

  constructor(options: TrialOptions) {
    this.#options = options;
  }

  /**
   * Prepares a trial above `end`, where the proven history ends. `executed` is the state's last instance, `progressUs`
   * the time of the last progress. Returns the instance up to which the log must be executed first, or null.
   */
  advance({ executed, end, progressUs }: { executed: number; end: number; progressUs: number }): number | null {
    if (executed < this.#tryAfter) return this.#tryAfter;
    const { donors, confirmers } = this.#options;
    const members = donors.forTrial(confirmers.at(end + 1));
    if (members.length === 0) return null;
    // A trial costs a load and a root computation, so the proof of the batch first gets some time to arrive.
    if (this.#tryAfter === end) this.#ask(members, end + 1);
    else if (this.#options.port.nowUs() - progressUs >= this.#waitUs) {
      this.#tryAfter = end;
      this.#waitUs *= 2;
    }
    return null;
  }

  #ask(members: readonly ReplicaId[], instance: number): void {
    const { port, view } = this.#options;
    if (this.#asked && this.#asked.instance === instance && this.#inTime(this.#asked.timeout)) return;
    if (this.#asked) this.#silent.add(this.#asked.member);
    if (members.every((id) => this.#silent.has(id))) {
      this.#silent.clear();
      this.#silenceUs *= 2;
    }
    const member = members.find((id) => !this.#silent.has(id));
    this.#asked = null;
    if (member === undefined) return;
    this.#asked = { member, instance, timeout: new AnswerTimeout(port, HISTORY_ANSWER) };
    port.send(member, { type: "FETCH_HISTORY", view: view.id, regency: 0, from: instance, to: instance });
  }

  #inTime({ silentUs, waitedUs }: AnswerTimeout): boolean {
    return silentUs < this.#silenceUs && waitedUs < ARRIVING_TIMES * this.#silenceUs;
  }

  onProgress(from: ReplicaId, progress: Progress): void {
    if (this.#asked?.member === from) this.#asked.timeout.onProgress(progress);
  }

  /** Whether this answers the last request and begins directly after `place`. */
  awaits(from: ReplicaId, message: MessageOf<"HISTORY">, place: Position): boolean {
    const asked = this.#asked;
    const answers = asked?.member === from && asked.instance === message.from && message.from === place.instance + 1;
    // An empty answer has nothing to try. The request then times out, and another member is asked.
    return answers && message.batches.length > 0;
  }

  /**
   * Call with an answer that `awaits` accepted. Returns the batch to try, or null if it does not continue the state.
   */
  begin(from: ReplicaId, message: MessageOf<"HISTORY">, place: Position): ProvenBatch | null {
    const { crypto, view, confirmers } = this.#options;
    this.#asked = null;
    assert(message.from === place.instance + 1, "a trial continues the state");
    const segment = segmentOf(crypto, view, { ...message, batches: message.batches.slice(0, 1) });
    const batch = segment.batches[0] as ProvenBatch;
    const timestampMs = decoded(() => timestampMsOf(batch));
    const inOrder = !isRejection(timestampMs) && timestampMs >= place.timestampMs;
    if (segment.previous === place.digest && inOrder) {
      this.#trying = from;
      return batch;
    }
    confirmers.contradicted(from, message.from);
    return null;
  }

  /** `root` is null if the batch cannot be executed. */
  tried(instance: number, root: Digest | null): void {
    const { confirmers } = this.#options;
    const member = this.#trying;
    this.#trying = null;
    // `excuse` has ended this trial, so its result counts for neither side.
    if (member === null) return;
    if (root === null) confirmers.contradicted(member, instance);
    else if (confirmers.tried(member, instance, root)) this.settledFrom = instance;
  }

  /** Ends the trial of a batch that this release cannot judge. Returns the member that supplied it. */
  excuse(): ReplicaId {
    const member = this.#trying;
    assert(member !== null, "only a running trial has a result");
    this.#trying = null;
    this.#options.confirmers.excuse(member);
    return member;
  }
}
