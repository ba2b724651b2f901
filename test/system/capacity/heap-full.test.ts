// Tier: system, soak only
/**
 * A full heap (protocol section 8): new keys are rejected before it is full, and every replica can restart with its
 * data.
 */
import { expect, test } from "vitest";
import { QuorateError } from "../../../client/index.ts";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { shiftableClock } from "../../support/shifted-clock.ts";

/** The reserve takes 64 MiB, and a replica that has run all this code up to 30 MiB. The rest is for keys. */
const HEAP_MIB = 104;
/** Keys of nearly 4 KiB: some 3,000 of them fill the heap. */
const PADDING = "k".repeat(4_000);
const KEYS_MAX = 100_000;
const KEYS_AT_ONCE = 100;

const keyOf = (index: number): string => `${PADDING}/${index}`;

/** Puts new keys until one is rejected. Returns how many were written, and the error. */
async function fill(kv: Awaited<ReturnType<TestCluster["connect"]>>): Promise<{ written: number; refusal: unknown }> {
  for (let from = 0; from < KEYS_MAX; from += KEYS_AT_ONCE) {
    const puts = Array.from({ length: KEYS_AT_ONCE }, (_, index) => kv.put(keyOf(from + index), `${from + index}`));
    const refused = (await Promise.allSettled(puts)).find((put) => put.status === "rejected");
    if (refused) return { written: from, refusal: refused.reason };
  }
  throw new Error("the heap never filled up");
}

/** The number of replicas with the MEMORY_LOW alarm. */
async function alarmed(cluster: TestCluster): Promise<number> {
  const statuses = await Promise.all(cluster.ids.map((replica) => cluster.status(replica)));
  return statuses.filter(({ alarms }) => alarms.some(({ code }) => code === "MEMORY_LOW")).length;
}

test("new keys are rejected before the heap is full, while reads, updates, deletes and restarts still work", async () => {
  const setAhead = shiftableClock();
  const cluster = await TestCluster.start({ heapMib: HEAP_MIB });
  const kv = await cluster.connect();
  const { written, refusal } = await fill(kv);
  expect(refusal).toBeInstanceOf(QuorateError);
  expect(refusal).toMatchObject({ code: "REFUSED", detail: { reason: "MEMORY_FULL" } });
  expect(written).toBeGreaterThan(1_000);
  // The reports of f+1 replicas stop the growth, so the other two may never become low.
  await eventually(async () => (await alarmed(cluster)) >= 2);
  await kv.put(keyOf(0), "changed");
  expect((await kv.get(keyOf(written - 1)))?.value).toBe(`${written - 1}`);

  // All at once, without a clean stop: the state is loaded and the journal executed again.
  await cluster.killAll("SIGKILL");
  await cluster.startAll();
  const again = await cluster.connect();
  expect((await again.get(keyOf(0)))?.value).toBe("changed");
  for (let index = 1; index < written; index += 97) expect((await again.get(keyOf(index)))?.value).toBe(`${index}`);

  // A replica that lost its disk must load the same amount of data. Large values must still fit, too.
  await cluster.wipe(3);
  await cluster.startOne(3);
  await cluster.votes(3);
  await Promise.all(Array.from({ length: 20 }, (_, index) => again.put(keyOf(index), "x".repeat(1_000_000))));

  // Deletes make room once the history does not contain the keys any more, whether V8 has collected them or not.
  // Most must go, because compiled code has meanwhile grown by about half of their size.
  for (let from = 0; from < written * 0.9; from += KEYS_AT_ONCE) {
    await Promise.all(Array.from({ length: KEYS_AT_ONCE }, (_, index) => again.delete(keyOf(from + index))));
  }
  // Compaction keeps the changes of the last 30 s.
  setAhead(40);
  const { revision } = await again.put(keyOf(written - 1), "the newest change");
  await again.compact(revision);
  await eventually(async () => (await alarmed(cluster)) === 0, { timeoutMs: 120_000 });
  await eventually(() => again.put("new", "key").catch(() => null));
}, 300_000);
