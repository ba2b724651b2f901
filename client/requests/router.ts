/**
 * Chooses which replicas receive a request (`Route`) and how long to wait for them (protocol section 3). A bad route
 * costs time but never correctness: a result needs Q equal answers, or W if it is immutable.
 * Invariants:
 * 1. A request that fails on a shortcut (`leader` or `quorum`) goes to all replicas, and never takes a shortcut again.
 * 2. Shortcuts are measured against samples, which no single replica can delay undetected. leader-route.ts and
 *    read-route.ts bound the delay that a faulty replica can cause.
 * 3. No replica can keep a small ordered request from the others, or its result from the client, for longer than
 *    `hasten` allows.
 */
import { REPEAT_BYTES_MIN } from "../../protocol/gateway/large-requests.ts";
import type { Clock } from "../base/ports.ts";
import type { Replicas } from "../connections/replicas.ts";
import { type Call, type InFlight, isUnordered, type Lane, ONE, type Route, SAMPLE } from "./call.ts";
import { Latency } from "./latency.ts";
import { LeaderRoute } from "./leader-route.ts";
import { ReadRoute } from "./read-route.ts";

const RESEND_MS_MIN = 200;
const RESEND_MS_MAX = 5_000;
/**
 * The longest that a small request waits for one replica, whatever the estimates say. With the timer's tick, it is
 * below a second.
 */
const SMALL_WAIT_MS_MAX = 900;
/** On a longer way it waits this many round trips. An answer through the leader takes three. */
const SMALL_WAIT_ROUND_TRIPS = 5;
/** How long a local read waits before it goes to another replica. */
const LOCAL_MS = 250;
const BYTES_MISSING_MS_MIN = 50;
/** Assumed rate at which replicas process bytes. */
const BYTES_PER_MS = 1_024;
/** Caps the bytes that extend a request's wait, so that a faulty replica cannot inflate it. */
export const OTHER_BYTES_MAX = 1024 * 1024;

/** Extra wait for the bytes queued ahead of a request; at most about a second. */
export function allowanceMs(bytes: number): number {
  return Math.floor(Math.min(bytes, OTHER_BYTES_MAX) / BYTES_PER_MS);
}

export class Router {
  readonly latency = new Latency(1 / 8);
  readonly leader: LeaderRoute;
  readonly #reads: ReadRoute;
  readonly #clock: Clock;
  readonly #replicas: Replicas;

  constructor(replicas: Replicas, clock: Clock) {
    this.#clock = clock;
    this.#replicas = replicas;
    this.leader = new LeaderRoute(replicas, this.latency);
    this.#reads = new ReadRoute(replicas);
  }

  /**
   * `provable`: followers can authenticate the request inside a proposal, because it uses MACs and they know the keys.
   */
  choose(request: { lane: Lane; calls: readonly Call[]; bytes: number; provable: boolean }, now: number): Route {
    const { lane, calls, bytes, provable } = request;
    if (lane === "local") return ONE;
    if (calls.some(wantsAll)) return SAMPLE;
    if (lane === "query") return this.#reads.choose(calls, now);
    if ((lane !== "write" && lane !== "read") || !provable) return SAMPLE;
    // In a slow cluster, the leader's answer to a small request would always come too late.
    const { usualMs } = this.latency;
    const tooSlow = usualMs > SMALL_WAIT_MS_MAX && bytes < REPEAT_BYTES_MIN && usualMs > this.#smallWaitMs;
    return tooSlow ? SAMPLE : this.leader.choose(bytes, now);
  }

  get #smallWaitMs(): number {
    return Math.max(SMALL_WAIT_MS_MAX, SMALL_WAIT_ROUND_TRIPS * this.#replicas.handshakeMs);
  }

  /** How long the latest attempt may take. Ordered requests back off exponentially, with jitter. */
  waitMs({ lane, route, bytes }: Pick<InFlight, "lane" | "route" | "bytes">, attempts: number): number {
    if (lane === "local") return LOCAL_MS;
    if (lane === "query") return this.#reads.waitMs(route);
    const firstMs = this.latency.waitMs(RESEND_MS_MIN) + Math.floor(bytes.length / BYTES_PER_MS);
    return Math.min(RESEND_MS_MAX, firstMs * 2 ** Math.min(attempts - 1, 16)) * (0.75 + this.#clock.random() / 2);
  }

  /** Caps the wait of a small ordered request, because a leader can inflate the usual latency and the backoff. */
  hasten(entry: InFlight, now: number): void {
    if (entry.resendAt - now <= SMALL_WAIT_MS_MAX || entry.bytes.length >= REPEAT_BYTES_MIN || isUnordered(entry.lane))
      return;
    entry.resendAt = Math.min(entry.resendAt, now + this.#smallWaitMs);
  }

  /** Whether `hasten` could have any effect. Needs no clock. */
  waitsLong({ resendAt, sentAt }: InFlight): boolean {
    return resendAt - sentAt > SMALL_WAIT_MS_MAX;
  }

  /** How long the client waits for the full result once a quorum agrees on its digest. */
  get bytesMissingMs(): number {
    return Math.min(SMALL_WAIT_MS_MAX, Math.max(BYTES_MISSING_MS_MIN, this.latency.usualMs));
  }

  answered(entry: InFlight, now: number): void {
    const { lane, route } = entry;
    if (lane === "query") this.#reads.answered(entry, now);
    if (isUnordered(lane)) return;
    const latencyMs = now - entry.sentAt;
    this.latency.heard(latencyMs);
    // The leader controls the latency of its own route. If that could raise the estimate, it could extend its own
    // timeout.
    if (route.type === "leader") {
      this.leader.answered(latencyMs, entry.bytes.length);
      this.latency.undercut(latencyMs);
    } else if (route.type === "sample") {
      this.latency.sampled(latencyMs, entry.attempts > 1);
      this.leader.sampled(latencyMs, entry.bytes.length + entry.otherBytes, now);
    }
  }

  failed(entry: InFlight, why: "bad" | "late" | "givenUp", now: number): void {
    const { route, lane, sentAt } = entry;
    if (route.type === "leader")
      this.leader.failed(route.position, { lostMs: now - sentAt, late: why === "late" }, now);
    else if (route.type === "quorum") this.#reads.failed(now - sentAt);
    else if (lane === "query" && why === "late") this.#reads.timedOut(entry, now);
  }
}

function wantsAll(call: Call): boolean {
  return call.everybody || call.onReply !== null;
}
