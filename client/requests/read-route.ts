/**
 * Decides which replicas get an unordered read, and how long the client waits for them (protocol section 3, "Unordered requests").
 * The client needs equal answers of a quorum, so the answers of the other replicas are usually wasted work. A client that reads often
 * therefore asks only the replicas that answered first when it last asked all of them. If their answers differ or are late, it asks the
 * other replicas, too.
 *
 * This file does not decide which answer is accepted, so it cannot make a read wrong. Guarantee: whatever the chosen replicas do, reads take
 * on average at most one and a half times as long as reads that go to all replicas, or half a millisecond longer.
 */
import type { View } from "../../protocol/ordering/view.ts";
import type { Replicas } from "../connections/replicas.ts";
import { type Call, type InFlight, NOBODY } from "./call.ts";

/** The first reads of a session go to all replicas, and so do the first reads after a time-out. They show how long reads take. */
const FIRST_READS = 16;
/** A read goes to all replicas if the last `SAMPLED` reads, or all reads in the last `SAMPLE_MS`, went only to a quorum. */
const SAMPLED = 31;
const SAMPLE_MS = 2_000;
/**
 * The client waits for answers three times as long as the usual latency, but within these limits. `QUORUM_MS_MIN` applies to a read that
 * only a quorum has got, and `ALL_MS_MIN` to a read that all replicas have got.
 */
const QUORUM_MS_MIN = 50;
const ALL_MS_MIN = 100;
const PATIENCE_MS_MAX = 1_000;
/** A read whose time-out is shorter than this goes to all replicas, because its caller has no time for a second attempt. */
const HURRY_MS = 1_000;

export class ReadQuorum {
  readonly #replicas: Replicas;
  /** The positions of the members of `#view` that were not needed for the last read that went to all replicas. */
  #unneeded = NOBODY;
  #view: View | null = null;
  #reads = 0;
  #sinceSample = 0;
  #sampledMs = Number.NEGATIVE_INFINITY;
  /** The smoothed latency of reads that went to all replicas. */
  #allMs = 0;
  /** How much time reads may still lose because they go only to a quorum. Each read adds half of the usual latency, up to a limit. */
  #creditMs = 0;

  constructor(replicas: Replicas) {
    this.#replicas = replicas;
  }

  /** Returns how long the client waits before it asks the `spared` members, too. If there are none, it then orders the read. */
  patienceMs(spared: readonly number[]): number {
    return Math.min(PATIENCE_MS_MAX, Math.max(spared.length > 0 ? QUORUM_MS_MIN : ALL_MS_MIN, 3 * this.#allMs));
  }

  /** Returns the positions of the members that do not get the read that carries these calls. */
  choose(calls: readonly Call[], now: number): readonly number[] {
    for (const { timeoutAt } of calls) if (timeoutAt < now + HURRY_MS) return NOBODY;
    const { view, readyCount } = this.#replicas;
    const known = this.#view === view && this.#reads >= FIRST_READS && now - this.#sampledMs < SAMPLE_MS;
    if (known && readyCount === view.n && this.#creditMs > 0 && this.#sinceSample++ < SAMPLED) return this.#unneeded;
    return NOBODY;
  }

  /** Call this when a read got its result. */
  answered(entry: InFlight, now: number): void {
    if (entry.toAllAtFirst) this.#sampled(entry, now);
    else if (entry.spared.length > 0) this.#creditMs -= now - entry.sentAt - this.#allMs;
    this.#reads++;
    this.#creditMs = Math.min(this.patienceMs(NOBODY), this.#creditMs + Math.max(1, this.#allMs) / 2);
  }

  /**
   * Call this when the chosen replicas did not give the result of a read. All the time that the read has taken so far is lost. Reads now go
   * to all replicas until one of them has its result.
   */
  failed(entry: InFlight, now: number): void {
    this.#creditMs -= now - entry.sentAt;
    this.#view = null;
  }

  /**
   * Call this when the client orders a read, because it has waited too long. If not even a quorum has answered, correct replicas are slow.
   * Ordered reads would give them even more work, so the client waits longer from now on. It also measures the latency again.
   */
  timedOut({ votes, sentAt }: InFlight, now: number): void {
    if (votes.voters >= this.#replicas.view.quorum) return;
    this.#allMs = Math.max(this.#allMs, Math.min(PATIENCE_MS_MAX, now - sentAt));
    this.#reads = 0;
  }

  #sampled({ sentAt, votes }: InFlight, now: number): void {
    const { view } = this.#replicas;
    const latencyMs = now - sentAt;
    this.#allMs = this.#allMs === 0 ? latencyMs : this.#allMs + (latencyMs - this.#allMs) / 4;
    this.#sinceSample = 0;
    this.#sampledMs = now;
    // If the client needed more answers than a quorum, some replica gave another answer. Then the next read goes to all replicas again.
    this.#view = votes.voters === view.quorum ? view : null;
    this.#unneeded = view.members.map((_, position) => position).filter((position) => !votes.has(position));
  }
}
