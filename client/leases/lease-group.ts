/**
 * Renews a group of leases with one command. A lease's signal aborts before the lease can expire: the client counts the
 * TTL from when it sent the last successful renewal, and keeps a safety margin. The signal is late only if the client's
 * clock is much too slow, or a malicious leader ends a short lease early (see `Kv.lease`). Groups are staggered, so
 * that a program's leases do not all expire at once.
 */

import { fromHex } from "../../protocol/base/bytes.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";
import { blockedText, graceMs } from "../base/clock.ts";
import type { KeptLease, LeaseId } from "../base/lease.ts";
import type { Scheduled } from "../base/ports.ts";
import { requireResult } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";

/** The maximum group size. Four replicas on two cores need about 0.2 s to expire this many leases. */
export const GROUP_LEASES_MAX = 5_000;
/** Renewals per TTL. */
const RENEWALS = 3;
/** Staggers the groups' renewals: multiples of this ratio, modulo 1, are evenly spread for any number of groups. */
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2;
/** After a failed renewal, the renewal interval is divided by this. */
const SOONER = 4;
/** Safety margin for a slow clock: a lease counts as lost this long before it expires (at most a third of its TTL). */
const UNUSED_SECONDS = 10;

/** How long after sending a renewal the client can rely on the lease. */
export function safeMsOf(seconds: number): number {
  return 1_000 * Math.max(seconds - UNUSED_SECONDS, (2 / 3) * seconds);
}

/** The time that a renewal may take before the lease counts as lost. */
export function renewalMsMaxOf(seconds: number): number {
  return safeMsOf(seconds) - (1_000 * seconds) / RENEWALS;
}

export class LeaseGroup {
  readonly #commands: Commands;
  readonly #leases = new Map<LeaseId, KeptLease>();
  /** The first renewal comes after this fraction of the usual interval. */
  readonly #firstPeriod: number;
  #renewAt = Number.POSITIVE_INFINITY;
  #failure: QuorateError | undefined;
  #timer: Scheduled | null = null;
  #wakeAt = Number.POSITIVE_INFINITY;

  /** `index` is the number of groups that the client already has. */
  constructor(commands: Commands, index: number) {
    this.#commands = commands;
    this.#firstPeriod = 1 - ((index * GOLDEN_RATIO) % 1);
  }

  get isFull(): boolean {
    return this.#leases.size >= GROUP_LEASES_MAX;
  }

  /** `sentAt` is when the lease's grant request was sent. */
  add(lease: KeptLease, sentAt: number): void {
    const part = this.#leases.size === 0 ? this.#firstPeriod : 1;
    this.#leases.set(lease.id, lease);
    this.#commands.service.noticeWithin(renewalMsMaxOf(lease.seconds));
    this.#renewBy(sentAt + part * periodMsOf(lease));
    this.#wakeBy(lease.safeUntil);
  }

  end(id: LeaseId, reason: QuorateError): void {
    const lease = this.#leases.get(id);
    if (!lease) return;
    this.#leases.delete(id);
    if (this.#leases.size === 0) {
      this.#renewAt = Number.POSITIVE_INFINITY;
      this.#stopTimer();
    }
    lease.over.abort(reason);
  }

  close(): void {
    const reason = new QuorateError("CLOSED", "the connection was closed, so the lease is no longer renewed");
    for (const lease of [...this.#leases.values()]) this.end(lease.id, reason);
  }

  get #now(): number {
    return this.#commands.clock.monotonicMs();
  }

  #renewBy(time: number): void {
    this.#renewAt = Math.min(this.#renewAt, time);
    this.#wakeBy(this.#renewAt);
  }

  #wakeBy(time: number): void {
    if (time >= this.#wakeAt) return;
    this.#stopTimer();
    this.#wakeAt = Math.max(time, this.#now);
    this.#timer = this.#commands.clock.after(Math.max(0, time - this.#now), () => this.#tick());
  }

  #stopTimer(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#wakeAt = Number.POSITIVE_INFINITY;
  }

  /** Ends lost leases first, so that a resumed program learns of them before sending anything. */
  #tick(): void {
    const now = this.#now;
    const lateMs = now - this.#wakeAt;
    this.#stopTimer();
    for (const lease of [...this.#leases.values()]) {
      if (lease.safeUntil <= now) this.end(lease.id, this.#unrenewed(lease, lateMs));
    }
    const leases = [...this.#leases.values()];
    if (leases.length === 0) return;
    if (now >= this.#renewAt) {
      const periodMs = shortestPeriodMs(leases);
      // Keep the phase, so that groups stay staggered after a suspension.
      this.#renewAt = now + periodMs - ((now - this.#renewAt) % periodMs);
      void this.#renew(leases, now);
    }
    this.#wakeBy(leases.reduce((next, { safeUntil }) => Math.min(next, safeUntil), this.#renewAt));
  }

  #unrenewed({ seconds }: KeptLease, lateMs: number): QuorateError {
    let why = this.#failure?.message ?? "no quorum answered";
    const isRefused = this.#failure !== undefined && this.#failure.detail.have === undefined;
    if (!isRefused) this.#commands.service.onQuorum((_, lost) => (why = lost))();
    if (graceMs(lateMs) > 0) why = blockedText(lateMs);
    const message = `failed to renew the lease within its TTL of ${seconds} s, so it may have expired: ${why}`;
    return new QuorateError("LEASE_NOT_FOUND", message, { unrenewed: true }, this.#failure);
  }

  async #renew(leases: readonly KeptLease[], sentAt: number): Promise<void> {
    const command = () => ({ type: "keepLeases", ids: leases.map(({ id }) => fromHex(id)) }) as const;
    // Time out when the shortest lease would count as lost anyway.
    const timeoutMs = leases.reduce(
      (shortest, { seconds }) => Math.min(shortest, safeMsOf(seconds)),
      Number.POSITIVE_INFINITY,
    );
    try {
      const kept = await this.#commands.repeat({ timeoutMs }, command, keptOf);
      this.#failure = undefined;
      for (const [index, lease] of leases.entries()) {
        const seconds = kept[index] ?? 0;
        if (seconds > 0) lease.safeUntil = Math.max(lease.safeUntil, sentAt + safeMsOf(seconds));
        else
          this.end(
            lease.id,
            new QuorateError("LEASE_NOT_FOUND", "the lease expired or was revoked, and its keys were deleted"),
          );
      }
    } catch (error) {
      if (error instanceof QuorateError) this.#failure = error;
      if (hasCode(error, "CLOSED")) this.close();
      else if (this.#leases.size > 0) this.#renewBy(this.#now + shortestPeriodMs([...this.#leases.values()]) / SOONER);
    }
  }
}

function periodMsOf({ seconds }: KeptLease): number {
  return (1_000 * seconds) / RENEWALS;
}

function shortestPeriodMs(leases: readonly KeptLease[]): number {
  return leases.reduce((shortest, lease) => Math.min(shortest, periodMsOf(lease)), Number.POSITIVE_INFINITY);
}

/** The TTL of each lease in seconds; 0 if it has ended. */
export function keptOf(result: StoreResult): number[] {
  return requireResult("leasesKept", result).seconds;
}
