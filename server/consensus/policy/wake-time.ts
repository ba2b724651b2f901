/**
 * Orders an empty batch when the service needs one at an agreed time (`Service.wakeMs`), e.g. to expire a lease, and
 * detects a leader that is late with it (protocol section 4, "Batches requested by the service").
 *
 * Invariants
 * 1. If the service names no time, there is no message, tick or suspicion.
 * 2. The named time depends only on executed batches, so it is the same at all replicas and after a restart. It is
 *    unknown while a decided batch is not executed.
 * 3. Only an idle leader orders an empty batch, and none before the named time, unless it must report elapsed time that
 *    earlier batches left out (elapsed-time.ts).
 * 4. A correct leader never counts as late, whatever the clocks show (`AgreedTime.waitMsMax`).
 * 5. A leader is blamed only for time in which Q members, this one included, show that they are alive and have decided
 *    nothing further. So a replica that was paused or missed a batch blames no leader.
 * 6. A cluster with a charter wants its first batch as soon as Q members are alive, because instance 0 has no
 *    checkpoint for a joining replica or a snapshot. A leader that proposed earlier would find its timestamp too old.
 */

import type { Ordering } from "../agreement/ordering.ts";
import type { CoreContext } from "../state/context.ts";
import { ALIVE_HEARTBEATS } from "./elapsed-time.ts";
import type { OrderingPolicy } from "./ordering-policy.ts";

/** Later times need no timer yet, because every heartbeat triggers a tick. They could also overflow a timer. */
const TIMER_MS_MAX = 60_000;

export interface Heights {
  /** Counts the other members that have reported since `sinceUs` that they decided nothing above this instance. */
  countUpTo(instance: number, sinceUs: number): number;
}

export class WakeTime {
  readonly #context: CoreContext;
  readonly #ordering: Ordering;
  readonly #policy: OrderingPolicy;
  readonly #heights: Heights;
  #instance = 0;
  #checkedUs = 0;
  /** How long Q members have waited for the batch after `#instance`. */
  #waitedUs = 0;

  constructor(context: CoreContext, ordering: Ordering, policy: OrderingPolicy, heights: Heights) {
    this.#context = context;
    this.#ordering = ordering;
    this.#policy = policy;
    this.#heights = heights;
  }

  get #wantedMs(): number | null {
    const { executedUpTo, lastDecided } = this.#ordering.chain;
    if (lastDecided.instance === 0 && this.#context.wantsFirstBatch) return this.#quorumAt(0) ? 0 : null;
    return executedUpTo < lastDecided.instance ? null : this.#context.wakeMs();
  }

  /** Time until this replica must propose; null unless it is an idle leader and a batch is wanted. */
  get #leftMs(): number | null {
    const { chain, proposal } = this.#ordering;
    if (chain.leader !== this.#context.self || proposal) return null;
    const wantedMs = this.#wantedMs;
    if (wantedMs === null) return null;
    return this.#policy.elapsedTime.overdueSinceUs === null ? this.#policy.agreedTime.msUntil(wantedMs) : 0;
  }

  #quorumAt(instance: number): boolean {
    const { nowUs, view, options } = this.#context;
    const aliveUs = nowUs - ALIVE_HEARTBEATS * options.statusIntervalMs * 1_000;
    return 1 + this.#heights.countUpTo(instance, aliveUs) >= view.quorum;
  }

  /** Runs before `Proposer.propose`. */
  tick(): void {
    this.#policy.elapsedTime.noteHeartbeat(this.#quorumAt(Number.POSITIVE_INFINITY));
    const leftMs = this.#leftMs;
    if (leftMs === 0) this.#policy.batching.wantEmpty();
    else this.#wakeIn(leftMs);
  }

  /** The next wake time is known only after execution. */
  executed(): void {
    this.#wakeIn(this.#leftMs);
  }

  #wakeIn(leftMs: number | null): void {
    if (leftMs === null || leftMs > TIMER_MS_MAX) return;
    this.#context.emit({ type: "wake", atUs: this.#context.nowUs + Math.ceil(leftMs * 1_000) });
  }

  /** Must run regularly, because it measures the time between two calls. */
  lateSinceUs(): number | null {
    const { nowUs } = this.#context;
    const { lastDecided } = this.#ordering.chain;
    const { agreedTime, elapsedTime } = this.#policy;
    const wantedMs = this.#wantedMs;
    if (lastDecided.instance !== this.#instance) this.#waitedUs = 0;
    else if (wantedMs !== null && this.#quorumAt(lastDecided.instance)) this.#waitedUs += nowUs - this.#checkedUs;
    this.#instance = lastDecided.instance;
    this.#checkedUs = nowUs;
    const { overdueSinceUs } = elapsedTime;
    if (wantedMs === null) return overdueSinceUs;
    const lateUs = this.#waitedUs - agreedTime.waitMsMax(wantedMs) * 1_000;
    return lateUs > 0 ? Math.min(nowUs - lateUs, overdueSinceUs ?? nowUs) : overdueSinceUs;
  }
}
