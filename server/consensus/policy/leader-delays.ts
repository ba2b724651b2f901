/**
 * Measures how long requests waited for the leader, and which part of that time is not its fault. suspicion/ judges the
 * figures.
 */

import type { Batch } from "../../../protocol/ordering/batch.ts";
import { leaderOf } from "../../../protocol/ordering/view.ts";
import type { Chain } from "../agreement/chain.ts";
import type { BatchProposal, RunningInstance } from "../agreement/running-instance.ts";
import { overlapUs } from "../deadlines/period.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { LedInstance, Listener } from "../state/listener.ts";
import { roundTripUs, transferOf } from "../state/measurements.ts";
import type { Suspicion } from "../suspicion/suspicion.ts";

export class LeaderDelays implements Listener {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #chain: Chain;
  readonly #suspicion: Suspicion;

  constructor(context: CoreContext, queue: RequestQueue, chain: Chain, suspicion: Suspicion) {
    this.#context = context;
    this.#queue = queue;
    this.#chain = chain;
    this.#suspicion = suspicion;
  }

  onProposal({ candidate }: BatchProposal): void {
    const { nowUs, executionUs, allowance } = this.#context;
    const { running, previous } = this.#chain;
    running.round.executionUs = executionUs;
    const waitingSinceUs = this.#waitingSinceUs(candidate.batch.requests, nowUs, running.sinceUs);
    // In crash mode no leader delays on purpose, and followers decide a round trip before it can propose again.
    if (waitingSinceUs === null || this.#context.view.mode !== "bft") return;
    const sinceUs = Math.max(waitingSinceUs, running.sinceUs) + running.round.executionUs;
    // The last instance's votes show how long messages take, the PROPOSE too.
    const votingUs = running.sinceUs - (previous?.round.proposal?.sinceUs ?? running.sinceUs);
    const excusedUs =
      overlapUs(transferOf(this.#context, running), sinceUs, nowUs) + Math.max(votingUs, allowance.diskUs(nowUs));
    this.#suspicion.proposedAfter(Math.max(0, nowUs - sinceUs - excusedUs));
  }

  onNextInstance(decided: RunningInstance, batch: Batch): void {
    const led = this.#measureInstance(decided, batch);
    this.#context.tell((part) => part.onDecided?.(led, batch));
    if (leaderOf(this.#context.view, this.#chain.running.round.regency, batch.instance) !== this.#chain.leader)
      this.#context.tell((part) => part.onHandedOver?.());
  }

  #waitingSinceUs(
    requests: Batch["requests"],
    proposedUs: number,
    idleSinceUs: number,
    isDecided = false,
  ): number | null {
    const doubtUs = this.#context.requestTimeoutUs * TIMES_T.doubt;
    const { fetchUs, backloggedUntilUs } = this.#context;
    const sinceUs = this.#queue.waitingSinceUs(
      requests,
      { nowUs: proposedUs, doubtUs, fetchUs, isDecided },
      idleSinceUs,
    );
    return sinceUs === null ? null : Math.max(sinceUs, Math.min(proposedUs, backloggedUntilUs));
  }

  #measureInstance(decided: RunningInstance, { requests }: Batch): LedInstance | null {
    const { round, sinceUs, instance } = decided;
    const { proposal, regency, executionUs } = round;
    if (!proposal?.message || proposal.candidate.batch.instance !== instance) return null;
    const waitingUs = this.#waitingSinceUs(requests, proposal.sinceUs, sinceUs, true);
    return {
      leader: leaderOf(this.#context.view, regency, instance),
      startedUs: waitingUs === null ? null : Math.max(waitingUs, sinceUs) + executionUs,
      requests: requests.length,
      bytes: proposal.candidate.bytes.length,
      transferUs: overlapUs(transferOf(this.#context, decided), 0, this.#context.nowUs),
      diskUs: this.#context.allowance.diskUs(this.#context.nowUs),
      roundTripUs: () => roundTripUs(this.#context),
    };
  }
}
