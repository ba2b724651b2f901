/**
 * Chooses the overdue requests to forward (protocol section 5, "Deadlines") or, under overload, to drop (section 8,
 * "Admission"). Also detects a queue that is full of requests that no other member has.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { PENDING_STATEMENTS_MAX, UPGRADE_VALID_MS } from "../../../protocol/base/limits.ts";
import { upgradeIn } from "../../../protocol/ordering/administration.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import { type ClientQueue, isIdle, type PendingRequest } from "./client-queue.ts";
import { PUSHED_BYTES_MAX } from "./confirmation.ts";
import type { FairTime } from "./fair-time.ts";
import { keepNewest } from "./holders.ts";
import { isForwarded } from "./quotas.ts";

/**
 * A request that no other member has after this long, while others were served, probably has valid MACs for only some
 * replicas.
 */
const UNSEEN_AFTER_US = 1_000_000;

export interface ForwardingTimes {
  readonly forwardAfterUs: number;
  readonly forwardAgainUs: number;
  readonly unseenAfterUs: number;
  /** How long the queue counts as crowded after a refusal. */
  readonly crowdedUs: number;
}

interface Parts {
  readonly arrivals: () => Iterable<PendingRequest>;
  readonly urgent: ReadonlySet<ClientQueue>;
  readonly fairTime: FairTime;
  readonly drop: (entry: PendingRequest) => void;
}

export class OverdueRequests {
  crowded = false;
  readonly #parts: Parts;
  #turnedAway = false;
  #turnedAwayUs = Number.NEGATIVE_INFINITY;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  turnedAway(): void {
    this.#turnedAway = true;
  }

  /**
   * The requests whose FORWARD is due. Under overload, drops those that are not assured, and that no member has
   * forwarded and no client has resent, because the leader has refused them too. It keeps each account's oldest, and
   * the leader keeps those that it can propose.
   */
  list(nowUs: number, times: ForwardingTimes, leads: boolean): PendingRequest[] {
    const { forwardAfterUs, forwardAgainUs, unseenAfterUs, crowdedUs } = times;
    if (this.#turnedAway) this.#turnedAwayUs = nowUs;
    this.#turnedAway = false;
    this.crowded = nowUs - this.#turnedAwayUs < crowdedUs;
    const { arrivals, urgent, fairTime, drop } = this.#parts;
    const due = new Set<PendingRequest>();
    // A follower joins W forwarders at once, so that a client need not have reached it.
    for (const queue of leads ? [] : urgent) {
      for (const entry of queue.urgent ?? [])
        if (entry.announcedUs === null && entry.state !== "barred") due.add(entry);
    }
    const beforeUs = nowUs - forwardAfterUs;
    const withFetched = new Set<ClientQueue>();
    for (const entry of arrivals()) {
      const { arrivedUs, announcedUs, forwardedUs, state, queue } = entry;
      if (arrivedUs > Math.max(beforeUs, nowUs - unseenAfterUs)) break;
      // Of those that the leader must fetch, only an account's oldest is forwarded, so that it cannot fill the leader's
      // link.
      const isFetched = entry.request.bytes.length > PUSHED_BYTES_MAX;
      const hasSlot = !isFetched || !withFetched.has(queue);
      // A request that only a member brought, perhaps after keeping it back, must not delay one that the client sent.
      if (isFetched && !isForwarded(entry)) withFetched.add(queue);
      // A cautious leader proposes a request only once enough members have it, so an unseen one is forwarded early.
      if (state === "unseen" && announcedUs === null && (!this.crowded || entry.asked)) due.add(entry);
      const isOldest = entry === queue.oldest && state !== "unseen";
      // The oldest does not back off, or its confirmation would lapse at a member that has got it late.
      const againUs = Math.max(forwardAgainUs, isOldest ? 0 : forwardedUs - (announcedUs ?? 0));
      if (state === "barred" || arrivedUs > beforeUs || nowUs - forwardedUs < againUs) continue;
      const isWanted = entry.asked || (entry.assured && !isForwarded(entry));
      const isNeeded = isOldest || entry.holders.size > 0 || entry.urgentUs !== null;
      const latestUs = arrivedUs + (TIMES_T.forwardAll - 1) * forwardAfterUs;
      // A fair leader may not have reached this request yet, and forwarding a whole backlog would add to the load. The
      // leader can influence that estimate, so `latestUs` bounds the delay.
      if (!isNeeded && Math.min(fairTime.missedSinceUs(entry), latestUs) > beforeUs) continue;
      const refused = this.crowded && !isNeeded && isIdle(entry) && entry.source === "client" && !isWanted;
      if (refused && (state === "unseen" || !leads)) drop(entry);
      else if (!refused && (isNeeded || hasSlot) && (isWanted || state !== "unseen")) due.add(entry);
    }
    return [...due];
  }

  /**
   * True if some clients are served and some refused, and most pending requests are old ones that no other member has.
   */
  mostlyUnseen(nowUs: number, pending: number): boolean {
    if (!this.crowded) return false;
    const { arrivals, fairTime } = this.#parts;
    let unseen = 0;
    for (const entry of arrivals()) {
      if (entry.arrivedUs > nowUs - UNSEEN_AFTER_US) break;
      // A large request may just be delayed by a slow link.
      const isBacklog = entry.request.bytes.length > PUSHED_BYTES_MAX && !fairTime.hadSlot(entry);
      if (entry.had.size === 0 && !isBacklog) unseen++;
    }
    return unseen > pending / 2 && fairTime.decidedSince(nowUs - UNSEEN_AFTER_US);
  }
}

/**
 * Tracks UPGRADEs that must no longer be proposed (protocol section 9.4). An unsupported UPGRADE blocks all decisions
 * and stops agreed time, so its expiry is also checked on the local clock.
 */
export class OverdueUpgrades {
  readonly #seenUs = new Map<Digest, number>();

  /** `nowMs` is the clock, or the timestamp of the batch that would hold the request. */
  has(request: Request, { nowUs, nowMs }: { readonly nowUs: number; readonly nowMs: number }): boolean {
    const upgrade = upgradeIn(request);
    if (upgrade === null) return false;
    const seenUs = this.#seenUs.getOrInsert(request.digest, nowUs);
    keepNewest(this.#seenUs, PENDING_STATEMENTS_MAX);
    return upgrade.signed.notAfterMs < nowMs || nowUs - seenUs > UPGRADE_VALID_MS * 1_000;
  }
}
