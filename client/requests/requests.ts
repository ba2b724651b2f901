/**
 * The life cycle of a session's requests (protocol section 3): bundles the commands of one turn of the event loop, sends them
 * within the windows (congestion.ts) along their routes (router.ts), and handles resends, timeouts and unknown
 * outcomes. replies.ts completes them.
 *
 * Invariants:
 * 1. Sequence numbers are never reused.
 * 2. A write gets a new sequence number only if replicas report that the old one will never execute
 *    (unexecuted.ts).
 * 3. `ackedBelow` never exceeds the lowest unfinished sequence. A request whose outcome is unknown counts as
 *    unfinished.
 * 4. Every write and ordered read is inside the session's window. If the window is full, further
 *    commands wait.
 * 5. All votes on a request come from members of one view, for which the request was authenticated. In a new view the
 *    votes count from zero, for the same bytes and the same sequence.
 */

import { decoded, isRejection, type QuorateError } from "../../protocol/base/errors.ts";
import { SESSION_WINDOW } from "../../protocol/base/limits.ts";
import type { Reply } from "../../protocol/gateway/client-frames.ts";
import { PART_BYTES, type RequestProgress, type RequestState } from "../../protocol/gateway/large-requests.ts";
import { encodeResolve, type ResolveTarget, SESSION_END } from "../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { decodeResolution, encodeResolution, type Resolution } from "../../protocol/store/commands.ts";
import type { Clock, Scheduled } from "../base/ports.ts";
import type { Replicas } from "../connections/replicas.ts";
import { SLOW_LINK_STEP_MS } from "../connections/slow-link-budget.ts";
import { type Call, type Calls, type InFlight, isUnordered, type Lane } from "./call.ts";
import { type Congestion, IN_FLIGHT_BYTES_MAX } from "./congestion.ts";
import { asExecuted, cutOff, interrupted, lostSession, timedOut } from "./failures.ts";
import { LaneQueue } from "./lane-queue.ts";
import { Outcomes, RequestTable } from "./request-table.ts";
import { allowanceMs, OTHER_BYTES_MAX, type Router } from "./router.ts";
import type { Sender } from "./sender.ts";
import type { SessionOpening } from "./session-opening.ts";
import { SlowLinks } from "./slow-links.ts";
import { Timeouts } from "./timeouts.ts";
import { Unexecuted } from "./unexecuted.ts";

const TICK_MS = 50;
/** After a session expires, how long to wait for reports that prove its writes unexecuted. */
const REPORTS_MS_MAX = 1_000;
/** Each local read has its own request, so that a large result cannot delay the others. */
const LOCAL_IN_FLIGHT_MAX = 256;

export interface RequestsOptions {
  readonly clock: Clock;
  readonly calls: Calls;
  readonly replicas: Replicas;
  readonly sender: Sender;
  readonly congestion: Congestion;
  readonly opening: SessionOpening;
  readonly router: Router;
}

function isUploadToLeader({ route, bytes }: InFlight): boolean {
  return route.type === "leader" && bytes.length > PART_BYTES;
}

export class Requests {
  readonly queues: Readonly<Record<Lane, LaneQueue>> = {
    write: new LaneQueue("write"),
    read: new LaneQueue("read"),
    query: new LaneQueue("query"),
    local: new LaneQueue("local"),
    resolve: new LaneQueue("resolve"),
    administer: new LaneQueue("administer"),
  };
  readonly #allQueues = Object.values(this.queues);
  readonly timeouts = new Timeouts();
  readonly unexecuted = new Unexecuted();
  readonly #clock: Clock;
  readonly #calls: Calls;
  readonly #replicas: Replicas;
  readonly #sender: Sender;
  readonly #congestion: Congestion;
  readonly #opening: SessionOpening;
  readonly #router: Router;
  readonly #slowLinks: SlowLinks;
  readonly #table = new RequestTable();
  readonly #outcomes = new Outcomes();
  /** When a quorum first reported this session as expired. */
  #expiredAt: number | null = null;
  #flushAskedAt: number | null = null;
  #armedAt = 0;
  #timer: Scheduled | null = null;
  /** Infinity if no timer is set. */
  #tickAt = Number.POSITIVE_INFINITY;
  #closed = false;

