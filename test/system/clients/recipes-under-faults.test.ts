// Tier: system
/**
 * Recipes (docs/internals/store.md, "Clients") among real programs that are frozen and killed: a lock, an election, and
 * the queue of examples/.
 */
import { expect, test } from "vitest";
import type { Kv } from "../../../client/index.ts";
import { bundled } from "../../support/bundled.ts";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { Program } from "../../support/programs.ts";
import { SOAK } from "../../support/soak.ts";

const PROGRAM = await bundled(new URL("./recipe-main.ts", import.meta.url));
/** Longer than the lease of a program that was killed. */
const LINE_MS = 120_000;
const TIMEOUT_MS = 600_000;
const ITEMS_PER_PRODUCER = 50;

function started(cluster: TestCluster, role: string, name: string): Program {
  return new Program(PROGRAM, [cluster.clusterPath, role, name]);
}

function waitForLine(program: Program, start: string): Promise<string> {
  return program.line((line) => line.startsWith(start), LINE_MS);
}

/** The programs that wrote the key `written`, in order: one line for each time that another program began to write. */
async function writers(kv: Kv<string>): Promise<string[]> {
  const values: string[] = [];
  for await (const version of kv.history("written")) if (version.type === "put") values.unshift(version.value);
  return values.filter((value, at) => value !== values[at - 1]);
}

const numberIn = (line: string): string => line.split(" ")[1] ?? "";

if (SOAK)
  test(
    "a paused lock holder that resumes cannot write with its old fencing token",
    async () => {
      const cluster = await TestCluster.start();
      const kv = await cluster.connect();
      const frozen = started(cluster, "lock", "frozen");
      const first = numberIn(await waitForLine(frozen, "holds"));
      await waitForLine(frozen, "wrote 5");
      frozen.signal("SIGSTOP");
      const next = started(cluster, "lock", "next");
      const second = numberIn(await waitForLine(next, "holds"));
      await waitForLine(next, "wrote 5");
      frozen.signal("SIGCONT");
      // The old holder writes again before it checks its abort signal. The store rejects this write.
      await waitForLine(frozen, "refused");
      const { length } = next.stdout.split("\n");
      await waitForLine(next, `wrote ${length + 5}`);
      expect(BigInt(second)).toBeGreaterThan(BigInt(first));
      expect(await writers(kv)).toEqual([`${first} frozen`, `${second} next`]);
      await next.kill("SIGKILL");
      await frozen.kill("SIGKILL");
    },
    TIMEOUT_MS,
  );

if (SOAK)
  test(
    "an election has one leader at a time, fails over when the leader is killed, and watchers see each new leader",
    async () => {
      const cluster = await TestCluster.start();
      const kv = await cluster.connect();
      const seen: string[] = [];
      const stop = new AbortController();
      const follower = (async () => {
        for await (const _ of kv.watch({ prefix: "job/", fromRevision: 1n, signal: stop.signal })) {
          const leader = await kv.leader("job");
          if (leader && leader.value !== seen.at(-1)) seen.push(leader.value);
        }
      })().catch((error: unknown) => error);
      const names = ["a", "b", "c"];
      const candidates = new Map<string, Program>();
      for (const name of names) {
        candidates.set(name, started(cluster, "elect", name));
        // In this order, because the first one that asks is elected first.
        await eventually(async () => (await kv.count({ prefix: "job/" })) === candidates.size);
      }
      const numbers: string[] = [];
      for (const [name, candidate] of candidates) {
        numbers.push(`${numberIn(await waitForLine(candidate, "holds"))} ${name}`);
        await waitForLine(candidate, "wrote 5");
        await eventually(() => seen.at(-1) === name);
        await candidate.kill("SIGKILL");
      }
      stop.abort();
      expect(await follower).toMatchObject({ code: "ABORTED" });
      expect(seen).toEqual(names);
      expect(await writers(kv)).toEqual(numbers);
    },
    TIMEOUT_MS,
  );

test(
  "the example queue produces exactly one result per item although two of three consumers are killed",
  async () => {
    const cluster = await TestCluster.start(ANY_SIZE);
    const kv = await cluster.connect();
    const producers = ["x", "y"].map((name) => started(cluster, "produce", name));
    const consumers = ["a", "b", "c"].map((name) => started(cluster, "consume", name));
    for (const consumer of consumers.slice(0, 2)) {
      await waitForLine(consumer, "handles");
      await consumer.kill("SIGKILL");
    }
    for (const producer of producers) expect(await producer.exited).toEqual({ code: 0, signal: null });
    const left = async () => ((await kv.count({ prefix: "queue/item/" })) === 0 ? true : null);
    await eventually(left, { timeoutMs: LINE_MS, what: "the queue to be empty" });
    await consumers[2]?.kill("SIGKILL");

    const done: string[] = [];
    for await (const { key, value, version } of kv.range({ prefix: "queue/result/" })) {
      expect(version, key).toBe(1n);
      done.push(value.replace(/ by .$/, ""));
    }
    const names = Array.from({ length: ITEMS_PER_PRODUCER }, (_, at) => at + 1);
    const expected = ["x", "y"].flatMap((name) => names.map((number) => `${name}-${number}`));
    expect(done.sort()).toEqual(expected.sort());
  },
  TIMEOUT_MS,
);
