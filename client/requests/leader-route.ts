/**
 * The shortcut for ordered requests: they go only to the leader, which returns a quorum's replies (protocol section 3,
 * "Collected replies"; decision 065 compares it with read-route.ts). Guarantees:
 * 1. A member is asked alone only if it claims to lead, and W members (so a correct one) report its regency or a later
 *    one.
 * 2. After several faults or confirmed delays the leader is *distrusted*: requests go to all replicas for a while, with
 *    exponential backoff (rules 8 and 9).
 * 3. Some requests are always samples, sent to all replicas. They let followers notice a leader that does not order,
 *    and give the client a baseline.
 * 4. The client accepts that the whole cluster is slow only after the followers have seen enough requests to replace a
 *    slow leader (rule 10).
 * 5. A *bulk* request is a sample only after a late answer, and its latency is not judged: a sample costs n uploads,
 *    and replicas allow a leader more transfer time than the client does.
 */

import { PART_BYTES } from "../../protocol/gateway/large-requests.ts";
import { leaderOf, type ReplicaId } from "../../protocol/ordering/view.ts";
import type { Replicas } from "../connections/replicas.ts";
import { type Route, SAMPLE } from "./call.ts";
import type { Latency } from "./latency.ts";
import { credibleMaximum } from "./quorum.ts";

/** The maximum number of requests, and the maximum time, between two samples (requests sent to all replicas). */
const SAMPLED = 255;
const SAMPLE_MS = 4_000;
/** Lengthens the interval between samples for large requests, which are expensive to broadcast. */
const SAMPLE_MS_PER_KIB = 10;
/** Extends `SAMPLE_MS` by this many latencies, so that samples stay rare in a slow cluster. */
const SAMPLE_LATENCIES = 32;
/**
 * A larger request goes only to the leader, even if the leader asks clients to send to all. At 100 Mbit/s, three more
 * copies take 16 ms.
 */
const DIRECT_BYTES_MAX = 64 * 1024;
const DISTRUST_MS_MIN = 10_000;
const DISTRUST_MS_MAX = 600_000;
/** The leader may take twice as long as a broadcast request, plus this margin. Any excess is its *delay*. */
const SLOWER_MS = 5;
/** When recent delays add up to this, the next request goes to all replicas for comparison. */
const DELAY_MS_MAX = 100;
/** Sending only to the leader is suspended after this many comparisons confirm that it is slow. */
const CONFIRMATIONS_MAX = 4;
const FAULTS_MAX = 4;
/** Each good answer reduces the fault count by this much. */
const FAULTS_PER_ANSWER = 1 / 8;
/**
 * A broadcast request is *slow* if it takes longer than both this plus 1 ms per KiB, and `SLOW_TIMES` the accepted
 * latency.
 */
const SLOW_MS = 200;
const SLOW_TIMES = 3;
/** The replicas need this many proposals to detect that a leader is slow (protocol section 5, "Slow leader"). */
const SLOW_SAMPLES_MAX = 8;

class LeaderStats {
  faults = 0;
  lastSampleMs = 0;
  /** Answers since the last sample: their count, total latency, and how many were late. */
  answers = 0;
  answersMs = 0;
  late = 0;
  /**
   * The leader's excess latency over broadcasts, minus time saved by fast answers; and how many broadcasts confirmed
   * it.
   */
  confirmedMs = 0;
  confirmations = 0;
  /** Consecutive slow samples, and when the last was answered. */
  slowSamples = 0;
  slowSampleAt = Number.NEGATIVE_INFINITY;
  /** If the replicas kept their leader despite slow broadcasts, the latency that now counts as normal; otherwise 0. */
  acceptedMs = 0;

  /** Total delay of the recent answers, relative to a sample of `sampleMs`. Negative if they were fast. */
  delayMs(sampleMs: number): number {
    return this.answersMs - this.answers * (2 * sampleMs + SLOWER_MS);
  }

  /** Adds the delay of the recent answers to the total. Returns whether the leader is too slow. */
  judge(delayMs: number): boolean {
    this.answers = 0;
    this.answersMs = 0;
    this.late = 0;
    this.confirmedMs = Math.max(0, this.confirmedMs + delayMs);
    if (this.confirmedMs === 0) this.confirmations = 0;
    if (delayMs <= 0) return false;
    return ++this.confirmations >= CONFIRMATIONS_MAX && this.confirmedMs >= CONFIRMATIONS_MAX * DELAY_MS_MAX;
  }

  forgetDelays(): void {
    this.judge(-this.confirmedMs);
  }
}

export class LeaderRoute {
  readonly #replicas: Replicas;
  readonly #latency: Latency;
  readonly #distrust = new Map<ReplicaId, { readonly untilMs: number; readonly pauseMs: number }>();
  #position = -1;
  #sinceSample = 0;
  #sampledAt = Number.NEGATIVE_INFINITY;
  /** The current or last leader that collected replies. */
  #member: ReplicaId = -1;
  #stats = new LeaderStats();

  constructor(replicas: Replicas, latency: Latency) {
    this.#replicas = replicas;
    this.#latency = latency;
  }

  /** The position of the leader that collects replies, or -1. */
  get position(): number {
    return this.#position;
  }

