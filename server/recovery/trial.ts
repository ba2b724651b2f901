/**
 * A *trial* executes one batch above the proven history (decision 021). It is needed in the rare case that all proven
 * batches are executed and the missing roots belong to the next instance, whose batch cannot be proven yet.
 * 1. Each member that signed such a root is asked for the batch of that instance. That begins its *turn*.
 * 2. The batch is executed on the staged state, the root is computed, and the batch is undone.
 * 3. The roots are compared.
 *
 * Invariants
 * 1. One batch is tried at a time, and each member can provide only one.
 * 2. A batch is tried only if it continues the history of the state and its timestamp does not decrease. So the same
 *    root at a correct member confirms both the batch and the state.
 * 3. No turn waits for another member's, except that of a suspect. Nobody's claims or bytes end or delay it.
 * 4. A turn has a time limit, which only tells the attempt that it may end. A later answer is still tried.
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
import { TRICKLE_PERIODS } from "./patience.ts";
import { type ProvenBatch, segmentOf, timestampMsOf } from "./segments.ts";
import type { TransferPort } from "./transfer-contract.ts";

/** A signer is asked after this much silence, so not while it sends the batch as log. The pause doubles each time. */
const PAUSE_US = { first: 1_000_000, most: 16_000_000 };
/** A trial costs a load and a root computation, so a proof that came with the batch gets this long to be verified. */
const PROOF_WAIT_US = 200_000;

export interface TrialOptions {
  readonly view: View;
  readonly crypto: Crypto;
  readonly port: TransferPort;
  readonly confirmers: Confirmers;
  readonly donors: Pick<DonorSearch, "forTrial">;
  /** The longest silence in a turn. An answer that is arriving may take `TRICKLE_PERIODS` times as long. */
  readonly silenceUs: () => number;
}

interface Turn {
  readonly instance: number;
  readonly timeout: AnswerTimeout;
  askedUs: number;
  pauseUs: number;
  answer: { readonly message: MessageOf<"HISTORY">; readonly atUs: number } | null;
}

export class Trial {
  readonly #options: TrialOptions;
  readonly #turns = new Map<ReplicaId, Turn>();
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

  /** The signers of a root at this instance that have not had their turn yet. */
  waitingAt(instance: number): ReplicaId[] {
    const silenceUs = this.#options.silenceUs();
    return this.#options.confirmers.at(instance).filter((member) => {
      const turn = this.#turns.get(member);
      if (!turn || turn.answer) return true;
      return turn.timeout.silentUs < silenceUs && turn.timeout.waitedUs < TRICKLE_PERIODS * silenceUs;
    });
  }

  /** Call while the state is stuck at `place`. Begins the turns, and returns the next batch to try with its sender. */
  advance(place: Position): { readonly batch: ProvenBatch; readonly confirmer: ReplicaId } | null {
    const { donors, confirmers, port } = this.#options;
    const instance = place.instance + 1;
    const nowUs = port.nowUs();
    for (const member of donors.forTrial(this.waitingAt(instance))) {
      if (this.#turns.has(member)) continue;
      const timeout = new AnswerTimeout(port, HISTORY_ANSWER);
      this.#turns.set(member, { instance, timeout, askedUs: nowUs, pauseUs: PAUSE_US.first, answer: null });
    }
    for (const confirmer of confirmers.at(instance)) {
      const turn = this.#turns.get(confirmer);
      if (!turn?.answer || nowUs - turn.answer.atUs < PROOF_WAIT_US) continue;
      const batch = this.#begin(confirmer, turn.answer.message, place);
      if (batch) return { batch, confirmer };
    }
    return null;
  }

  /** Sends the requests that are due. Call also while a batch is tried, because the other turns go on meanwhile. */
  ask(instance: number): void {
    const { port, view, confirmers } = this.#options;
    for (const [member, turn] of this.#turns) {
      if (turn.instance !== instance || !confirmers.at(instance).includes(member)) this.#turns.delete(member);
      else if (!turn.answer && Math.min(port.nowUs() - turn.askedUs, turn.timeout.silentUs) >= turn.pauseUs) {
        turn.askedUs = port.nowUs();
        turn.pauseUs = Math.min(2 * turn.pauseUs, PAUSE_US.most);
        turn.timeout.forgetBytes();
        port.send(member, { type: "FETCH_HISTORY", view: view.id, regency: 0, from: instance, to: instance });
      }
    }
  }

  onProgress(from: ReplicaId, progress: Progress): void {
    this.#turns.get(from)?.timeout.onProgress(progress);
  }

  /** An empty answer does not end the turn: a member with a fetched state may still get its last batch. */
  onHistory(from: ReplicaId, message: MessageOf<"HISTORY">): void {
    const turn = this.#turns.get(from);
    if (turn?.instance !== message.from || message.batches.length === 0) return;
    turn.answer ??= { message: { ...message, batches: message.batches.slice(0, 1) }, atUs: this.#options.port.nowUs() };
  }

  /** Null if the batch does not continue the state, which counts as a mismatch. */
  #begin(from: ReplicaId, message: MessageOf<"HISTORY">, place: Position): ProvenBatch | null {
    const { crypto, view, confirmers } = this.#options;
    assert(message.from === place.instance + 1, "a trial continues the state");
    const segment = segmentOf(crypto, view, message);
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
