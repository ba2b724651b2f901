/**
 * Requests a leader change when the acting leader fails, or when this replica is the acting leader and is shutting down (protocol section
 * 5, "Timer" and "Rotating leaders"). It collects the observations, and suspicion.ts evaluates them.
 */

import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Caution } from "../forwarding/caution.ts";
import type { MissingRequests } from "../forwarding/missing-requests.ts";
import type { Vouching } from "../forwarding/vouching.ts";
import type { Ordering } from "../ordering/ordering.ts";
import type { WakeTime } from "../ordering/wake-time.ts";
import { costOf } from "../queue/client-queue.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import { congestedTransferOf, diskAllowanceUs, type Period } from "../state/allowance.ts";
import type { CoreContext } from "../state/context.ts";
import type { LedInstance, Listener } from "../state/listener.ts";
import type { Regency } from "../state/regency.ts";
import { Backlog } from "../suspicion/backlog.ts";
import type { Suspicion } from "../suspicion/suspicion.ts";
import type { PreVote } from "./pre-vote.ts";
import type { Synchronization } from "./synchronization.ts";

export interface Watched {
  readonly queue: RequestQueue;
  readonly regency: Regency;
  readonly ordering: Ordering;
  readonly synchronization: Synchronization;
  readonly preVote: PreVote;
  readonly vouching: Vouching;
  readonly missing: MissingRequests;
  readonly caution: Caution;
  readonly wakeTime: WakeTime;
  readonly catchUp: { readonly behind: boolean };
}

export class LeaderWatch implements Listener {
  readonly #context: CoreContext;
  readonly #suspicion: Suspicion;
  readonly #parts: Watched;
  readonly #backlog: Backlog;
  #regencySinceUs = 0;
  #draining = false;
  #handovers = 0;

  constructor(context: CoreContext, suspicion: Suspicion, parts: Watched) {
    this.#context = context;
    this.#suspicion = suspicion;
    this.#parts = parts;
    this.#backlog = new Backlog(context.options.requestTimeoutMs);
  }

  get handovers(): number {
    return this.#handovers;
  }

  // ---- requesting a leader change

  onTimers(): void {
    const { nowUs, view, self } = this.#context;
    const { queue, ordering, synchronization, vouching, wakeTime, catchUp } = this.#parts;
    const { acting } = ordering;
    if (this.#context.observes) return;
    if (ordering.obstructs) synchronization.leaveRegency();
    if (this.#leaving) return;
    const unproven = ordering.unprovenClients.length > 0;
    const doubtUs = this.#context.options.requestTimeoutMs * 1_000;
    // A leader that failed recently (on probation) is suspected without confirmation from others, so that it is replaced quickly.
    const witnesses = this.#suspicion.isOnProbation(acting) ? 1 : view.witnesses;
    const oldestDueUs = queue.lateness.oldestDueUs(witnesses, doubtUs);
    const fetchedUs =
      oldestDueUs === null ? null : queue.lateness.oldestDueUs(witnesses, doubtUs, this.#context.fetchUs);
    this.#backlog.observe(fetchedUs);
    // A replica that lags far behind cannot tell which of its requests are still pending.
    const dueUs = catchUp.behind ? nowUs : Math.max(fetchedUs ?? 0, this.#backlog.heldUntilUs);
    const reason = this.#suspicion.verdict({
      nowUs,
      synced: synchronization.delivered,
      acting,
      leading: acting === self,
      oldestDueUs,
      neglectedSinceUs: view.faultModel === "malicious" ? queue.lateness.neglectedSinceUs(view.witnesses) : null,
      behind: catchUp.behind,
      proposedSinceUs: ordering.proposedSinceUs,
      // Do not blame the leader for unauthenticated requests while too few members answer ASKs. The first release never answers.
      unprovenSinceUs: unproven && vouching.enoughAnswer ? ordering.proposedSinceUs : null,
      wantedSinceUs: wakeTime.lateSinceUs(),
      abstaining: ordering.permission.abstainingUntil > 0,
      allowance: { transfer: this.#transfer, diskUs: diskAllowanceUs(this.#context), dueUs },
    });
    if (reason) this.onLeaderFailed(reason);
  }

  /** The time allowed for transferring a batch. After a leader change, this includes the synchronizer's fetch of the SYNC's batch. */
  get #transfer(): Period | null {
    const { ordering, regency } = this.#parts;
    const { running, previous } = ordering.chain;
    const transfer = congestedTransferOf(this.#context, running);
    if (running.instance > (regency.syncInstance ?? running.instance) + 1 || regency.number === 0) return transfer;
    const batches = [...running.candidates.values(), ...(previous?.candidates.values() ?? [])];
    const bytes = Math.max(0, ...batches.map((candidate) => candidate.bytes.length));
    const fromUs = this.#regencySinceUs;
    const untilUs = fromUs + this.#context.arrivals.transferUs(bytes);
    return transfer && transfer.fromUs > untilUs + this.#suspicion.timeoutUs
      ? transfer
      : { fromUs, untilUs: Math.max(untilUs, transfer?.untilUs ?? 0) };
  }

  onLeaderFailed(reason: string): void {
    if (this.#context.observes || this.#leaving) return;
    this.#parts.preVote.suspect(reason);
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
  onDecided(led: LedInstance | null, batch: Batch): void {
    const excusedUs = this.#parts.ordering.chain.previous?.excusedUs ?? 0;
    this.#backlog.decided(this.#context.nowUs, excusedUs, (urgentUs) => this.#shareUrgentBy(urgentUs, batch));
    this.#suspicion.decided(this.#context.nowUs, this.#parts.catchUp.behind ? null : led);
  }

  /**
   * The fraction of the batch, by cost, that was urgent or forwarded by time `us`. A forwarded request may already be urgent at the leader.
   */
  #shareUrgentBy(us: number, { requests }: Batch): number {
    const { queue, missing } = this.#parts;
    let all = 0;
    let urgent = 0;
    for (const request of requests) {
      const entry = queue.find(request.key);
      const timesUs = entry
        ? [entry.urgentUs, entry.announcedBeforeUs, entry.announcedUs, entry.relayedUs]
        : [missing.urgentUs(request.digest)];
      const cost = costOf(request);
      all += cost;
      if (timesUs.some((atUs) => atUs !== null && atUs <= us)) urgent += cost;
    }
    return urgent / Math.max(1, all);
  }

  onHandedOver(): void {
    this.#backlog.leaderChanged(this.#context.nowUs);
    this.#handovers++;
    this.#suspicion.handedOver(this.#context.nowUs);
    if (this.#draining) this.#resign();
  }

  /** `failed` was the acting leader in the previous regency. It is not blamed if this leader change has just triggered cautious mode. */
  onRegency(failed: ReplicaId): void {
    const { catchUp, caution, regency, ordering } = this.#parts;
    this.#regencySinceUs = this.#context.nowUs;
    this.#backlog.leaderChanged(this.#context.nowUs);
    const blamed = catchUp.behind || caution.begins ? null : failed;
    this.#suspicion.regencyInstalled(this.#context.nowUs, blamed);
    this.#context.emit({ type: "regency", regency: regency.number, leader: ordering.chain.leader });
  }
}