  constructor(options: RequestsOptions) {
    this.#clock = options.clock;
    this.#calls = options.calls;
    this.#replicas = options.replicas;
    this.#sender = options.sender;
    this.#congestion = options.congestion;
    this.#opening = options.opening;
    this.#router = options.router;
    this.#slowLinks = new SlowLinks(options.replicas);
  }

  enqueue(call: Call): void {
    // Recheck only for the first queued call; otherwise a stream of calls would keep clearing the revocations.
    if (this.queues[call.lane].empty)
      for (const connection of this.#replicas.connections) connection.recheckRevocation();
    this.queues[call.lane].push(call);
    this.#scheduleFlush();
  }

  #scheduleFlush(): void {
    if (this.#flushAskedAt !== null) return;
    this.#flushAskedAt = this.#clock.monotonicMs();
    this.#clock.turnEnd(this.#flush);
  }

  readonly #flush = (): void => {
    const askedAt = this.#flushAskedAt as number;
    this.#flushAskedAt = null;
    if (this.#closed) return;
    const now = this.#clock.monotonicMs();
    this.timeouts.late(askedAt, now, now - askedAt);
    if (!this.#congestion.paused(now)) this.#sendWaiting(now);
    this.arm(now);
  };

  /** The lanes take turns, one request each. Without a connected quorum only local reads are sent. */
  #sendWaiting(now: number): void {
    this.#keepWindowOpen();
    const { write, read, query, local, resolve, administer } = this.queues;
    const { requestBytes } = this.#congestion;
    while (!local.empty && this.#table.unordered.size < LOCAL_IN_FLIGHT_MAX && this.#replicas.readyCount > 0) {
      this.#dispatch("local", local.take(requestBytes), now);
    }
    if (!this.#replicas.quorumReady) {
      this.#turnedAway();
      return;
    }
    if (this.#opening.isMisplaced(this.#replicas)) {
      this.#newSession(0);
      return;
    }
    if (!resolve.empty) for (const call of resolve.drain()) this.#dispatch("resolve", [call], now);
    if (!administer.empty) for (const call of administer.drain()) this.#dispatch("administer", [call], now);
    const writes = !this.#slowLinks.negotiates(write.bytes, now);
    let sent = true;
    while (sent) {
      sent = false;
      if (writes && !write.empty && this.#writeRoom) sent = this.#dispatch("write", write.take(requestBytes), now);
      if (!read.empty && this.#orderedRoom) sent = this.#dispatch("read", read.take(requestBytes), now) || sent;
      if (!query.empty && this.#table.unordered.size < this.#congestion.requests) {
        sent = this.#dispatch("query", query.take(requestBytes), now) || sent;
      }
    }
  }

  /** Only writes wait for the byte window, so large writes do not block reads. */
  get #writeRoom(): boolean {
    return this.#orderedRoom && this.#table.liveBytes < this.#congestion.bytes;
  }

  get #orderedRoom(): boolean {
    const { live, liveBytes, windowUsed } = this.#table;
    return (
      !this.#opening.mustEnd &&
      windowUsed < SESSION_WINDOW &&
      live < this.#congestion.requests &&
      liveBytes < IN_FLIGHT_BYTES_MAX
    );
  }

  #dispatch(lane: Lane, calls: Call[], now: number): boolean {
    if (calls.length === 0) return false;
    const { sequence, ackedBelow } = isUnordered(lane)
      ? this.#table.nextUnordered(lane === "local")
      : this.#table.nextOrdered();
    const entry = this.#sender.build({ lane, calls, session: this.#opening.number, sequence, ackedBelow, now });
    entry.otherBytes = Math.min(this.#otherBytes(lane), OTHER_BYTES_MAX);
    entry.resendAt += allowanceMs(entry.otherBytes);
    if (entry.route.type === "leader") this.#router.hasten(entry, now);
    if ((lane === "write" || lane === "read") && this.#table.live === 0) this.timeouts.begin(now);
    this.#table.add(entry);
    this.#sender.transmit(entry, lane === "local" ? entry.replier : undefined);
    return true;
  }

  /** Bytes of this session's requests and large results that are ahead of a new request. */
  #otherBytes(lane: Lane): number {
    if (lane === "local") return 0;
    return (isUnordered(lane) ? 0 : this.#table.liveBytes) + this.queues[lane].largeResultBytes(this.#calls.pending);
  }

  /** Updates the latency and congestion estimates from a result. Must precede `conclude`. */
  measure(entry: InFlight, now: number): void {
    this.#router.answered(entry, now);
    this.#congestion.answered();
    if (isUnordered(entry.lane)) return;
    this.#congestion.carried({
      latencyMs: now - entry.sentAt,
      bytes: entry.bytes.length,
      inFlight: this.#table.liveBytes,
    });
  }

