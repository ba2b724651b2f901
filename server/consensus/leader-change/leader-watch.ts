/**
 * Requests a leader change when the acting leader fails, or when this replica is the acting leader and is shutting down
 * (protocol section 5, "Deadlines" and "Rotating leaders"). It collects the observations, and suspicion.ts evaluates
 * them.
 */

import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Ordering } from "../agreement/ordering.ts";
import type { Regency } from "../agreement/regency.ts";
import type { Synchronization } from "../agreement/synchronization.ts";
import { Backstop } from "../deadlines/backstop.ts";
import { cutOff, type Period } from "../deadlines/period.ts";
import type { Reason } from "../deadlines/reasons.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import type { Caution } from "../forwarding/caution.ts";
import type { Vouching } from "../forwarding/vouching.ts";
import type { WakeTime } from "../policy/wake-time.ts";
import { fetchTimeUs } from "../queue/confirmation.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { LedInstance, Listener } from "../state/listener.ts";
import { roundTripUs, transferOf } from "../state/measurements.ts";
import { Inclusion } from "../suspicion/inclusion.ts";
import type { Suspicion, Waiting } from "../suspicion/suspicion.ts";
import type { PreVote } from "./pre-vote.ts";

export interface Watched {
  readonly queue: RequestQueue;
  readonly regency: Regency;
  readonly ordering: Ordering;
  readonly synchronization: Synchronization;
  readonly preVote: PreVote;
  readonly vouching: Vouching;
  readonly caution: Caution;
  readonly forwarding: { completeScan(): boolean };
  readonly wakeTime: WakeTime;
  readonly catchUp: { readonly behind: boolean; readonly lags: boolean; readonly provable: number };
}

type RequestWaits = Pick<Waiting, "requestSinceUs" | "passedOver" | "backstopExpired" | "requestsFromUs">;

export class LeaderWatch implements Listener {
  readonly #context: CoreContext;
  readonly #suspicion: Suspicion;
  readonly #parts: Watched;
  readonly #backstop: Backstop;
  readonly #inclusion: Inclusion;
  #draining = false;
  #handovers = 0;
  /** The last check found a reason. */
  #suspects = false;
  /** The last check at which a decided batch awaited execution. */
  #executingUs = 0;

