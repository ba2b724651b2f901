/**
 * The shortcut for unordered reads (protocol section 3, "Unordered requests"). Answers beyond a quorum are usually
 * wasted, so a client that reads often asks only the fastest quorum of its last sample (a read sent to all replicas).
 * For an immutable result it asks W of them.
 * Guarantee: whatever these replicas do, reads take on average at most 1.5 times as long as samples, or 0.5 ms longer.
 */
import type { View } from "../../protocol/ordering/view.ts";
import type { Replicas } from "../connections/replicas.ts";
import { type Call, type InFlight, type Route, SAMPLE } from "./call.ts";
import { Latency } from "./latency.ts";

/** Number of reads sent to all replicas at session start and after a timeout. */
const FIRST_READS = 16;
/** The maximum number of reads, and the maximum time, between two samples. */
const SAMPLED = 31;
const SAMPLE_MS = 2_000;
const QUORUM_WAIT_MS_MIN = 50;
const ALL_WAIT_MS_MIN = 100;
/** Until a read is answered, the handshake times estimate the latency. */
const FIRST_WAIT_HANDSHAKES = 2;
const WAIT_MS_MAX = 1_000;
/** A read with a shorter timeout has no time for a retry, so it goes to all replicas. */
const HURRY_MS = 1_000;

export class ReadRoute {
  readonly #replicas: Replicas;
  /** Reads are faster than ordered requests and rarely sampled, so they have their own estimate, with a higher gain. */
  readonly #latency = new Latency(1 / 4);
  /** Routes to the members that were fastest on the last read sent to all. */
  #quorum = SAMPLE;
  #weakQuorum = SAMPLE;
  #view: View | null = null;
  #reads = 0;
  #sinceSample = 0;
  #sampledMs = Number.NEGATIVE_INFINITY;
  /** A token bucket that limits the time lost by asking only a quorum. Each read adds half of the usual latency. */
  #creditMs = 0;

  constructor(replicas: Replicas) {
    this.#replicas = replicas;
  }

  /**
   * How long to wait before escalating a read: from a quorum to all replicas, or from all replicas to an ordered read.
   */
  waitMs({ type }: Route): number {
    const leastMs = type === "quorum" ? QUORUM_WAIT_MS_MIN : ALL_WAIT_MS_MIN;
    const firstMs = this.#latency.usualMs === 0 ? FIRST_WAIT_HANDSHAKES * this.#replicas.handshakeMs : 0;
    return Math.min(WAIT_MS_MAX, Math.max(firstMs, this.#latency.waitMs(leastMs)));
  }

  choose(calls: readonly Call[], now: number): Route {
    for (const { timeoutAt } of calls) if (timeoutAt < now + HURRY_MS) return SAMPLE;
    const { view, readyCount } = this.#replicas;
    const known = this.#view === view && this.#reads >= FIRST_READS && now - this.#sampledMs < SAMPLE_MS;
    if (!known || readyCount < view.n || this.#creditMs <= 0 || this.#sinceSample++ >= SAMPLED) return SAMPLE;
    return calls.every(isImmutable) ? this.#weakQuorum : this.#quorum;
  }

  answered(entry: InFlight, now: number): void {
    if (entry.route.type === "sample") this.#sampled(entry, now);
    const { usualMs } = this.#latency;
    if (entry.route.type === "quorum") this.#creditMs -= now - entry.sentAt - usualMs;
    this.#reads++;
    this.#creditMs = Math.min(this.waitMs(SAMPLE), this.#creditMs + Math.max(1, usualMs) / 2);
  }

  /** After a failure, reads go to all replicas until one succeeds. */
  failed(lostMs: number): void {
    this.#creditMs -= lostMs;
    this.#view = null;
  }

  /**
   * Called when a read sent to all replicas times out. Without a quorum of replies the cluster is slow, and ordered
   * reads would add load, so raise the wait and sample again.
   */
  timedOut({ votes, sentAt }: InFlight, now: number): void {
    if (votes.voters >= this.#replicas.view.quorum) return;
    this.#latency.atLeast(Math.min(WAIT_MS_MAX, now - sentAt));
    this.#reads = 0;
  }

  #sampled({ sentAt, votes }: InFlight, now: number): void {
    const { view } = this.#replicas;
    this.#latency.sampled(now - sentAt);
    this.#sinceSample = 0;
    this.#sampledMs = now;
    // If more than a quorum had to answer, the answers differed, so keep reading from all replicas.
    this.#view = votes.voters === view.quorum ? view : null;
    const positions = view.members.map((_, position) => position);
    const spared = positions.filter((position) => !votes.has(position));
    this.#quorum = spared.length > 0 ? { type: "quorum", spared } : SAMPLE;
    const surplus = positions.filter((position) => votes.has(position)).slice(0, -view.weakQuorum);
    this.#weakQuorum = { type: "quorum", spared: [...spared, ...surplus], weak: true };
  }
}

const isImmutable = ({ immutable }: Call): boolean => immutable;
