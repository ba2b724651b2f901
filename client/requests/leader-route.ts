/**
 * Decides whether the client sends a request only to the leader. The leader then collects the replies of a quorum and sends them together
 * (protocol section 3, "One answer for all"). With this method a request needs far fewer frames. The leader cannot forge an answer,
 * and it cannot delay an answer for long. If the leader's answer is late or incomplete, the client sends the request to all replicas. As
 * long as the client does not trust the leader, it sends every request to all replicas.
 *
 * Guarantees:
 * 1. The client sends a request to a single member only if this member says that it is the leader, and if W members name the member's
 *    regency or a later one. So at least one correct member knows that this regency has begun.
 * 2. After several faults of a member, all requests go to all replicas for a while. If the member fails again, the next such time is twice
 *    as long.
 * 3. Some requests always go to all replicas. Such a request is a *sample*. So the other replicas can notice a leader that does not order
 *    requests, and this client can compare the leader's speed with theirs.
 * 4. The client accepts that the whole cluster is slow only after the other replicas have seen enough of its requests to replace a slow
 *    leader.
 */
import { leaderOf, type ReplicaId } from "../../protocol/ordering/view.ts";
import type { Clock } from "../base/ports.ts";
import type { Replicas } from "../connections/replicas.ts";
import { credibleMaximum } from "./quorum.ts";

/** The next request is a sample if the last `SAMPLED` requests, or all requests in the last `SAMPLE_MS`, went only to the leader. */
const SAMPLED = 255;
const SAMPLE_MS = 4_000;
/**
 * For each KiB of the next request, `SAMPLE_MS` becomes longer by this many milliseconds. So large requests, which cost the replicas much
 * work, go to all replicas less often.
 */
const SAMPLE_MS_PER_KIB = 10;
/** In a slow cluster, `SAMPLE_MS` becomes longer by the time of this many answers. Otherwise a large part of the requests would be samples. */
const SAMPLE_LATENCIES = 32;
const DISTRUST_MS_MIN = 10_000;
const DISTRUST_MS_MAX = 600_000;
/** An answer of the leader may take twice as long as a sample, plus this many milliseconds. Any further time is its *delay*. */
const SLOWER_MS = 5;
/** If the delays of the leader's recent answers add up to this many milliseconds, the next request is a sample. */
const DELAY_MS_MAX = 100;
/** The leader is too slow if this many samples have confirmed its delays, and quick answers have not made up for them. */
const CONFIRMATIONS_MAX = 4;
/** After this many faults, the client does not trust the leader for a while. Each good answer cancels `FAULTS_PER_ANSWER` faults. */
const FAULTS_MAX = 4;
const FAULTS_PER_ANSWER = 1 / 8;
/**
 * A sample is *slow* if it takes longer than this many milliseconds plus one for each KiB, and also longer than `SLOW_TIMES` the latency
 * that the client has accepted.
 */
const SLOW_MS = 200;
const SLOW_TIMES = 3;
/** The replicas need this many proposals to find out that a leader is slow (server/consensus/suspicion/leader-monitor.ts). */
const SLOW_SAMPLES_MAX = 8;

interface Distrust {
  readonly untilMs: number;
  readonly pauseMs: number;
}

export class Collector {
  readonly #replicas: Replicas;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #distrust = new Map<ReplicaId, Distrust>();
  #position = -1;
  /** `#sinceSample` counts the requests that went only to the leader since the last sample. `#sampledMs` is when that sample was sent. */
  #sinceSample = 0;
  #sampledMs = Number.NEGATIVE_INFINITY;
  /** The leader that the following fields describe. */
  #compared: ReplicaId | null = null;
  /** The smoothed latency of samples. */
  #allMs = 0;
  #faults = 0;
  /** The leader's recent answers, which are not judged yet: their number, the sum of their latencies, and how many of them were late. */
  #recentAnswers = 0;
  #recentMs = 0;
  #recentLate = 0;
  /** The delays that samples have confirmed, less the time that quick answers have saved since then; and the number of these samples. */
  #confirmedMs = 0;
  #confirmations = 0;
  /** The number of slow samples in a row, and the time of the answer to the last of them. */
  #slowSamples = 0;
  #slowSampleMs = Number.NEGATIVE_INFINITY;
  /** The latency of a slow cluster whose replicas have seen the slow samples and have kept their leader. Otherwise 0. */
  #acceptedMs = 0;

  constructor(replicas: Replicas, clock: Pick<Clock, "monotonicMs">) {
    this.#replicas = replicas;
    this.#clock = clock;
  }

  /** The position of the leader that collects replies for this client, or -1 if there is none. */
  get position(): number {
    return this.#position;
  }

