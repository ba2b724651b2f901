/**
 * This file decides when this replica asks for another leader (protocol section 5, "Timer" and "Leaders in turn"). It collects what
 * the other parts of the core know about the acting replica, and `suspicion.ts` judges this information. If the acting replica failed, this
 * file tells `synchronization.ts` to ask for the next regency. A leader that will soon stop also asks for the next regency.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Caution } from "../forwarding/caution.ts";
import type { Vouching } from "../forwarding/vouching.ts";
import type { Ordering } from "../ordering/ordering.ts";
import type { WakeTime } from "../ordering/wake-time.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Regency } from "../state/regency.ts";
import type { LedInstance } from "../suspicion/leader-record.ts";
import type { Suspicion } from "../suspicion/suspicion.ts";
import type { Synchronization } from "./synchronization.ts";

/** The parts of the core that know how well the acting replica works. */
export interface Watched {
  readonly queue: RequestQueue;
  readonly regency: Regency;
  readonly ordering: Ordering;
  readonly synchronization: Synchronization;
  readonly vouching: Vouching;
  readonly caution: Caution;
  readonly wakeTime: WakeTime;
  /** `behind` is true if W other members have decided many more instances than this replica. */
  readonly catchUp: { readonly behind: boolean };
}

export class LeaderWatch {
  readonly #context: CoreContext;
  readonly #suspicion: Suspicion;
  readonly #parts: Watched;
  /** True if this replica will soon stop cleanly. Then it asks for another leader whenever it is the acting replica. */
  #draining = false;
  #handovers = 0;

  constructor(context: CoreContext, suspicion: Suspicion, parts: Watched) {
    this.#context = context;
    this.#suspicion = suspicion;
    this.#parts = parts;
  }

  /** The number of turns of leaders that have ended since this replica started. */
  get handovers(): number {
    return this.#handovers;
  }

  // ---- asking for another leader

  /**
   * Asks for another leader when a request is not executed within 2 T after it was due, or when the acting replica fails in another duty.
   */
  tick(): void {
    const { nowUs, view, self } = this.#context;
    const { queue, ordering, synchronization, vouching, wakeTime, catchUp } = this.#parts;
    const { acting } = ordering;
    if (this.#context.observes) return;
    if (ordering.obstructs) synchronization.leaveRegency();
    if (this.#leaving) return;
    const unproven = ordering.unprovenClients.length > 0;
    const reason = this.#suspicion.verdict({
      nowUs,
      synced: synchronization.delivered,
      acting,
      leading: acting === self,
      // If the leader is on probation, this replica asks for another leader as soon as a request has waited here for too long. It does not
      // wait until other members report the request, too: that would take the time that probation is meant to save.
      oldestDueUs: queue.lateness.oldestDueUs(this.#suspicion.isOnProbation(acting) ? 1 : view.witnesses),
      neglectedSinceUs: view.faultModel === "malicious" ? queue.lateness.neglectedSinceUs(view.witnesses) : null,
      behind: catchUp.behind,
      proposedSinceUs: ordering.proposedSinceUs,
      // If too few members answer this replica's ASKs (vouching.ts), the age of a held proposal does not count, because too few members
      // could vouch for its requests. Members that run the first release do not answer.
      unprovenSinceUs: unproven && vouching.enoughAnswer ? ordering.proposedSinceUs : null,
      wantedSinceUs: wakeTime.lateSinceUs(),
      abstaining: ordering.permission.abstainingUntil > 0,
    });
    if (reason) this.suspect(reason);
  }

  /** Asks for another leader because the acting replica failed. `reason` says what it did wrong. */
  suspect(reason: string): void {
    if (this.#context.observes || this.#leaving) return;
    this.#context.emit({ type: "suspect", leader: this.#parts.ordering.acting, reason });
    this.#parts.synchronization.leaveRegency();
  }

  /** True if this replica has already asked for another regency. */
  get #leaving(): boolean {
    return this.#parts.synchronization.wanted > this.#parts.regency.number;
  }

  /** Call this when a clean stop is near. After that, this replica asks for another leader whenever it is the acting replica. */
  drain(): void {
    this.#draining = true;
    this.#resign();
  }

  #resign(): void {
    if (this.#parts.ordering.acting === this.#context.self) this.#parts.synchronization.leaveRegency();
  }

  // ---- what leaders did

  /**
   * Call this when an instance is decided. Delays that this replica measures while it catches up are ignored, because they do not show that
   * the leader is late.
   */
  decided(led: LedInstance | null): void {
    this.#suspicion.decided(this.#context.nowUs, this.#parts.catchUp.behind ? null : led);
  }

  /** Call this when the turn of a leader is over and another one leads. The new leader is not blamed for earlier delays. */
  handedOver(): void {
    this.#handovers++;
    this.#suspicion.handedOver(this.#context.nowUs);
    if (this.#draining) this.#resign();
  }

  /**
   * Call this when another regency is installed. `failed` was the acting replica of the previous regency. It is blamed for the change,
   * unless this replica is far behind or clients deceived the leader.
   */
  regencyInstalled(failed: ReplicaId): void {
    const { catchUp, caution, regency, ordering } = this.#parts;
    const blamed = catchUp.behind || caution.begins ? null : failed;
    this.#suspicion.regencyInstalled(this.#context.nowUs, blamed);
    this.#context.emit({ type: "regency", regency: regency.number, leader: ordering.chain.leader });
  }
}
