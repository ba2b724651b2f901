/** Bundles of reads whose results do not fit into one reply (protocol section 3, "Unordered requests"). */
import { expect, test } from "vitest";
import { behaviours } from "../fake-replicas.ts";
import { awaitResult, connected } from "../fixture.ts";
import { requestsOf } from "../received.ts";

/** Returns a function that gets a key several times at once, and lists the requests that this took. */
async function answeringAtMost(commandsMax: number) {
  const { clock, cluster, kv } = await connected();
  await awaitResult(clock, kv.put("a", "1"));
  for (const replica of cluster.replicas) {
    replica.behaviour = (honest, { kind, commands }) =>
      kind === "unordered" && commands.length > commandsMax ? behaviours.says("NOT_READY")() : honest;
  }
  return async (count: number): Promise<string[]> => {
    cluster.replica(0).received.length = 0;
    const entries = await awaitResult(clock, Promise.all(Array.from({ length: count }, () => kv.get("a"))), 1_000);
    expect(entries.map((entry) => entry?.value)).toEqual(Array(count).fill("1"));
    return requestsOf(cluster).map(({ request }) => `${request.kind} ${request.commands.length}`);
  };
}

test("the SDK splits a bundle of reads that replicas decline, instead of ordering it", async () => {
  const get = await answeringAtMost(8);
  expect(await get(10)).toEqual([10, 3, 3, 3, 1].map((count) => `unordered ${count}`));
});

test("the SDK splits a declined bundle down to single reads", async () => {
  const get = await answeringAtMost(1);
  expect(await get(5)).toEqual([5, 2, 2, 1, 1, 1, 1, 1].map((count) => `unordered ${count}`));
});

test("the SDK orders a declined bundle at once if replicas have just declined a single read", async () => {
  const get = await answeringAtMost(0);
  await get(4);
  expect(await get(10)).toEqual(["unordered 10", "ordered 10"]);
});

test.each([
  [900, ["unordered"]],
  [60_000, ["unordered", "ordered"]],
])("if all replicas take %i ms for a bundle of reads, the SDK sends it as %j", async (delayMs, kinds) => {
  const { clock, cluster, kv } = await connected();
  for (const replica of cluster.replicas) {
    replica.behaviour = (honest, { kind }) => (kind === "unordered" ? { ...honest, delayMs } : honest);
  }
  await awaitResult(clock, Promise.all([kv.get("a"), kv.get("b")]), 1_100);
  expect(requestsOf(cluster).map(({ request }) => request.kind)).toEqual(kinds);
});