  /**
   * Call this when a replica has reported who the leader is, and when a connection to a replica was opened or lost. Returns true if the
   * member that collects replies has changed.
   */
  refresh(): boolean {
    const position = this.#find();
    if (position === this.#position) return false;
    this.#position = position;
    const member = this.#replicas.connections[position]?.member.id;
    // Start a new measurement only if another member collects replies now. If the same leader stopped collecting for a moment, keep its
    // latencies and faults.
    if (member !== undefined && member !== this.#compared) this.#compare(member);
    return true;
  }

  #compare(member: ReplicaId): void {
    this.#compared = member;
    this.#allMs = 0;
    this.#faults = 0;
    this.#forgetDelays();
    this.#slowSamples = 0;
    this.#acceptedMs = 0;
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

  /** True if this client does not trust the leader at the moment, and therefore sends every request to all replicas. */
  #distrusts(now: number): boolean {
    if (this.#distrust.size === 0) return false;
    const member = this.#replicas.connections[this.#position]?.member.id;
    return member !== undefined && now < (this.#distrust.get(member)?.untilMs ?? 0);
  }

  /**
   * Decides who gets a request of this many bytes. Returns the position of the leader if only the leader gets the request, or -1 if all
   * replicas get the request.
   */
  choose(now: number, bytes = 0): number {
    const position = this.#position;
    if (position < 0 || this.#distrusts(now)) return -1;
    const pauseMs = SAMPLE_MS + SAMPLE_MS_PER_KIB * Math.floor(bytes / 1_024) + SAMPLE_LATENCIES * this.#acceptedMs;
    const doubts = this.#slowSamples > 0 || this.#recentLate > 0 || this.#recentDelayMs(this.#allMs) >= DELAY_MS_MAX;
    if (!doubts && this.#sinceSample < SAMPLED && now - this.#sampledMs < pauseMs) {
      this.#sinceSample++;
      return position;
    }
    this.#sinceSample = 0;
    this.#sampledMs = now;
    return -1;
  }

  /** Records the latency of a request that the leader alone has answered. If the answer has a delay, the next sample judges it. */
  answered(latencyMs: number): void {
    this.#faults = Math.max(0, this.#faults - FAULTS_PER_ANSWER);
    this.#recentAnswers++;
    this.#recentMs += latencyMs;
    const delayMs = this.#recentDelayMs(this.#allMs);
    if (delayMs <= 0 && this.#recentLate === 0) this.#judge(delayMs);
  }

  /**
   * Records the latency of a request of this many bytes that went to all replicas from the beginning. The leader's recent answers are
   * compared with this sample, too. So if the load of the cluster rises, the leader does not seem slower than the others.
   */
  sampled(latencyMs: number, bytes: number, now: number): void {
    // One very slow sample, for example during a change of the leader, must not excuse the leader for a long time.
    this.#allMs = Math.min(smoothed(this.#allMs, latencyMs), 2 * latencyMs);
    this.#countIfSlow(latencyMs, bytes, now);
    const delayMs = this.#recentDelayMs(Math.max(this.#allMs, latencyMs));
    if (delayMs <= 0) this.#faults = Math.max(0, this.#faults - this.#recentLate);
    this.#judge(delayMs);
  }

  /** After a slow sample all requests are samples, until one of them is not slow, or until the replicas have seen enough of them. */
  #countIfSlow(latencyMs: number, bytes: number, now: number): void {
    if (latencyMs <= Math.max(SLOW_MS + bytes / 1_024, SLOW_TIMES * this.#acceptedMs)) {
      this.#slowSamples = 0;
      this.#acceptedMs = Math.min(this.#acceptedMs, smoothed(this.#acceptedMs, latencyMs));
      return;
    }
    // Samples that were in flight at the same time count once, because they may have been in the same proposal.
    if (this.#slowSamples > 0 && now - latencyMs < this.#slowSampleMs) return;
    this.#slowSampleMs = now;
    if (++this.#slowSamples < SLOW_SAMPLES_MAX) return;
    this.#slowSamples = 0;
    this.#acceptedMs = this.#allMs;
  }

  /** Returns the sum of the delays of the leader's recent answers, if a sample takes `sampleMs`. It is negative if they were quick. */
  #recentDelayMs(sampleMs: number): number {
    return this.#recentMs - this.#recentAnswers * (2 * sampleMs + SLOWER_MS);
  }

  #judge(delayMs: number): void {
    this.#forgetRecent();
    this.#confirmedMs = Math.max(0, this.#confirmedMs + delayMs);
    if (this.#confirmedMs === 0) this.#confirmations = 0;
    if (delayMs <= 0 || this.#compared === null) return;
    if (++this.#confirmations < CONFIRMATIONS_MAX || this.#confirmedMs < CONFIRMATIONS_MAX * DELAY_MS_MAX) return;
    this.#distrusted(this.#compared);
  }

  #forgetDelays(): void {
    this.#forgetRecent();
    this.#confirmedMs = 0;
    this.#confirmations = 0;
  }

  #forgetRecent(): void {
    this.#recentAnswers = 0;
    this.#recentMs = 0;
    this.#recentLate = 0;
  }

  /**
   * Records that the member has not answered in time. This is a fault, unless the next sample shows that the whole cluster is slow. So the
   * next request is a sample.
   */
  late(position: number, lostMs: number): void {
    this.#recentLate++;
    this.failed(position, lostMs);
  }

  /**
   * Records a fault: the member collected replies, and its answer was late or did not contain enough valid replies. A single fault has no
   * consequence, because a correct leader on a busy machine is sometimes late. But `lostMs` counts like the latency of one more answer. So a
   * leader that is often late counts as slow.
   */
  failed(position: number, lostMs: number): void {
    const member = this.#replicas.connections[position]?.member.id;
    this.#recentAnswers++;
    this.#recentMs += lostMs;
    if (member === undefined || ++this.#faults < FAULTS_MAX) return;
    this.#faults = 0;
    this.#distrusted(member);
  }

  #distrusted(member: ReplicaId): void {
    const now = this.#clock.monotonicMs();
    this.#forgetDelays();
    const last = this.#distrust.get(member);
    if (last && now < last.untilMs) return;
    // A pause is a time in which the client does not trust the member. Each pause is twice as long as the one before. But if the last pause
    // ended long ago (ten times its length), the next pause has the shortest length again.
    const again = last !== undefined && now < last.untilMs + 10 * last.pauseMs;
    const pauseMs = again ? Math.min(DISTRUST_MS_MAX, 2 * last.pauseMs) : DISTRUST_MS_MIN;
    this.#distrust.set(member, { untilMs: now + pauseMs, pauseMs });
  }
}

function smoothed(mean: number, latencyMs: number): number {
  return mean === 0 ? latencyMs : mean + (latencyMs - mean) / 4;
}