  /** Reads the gateways' hints again. Returns whether `position` has changed. */
  refresh(): boolean {
    const position = this.#find();
    if (position === this.#position) return false;
    this.#position = position;
    // A leader that briefly stopped collecting keeps its statistics.
    const member = this.#replicas.connections[position]?.member.id ?? this.#member;
    if (member !== this.#member) this.#stats = new LeaderStats();
    this.#member = member;
    return true;
  }

  #find(): number {
    const { view, connections } = this.#replicas;
    const told = connections.map(({ ready, collectorHint: hint }) => (ready && hint?.view === view.id ? hint : null));
    if (told.filter((hint) => hint !== null).length < view.quorum || view.rotation > 0) return -1;
    if (told.filter((hint) => hint?.full).length >= view.weakQuorum) return -1;
    const regency = credibleMaximum(
      view,
      told.map((hint) => hint?.regency ?? -1),
    );
    const leader = leaderOf(view, regency, 0);
    const position = view.members.findIndex(({ id }) => id === leader);
    const hint = told[position];
    return hint?.collects && hint.regency === regency ? position : -1;
  }

  isBulk(bytes: number): boolean {
    const uploads = this.#replicas.connections[this.#position]?.uploads;
    return uploads ? bytes > (uploads.slow ? PART_BYTES : DIRECT_BYTES_MAX) : false;
  }

  choose(bytes: number, now: number): Route {
    const position = this.#position;
    const leader = this.#replicas.connections[position];
    if (!leader || now < (this.#distrust.get(leader.member.id)?.untilMs ?? 0)) return SAMPLE;
    const { acceptedMs, slowSamples, late } = this.#stats;
    if (late === 0 && this.isBulk(bytes)) return { type: "leader", position };
    if (leader.collectorHint?.direct && bytes <= DIRECT_BYTES_MAX) return SAMPLE;
    const pauseMs = SAMPLE_MS + SAMPLE_MS_PER_KIB * Math.floor(bytes / 1_024) + SAMPLE_LATENCIES * acceptedMs;
    const doubts = slowSamples > 0 || late > 0 || this.#stats.delayMs(this.#sampleMs) >= DELAY_MS_MAX;
    if (!doubts && this.#sinceSample < SAMPLED && now - this.#sampledAt < pauseMs) {
      this.#sinceSample++;
      return { type: "leader", position };
    }
    this.#sinceSample = 0;
    this.#sampledAt = now;
    return SAMPLE;
  }

  /**
   * The baseline latency. Capped, so that an old slow sample (say, during a leader change) does not hide a slow leader.
   */
  get #sampleMs(): number {
    return Math.min(this.#latency.usualMs, 2 * this.#stats.lastSampleMs);
  }

  /** Records an answer from the leader. If it was slow, the verdict waits for the next broadcast to compare with. */
  answered(latencyMs: number, bytes: number): void {
    const stats = this.#stats;
    stats.faults = Math.max(0, stats.faults - FAULTS_PER_ANSWER);
    if (this.isBulk(bytes)) return;
    stats.answers++;
    stats.answersMs += latencyMs;
    const delayMs = stats.delayMs(this.#sampleMs);
    if (delayMs <= 0 && stats.late === 0) stats.judge(delayMs);
  }

  /** Recent answers are also compared with this sample, so that rising load is not blamed on the leader. */
  sampled(latencyMs: number, bytes: number, now: number): void {
    const stats = this.#stats;
    stats.lastSampleMs = latencyMs;
    this.#countIfSlow(latencyMs, bytes, now);
    const delayMs = stats.delayMs(Math.max(this.#sampleMs, latencyMs));
    if (delayMs <= 0) stats.faults = Math.max(0, stats.faults - stats.late);
    if (stats.judge(delayMs)) this.#distrusted(this.#member, now);
  }

  /** After a slow sample, keeps broadcasting until a request is fast or `SLOW_SAMPLES_MAX` is reached. */
  #countIfSlow(latencyMs: number, bytes: number, now: number): void {
    const stats = this.#stats;
    if (latencyMs <= Math.max(SLOW_MS + bytes / 1_024, SLOW_TIMES * stats.acceptedMs)) {
      stats.slowSamples = 0;
      stats.acceptedMs = Math.min(stats.acceptedMs, this.#latency.usualMs);
      return;
    }
    // Samples that were in flight together count once, because they may have been in one proposal.
    if (stats.slowSamples > 0 && now - latencyMs < stats.slowSampleAt) return;
    stats.slowSampleAt = now;
    if (++stats.slowSamples < SLOW_SAMPLES_MAX) return;
    stats.slowSamples = 0;
    // Bounded by the moving average, so that one outlier is not accepted as normal.
    stats.acceptedMs = Math.min(latencyMs, 2 * this.#latency.usualMs);
  }

  /**
   * Records a failure of the leader. One is tolerated, but `lostMs` counts as latency, so frequent failures count as
   * slowness. Lateness is excused if the next broadcast is slow too.
   */
  failed(position: number, { lostMs, late }: { lostMs: number; late: boolean }, now: number): void {
    const stats = this.#stats;
    const member = this.#replicas.connections[position]?.member.id;
    if (late) stats.late++;
    stats.answers++;
    stats.answersMs += lostMs;
    if (member === undefined || ++stats.faults < FAULTS_MAX) return;
    stats.faults = 0;
    this.#distrusted(member, now);
  }

  #distrusted(member: ReplicaId, now: number): void {
    this.#stats.forgetDelays();
    const last = this.#distrust.get(member);
    if (last && now < last.untilMs) return;
    // The backoff resets after ten times the last pause.
    const again = last !== undefined && now < last.untilMs + 10 * last.pauseMs;
    const pauseMs = again ? Math.min(DISTRUST_MS_MAX, 2 * last.pauseMs) : DISTRUST_MS_MIN;
    this.#distrust.set(member, { untilMs: now + pauseMs, pauseMs });
  }
}