  /**
   * Rejects unsent commands if too few replicas accept this client. Sent commands and calls without a timeout are rejected only if the
   * refusal is permanent.
   */
  #turnedAway(): void {
    const { ending } = this.#replicas;
    for (const { calls, waiters } of ending ? [...this.#table.all()] : []) {
      for (const call of [...calls, ...waiters])
        if (!call.done) this.giveUp(call, cutOff(call, ending as QuorateError));
    }
    for (const [lane, queue] of Object.entries(this.queues)) {
      const error = queue.empty ? null : this.#replicas.refusal(lane === "local" ? 1 : undefined);
      for (const call of error ? queue.drain() : []) {
        if (ending || call.timeoutAt < Number.POSITIVE_INFINITY) this.#calls.reject(call, error);
        else queue.push(call);
      }
    }
  }

  /** Session and sequence number for a request outside the table. */
  nextAlone(): { session: number; sequence: number } {
    return { session: this.#opening.number, sequence: this.#table.nextUnordered().sequence };
  }

  /** Finds the request for a reply that is not yet authenticated. */
  answeredBy(reply: Reply): InFlight | undefined {
    if (reply.session !== this.#opening.number) return undefined;
    const entry = this.#table.find(reply);
    return entry?.digest === reply.requestDigest ? entry : undefined;
  }

  /** Removes a request whose outcome is final, so that `ackedBelow` can rise. Does not settle its calls. */
  conclude(entry: InFlight, resolution: Resolution): void {
    if (!this.#table.remove(entry)) return;
    this.#scheduleFlush();
    if (entry.lane !== "write") return;
    if (entry.open < entry.calls.length) this.#outcomes.set(entry, resolution);
    this.#tellWaiters(entry, resolution);
  }

  /** Sends the commands in a new request. An unordered read becomes an ordered one, unless it is local. */
  issueAgain(entry: InFlight): void {
    this.#table.remove(entry);
    if (entry.lane === "read") this.#congestion.pause(this.#clock.monotonicMs());
    for (const call of entry.calls) this.queueAgain(call);
    this.#scheduleFlush();
  }

  queueAgain(call: Call): void {
    if (call.done) return;
    call.entry = null;
    if (call.lane === "query") call.lane = "read";
    this.queues[call.lane].push(call);
  }

  /** After BUSY, a read is retried unordered: ordering costs the replicas more, and fails while too many disks are full. */
  postpone(entry: InFlight): void {
    this.#table.remove(entry);
    for (const call of entry.calls) {
      if (call.done) continue;
      call.entry = null;
      call.lane = call.asked;
      this.queues.query.push(call);
    }
  }

  /** Rejects one call. The request continues if other callers wait for it. */
  giveUp(call: Call, error: unknown): void {
    const { entry } = call;
    // The write was executed if a weak quorum, and so a correct replica, has replied OK.
    const executed = entry?.lane === "write" && entry.votes.countStatus("OK") >= this.#replicas.view.weakQuorum;
    this.#calls.reject(call, executed ? asExecuted(error) : error);
    if (!entry || entry.open > 0 || entry.abandoned) return;
    this.#router.failed(entry, "givenUp", this.#clock.monotonicMs());
    if (entry.lane === "write") {
      this.#table.abandon(entry);
      if (entry.waiters.length > 0) this.#resolve(entry);
    } else {
      this.#table.remove(entry);
    }
    this.#scheduleFlush();
  }

  knownOutcome(target: ResolveTarget): Resolution | undefined {
    return this.#outcomes.get(target);
  }

  /** Sends a RESOLVE, unless callers still await `target`, whose result then settles `call`. */
  enqueueResolve(target: ResolveTarget, call: Call): void {
    const entry = target.session === this.#opening.number ? this.#table.ordered.get(target.sequence) : undefined;
    if (entry?.lane !== "write") {
      this.enqueue(call);
      return;
    }
    entry.waiters.push(call);
    if (entry.abandoned) this.#resolve(entry);
    this.arm(this.#clock.monotonicMs());
  }

  #resolve(entry: InFlight): void {
    if (entry.resolver) return;
    const { session, sequence } = entry;
    const asked = { lane: "resolve", timeoutMs: Number.POSITIVE_INFINITY } as const;
    entry.resolver = this.#calls.create(encodeResolve({ session, sequence }), asked, {
      settle: (result) => {
        const resolution = decoded(() => decodeResolution(result));
        this.conclude(entry, isRejection(resolution) ? { type: "unknown" } : resolution);
      },
      reject: (error) => this.#unresolved(entry, error),
    });
    this.enqueue(entry.resolver);
  }

  /** Handles a failed RESOLVE. The write is kept for another attempt, unless the window is filling up. */
  #unresolved(entry: InFlight, error: unknown): void {
    if (this.#windowNarrows) {
      this.conclude(entry, { type: "unknown" });
      return;
    }
    entry.resolver = null;
    for (const waiter of entry.waiters.splice(0)) this.#calls.reject(waiter, error);
  }

