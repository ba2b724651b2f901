/**
 * The standard Node.js process metrics. prom-client samples event loop lag every 10 ms, which keeps an idle replica
 * awake, so this file publishes the same gauges from a slower timer.
 */
import { type Histogram, monitorEventLoopDelay } from "node:perf_hooks";
import { collectDefaultMetrics, Gauge, type Registry } from "prom-client";

const PERIOD_MS = 500;
const NEVER_MS = 2 ** 31 - 1;

const late = (ns: number): number => Math.max(0, ns - PERIOD_MS * 1e6);

/** Lag statistics, in nanoseconds. */
const FIGURES: Readonly<Record<string, (periods: Histogram) => number>> = {
  min: ({ min }) => late(min),
  max: ({ max }) => late(max),
  mean: ({ mean }) => late(mean),
  stddev: ({ stddev }) => stddev,
  p50: (periods) => late(periods.percentile(50)),
  p90: (periods) => late(periods.percentile(90)),
  p99: (periods) => late(periods.percentile(99)),
};

export function publishProcess(registry: Registry): void {
  collectDefaultMetrics({ register: registry, prefix: "quorate_", eventLoopMonitoringPrecision: NEVER_MS });
  const periods = monitorEventLoopDelay({ resolution: PERIOD_MS });
  periods.enable();
  const collect = (): void => {
    if (periods.count === 0) return;
    for (const { gauge, of } of gauges) gauge.set(of(periods) / 1e9);
    periods.reset();
  };
  const gauges = Object.entries(FIGURES).map(([figure, of]) => {
    const name = `quorate_nodejs_eventloop_lag_${figure}_seconds`;
    registry.removeSingleMetric(name);
    const help = `How late the event loop ran a timer since the last scrape (${figure})`;
    return { gauge: new Gauge({ name, help, registers: [registry], collect }), of };
  });
}
