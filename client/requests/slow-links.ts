/**
 * Distinguishes a request that is late because of a slow link from one that is lost (protocol section 3, "Slow links").
 *
 * Invariants:
 * 1. Without evidence of progress, no timer waits longer than one round trip to the followers.
 * 2. Evidence that the leader can fake counts only for the request's transfer time at minimum bandwidth.
 * 3. A call with its own timeout reserves part of it for another route.
 */
import { PART_BYTES } from "../../protocol/gateway/large-requests.ts";
import type { Replicas } from "../connections/replicas.ts";
import { type InFlight, isUnordered } from "./call.ts";
import { slowestMs } from "./latency.ts";

/** Allowance for other clients' requests that the leader proposes first. */
const BACKLOG_BYTES = 256 * 1024;
const DOWNLOAD_MS_MAX = 60_000;
const OWN_TIMEOUT_SHARE = 3 / 4;
/** A session's first writes above this size wait for the gateways' capabilities and leader hints, which can save n-1 uploads. */
const NEGOTIATED_BYTES_MIN = 256 * 1024;
const NEGOTIATION_MS = 50;
const NEGOTIATION_HANDSHAKES = 4;

export class SlowLinks {
  readonly #replicas: Replicas;
  #negotiatedAt: number | null = null;

  constructor(replicas: Replicas) {
    this.#replicas = replicas;
  }

  /** Whether writes of this size must wait for negotiation. */
  negotiates(bytes: number, now: number): boolean {
    if (bytes <= NEGOTIATED_BYTES_MIN) return false;
    const replicas = this.#replicas;
    this.#negotiatedAt ??= now + NEGOTIATION_MS + NEGOTIATION_HANDSHAKES * replicas.handshakeMs;
    if (now >= this.#negotiatedAt) return false;
    for (const { uploads } of replicas.connections) uploads?.negotiate();
    return replicas.connections.some(({ uploads, fault }) => (uploads ? uploads.capable === null : fault === null));
  }

  /** Whether every call still has time left for another route (invariant 3). */
  hasTime({ calls, sentAt }: InFlight, now: number): boolean {
    return calls.every(({ done, ownMs, timeoutAt }) => {
      return done || ownMs > 0 || now - sentAt < OWN_TIMEOUT_SHARE * (timeoutAt - sentAt);
    });
  }

  /** Whether the request, or an earlier one, is still on its way to the leader or to a correct replica. */
  uploads(entry: InFlight, now: number): boolean {
    if (isUnordered(entry.lane)) return false;
    const { connections, view } = this.#replicas;
    const { route } = entry;
    const copies = route.type === "leader" ? 1 : view.n;
    if (now - entry.sentAt >= copies * this.#allowedMs(entry)) return false;
    if (route.type === "leader") return connections[route.position]?.uploads?.progresses(now) === true;
    return connections.filter(({ uploads }) => uploads?.progresses(now)).length >= view.weakQuorum;
  }

  /** Whether a large frame, possibly the reply, is arriving from a replica that has not answered. */
  downloads(entry: InFlight, now: number): boolean {
    const { lane, votes, bytes, sentAt } = entry;
    const cheapToRepeat = !isUnordered(lane) && lane !== "read" && bytes.length <= PART_BYTES;
    if ((cheapToRepeat && votes.countStatus("OK") === 0) || now - sentAt >= DOWNLOAD_MS_MAX) return false;
    const replicas = this.#replicas;
    // `filter`, not `some`: `waitsFor` must charge the wait to every replica.
    return replicas.connections.filter((_, at) => isAwaited(entry, at) && replicas.waitsFor(at, now)).length > 0;
  }

  /**
   * Whether a large request sent only to the leader may be reaching the followers in a proposal: W of them have not reported it missing.
   */
  mayBeProposed(entry: InFlight, now: number): boolean {
    const { route, bytes, deliveries, sentAt } = entry;
    if (route.type !== "leader" || bytes.length <= PART_BYTES || now - sentAt >= this.#allowedMs(entry)) return false;
    const { connections, view } = this.#replicas;
    const hopeful = connections.map(({ uploads }) => uploads?.capable && deliveries?.get(uploads)?.body !== "missing");
    return hopeful[route.position] === true && hopeful.filter(Boolean).length > view.weakQuorum;
  }

  /** Whether a weak quorum reports that it is receiving large proposals, which may contain this request. */
  isExpected({ deliveries }: InFlight): boolean {
    const { connections, view } = this.#replicas;
    const expecting = connections.filter(({ uploads }) => uploads && deliveries?.get(uploads)?.body === "expected");
    return expecting.length >= view.weakQuorum;
  }

  #allowedMs({ bytes, otherBytes }: InFlight): number {
    return slowestMs(bytes.length + otherBytes + (bytes.length > PART_BYTES ? BACKLOG_BYTES : 0), this.#replicas.view);
  }
}

function isAwaited({ route, votes, replier, attempts }: InFlight, position: number): boolean {
  if (route.type === "one") return position === replier;
  if (route.type === "leader" && votes.voters === 0) return position === route.position;
  if (route.type === "quorum" && route.spared.includes(position)) return false;
  // A repeated request asks for the full result.
  return !votes.has(position) || (attempts > 1 && votes.at(position)?.body === "digest");
}
