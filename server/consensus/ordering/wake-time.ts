/**
 * A service may name the agreed time at which it wants the next batch (`Service.wakeMs`), for example because a lease ends then. This file
 * decides when the leader orders an empty batch for that purpose, and since when the leader is late (protocol section 4, "Batches
 * that the service wants").
 *
 * Invariants
 *  1. If a service names no time, this file has no effect: it causes no message, no tick and no suspicion.
 *  2. The time that the service names depends only on the executed batches, so it is the same at all replicas and after a restart. While a
 *     replica has not yet executed a decided batch, it does not know this time.
 *  3. Only an idle leader orders an empty batch. It orders none while a proposal waits for its decision, and none before the named time,
 *     unless it must report elapsed time that earlier batches left out (elapsed-time.ts).
 *  4. A correct leader never counts as late, whatever the clocks show (`AgreedTime.patienceMs`).
 *  5. A leader is blamed only for the time in which Q members, this one included, show that they are alive and have decided no further
 *     batch. So a replica does not blame the leader if it was itself paused or disconnected, or if it missed a batch.
 */
import type { CoreContext } from "../state/context.ts";
import { ALIVE_HEARTBEATS } from "./elapsed-time.ts";
import type { Ordering } from "./ordering.ts";

/** A later time needs no timer yet, because every heartbeat brings a tick. It could also be too far for a timer. */
const TIMER_MS_MAX = 60_000;

/** The newest STATUS of each member (recovery/claims.ts). */
export interface Heights {
  /** Returns how many other members have said since `sinceUs` that they have decided nothing above this instance. */
  countUpTo(instance: number, sinceUs: number): number;
}

export class WakeTime {
  readonly #context: CoreContext;
  readonly #ordering: Ordering;
  readonly #heights: Heights;
  #instance = 0;
  #lookedUs = 0;
  /** The time for which Q members have been waiting for the batch after `#instance`. */
  #waitedUs = 0;

  constructor(context: CoreContext, ordering: Ordering, heights: Heights) {
    this.#context = context;
    this.#ordering = ordering;
    this.#heights = heights;
  }

  /** The agreed time at which the service wants the next batch. Null if it wants none, or if this replica does not know the time yet. */
  get #wantedMs(): number | null {
    const { executedUpTo, lastDecided } = this.#ordering.chain;
    return executedUpTo < lastDecided.instance ? null : this.#context.wakeMs();
  }

  /**
   * The number of milliseconds until this replica has to propose a batch. Null if this replica is not the leader, if a proposal waits for
   * its decision, or if the service wants no batch.
   */
  get #leftMs(): number | null {
    const { chain, proposal } = this.#ordering;
    if (chain.leader !== this.#context.self || proposal) return null;
    const wantedMs = this.#wantedMs;
    if (wantedMs === null) return null;
    return chain.elapsedTime.lags ? 0 : chain.agreedTime.msUntil(wantedMs);
  }

  /** Returns true if Q members, this one included, are alive and have decided nothing above this instance. */
  #quorumAt(instance: number): boolean {
    const { nowUs, view, options } = this.#context;
    const aliveUs = nowUs - ALIVE_HEARTBEATS * options.statusIntervalMs * 1_000;
    return 1 + this.#heights.countUpTo(instance, aliveUs) >= view.quorum;
  }

  /** Makes this replica propose an empty batch if the service wants a batch now. Call this before this replica proposes. */
  tick(): void {
    this.#ordering.chain.elapsedTime.look(this.#quorumAt(Number.POSITIVE_INFINITY));
    const leftMs = this.#leftMs;
    if (leftMs === 0) this.#ordering.wantEmptyBatch();
    else this.#wakeIn(leftMs);
  }

  /**
   * Call this when a batch was executed. Only then does this replica know when the service wants the next batch. This function makes sure
   * that the core gets a tick at that time.
   */
  executed(): void {
    this.#wakeIn(this.#leftMs);
  }

  #wakeIn(leftMs: number | null): void {
    if (leftMs === null || leftMs > TIMER_MS_MAX) return;
    this.#context.emit({ type: "wake", atUs: this.#context.nowUs + Math.ceil(leftMs * 1_000) });
  }

  /**
   * Returns the time since which the leader has been late with a batch that the service wants, or with elapsed time, or null. Call it
   * regularly, because it measures the time between two calls.
   */
  lateSinceUs(): number | null {
    const { nowUs } = this.#context;
    const { lastDecided, agreedTime, elapsedTime } = this.#ordering.chain;
    const wantedMs = this.#wantedMs;
    if (lastDecided.instance !== this.#instance) this.#waitedUs = 0;
    else if (wantedMs !== null && this.#quorumAt(lastDecided.instance)) this.#waitedUs += nowUs - this.#lookedUs;
    this.#instance = lastDecided.instance;
    this.#lookedUs = nowUs;
    const { overdueSinceUs } = elapsedTime;
    if (wantedMs === null) return overdueSinceUs;
    const lateUs = this.#waitedUs - agreedTime.patienceMs(wantedMs) * 1_000;
    return lateUs > 0 ? Math.min(nowUs - lateUs, overdueSinceUs ?? nowUs) : overdueSinceUs;
  }
}
