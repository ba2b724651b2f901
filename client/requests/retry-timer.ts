/** The one timer of a session's requests (protocol section 3). It resends late requests, and times out calls. */
import type { QuorateError } from "../../protocol/base/errors.ts";
import { PART_BYTES, type RequestProgress } from "../../protocol/gateway/large-requests.ts";
import type { Clock, Scheduled } from "../base/ports.ts";
import type { Replicas } from "../connections/replicas.ts";
import { SLOW_LINK_STEP_MS } from "../connections/slow-link-budget.ts";
import type { Call, Calls, InFlight } from "./call.ts";
import type { Congestion } from "./congestion.ts";
import { timedOut } from "./failures.ts";
import type { LaneQueue } from "./lane-queue.ts";
import type { RequestTable } from "./request-table.ts";
import type { Resolutions } from "./resolutions.ts";
import type { Router } from "./router.ts";
import type { Sender } from "./sender.ts";
import type { SlowLinks } from "./slow-links.ts";
import type { Timeouts } from "./timeouts.ts";

const TICK_MS = 50;
const LARGE_READ_WAIT_MS_MAX = 1_000;

function isUploadToLeader({ route, bytes }: InFlight): boolean {
  return route.type === "leader" && bytes.length > PART_BYTES;
}

interface RetryTimerParts {
  readonly clock: Clock;
  readonly calls: Calls;
  readonly replicas: Replicas;
  readonly sender: Sender;
  readonly congestion: Congestion;
  readonly router: Router;
  readonly slowLinks: SlowLinks;
  readonly table: RequestTable;
  readonly timeouts: Timeouts;
  readonly queues: readonly LaneQueue[];
  readonly resolutions: Pick<Resolutions, "windowNarrows">;
}

interface TimedRequests {
  giveUp(call: Call, error: unknown): void;
  issueAgain(entry: InFlight): void;
  scheduleFlush(): void;
}

export class RetryTimer {
  readonly #parts: RetryTimerParts;
  readonly #requests: TimedRequests;
  #armedAt = 0;
  #timer: Scheduled | null = null;
  /** Infinity if no timer is set. */
  #tickAt = Number.POSITIVE_INFINITY;
  #closed = false;

  constructor(parts: RetryTimerParts, requests: TimedRequests) {
    this.#parts = parts;
    this.#requests = requests;
  }

  close(): void {
    this.#closed = true;
    this.#disarm();
  }

