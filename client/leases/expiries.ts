/**
 * The leases behind the option `ttl` (docs/internals/store.md, "Keys with a TTL").
 *
 * Invariants
 * 1. A write gets a lease of this client that lasts for the TTL from the start of the call, and at most a step and a
 *    second longer.
 * 2. A known lease only saves a request. The bound on leases does not depend on what a process remembers.
 */

import { hex } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import { stepMsOf } from "../../protocol/store/ttl-step.ts";
import type { CallOptions } from "../base/kv-types.ts";
import { type Moment, msBetween, readMoment } from "../base/moment.ts";
import { expected } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";
import { SharedWork } from "../commands/shared-work.ts";

const KNOWN_MAX = 256;

interface KnownLease {
  readonly id: Uint8Array;
  /** The time that was left when the replicas answered. */
  readonly leftMs: number;
  readonly askedAt: Moment;
}

/** Returns the signal of a call, and the time that is left of its timeout. */
export type Rest = () => CallOptions;

/** The id of the lease for a TTL. */
export type LeaseFor = (ttl: number) => Uint8Array;

export class Expiries {
  readonly #commands: Commands;
  /** The newest first. */
  #known: KnownLease[] = [];
  /** By TTL. */
  readonly #asking: SharedWork<number, KnownLease>;

  constructor(commands: Commands) {
    this.#commands = commands;
    this.#asking = new SharedWork(commands);
  }

  /** Calls `write` with a lease for each TTL, and once more if a lease was gone. */
  async with<R>(ttls: readonly number[], rest: Rest, write: (leaseFor: LeaseFor) => Promise<R>): Promise<R> {
    for (let isRetry = false; ; isRetry = true) {
      const ids = await Promise.all(ttls.map(async (ttl) => (await this.#leaseFor(ttl, rest)).id));
      try {
        return await write((ttl) => ids[ttls.indexOf(ttl)] as Uint8Array);
      } catch (error) {
        if (isRetry || !hasCode(error, "LEASE_NOT_FOUND")) throw error;
        const used = new Set(ids.map(hex));
        this.#known = this.#known.filter(({ id }) => !used.has(hex(id)));
      }
    }
  }

  async #leaseFor(ttl: number, rest: Rest): Promise<KnownLease> {
    const begunAt = readMoment(this.#commands.clock);
    const suits = (lease: KnownLease): boolean => fits(lease, ttl, begunAt);
    for (;;) {
      const known = this.#known.find(suits);
      if (known) return known;
      const lease = await this.#asking.join(ttl, rest(), () => this.#obtain(ttl));
      if (lease.askedAt.monotonicMs >= begunAt.monotonicMs) return lease;
    }
  }

  async #obtain(ttl: number): Promise<KnownLease> {
    const askedAt = readMoment(this.#commands.clock);
    const command = () => ({ type: "shareLease", seconds: ttl }) as const;
    const { id, leftMs } = await this.#commands.repeat({}, command, expected("leaseShared"));
    const lease = { id: new Uint8Array(id), leftMs, askedAt };
    this.#known = [lease, ...this.#known.slice(0, KNOWN_MAX - 1)];
    return lease;
  }
}

/**
 * Invariant 1. The lease clock may have stood still since the answer, so only the lower limit counts the time that has
 * passed.
 */
function fits({ leftMs, askedAt }: KnownLease, ttl: number, begunAt: Moment): boolean {
  const passedMs = msBetween(askedAt, begunAt);
  return leftMs - passedMs >= 1_000 * ttl && leftMs <= 1_000 * (ttl + 1) + stepMsOf(ttl);
}
