/**
 * One phase of a benchmark: a warm-up, then the measurement. Each client runs one operation at a time; with a `rate`,
 * it first waits for an arrival. Only operations that end during the measurement count, and none outlives the phase.
 */
import { createHistogram, type RecordableHistogram } from "node:perf_hooks";
import { Arrivals } from "./arrivals.ts";
import type { Operation } from "./workload.ts";

const LATENCY_US_MAX = 3_600_000_000;
const ERROR_PAUSE_MS = 50;
const TICK_MS = 100;

/** A histogram of latencies in microseconds. */
export function latencyHistogram(): RecordableHistogram {
  return createHistogram({ lowest: 1, highest: LATENCY_US_MAX, figures: 3 });
}

/** Receives events during the measured time only. */
export interface PhaseObserver {
  begin(): void;
  end(): void;
  answered(latencyUs: number): void;
  failed(error: unknown): void;
  tick(): void;
}

export interface Phase {
  readonly operations: readonly Operation[];
  readonly warmupMs: number;
  readonly measureMs: number;
  /** Mean arrivals per second. */
  readonly rate?: number | undefined;
  readonly histogram: RecordableHistogram;
  readonly onMeasure?: { begin(): void; end(): void };
  readonly onTick?: (state: { operations: number; elapsedMs: number }) => void;
  readonly observer?: PhaseObserver | undefined;
}

export interface PhaseResult {
  readonly operations: number;
  readonly errors: number;
  readonly elapsedMs: number;
}

/** @throws the last error, if no operation succeeded at all */
export async function runPhase(phase: Phase): Promise<PhaseResult> {
  const { operations, warmupMs, measureMs, histogram, onMeasure, observer } = phase;
  const arrivals = phase.rate === undefined ? null : new Arrivals(phase.rate);
  let measuring = false;
  let ended = false;
  let answered = 0;
  let counted = 0;
  let errors = 0;
  let lastError: unknown = null;
  const loop = async (operation: Operation): Promise<void> => {
    while (!ended) {
      const start = arrivals ? await arrivals.next() : performance.now();
      if (ended) return;
      try {
        await operation();
      } catch (error) {
        lastError = error;
        if (measuring) {
          errors += 1;
          observer?.failed(error);
        }
        await sleep(ERROR_PAUSE_MS);
        continue;
      }
      answered += 1;
      if (!measuring) continue;
      counted += 1;
      const latencyUs = Math.max(1, Math.round((performance.now() - start) * 1_000));
      histogram.record(latencyUs);
      observer?.answered(latencyUs);
    }
  };
  const loops = Promise.all(operations.map(loop));
  await sleep(warmupMs);
  onMeasure?.begin();
  observer?.begin();
  measuring = true;
  const begin = performance.now();
  const ticker = setInterval(() => {
    phase.onTick?.({ operations: counted, elapsedMs: performance.now() - begin });
    observer?.tick();
  }, TICK_MS);
  await sleep(measureMs);
  clearInterval(ticker);
  measuring = false;
  const elapsedMs = performance.now() - begin;
  observer?.end();
  onMeasure?.end();
  ended = true;
  arrivals?.stop();
  await loops;
  if (answered === 0 && lastError !== null) throw lastError;
  return { operations: counted, errors, elapsedMs };
}

function sleep(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}
