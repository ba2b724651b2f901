/**
 * Chooses the overdue requests to forward (protocol section 5, "Timer") or, under overload, to drop (section 8,
 * "Admission"). Also detects a queue that is full of requests that no other member has.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { PENDING_STATEMENTS_MAX, UPGRADE_VALID_MS } from "../../../protocol/base/limits.ts";
import { upgradeIn } from "../../../protocol/ordering/administration.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { isIdle, type PendingRequest } from "./client-queue.ts";
import { type Lateness, PUSHED_BYTES_MAX } from "./lateness.ts";

const FORWARDED_PER_CLIENT_MAX = 64;
/** A broken link loses messages, so a request is forwarded again after this many timeouts. */
const FORWARD_AGAIN_TIMEOUTS = 4;
/** A request that no other member has after this long, while others were served, probably has valid MACs for only some replicas. */
const UNSEEN_AFTER_US = 1_000_000;

interface Parts {
  readonly arrivals: Iterable<PendingRequest>;
  readonly lateness: Lateness;
  readonly drop: (entry: PendingRequest) => void;
}

export class OverdueRequests {
  readonly #parts: Parts;
  #turnedAway = false;
  #turnedAwayUs = Number.NEGATIVE_INFINITY;
  #crowded = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  turnedAway(): void {
    this.#turnedAway = true;
  }

  get crowded(): boolean {
    return this.#crowded;
  }

  /**
   * Returns the requests to forward, and marks them. Under overload, drops overdue requests that are neither urgent nor resent, because the
   * leader has refused them too. The leader keeps those that it can propose.
   */
  take(nowUs: number, timeoutUs: number, max: number, leads: boolean): PendingRequest[] {
    if (this.#turnedAway) this.#turnedAwayUs = nowUs;
    this.#turnedAway = false;
    this.#crowded = nowUs - this.#turnedAwayUs < 2 * timeoutUs;
    const { arrivals, lateness, drop } = this.#parts;
    const late: PendingRequest[] = [];
    const ofClient = new Map<Digest, number>();
    for (const entry of arrivals) {
      if (late.length >= max) break;
      if (entry.dueUs > nowUs - timeoutUs) break;
      if (entry.state === "barred") continue;
      if (lateness.forwardUs(entry) > nowUs - timeoutUs) continue;
      if (entry.forwardedUs > nowUs - FORWARD_AGAIN_TIMEOUTS * timeoutUs) continue;
      if (this.#crowded && isIdle(entry) && entry.source === "client" && !entry.asked && entry.urgentUs === null) {
        if (!leads || entry.state === "unseen") drop(entry);
        continue;
      }
      if (entry.state === "unseen") continue;
      const forwarded = ofClient.get(entry.queue.account) ?? 0;
      if (forwarded >= FORWARDED_PER_CLIENT_MAX) continue;
      ofClient.set(entry.queue.account, forwarded + 1);
      entry.forwardedUs = nowUs;
      entry.announcedUs ??= nowUs;
      late.push(entry);
    }
    return late;
  }

  /** True if some clients are served and some refused, and most pending requests are old ones that no other member has. */
  mostlyUnseen(nowUs: number, pending: number): boolean {
    if (!this.#crowded) return false;
    const { arrivals, lateness } = this.#parts;
    let unseen = 0;
    for (const entry of arrivals) {
      if (entry.arrivedUs > nowUs - UNSEEN_AFTER_US) break;
      // A large request may just be delayed by a slow link.
      const isBacklog = entry.request.bytes.length > PUSHED_BYTES_MAX && !lateness.hadTurn(entry);
      if (entry.had.size === 0 && !isBacklog) unseen++;
    }
    return unseen > pending / 2 && lateness.decidedSince(nowUs - UNSEEN_AFTER_US);
  }
}

/**
 * Tracks UPGRADEs that must no longer be proposed (protocol section 9.4). An unsupported UPGRADE blocks all decisions and stops agreed
 * time, so its expiry is also checked on the local clock.
 */
export class OverdueUpgrades {
  readonly #seenUs = new Map<Digest, number>();

  /** `nowMs` is the clock, or the timestamp of the batch that would hold the request. */
  has(request: Request, { nowUs, nowMs }: { readonly nowUs: number; readonly nowMs: number }): boolean {
    const upgrade = upgradeIn(request);
    if (upgrade === null) return false;
    const seenUs = this.#seenUs.get(request.digest);
    if (seenUs === undefined) this.#remember(request.digest, nowUs);
    return upgrade.signed.notAfterMs < nowMs || nowUs - (seenUs ?? nowUs) > UPGRADE_VALID_MS * 1_000;
  }

  #remember(digest: Digest, nowUs: number): void {
    const [oldest] = this.#seenUs.keys();
    if (oldest !== undefined && this.#seenUs.size >= PENDING_STATEMENTS_MAX) this.#seenUs.delete(oldest);
    this.#seenUs.set(digest, nowUs);
  }
}
