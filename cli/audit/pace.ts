/**
 * Judges a follower's progress against the cluster's (protocol section 12, "Audit"). It is pure.
 *
 * Once most members have truncated the log that the archive needs, the follower *chases* the cluster with the log of
 * the few others. They may be faulty, but leaving them for a snapshot costs a gap. So they are left only if the lag
 * does not shrink on schedule, and they are not clearly faster than the cluster.
 */

/** A chase first gets this many grace periods, so that a burst of writes or some large batches do not end it. */
const FIRST_GRACE_PERIODS = 8;
/** It earns that time again for each tenth of its initial lag that it has made up. */
const CHASE_STEPS = 10;
/** A chase that is this many times as fast as the cluster will succeed, although a long log may take hours. */
const OUTRUN_TIMES = 2;
/** If the follower's own link is too slow, a snapshot does not help. So each failed chase prolongs the later ones. */
const BACKOFF_FACTOR = 4;

export interface Progress {
  readonly nowMs: number;
  /** The archive's last instance. */
  readonly archived: number;
  /** The last instance that the cluster can prove. */
  readonly provable: number;
}

export class Pace {
  readonly #graceMs: number;
  #stepMs: number;
  #chaseStart: Progress | null = null;
  /** The oldest sample whose `provable` the archive has not reached. */
  #due: Progress | null = null;

  constructor(graceMs: number) {
    this.#graceMs = graceMs;
    this.#stepMs = FIRST_GRACE_PERIODS * graceMs;
  }

  /** Whether the archive lacks an instance that the cluster could prove more than a grace period ago. */
  isLagging(now: Progress): boolean {
    if (this.#due === null || now.archived >= this.#due.provable) this.#due = now;
    return now.archived < now.provable && now.nowMs - this.#due.nowMs > this.#graceMs;
  }

  /** Begins a chase unless one is running. Returns false if it is behind its schedule. */
  chase(now: Progress): boolean {
    this.#chaseStart ??= now;
    const start = this.#chaseStart;
    if (now.archived - start.archived > OUTRUN_TIMES * Math.max(0, now.provable - start.provable)) return true;
    const madeUp = Math.max(0, 1 - measureLag(now) / measureLag(start));
    return now.nowMs - start.nowMs <= this.#stepMs * (1 + CHASE_STEPS * madeUp);
  }

  endChase(): void {
    this.#chaseStart = null;
  }

  backOff(): void {
    this.#stepMs *= BACKOFF_FACTOR;
  }
}

function measureLag({ archived, provable }: Progress): number {
  return Math.max(1, provable - archived);
}
