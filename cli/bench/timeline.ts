/**
 * Responses, errors and latency for each interval of the measured time, with marks for events in the cluster. Intervals
 * are contiguous, and every operation counts in exactly one.
 */
import type { RecordableHistogram } from "node:perf_hooks";
import { QuorateError } from "../../protocol/base/errors.ts";
import { latencyHistogram, type PhaseObserver } from "./closed-loop.ts";

/** Times are relative to the start of the measurement. */
export interface Interval {
  readonly fromMs: number;
  readonly toMs: number;
  readonly operations: number;
  readonly errors: number;
  /** Null if no operation completed. */
  readonly p99Ms: number | null;
  /** The longest time without a response. It may extend into adjacent intervals. */
  readonly gapMs: number;
  readonly marks: readonly string[];
}

export interface Gap {
  readonly ms: number;
  readonly fromMs: number;
}

export interface TimelineOptions {
  readonly intervalMs: number;
  readonly now?: () => number;
  readonly onInterval?: (interval: Interval) => void;
}

/**
 * The measurement always overruns slightly. A final, empty interval shorter than this fraction of the usual length is
 * dropped.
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

  begin(): void {
    this.#beginMs = this.#now();
  }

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

  tick(): void {
    this.#advance();
  }

  end(): void {
    const atMs = this.#advance();
    if (atMs === null) return;
    const counted = this.#operations + this.#errors + this.#marks.length > 0;
    if (counted || atMs - this.#fromMs > this.#intervalMs * REST_SHARE_MIN) this.#close(atMs);
    this.#beginMs = null;
  }

  /** Closes the intervals that have passed. Returns the time since the beginning, or null outside the measured time. */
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
