/**
 * Records answers, errors and latency for each interval of the measured time, with marks for events in the cluster. Guarantees:
 * - Every operation counts in exactly one interval.
 * - There are no gaps between intervals.
 * - The longest time without an answer is measured between two answers, also if they are in different intervals.
 */
import type { RecordableHistogram } from "node:perf_hooks";
import { QuorateError } from "../../protocol/base/errors.ts";
import { latencyHistogram, type PhaseObserver } from "./closed-loop.ts";

/** One interval of the measured time. Times are in milliseconds since the measured time began. */
export interface Interval {
  readonly fromMs: number;
  readonly toMs: number;
  readonly operations: number;
  readonly errors: number;
  /** The 99th percentile of the latencies of all operations that were answered in the interval; null if there were none. */
  readonly p99Ms: number | null;
  /** The longest time without an answer. It may have begun before this interval, and it may still continue when the interval ends. */
  readonly gapMs: number;
  readonly marks: readonly string[];
}

/** The longest time without an answer, and when it began. */
export interface Gap {
  readonly ms: number;
  readonly fromMs: number;
}

export interface TimelineOptions {
  readonly intervalMs: number;
  readonly now?: () => number;
  /** Called with each interval as soon as it has ended. */
  readonly onInterval?: (interval: Interval) => void;
}

/**
 * The measured time is always a little longer than planned, so a short time is left over after the last full interval. It does not become
 * an interval if it is shorter than this share of an interval and nothing happened in it.
 */
const REST_SHARE_MIN = 0.1;

export class Timeline implements PhaseObserver {
  readonly intervals: Interval[] = [];
  readonly errorsByCode = new Map<string, number>();
  longestGap: Gap = { ms: 0, fromMs: 0 };
  readonly #intervalMs: number;
  readonly #now: () => number;
  readonly #onInterval: (interval: Interval) => void;
  readonly #latencies: RecordableHistogram = latencyHistogram();
  #beginMs: number | null = null;
  #lastAnswerMs = 0;
  #fromMs = 0;
  #operations = 0;
  #errors = 0;
  #gapMs = 0;
  #marks: string[] = [];

  constructor(options: TimelineOptions) {
    this.#intervalMs = options.intervalMs;
    this.#now = options.now ?? (() => performance.now());
    this.#onInterval = options.onInterval ?? (() => {});
  }

  /** Call this when the measured time begins. */
  begin(): void {
    this.#beginMs = this.#now();
  }

  /** Records an answered operation. Operations outside the measured time are ignored. */
  answered(latencyUs: number): void {
    const atMs = this.#advance();
    if (atMs === null) return;
    this.#operations++;
    this.#latencies.record(latencyUs);
    this.#gapUntil(atMs);
    this.#lastAnswerMs = atMs;
  }

  failed(error: unknown): void {
    if (this.#advance() === null) return;
    this.#errors++;
    const code = error instanceof QuorateError ? error.code : "OTHER";
    this.errorsByCode.set(code, (this.errorsByCode.get(code) ?? 0) + 1);
  }

  mark(text: string): void {
    if (this.#advance() !== null) this.#marks.push(text);
  }

  /** Closes the intervals that have passed, even if nothing happened in them. */
  tick(): void {
    this.#advance();
  }

  /**
   * Call this when the measured time ends. The time after the last full interval becomes the last interval, unless it is very short and
   * nothing happened in it.
   */
  end(): void {
    const atMs = this.#advance();
    if (atMs === null) return;
    const counted = this.#operations + this.#errors + this.#marks.length > 0;
    if (counted || atMs - this.#fromMs > this.#intervalMs * REST_SHARE_MIN) this.#close(atMs);
    this.#beginMs = null;
  }

  /** Closes all intervals that have passed. Returns the milliseconds since the beginning, or null outside the measured time. */
  #advance(): number | null {
    if (this.#beginMs === null) return null;
    const atMs = this.#now() - this.#beginMs;
    while (atMs >= this.#fromMs + this.#intervalMs) this.#close(this.#fromMs + this.#intervalMs);
    return atMs;
  }

  #gapUntil(atMs: number): void {
    const ms = atMs - this.#lastAnswerMs;
    this.#gapMs = Math.max(this.#gapMs, ms);
    if (ms > this.longestGap.ms) this.longestGap = { ms, fromMs: this.#lastAnswerMs };
  }

  #close(toMs: number): void {
    this.#gapUntil(toMs);
    const interval: Interval = {
      fromMs: this.#fromMs,
      toMs,
      operations: this.#operations,
      errors: this.#errors,
      p99Ms: this.#operations === 0 ? null : this.#latencies.percentile(99) / 1_000,
      gapMs: this.#gapMs,
      marks: this.#marks,
    };
    this.#fromMs = toMs;
    this.#operations = 0;
    this.#errors = 0;
    this.#gapMs = 0;
    this.#marks = [];
    this.#latencies.reset();
    this.intervals.push(interval);
    this.#onInterval(interval);
  }
}

export function opsPerSecond({ operations, fromMs, toMs }: Interval): number {
  return toMs > fromMs ? (operations * 1_000) / (toMs - fromMs) : 0;
}
