/**
 * Asks the gateways why a session's oldest ordered request takes long, and sums up their reports (protocol section 3,
 * "Progress").
 *
 * Invariants:
 * 1. What the summaries say of the cluster, a correct replica has said too.
 * 2. A channel has at most one unanswered question, and an unsolicited report is ignored.
 * 3. A small request costs no question before half of its timeout has passed.
 */
import { PART_BYTES, type RequestProgress } from "../../protocol/gateway/large-requests.ts";
import type { Replicas } from "../connections/replicas.ts";
import type { Uploads } from "../connections/uploads.ts";
import { type InFlight, isUnordered } from "./call.ts";
import { credibleMaximum } from "./quorum.ts";
import { repeatOf } from "./sender.ts";

/** The pause between two questions is a quarter of the request's age, within these bounds. */
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 1_000;
const NEVER = Number.NEGATIVE_INFINITY;

/** The times are on the client's clock. */
export interface Report {
  readonly sequence: number;
  readonly place: RequestProgress["place"];
  readonly at: number;
  readonly movedAt: number;
  readonly decidedAt: number;
}

export class ProgressReports {
  /** The current pause between questions, by which any report may be out of date. */
  pauseMs = PAUSE_MS_MIN;
  reportedAt = NEVER;
  readonly #replicas: Replicas;
  readonly #reports = new WeakMap<Uploads, Report>();
  readonly #asked = new WeakMap<Uploads, number>();
  #askedAt = NEVER;

  constructor(replicas: Replicas) {
    this.#replicas = replicas;
  }

  /** When the gateways are next asked about this request. */
  dueAt({ lane, bytes, route, sentAt, calls }: InFlight): number {
    if (isUnordered(lane)) return Number.POSITIVE_INFINITY;
    let firstMs = (calls[0]?.ownMs || Number.POSITIVE_INFINITY) / 2;
    // Its upload may be waiting at a replica that has got the request from another.
    if (bytes.length > PART_BYTES && route.type !== "leader") firstMs = Math.min(firstMs, PAUSE_MS_MAX);
    return Math.max(sentAt + firstMs, this.#askedAt + this.pauseMs);
  }

  /** Whether a question from after `since` is open, or so many older ones that no quorum has answered. */
  unanswered(since: number): boolean {
    const { view, connections } = this.#replicas;
    const open = connections.flatMap(({ uploads }) => (uploads && this.#asked.get(uploads)) ?? []);
    return open.length >= view.blocking || open.some((askedAt) => askedAt > since);
  }

  ask(entry: InFlight, now: number): void {
    this.#askedAt = now;
    const spanMs = Math.min(now - entry.sentAt, entry.calls[0]?.ownMs || Number.POSITIVE_INFINITY);
    this.pauseMs = Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, spanMs / 4));
    for (const [position, connection] of this.#replicas.connections.entries()) {
      const { uploads } = connection;
      if (!uploads || this.#asked.has(uploads) || entry.votes.at(position)?.status === "OK") continue;
      if (connection.send(repeatOf(entry, "progress"))) this.#asked.set(uploads, now);
    }
  }

  /** Returns false if the report is unsolicited. */
  take(uploads: Uploads, { sequence, place, movedMsAgo, decidedMsAgo }: RequestProgress, now: number): boolean {
    if (!this.#asked.delete(uploads)) return false;
    this.reportedAt = now;
    this.#reports.set(uploads, { sequence, place, at: now, movedAt: now - movedMsAgo, decidedAt: now - decidedMsAgo });
    return true;
  }

  /** The newest report of one replica, which may be a lie. */
  from(position: number): Report | undefined {
    const uploads = this.#replicas.connections[position]?.uploads;
    return uploads ? this.#reports.get(uploads) : undefined;
  }

  /** When a large batch was last on its way. */
  get movedAt(): number {
    return this.#credible(({ movedAt }) => movedAt);
  }

  /** The same, from the replicas that have this request or its upload; `movedAt` also counts the wait for a grant. */
  about({ sequence }: InFlight): Pick<Report, "movedAt" | "decidedAt"> {
    const has = (report: Report): boolean => report.sequence === sequence && report.place !== "absent";
    return {
      movedAt: this.#credible((report) =>
        !has(report) ? NEVER : report.place === "queued" ? report.at : report.movedAt,
      ),
      decidedAt: this.#credible((report) => (has(report) ? report.decidedAt : NEVER)),
    };
  }

  #credible(timeOf: (report: Report) => number): number {
    const { view, connections } = this.#replicas;
    const times = connections.map((_, position) => {
      const report = this.from(position);
      // Finite, because infinities cannot be sorted by subtraction.
      return Math.max(Number.MIN_SAFE_INTEGER, report ? timeOf(report) : NEVER);
    });
    return credibleMaximum(view, times);
  }
}
