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
import { isForwarded } from "./quotas.ts";

/** Limits on the requests forwarded at one time. */
const FORWARDED_MAX = 256;
const FORWARDED_PER_CLIENT_MAX = 64;
/** A request that no other member has after this long, while others were served, probably has valid MACs for only some replicas. */
const UNSEEN_AFTER_US = 1_000_000;

export interface ForwardingTimes {
  readonly forwardAfterUs: number;
  readonly forwardAgainUs: number;
  /** How long the queue counts as crowded after a refusal. */
  readonly crowdedUs: number;
}

interface Parts {
  readonly arrivals: () => Iterable<PendingRequest>;
  readonly clients: ReadonlyMap<Digest, ClientQueue>;
  readonly fairTime: FairTime;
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
   * Returns the requests to forward, and marks them: the oldest of each account, and others, of which each account gets an equal number.
   * Under overload, drops those others that are not assured, and that no member has forwarded and no client has resent, because the leader
   * has refused them too. The leader keeps those that it can propose.
   */
  take(
    nowUs: number,
    { forwardAfterUs, forwardAgainUs, crowdedUs }: ForwardingTimes,
    leads: boolean,
  ): PendingRequest[] {
    if (this.#turnedAway) this.#turnedAwayUs = nowUs;
    this.#turnedAway = false;
    this.#crowded = nowUs - this.#turnedAwayUs < crowdedUs;
    const { arrivals, clients, fairTime, drop } = this.#parts;
    const late: PendingRequest[] = [];
    const ofClient = new Map<Digest, number>();
    const eachMax = Math.min(FORWARDED_PER_CLIENT_MAX, Math.ceil(FORWARDED_MAX / clients.size));
    const beforeUs = nowUs - forwardAfterUs;
    const isDue = ({ state, forwardedUs }: PendingRequest): boolean =>
      state !== "barred" && forwardedUs <= nowUs - forwardAgainUs;
    const forward = (entry: PendingRequest, most: number): void => {
      const forwarded = ofClient.get(entry.queue.account) ?? 0;
      if (late.length >= most || forwarded >= eachMax) return;
      ofClient.set(entry.queue.account, forwarded + 1);
      entry.forwardedUs = nowUs;
      entry.announcedUs ??= nowUs;
      late.push(entry);
    };
    for (const { oldest } of clients.values()) {
      if (oldest && oldest.state !== "unseen" && oldest.arrivedUs <= beforeUs && isDue(oldest))
        forward(oldest, FORWARDED_MAX);
    }
    const most = late.length + 2 * FORWARDED_MAX;
    // A follower joins W forwarders at once, so that a client need not have reached it.
    for (const { urgent } of leads ? [] : clients.values()) {
      for (const entry of urgent ?? []) if (entry.announcedUs === null && isDue(entry)) forward(entry, most);
    }
    const withFetched = new Set<ClientQueue>();
    for (const entry of arrivals()) {
      if (late.length >= most || entry.arrivedUs > beforeUs) break;
      // Of those that the leader must fetch, only an account's oldest is forwarded, so that it cannot fill the leader's link.
      const isFetched = entry.request.bytes.length > PUSHED_BYTES_MAX;
      const hasTurn = !isFetched || !withFetched.has(entry.queue);
      if (isFetched && !isForwarded(entry)) withFetched.add(entry.queue);
      if (!isDue(entry)) continue;
      const isWanted = entry.asked || (entry.assured && !isForwarded(entry));
      const joins = entry.holders.size > 0 || entry.urgentUs !== null;
      const latestUs = entry.arrivedUs + (TIMES_T.forwardAll - 1) * forwardAfterUs;
      if (!joins && Math.min(fairTime.missedSinceUs(entry), latestUs) > beforeUs) continue;
      const refused = this.#crowded && !joins && isIdle(entry) && entry.source === "client" && !isWanted;
      if (refused && (entry.state === "unseen" || (!leads && entry !== entry.queue.oldest))) drop(entry);
      else if (!refused && (joins || hasTurn) && (isWanted || entry.state !== "unseen")) forward(entry, most);
    }
    return late;
  }

  /** True if some clients are served and some refused, and most pending requests are old ones that no other member has. */
  mostlyUnseen(nowUs: number, pending: number): boolean {
    if (!this.#crowded) return false;
    const { arrivals, fairTime } = this.#parts;
    let unseen = 0;
    for (const entry of arrivals()) {
      if (entry.arrivedUs > nowUs - UNSEEN_AFTER_US) break;
      // A large request may just be delayed by a slow link.
      const isBacklog = entry.request.bytes.length > PUSHED_BYTES_MAX && !fairTime.hadTurn(entry);
      if (entry.had.size === 0 && !isBacklog) unseen++;
    }
    return unseen > pending / 2 && fairTime.decidedSince(nowUs - UNSEEN_AFTER_US);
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