  #tellWaiters(entry: InFlight, resolution: Resolution): void {
    const { resolver, waiters } = entry;
    if (waiters.length > 0) {
      const bytes = encodeResolution(resolution);
      for (const waiter of waiters) this.#calls.settle(waiter, bytes);
    }
    if (resolver && this.#calls.detach(resolver) && resolver.entry) this.#table.remove(resolver.entry);
  }

  /** Whether requests with an unknown outcome must now be resolved or dropped. */
  get #windowNarrows(): boolean {
    return this.#opening.mustEnd || this.#table.windowUsed >= SESSION_WINDOW / 2;
  }

  /** Resolves abandoned writes even if no caller asks, because the sequence window cannot move past an unknown outcome. */
  #keepWindowOpen(): void {
    if (!this.#windowNarrows) return;
    for (const entry of this.#table.ordered.values()) if (entry.abandoned) this.#resolve(entry);
    if (this.#opening.mustEnd && this.#table.ordered.size === 0) this.#newSession(0);
  }

  /** Called when a quorum reports the session as expired. Waits briefly for more reports, which may prove writes unexecuted. */
  expired(watermark: number): void {
    const now = this.#clock.monotonicMs();
    this.#expiredAt ??= now;
    const open = ({ lane, sequence }: InFlight): boolean =>
      lane === "write" && this.unexecuted.verdict(sequence, this.#replicas.view) === "open";
    const waits = now - this.#expiredAt < REPORTS_MS_MAX && [...this.#table.ordered.values()].some(open);
    if (!waits) this.#newSession(watermark);
  }

  /** Writes that may have been executed fail with an unknown outcome. All other commands are resent. */
  #newSession(watermark: number): void {
    const entries = this.#table.reset();
    this.#opening.begin(watermark, this.#replicas.clockCorrectionMs);
    this.#congestion.pause(this.#clock.monotonicMs());
    this.#sender.keysKnown = false;
    for (const entry of entries) {
      if (entry.lane !== "write") continue;
      const cleared = this.unexecuted.verdict(entry.sequence, this.#replicas.view) === "cleared";
      const resolution: Resolution = { type: cleared ? "cancelled" : "unknown" };
      if (cleared) this.#outcomes.set(entry, resolution);
      else for (const call of entry.calls) this.#calls.reject(call, lostSession(call, "SESSION_EXPIRED"));
      this.#tellWaiters(entry, resolution);
    }
    this.unexecuted.reset();
    this.#expiredAt = null;
    for (const { calls } of entries) for (const call of calls) this.queueAgain(call);
    this.#replicas.open(this.#opening.number);
    this.#scheduleFlush();
  }

  /** A former leader may never order requests that only it received, so they are sent to all replicas. */
  onLeaderHint(): void {
    if (!this.queues.write.empty) this.#scheduleFlush();
    if (!this.#router.leader.refresh()) return;
    const now = this.#clock.monotonicMs();
    const { position } = this.#router.leader;
    for (const entry of [...this.#table.ordered.values()]) {
      const { route, abandoned, open } = entry;
      if (route.type === "leader" && route.position !== position && !abandoned && open > 0)
        this.#sender.resend(entry, now);
    }
  }

  onRequestState(position: number, { sequence, body }: RequestState): void {
    const entry = this.#table.ordered.get(sequence);
    if (entry && !entry.abandoned) this.#sender.onRequestState(entry, position, body);
  }

  onProgress(position: number, progress: RequestProgress): void {
    const uploads = this.#replicas.connections[position]?.uploads;
    const now = this.#clock.monotonicMs();
    if (!uploads || !this.#slowLinks.reports.take(uploads, progress, now)) return;
    const entry = this.#table.ordered.get(progress.sequence);
    if (!entry || entry.abandoned) return;
    if (progress.place === "held") uploads.withdraw(entry);
    this.timeouts.progressed(entry, this.#slowLinks.progressedAt(entry));
    // A large request that waited for this answer need not wait for the timer too.
    const waited = isUploadToLeader(entry) && entry.resendAt <= now + SLOW_LINK_STEP_MS;
    if (waited && !this.#waitsLonger(entry, now)) this.#repeat(entry, now);
  }

  connected(position: number): void {
    this.unexecuted.connected(this.#memberAt(position), this.#table.nextSequence);
    for (const entry of this.#table.all()) {
      if (!entry.abandoned && entry.lane !== "local") this.#sender.transmit(entry, position);
    }
    this.#scheduleFlush();
  }

  #memberAt(position: number): ReplicaId {
    return this.#replicas.view.members[position]?.id ?? -1;
  }

  disconnected(position: number): void {
    this.unexecuted.giveUp(this.#memberAt(position));
    this.onLeaderHint();
    this.#scheduleFlush();
  }

  /** Ordered requests keep their sequence numbers. Unordered ones are reissued. */
  viewChanged(): void {
    const now = this.#clock.monotonicMs();
    this.#router.leader.refresh();
    // Discard the session-expiry reports, which may come from former members.
    this.unexecuted.reset();
    for (const { ready, member } of this.#replicas.connections) {
      if (ready) this.unexecuted.connected(member.id, this.#table.nextSequence);
    }
    for (const entry of [...this.#table.all()]) {
      this.#sender.renew(entry);
      if (isUnordered(entry.lane)) this.issueAgain(entry);
      else if (!entry.abandoned) this.#sender.resend(entry, now);
    }
    this.#scheduleFlush();
  }

  /**
   * Asks the replicas to free this session's slot, without waiting for a reply. Skipped if a write's outcome may be
   * unknown, because another program may query it.
   */
  endSession(): void {
    const isSettled = this.#table.ordered.size === 0 && this.#outcomes.empty;
    if (this.#table.nextSequence === 1 || !isSettled || !this.#replicas.quorumReady) return;
    const command = encodeResolve({ session: this.#opening.number, sequence: SESSION_END });
    const ignore = (): void => undefined;
    const call = this.#calls.create(command, { lane: "resolve", timeoutMs: 0 }, { settle: ignore, reject: ignore });
    this.#dispatch("resolve", [call], this.#clock.monotonicMs());
  }

  /** Rejects all pending calls with CLOSED. Nothing more is sent. */
  close(): void {
    this.#closed = true;
    this.#disarm();
    const fail = (call: Call) => this.#calls.reject(call, interrupted(call, "CLOSED", undefined));
    for (const { calls, waiters } of this.#table.reset()) for (const call of [...calls, ...waiters]) fail(call);
    for (const queue of this.#allQueues) for (const call of queue.drain()) fail(call);
  }

  /**
   * Sets the timer; call it whenever a resend moves earlier. It ticks every `TICK_MS`, but with a single pending request it fires only at
   * the resend or timeout, which saves CPU with many sessions.
   */
  arm(now: number): void {
    const { pending } = this.#calls;
    if (pending === 0 || this.#closed) {
      this.#disarm();
      return;
    }
    const { only } = this.#table;
    const alone = only?.open === pending && !this.#windowNarrows;
    const dueAt = alone ? Math.min(only.resendAt, only.timeoutAt, this.#slowLinks.reports.dueAt(only)) : now;
    const delayMs = TICK_MS * Math.max(1, Math.ceil((dueAt - now) / TICK_MS));
    if (this.#tickAt <= now + delayMs) return;
    this.#timer?.cancel();
    this.#armedAt = now;
    this.#tickAt = now + delayMs;
    this.#timer = this.#clock.after(delayMs, this.#tick);
  }

  #disarm(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#tickAt = Number.POSITIVE_INFINITY;
  }

  /** Handles timeouts and resends while calls are pending. */
  readonly #tick = (): void => {
    const now = this.#clock.monotonicMs();
    this.timeouts.late(this.#armedAt, now, now - this.#tickAt);
    this.#timer = null;
    this.#tickAt = Number.POSITIVE_INFINITY;
    let repeats = Math.ceil(this.#congestion.requests);
    this.timeouts.look(this.#table.ordered.values(), now);
    const { oldest } = this.timeouts;
    if (oldest && now >= this.#slowLinks.reports.dueAt(oldest)) this.#slowLinks.reports.ask(oldest, now);
    for (const entry of this.#table.ordered.values()) {
      this.#expire(entry, now);
      if (entry.abandoned || entry.open === 0 || now < entry.resendAt || this.#waitsLonger(entry, now)) continue;
      if (repeats-- > 0) this.#repeat(entry, now);
      else entry.resendAt = now + this.#router.waitMs(entry, 1);
    }
    for (const entry of this.#table.unordered.values()) {
      this.#expire(entry, now);
      if (entry.open === 0 || now < entry.resendAt || this.#waitsLonger(entry, now)) continue;
      this.#readAgain(entry, now);
    }
    let waiting = false;
    for (const queue of this.#allQueues) {
      if (queue.empty) continue;
      for (const call of queue.expired(now, this.timeouts)) {
        this.#calls.reject(call, this.#timedOut(call, now));
      }
      waiting ||= !queue.empty;
    }
    if (waiting || this.#windowNarrows) this.#scheduleFlush();
    this.arm(now);
  };

  #timedOut(call: Call, now: number): QuorateError {
    return timedOut(call, this.#replicas.reach, this.timeouts.blockedMs(now));
  }

  /** Postpones the retry if a slow link explains the delay. */
  #waitsLonger(entry: InFlight, now: number): boolean {
    const links = this.#slowLinks;
    if (!links.hasTime(entry, now) || !(links.awaitsLeader(entry, now) || links.downloads(entry, now))) return false;
    this.timeouts.progressed(entry, now);
    entry.resendAt = now + SLOW_LINK_STEP_MS;
    return true;
  }

  #readAgain(entry: InFlight, now: number): void {
    const { route, replier, votes, attempts } = entry;
    const { connections, view } = this.#replicas;
    const slowReplier = votes.at(replier)?.body !== "full" && connections[replier]?.receives(now);
    if (slowReplier) this.#replicas.suspect(replier);
    this.#router.failed(entry, "late", now);
    if (route.type === "quorum") this.#sender.askSpared(entry, route.spared, now);
    // Try another replica: ordering the read would make every replica send the large result.
    else if (route.type === "one" || (slowReplier && attempts <= view.f)) this.#sender.elsewhere(entry, now);
    else this.issueAgain(entry);
  }

  #repeat(entry: InFlight, now: number): void {
    const { route, bytes } = entry;
    if (route.type === "leader" && bytes.length > PART_BYTES)
      this.#replicas.connections[route.position]?.uploads?.doubt(now);
    // A small request behind the session's own upload is late through no fault of the leader.
    if (bytes.length > PART_BYTES || !this.#uploading) this.#router.failed(entry, "late", now);
    if (entry.attempts === 1 && !entry.everybody && entry.votes.voters >= this.#replicas.view.quorum) {
      if (entry.votes.at(entry.replier)?.body !== "full") this.#replicas.suspect(entry.replier);
    }
    this.#sender.resend(entry, now);
  }

  get #uploading(): boolean {
    const { oldest } = this.timeouts;
    return oldest !== undefined && isUploadToLeader(oldest);
  }

  #expire(entry: InFlight, now: number): void {
    for (const waiter of entry.waiters) {
      if (!waiter.done && now >= waiter.timeoutAt) this.#calls.reject(waiter, this.#timedOut(waiter, now));
    }
    if (
      now >= entry.timeoutAt &&
      !entry.abandoned &&
      (this.#slowLinks.awaitsLeader(entry, now) || this.#slowLinks.uploads(entry, now))
    )
      this.timeouts.progressed(entry, now);
    for (const call of this.timeouts.overdue(entry, now)) this.giveUp(call, this.#timedOut(call, now));
  }
}
