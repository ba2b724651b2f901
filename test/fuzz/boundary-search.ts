/** The search without `--oracle`: one seed after the other, on executors and on a simulated cluster. */
import { inspect } from "node:util";
import { fuzzCluster } from "./cluster.ts";
import { fuzzExecutors } from "./executors.ts";

/** Returns the number of failed seeds. */
export async function searchBoundaries(options: { seconds: number; seed: number; traces: boolean }): Promise<number> {
  const { seconds, seed: first, traces } = options;
  const endMs = Date.now() + seconds * 1000;
  const totals = new Map<string, number>();
  const add = (name: string, count: number): unknown => totals.set(name, (totals.get(name) ?? 0) + count);
  const failed = new Set<number>();
  let seed = first;
  const report = (error: unknown): void => {
    failed.add(seed);
    console.error(`npm run fuzz -- 0 ${seed}\n${inspect(error).slice(0, 1500)}`);
  };
  process.on("unhandledRejection", report);
  do {
    try {
      add("fuzz: requests of executors", fuzzExecutors(seed));
      for (const [name, count] of await fuzzCluster(seed, traces ? console.log : undefined)) add(name, count);
    } catch (error) {
      report(error);
    }
    // Node.js reports unhandled rejections between passes of the event loop.
    await new Promise((resolve) => setImmediate(resolve));
    seed++;
  } while (Date.now() < endMs);
  for (const name of [...totals.keys()].sort()) console.log(`${totals.get(name)}\t${name}`);
  console.log(`${seed - first} seeds from ${first}, ${failed.size} failed`);
  return failed.size;
}
