/**
 * Renews a group of leases with one command, three times within the shortest duration of these leases. The signal of a lease aborts before
 * the cluster can end the lease. For this, the client counts the time from the moment when it sent the last successful renewal, and it does
 * not use the last part of the duration. The signal can come too late only if the client's clock runs much slower than the cluster's clock,
 * or if a lying leader ends a short lease too early (see `Kv.lease`).
 *
 * A client with many leases has several groups, and renews each of them at another time. So if the program ends, the cluster does not have
 * to end all these leases at the same moment.
 */

import { fromHex, hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";
import { blockedText, graceMs } from "../base/blocked.ts";
import type { KeptLease, LeaseId } from "../base/lease.ts";
import type { Scheduled } from "../base/ports.ts";
import { refusal } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";

/** The greatest number of leases in a group. Four replicas on two cores need about 0.2 seconds to end so many leases. */
export const GROUP_LEASES_MAX = 5_000;
/** A lease is renewed this many times within its duration. */
const RENEWALS = 3;
/** The multiples of this number, each without its whole part, are spread evenly between 0 and 1, for any number of groups. */
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2;
/** After a failed renewal, the client tries again earlier: the pause is this many times shorter than usual. */
const SOONER = 4;
/**
 * A lease counts as lost this many seconds before its end. A lease of less than 30 seconds counts as lost when two thirds of its duration
 * are over. So the program learns of the loss before the cluster deletes the keys, even if the client's clock is a little slow.
 */
const UNUSED_SECONDS = 10;

/** With each renewal, the client checks the owners of at most this many exposed leases. The leases take turns. */
const OWNERS_CHECKED_MAX = 64;

/** Returns for how many milliseconds after sending a renewal the client can rely on the lease. */
export function safeMsOf(seconds: number): number {
  return 1_000 * Math.max(seconds - UNUSED_SECONDS, (2 / 3) * seconds);
}

/** The time between a renewal and the loss of the lease if it fails. */
export function renewalMsMaxOf(seconds: number): number {
  return safeMsOf(seconds) - (1_000 * seconds) / RENEWALS;
}

export class LeaseGroup {
  readonly #commands: Commands;
  readonly #leases = new Map<LeaseId, KeptLease>();
  /** The first renewal comes earlier than the others: after this part of the usual time. */
  readonly #firstPeriod: number;
  #renewAt = Number.POSITIVE_INFINITY;
  #ownersChecked = 0;
  /** Why the last renewal failed. */
  #failure: QuorateError | undefined;
  #timer: Scheduled | null = null;
  /** The time for which the timer is set. */
  #wakeAt = Number.POSITIVE_INFINITY;

  /** `index` is the number of groups that this client already has. */
  constructor(commands: Commands, index: number) {
    this.#commands = commands;
    this.#firstPeriod = 1 - ((index * GOLDEN_RATIO) % 1);
  }

  get isFull(): boolean {
    return this.#leases.size >= GROUP_LEASES_MAX;
  }

  /** Adds a new lease. The client sent the command for it at the time `sentAt`. */
  add(lease: KeptLease, sentAt: number): void {
    const part = this.#leases.size === 0 ? this.#firstPeriod : 1;
    this.#leases.set(lease.id, lease);
    this.#commands.service.noticeWithin(renewalMsMaxOf(lease.seconds));
    this.#renewBy(sentAt + part * periodMsOf(lease));
    this.#wakeBy(lease.safeUntil);
  }

  /** Stops renewing a lease, and aborts its signal with this reason. */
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

  /** Gives up all leases, because the `Kv` object is closed. */
  close(): void {
    const reason = new QuorateError("CLOSED", "the connection was closed, and does not renew the lease any more");
    for (const lease of [...this.#leases.values()]) this.end(lease.id, reason);
  }

  get #now(): number {
    return this.#commands.clock.monotonicMs();
  }

  #renewBy(time: number): void {
    this.#renewAt = Math.min(this.#renewAt, time);
    this.#wakeBy(this.#renewAt);
  }

  /** Makes sure that `#tick` runs at this time at the latest. */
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

  /**
   * Gives up lost leases first, and then renews the others. So a program that was suspended learns about lost leases before anything is
   * sent.
   */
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
      // If this renewal is late, the next one is not. Otherwise all groups would be renewed together after the program was suspended.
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
    const message = `no renewal of the lease of ${seconds} s succeeded in time, so it may be over: ${why}`;
    return new QuorateError("LEASE_NOT_FOUND", message, { unrenewed: true }, this.#failure);
  }

  async #renew(leases: readonly KeptLease[], sentAt: number): Promise<void> {
    const command = () => ({ type: "keepLeases", ids: leases.map(({ id }) => fromHex(id)) }) as const;
    // An answer after this time would be useless, because a lease would already count as lost.
    const timeoutMs = leases.reduce(
      (shortest, { seconds }) => Math.min(shortest, safeMsOf(seconds)),
      Number.POSITIVE_INFINITY,
    );
    const exposed = leases.filter((lease) => lease.exposed);
    for (let left = Math.min(exposed.length, OWNERS_CHECKED_MAX); left > 0; left--) {
      void this.#checkOwner(exposed[this.#ownersChecked++ % exposed.length] as KeptLease, timeoutMs);
    }
    try {
      const kept = await this.#commands.repeat({ timeoutMs }, command, keptOf);
      this.#failure = undefined;
      for (const [index, lease] of leases.entries()) {
        const seconds = kept[index] ?? 0;
        if (seconds > 0) lease.safeUntil = Math.max(lease.safeUntil, sentAt + safeMsOf(seconds));
        else this.end(lease.id, new QuorateError("LEASE_NOT_FOUND", "the lease is over, and its keys are deleted"));
      }
    } catch (error) {
      if (error instanceof QuorateError) this.#failure = error;
      if (error instanceof QuorateError && error.code === "CLOSED") this.close();
      else if (this.#leases.size > 0) this.#renewBy(this.#now + shortestPeriodMs([...this.#leases.values()]) / SOONER);
    }
  }

  async #checkOwner(lease: KeptLease, timeoutMs: number): Promise<void> {
    const command = () => ({ type: "lease", id: fromHex(lease.id), keys: false, after: null }) as const;
    const isForeign = (result: StoreResult): boolean =>
      result.type === "lease"
        ? hex(result.lease.owner) !== this.#commands.service.clientId
        : result.type === "refused" && result.code === "NOT_PERMITTED";
    if (!(await this.#commands.repeat({ timeoutMs }, command, isForeign).catch(() => false))) return;
    this.end(lease.id, new QuorateError("LEASE_NOT_FOUND", "the lease is over, and another client has taken its id"));
  }
}

function periodMsOf({ seconds }: KeptLease): number {
  return (1_000 * seconds) / RENEWALS;
}

function shortestPeriodMs(leases: readonly KeptLease[]): number {
  return leases.reduce((shortest, lease) => Math.min(shortest, periodMsOf(lease)), Number.POSITIVE_INFINITY);
}

/** Returns the seconds of each renewed lease. @throws QuorateError */
export function keptOf(result: StoreResult): number[] {
  if (result.type !== "leasesKept") throw refusal(result);
  return result.seconds;
}
