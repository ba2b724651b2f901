/** The program that main.ts runs. */
import { inspect } from "node:util";
import { fuzzCluster } from "./cluster.ts";
import { fuzzExecutors } from "./executors.ts";

async function search(args: readonly string[]): Promise<void> {
  const [seconds = 60, first = Date.now() % 2 ** 31] = args.filter((arg) => arg !== "--trace").map(Number);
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
      for (const [name, count] of await fuzzCluster(seed, args.includes("--trace") ? console.log : undefined))
        add(name, count);
    } catch (error) {
      report(error);
    }
    // Node.js reports unhandled rejections between passes of the event loop.
    await new Promise((resolve) => setImmediate(resolve));
    seed++;
  } while (Date.now() < endMs);
  for (const name of [...totals.keys()].sort()) console.log(`${totals.get(name)}\t${name}`);
  console.log(`${seed - first} seeds from ${first}, ${failed.size} failed`);
  process.exitCode = failed.size > 0 ? 1 : 0;
}

void search(process.argv.slice(2));
