/** The oracles that `npm run fuzz -- --oracle NAME` and the tests run in one process. */
import { withCountingGauge } from "./counting-gauge.ts";
import { type CpuOptions, replayCpu, searchCpu } from "./cpu.ts";
import { CpuGauge } from "./gauges.ts";
import { replayHeap, searchHeap } from "./heap.ts";
import type { Report, Run } from "./report.ts";
import { searchTwin } from "./twin.ts";

/** With an `id`, an oracle replays that case. */
export type Oracle = (run: Run, id?: string) => Promise<Report>;

const costs = (run: Run, id: string | undefined, options: CpuOptions): Promise<Report> =>
  id ? replayCpu(id, run.say, options) : searchCpu(run, options);

export const ORACLES = {
  twin: (run, id) => searchTwin(id ? { ...run, seed: Number(id), goesOn: () => false } : run),
  async cpu(run, id) {
    const gauge = new CpuGauge();
    // Enough for as many of the longest keys as a transaction may compare, which is more than the cache holds.
    const scale = { itemsMax: 100_000, bytesMax: 42_000_000 };
    const report = await costs(run, id, { gauge, scale, oracle: "cpu", casesPerScene: 400 });
    if (gauge.unitMs > 0) run.say(`The last unit took ${gauge.unitMs.toFixed(0)} ms.`);
    return report;
  },
  counts: (run, id) =>
    withCountingGauge((gauge) => {
      const scale = { itemsMax: 2_000, bytesMax: 6_000_000 };
      return costs(run, id, { gauge, scale, oracle: "counts", casesPerScene: 150 });
    }),
  heap: (run, id) => (id ? replayHeap(id, run.say) : searchHeap(run)),
} satisfies Record<string, Oracle>;