  constructor(context: CoreContext, suspicion: Suspicion, parts: Watched) {
    this.#context = context;
    this.#suspicion = suspicion;
    this.#parts = parts;
    const { requestTimeoutUs, arrivals, view } = context;
    this.#backstop = new Backstop({ requestTimeoutUs, usPerByte: arrivals.usPerByte }, view.f);
    this.#inclusion = new Inclusion({
      graceUs: requestTimeoutUs * TIMES_T.grace[view.faultModel],
      priorityBatch: { requestsMax: context.options.batchRequestsMax, bytesMax: context.priorityBytesMax },
      executionLagMax: context.options.executionLagMax,
    });
  }

  get handovers(): number {
    return this.#handovers;
  }

  // ---- requesting a leader change

  onTimers(): void {
    const { nowUs, allowance } = this.#context;
    const { ordering, synchronization, forwarding } = this.#parts;
    // An observer is not a member, and has no say in leader changes.
    if (this.#context.observes) return;
    // This replica must propose or send the SYNC, but may have done so before a restart, and must not contradict that.
    // Only it knows this, so it resigns instead of letting the others wait for a timeout.
    if (ordering.obstructs) synchronization.leaveRegency();
    allowance.tick(nowUs, { roundTripUs: roundTripUs(this.#context), wantsChange: this.#leaving });
    let reason = this.#findReason();
    // The leader rightly ignores a request that execution would refuse. A full scan is costly, so only a new suspicion
    // gets one.
    if (reason && !this.#suspects && forwarding.completeScan()) reason = this.#findReason();
    this.#suspects = reason !== null;
    if (reason) this.onLeaderFailed(reason);
  }

  #findReason(): Reason | null {
    const { nowUs, self } = this.#context;
    const { ordering, synchronization, vouching, wakeTime, catchUp } = this.#parts;
    const { acting } = ordering;
    // The backstop charges the acting leader also while this replica waits for a leader change.
    const requestWaits = this.#judgeRequests();
    if (this.#leaving) return null;
    if (ordering.chain.executedUpTo < ordering.chain.lastDecided.instance) this.#executingUs = nowUs;
    const unproven = ordering.unprovenClients.length > 0;
    return this.#suspicion.verdict({
      nowUs,
      synced: synchronization.delivered,
      acting,
      leading: acting === self,
      ...requestWaits,
      executingUntilUs: this.#executingUs,
      behind: catchUp.behind,
      // The others have decided this instance, so the delay is this replica's own.
      proposedSinceUs: catchUp.lags ? null : ordering.proposedSinceUs,
      // Do not blame the leader for unauthenticated requests while too few members answer ASKs.
      unprovenSinceUs: unproven && vouching.enoughAnswer ? ordering.proposedSinceUs : null,
      wantedSinceUs: wakeTime.lateSinceUs(),
      abstaining: ordering.permission.abstainingUntil > 0,
      // A proposal that is held for its requests has arrived, and needs no more time.
      transfer: unproven ? cutOff(this.#transfer, ordering.proposedSinceUs ?? nowUs) : this.#transfer,
      lagsBehindQuorum: synchronization.synchronizerLags,
    });
  }

  #judgeRequests(): RequestWaits {
    const { nowUs, requestTimeoutUs, fetchUs } = this.#context;
    const { queue, ordering, catchUp } = this.#parts;
    const confirmed = queue.confirmed();
    const { instance: decided } = ordering.chain.lastDecided;
    const allowanceUs = this.#context.allowance.forBackstopUs(nowUs);
    const situation = { nowUs, acting: ordering.acting, allowanceUs, decided, provable: catchUp.provable };
    const backstopExpired = this.#backstop.hasExpired(confirmed, situation);
    // The leader may have to fetch the other large requests first.
    const largestUs = confirmed.reduce((us, each) => Math.max(us, fetchTimeUs(each, fetchUs)), 0);
    const missed = this.#inclusion.isMissed(confirmed, { accounts: queue.urgentAccounts, fetchUs: largestUs });
    // A leader that failed recently is suspected without confirmation from others, so that it is replaced quickly.
    let requestSinceUs = this.#suspicion.isOnProbation(ordering.acting) ? queue.oldestReadyUs : null;
    let fetchedUs: number | null = null;
    for (const each of confirmed) {
      const spentUs = requestTimeoutUs * (TIMES_T.decision - TIMES_T.afterConfirmation);
      // The leader is known to have a request only from its confirmation, so some of the deadline must remain after
      // that.
      const sinceUs = Math.max(each.arrivedUs, each.sinceUs - spentUs, Math.min(nowUs, each.proposableUs));
      const readyUs =
        Math.max(sinceUs, ordering.chain.running.sinceUs) + (fetchTimeUs(each, fetchUs) > 0 ? largestUs : 0);
      requestSinceUs = Math.min(requestSinceUs ?? sinceUs, sinceUs);
      fetchedUs = Math.min(fetchedUs ?? readyUs, readyUs);
    }
    // A lagging replica cannot tell which requests still wait: the batches that it lacks may contain them.
    const requestsFromUs = catchUp.lags ? nowUs : (fetchedUs ?? 0);
    return { requestSinceUs, requestsFromUs, passedOver: missed && !catchUp.lags, backstopExpired };
  }

  /**
   * The time allowed for transferring a batch. After a leader change, this includes the synchronizer's fetch of the
   * SYNC's batch.
   */
  get #transfer(): Period | null {
    const { ordering, regency } = this.#parts;
    const { running, previous } = ordering.chain;
    const transfer = transferOf(this.#context, running);
    // Regency 0 has no SYNC, and later instances no longer wait for the SYNC's batch.
    if (running.instance > (regency.syncInstance ?? running.instance) + 1 || regency.number === 0) return transfer;
    // Nobody else sees the synchronizer's fetch. A SYNC carries one of the last two batches, so allow for the largest.
    const batches = [...running.candidates.values(), ...(previous?.candidates.values() ?? [])];
    const bytes = Math.max(0, ...batches.map((candidate) => candidate.bytes.length));
    return this.#context.allowance.transferAfterChange(transfer, bytes);
  }

  onLeaderFailed(reason: Reason): void {
    if (!this.#context.observes && !this.#leaving) this.#parts.preVote.suspect(reason);
  }

  get #leaving(): boolean {
    return this.#parts.synchronization.wanted > this.#parts.regency.number;
  }

  drain(): void {
    this.#draining = true;
    this.#resign();
  }

  #resign(): void {
    if (this.#parts.ordering.acting === this.#context.self) this.#parts.synchronization.leaveRegency();
  }

  // ---- observing leaders

  /** Delays measured while catching up say nothing about the leader. */
  onDecided(led: LedInstance | null): void {
    const { nowUs, allowance } = this.#context;
    allowance.decided(nowUs, this.#parts.ordering.chain.previous.round.proposal?.sinceUs ?? null);
    this.#inclusion.decided(nowUs);
    this.#suspicion.decided(nowUs, this.#parts.catchUp.behind ? null : led);
  }

  onHandedOver(): void {
    this.#inclusion.leaderChanged(this.#context.nowUs);
    this.#handovers++;
    this.#suspicion.handedOver(this.#context.nowUs);
    // A rotating leader's turn may begin while it shuts down. The others would then wait for a timeout.
    if (this.#draining) this.#resign();
  }

  /**
   * `failed` was the acting leader in the previous regency. It is not blamed if this leader change has just triggered
   * cautious mode.
   */
  onRegency(failed: ReplicaId): void {
    const { catchUp, caution, regency, ordering } = this.#parts;
    const { nowUs, allowance } = this.#context;
    allowance.regencyInstalled(nowUs);
    this.#inclusion.leaderChanged(nowUs);
    this.#suspicion.regencyInstalled(nowUs, catchUp.behind || caution.begins ? null : failed);
    this.#context.emit({ type: "regency", regency: regency.number, leader: ordering.chain.leader });
  }
}
