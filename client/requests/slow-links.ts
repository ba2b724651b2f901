/**
 * Distinguishes a request that is late because of a slow link from one that is lost (protocol section 3, "Slow links").
 *
 * Invariants:
 * 1. A small request never waits for the leader's word.
 * 2. The leader's word counts only for the request's transfer time at minimum bandwidth, from when the cluster last
 *    moved.
 * 3. Without a decision, only a first upload or a download counts for longer than `PATIENCE_MS`.
 * 4. A call with its own timeout reserves part of it for another route.
 */
import { LARGE_RESULT_BYTES } from "../../protocol/base/limits.ts";
import { PART_BYTES, REPEAT_BYTES_MIN } from "../../protocol/gateway/large-requests.ts";
import type { Replicas } from "../connections/replicas.ts";
import { type InFlight, isUnordered } from "./call.ts";
import { slowestMs } from "./latency.ts";
import { ProgressReports } from "./progress-reports.ts";

/** The time that the leader's link needs, at the minimum bandwidth, for the largest uploads that it grants at once. */
const QUEUED_MS = 12_000;
const DOWNLOAD_MS_MAX = 60_000;
/** With the default timeout of 5 s, a call that the cluster makes no progress on fails after 30 s. */
const PATIENCE_MS = 25_000;
/** Evidence of progress lasts for this time and these round trips: TCP can pause for two retransmission timeouts. */
const SILENCE_MS = 500;
const SILENCE_ROUND_TRIPS = 6;
const OWN_TIMEOUT_SHARE = 3 / 4;
/** A session's first writes above this size wait for the gateways' leader hints, which can save n-1 uploads. */
const NEGOTIATED_BYTES_MIN = 256 * 1024;
const NEGOTIATION_MS = 50;
const NEGOTIATION_HANDSHAKES = 4;

export class SlowLinks {
  readonly reports: ProgressReports;
  readonly #replicas: Replicas;
  #negotiatedAt: number | null = null;

  constructor(replicas: Replicas) {
    this.#replicas = replicas;
    this.reports = new ProgressReports(replicas);
  }

  /** Whether writes of this size must wait for leader hints. */
  negotiates(bytes: number, now: number): boolean {
    if (bytes <= NEGOTIATED_BYTES_MIN) return false;
    const replicas = this.#replicas;
    this.#negotiatedAt ??= now + NEGOTIATION_MS + NEGOTIATION_HANDSHAKES * replicas.handshakeMs;
    if (now >= this.#negotiatedAt) return false;
    return replicas.connections.some(({ uploads, fault, collectorHint }) => {
      return uploads ? collectorHint === null : fault === null;
    });
  }

  /** Whether every call still has time left for another route (invariant 4). */
  hasTime({ calls, sentAt }: InFlight, now: number): boolean {
    return calls.every(({ done, ownMs, timeoutAt }) => {
      return done || ownMs > 0 || now - sentAt < OWN_TIMEOUT_SHARE * (timeoutAt - sentAt);
    });
  }

  /**
   * Whether a request that only the leader was sent is on its way there, or may be in or behind a batch that is moving.
   * When the evidence for a large request runs out, asks for more and waits for the answers.
   */
  awaitsLeader(entry: InFlight, now: number): boolean {
    const { route, bytes, sentAt } = entry;
    if (route.type !== "leader" || bytes.length < REPEAT_BYTES_MIN || now - sentAt >= PATIENCE_MS) return false;
    const { reports } = this;
    const uploads = this.#replicas.connections[route.position]?.uploads;
    if (!uploads) return false;
    const report = reports.from(route.position);
    if (report?.sequence === entry.sequence && report.place === "absent" && report.at > uploads.acknowledgedAt)
      return false;
    const { movedAt, pauseMs } = reports;
    if (now - Math.max(sentAt, movedAt) >= this.#allowedMs(entry)) return false;
    const seenAt = uploads.queued && report?.place === "queued" ? Math.max(report.at, movedAt) : movedAt;
    const endsAt = Math.max(uploads.acknowledgedAt, seenAt + pauseMs) + this.#silenceMs;
    if (now < endsAt) return true;
    if (bytes.length <= PART_BYTES) return false;
    // Answers that brought no evidence are not asked for again.
    if (reports.reportedAt < Math.max(sentAt, endsAt)) reports.ask(entry, now);
    return reports.unanswered(now - this.#silenceMs);
  }

  /** Whether a request that was sent to all replicas, or an earlier one, is still on its way to a correct one. */
  uploads(entry: InFlight, now: number): boolean {
    const { connections, view } = this.#replicas;
    if (isUnordered(entry.lane) || now - entry.sentAt >= view.n * this.#allowedMs(entry)) return false;
    const since = now - this.#silenceMs;
    const evidence = now - entry.sentAt < PATIENCE_MS ? "acknowledgedAt" : "advancedAt";
    return connections.filter(({ uploads }) => uploads && uploads[evidence] > since).length >= view.weakQuorum;
  }

  /** The time from which the request's default timeout counts, according to the replicas that have it. */
  progressedAt(entry: InFlight): number {
    const { movedAt, decidedAt } = this.reports.about(entry);
    return Math.min(movedAt, Math.max(entry.sentAt, decidedAt) + PATIENCE_MS);
  }

  /** Whether a large frame, possibly the reply, is arriving from a replica that has not answered. */
  downloads(entry: InFlight, now: number): boolean {
    const { lane, votes, bytes, sentAt } = entry;
    if (now - sentAt >= DOWNLOAD_MS_MAX) return false;
    const replicas = this.#replicas;
    const { connections, view } = replicas;
    if (!isUnordered(lane) && bytes.length <= PART_BYTES) {
      // Cheap to repeat, so it waits only if a correct replica shows that large results are on their way.
      const shows = (at: number): boolean => {
        const vote = votes.at(at);
        if (vote?.status === "OK") return vote.body === "digest" || vote.result.length > LARGE_RESULT_BYTES;
        return (lane === "read" || votes.countStatus("OK") > 0) && connections[at]?.receives(now) === true;
      };
      if (connections.filter((_, at) => shows(at)).length < view.weakQuorum) return false;
    }
    // `filter`, not `some`: `waitsFor` must charge the wait to every replica.
    return connections.filter((_, at) => isAwaited(entry, at) && replicas.waitsFor(at, now)).length > 0;
  }

  get #silenceMs(): number {
    return SILENCE_MS + SILENCE_ROUND_TRIPS * this.#replicas.handshakeMs;
  }

  #allowedMs({ bytes, otherBytes }: InFlight): number {
    return slowestMs(bytes.length + otherBytes, this.#replicas.view) + (bytes.length > PART_BYTES ? QUEUED_MS : 0);
  }
}

function isAwaited({ route, votes, replier, attempts }: InFlight, position: number): boolean {
  if (route.type === "one") return position === replier;
  if (route.type === "leader" && votes.voters === 0) return position === route.position;
  if (route.type === "quorum" && route.spared.includes(position)) return false;
  // A repeated request asks for the full result.
  return !votes.has(position) || (attempts > 1 && votes.at(position)?.body === "digest");
}