  /**
   * Sets the timer; call it whenever a resend moves earlier. It ticks every `TICK_MS`, but with a single pending
   * request it fires only at the resend or timeout, which saves CPU with many sessions.
   */
  arm(now: number): void {
    const { pending } = this.#parts.calls;
    if (pending === 0 || this.#closed) {
      this.#disarm();
      return;
    }
    const { only } = this.#parts.table;
    const alone = only?.open === pending && !this.#parts.resolutions.windowNarrows;
    const dueAt = alone ? Math.min(only.resendAt, only.timeoutAt, this.#parts.slowLinks.reports.dueAt(only)) : now;
    const delayMs = TICK_MS * Math.max(1, Math.ceil((dueAt - now) / TICK_MS));
    if (this.#tickAt <= now + delayMs) return;
    this.#timer?.cancel();
    this.#armedAt = now;
    this.#tickAt = now + delayMs;
    this.#timer = this.#parts.clock.after(delayMs, this.#tick);
  }

  #disarm(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#tickAt = Number.POSITIVE_INFINITY;
  }

  /** Handles timeouts and resends while calls are pending. */
  readonly #tick = (): void => {
    const { clock, calls, congestion, queues, resolutions, router, slowLinks, table, timeouts } = this.#parts;
    const now = clock.monotonicMs();
    timeouts.late(this.#armedAt, now, now - this.#tickAt);
    this.#timer = null;
    this.#tickAt = Number.POSITIVE_INFINITY;
    let repeats = Math.ceil(congestion.requests);
    timeouts.trackOldest(table.ordered.values(), now);
    const { oldest } = timeouts;
    if (oldest && now >= slowLinks.reports.dueAt(oldest)) slowLinks.reports.ask(oldest, now);
    let newest = oldest;
    for (const entry of table.ordered.values()) if (!entry.abandoned) newest = entry;
    for (const entry of table.ordered.values()) {
      this.#expire(entry, now);
      if (entry.abandoned || entry.open === 0 || now < entry.resendAt || this.#waitsLonger(entry, now)) continue;
      if (entry !== oldest && entry !== newest && !this.#mayBeLost(entry)) continue;
      if (repeats-- > 0) this.#repeat(entry, now);
      else entry.resendAt = now + router.waitMs(entry, 1);
    }
    for (const entry of table.unordered.values()) {
      this.#expire(entry, now);
      if (entry.open === 0 || now < entry.resendAt || this.#waitsLonger(entry, now)) continue;
      if (!this.#awaitsQuorum(entry, now)) this.#readAgain(entry, now);
    }
    let waiting = false;
    for (const queue of queues) {
      if (queue.empty) continue;
      for (const call of queue.expired(now, timeouts)) {
        calls.reject(call, this.#timedOut(call, now));
      }
      waiting ||= !queue.empty;
    }
    if (waiting || resolutions.windowNarrows) this.#requests.scheduleFlush();
    this.arm(now);
  };

  /**
   * Connections are reliable, so silence usually means a backlog, to which copies would add. Only the oldest and the
   * newest request probe for a loss, as in TCP. The others wait for a sign of one, unless they are repeated by digest
   * or have not been sent to all.
   */
  #mayBeLost(entry: InFlight): boolean {
    const { sequence, route, deliveries, votes } = entry;
    const { newestFinished } = this.#parts.table;
    if (route.type === "leader" || deliveries !== null) return true;
    return votes.voters > entry.knownVoters || newestFinished > Math.max(sequence, entry.knownOvertaker);
  }

  onProgress(position: number, progress: RequestProgress): void {
    const uploads = this.#parts.replicas.connections[position]?.uploads;
    const now = this.#parts.clock.monotonicMs();
    if (!uploads || !this.#parts.slowLinks.reports.take(uploads, progress, now)) return;
    const entry = this.#parts.table.ordered.get(progress.sequence);
    if (!entry || entry.abandoned) return;
    if (progress.place === "held") uploads.withdraw(entry);
    this.#parts.timeouts.progressed(entry, this.#parts.slowLinks.progressedAt(entry));
    // A large request that waited for this answer need not wait for the timer too.
    const waited = isUploadToLeader(entry) && entry.resendAt <= now + SLOW_LINK_STEP_MS;
    if (waited && !this.#waitsLonger(entry, now)) this.#repeat(entry, now);
  }

  #timedOut(call: Call, now: number): QuorateError {
    return timedOut(call, this.#parts.replicas.reach, this.#parts.timeouts.blockedMs(now));
  }

  /** Postpones the retry if a slow link explains the delay. */
  #waitsLonger(entry: InFlight, now: number): boolean {
    const links = this.#parts.slowLinks;
    if (!links.hasTime(entry, now) || !(links.awaitsLeader(entry, now) || links.downloads(entry, now))) return false;
    this.#parts.timeouts.progressed(entry, now);
    entry.resendAt = now + SLOW_LINK_STEP_MS;
    return true;
  }

  /**
   * Doubles the wait of a read whose results may be large, while a correct replica has yet to answer. Ordering it would
   * make replicas that are already slow read the results again, and all of them send them.
   */
  #awaitsQuorum(entry: InFlight, now: number): boolean {
    const { route, calls, otherBytes, votes, sentAt } = entry;
    const wentToAll = route.type === "sample" || route.type === "fallback";
    if (!wentToAll || (calls.length === 1 && otherBytes === 0) || votes.voters >= this.#parts.replicas.view.quorum)
      return false;
    const untilAt = sentAt + Math.min(2 * (now - sentAt), LARGE_READ_WAIT_MS_MAX);
    if (untilAt <= now || !this.#parts.slowLinks.hasTime(entry, untilAt)) return false;
    entry.resendAt = untilAt;
    return true;
  }

  #readAgain(entry: InFlight, now: number): void {
    const { replicas, router, sender } = this.#parts;
    const { route, replier, votes, attempts } = entry;
    const { connections, view } = replicas;
    const slowReplier = votes.at(replier)?.body !== "full" && connections[replier]?.receives(now);
    if (slowReplier) replicas.suspect(replier);
    router.failed(entry, "late", now);
    if (route.type === "quorum") sender.askSpared(entry, route.spared, now);
    // Try another replica: ordering the read would make every replica send the large result.
    else if (route.type === "one" || (slowReplier && attempts <= view.f)) sender.elsewhere(entry, now);
    else this.#requests.issueAgain(entry);
  }

  #repeat(entry: InFlight, now: number): void {
    const { replicas, router, sender, table } = this.#parts;
    const { route, bytes } = entry;
    if (route.type === "leader" && bytes.length > PART_BYTES) replicas.connections[route.position]?.uploads?.doubt(now);
    // A small request behind the session's own upload is late through no fault of the leader.
    if (bytes.length > PART_BYTES || !this.#uploading) router.failed(entry, "late", now);
    if (entry.attempts === 1 && !entry.everybody && entry.votes.voters >= replicas.view.quorum) {
      if (entry.votes.at(entry.replier)?.body !== "full") replicas.suspect(entry.replier);
    }
    entry.knownOvertaker = table.newestFinished;
    sender.resend(entry, now);
  }

  get #uploading(): boolean {
    const { oldest } = this.#parts.timeouts;
    return oldest !== undefined && isUploadToLeader(oldest);
  }

  #expire(entry: InFlight, now: number): void {
    const { calls, slowLinks, timeouts } = this.#parts;
    for (const waiter of entry.waiters) {
      if (!waiter.done && now >= waiter.timeoutAt) calls.reject(waiter, this.#timedOut(waiter, now));
    }
    const isDue = now >= entry.timeoutAt && !entry.abandoned;
    if (isDue && (slowLinks.awaitsLeader(entry, now) || slowLinks.uploads(entry, now))) timeouts.progressed(entry, now);
    for (const call of timeouts.overdue(entry, now)) this.#requests.giveUp(call, this.#timedOut(call, now));
  }
}
