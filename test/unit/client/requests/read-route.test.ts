// Tier: slow-unit
/**
 * Unordered reads that go only to a quorum (protocol section 3, "Unordered requests"), against fake replicas in fake
 * time.
 */
import { describe, expect, test } from "vitest";
import { Commands } from "../../../../client/commands/commands.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { encodeResults } from "../../../../protocol/store/commands.ts";
import { encodeStoreResult } from "../../../../protocol/store/store-commands.ts";
import { variants } from "../../../support/soak.ts";
import { behaviours, type FakeCluster, type FakeReplica } from "../fake-replicas.ts";
import { awaitResult, connected, connectedToStore, type Fixture } from "../fixture.ts";
import { LARGE, ordered } from "../received.ts";

const frames = (cluster: FakeCluster): number[] => cluster.replicas.map(({ received }) => received.length);

function clearReceived(cluster: FakeCluster): void {
  for (const { received } of cluster.replicas) received.length = 0;
}

/** Reads the key `count` times, one after the other, and returns the time that this took. */
async function reads({ clock, kv }: Fixture, count: number, value = "1"): Promise<number> {
  let totalMs = 0;
  for (let at = 0; at < count; at++) {
    const startMs = clock.now;
    let entry: { value: string } | null | undefined;
    void kv.get("a").then((found) => {
      entry = found;
      totalMs += clock.now - startMs;
    });
    await clock.settle();
    while (entry === undefined) await clock.advance(1);
    expect(entry?.value).toBe(value);
  }
  return totalMs;
}

/** A client that has read often. Replica 1 is slower than the others. */
async function reading(value = "1", fixture?: Fixture): Promise<Fixture> {
  fixture ??= await connected();
  const { clock, cluster, kv } = fixture;
  await awaitResult(clock, kv.put("a", value));
  cluster.replica(1).behaviour = (honest) => ({ ...honest, delayMs: value === LARGE ? 0 : 1 });
  clearReceived(cluster);
  await reads(fixture, 16, value);
  expect(frames(cluster), "the first reads go to all").toEqual([16, 16, 16, 16]);
  clearReceived(cluster);
  return fixture;
}

test("the SDK waits longer in a slow cluster before it retries a quorum read through consensus, and 100 ms afterwards", async () => {
  const fixture = await reading();
  const { clock, cluster, kv } = fixture;
  for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(400);
  for (let at = 0; at < 20; at++) await awaitResult(clock, kv.get("a"), 2_000);
  expect(ordered(cluster).length).toBeLessThanOrEqual(2);
  for (const replica of cluster.replicas) replica.behaviour = null;
  await reads(fixture, 400);
  for (const replica of cluster.replicas) {
    replica.behaviour = (honest, { kind }) => (kind === "unordered" ? null : honest);
  }
  expect(await reads(fixture, 1)).toBe(50 + 100);
});

describe("a client that reads often", () => {
  test("asks only the fastest quorum, and all replicas every 32 reads or two seconds", async () => {
    const fixture = await reading();
    await reads(fixture, 64);
    expect(frames(fixture.cluster)).toEqual([64, 2, 64, 64]);
    await fixture.clock.advance(2_000);
    await reads(fixture, 2);
    expect(frames(fixture.cluster)).toEqual([66, 3, 66, 66]);
  });

  test("gets large results without delay from a replica in its chosen quorum", async () => {
    const fixture = await reading(LARGE);
    expect(await reads(fixture, 64, LARGE)).toBe(0);
    expect(ordered(fixture.cluster)).toEqual([]);
  });

  test("asks all replicas if the timeout is short or a replica is disconnected", async () => {
    const fixture = await reading();
    const { clock, cluster, kv } = fixture;
    await awaitResult(clock, kv.get("a", { timeoutMs: 500 }));
    expect(frames(cluster)).toEqual([1, 1, 1, 1]);
    cluster.replica(2).down = true;
    cluster.disconnect(cluster.replica(2));
    await clock.settle();
    expect(await reads(fixture, 1)).toBe(1);
  });

  test.each<[string, number, FakeReplica["behaviour"]]>([
    ["lies", 1, behaviours.wrongResult],
    ["is not ready", 1, behaviours.says("NOT_READY")],
    ["is busy", 1, behaviours.says("BUSY")],
    ["is silent", 51, behaviours.silent],
  ])("asks the remaining replicas if a chosen one %s, and then chooses a new quorum", async (_, delayMs, behaviour) => {
    const fixture = await reading();
    const { cluster } = fixture;
    cluster.replica(2).behaviour = behaviour;
    expect(await reads(fixture, 1)).toBe(delayMs);
    expect(frames(cluster)).toEqual([1, 1, 1, 1]);
    expect(await reads(fixture, 40)).toBe(40);
    expect(ordered(cluster)).toEqual([]);
  });

  test.each(variants([45], [20, 1_000]))(
    "takes at most 1.5 times as long if a malicious replica adds %i ms whenever its reply is needed for the quorum",
    async (delayMs) => {
      const fixture = await reading();
      const { cluster } = fixture;
      const usualMs = 2;
      for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(usualMs);
      // The fake replicas get a request in the order of their ids. So the last one can see whether another replica was
      // left out.
      cluster.replica(1).behaviour = behaviours.delayed(usualMs + 1);
      cluster.replica(3).behaviour = (honest, { digest }) => {
        const needed = cluster.replica(1).received.at(-1)?.request.digest !== digest;
        return { ...honest, delayMs: needed ? delayMs : usualMs };
      };
      const totalMs = await reads(fixture, 300);
      expect(totalMs).toBeGreaterThan(300 * usualMs + 100);
      expect(totalMs).toBeLessThanOrEqual(1.5 * 300 * usualMs + 60);
    },
  );
});

describe("a client that reads a page of keys at a past revision", () => {
  async function paging() {
    const fixture = await reading("1", await connectedToStore());
    const { clock, cluster, kv } = fixture;
    const revision = Number((await awaitResult(clock, kv.get("a")))?.modRevision);
    clearReceived(cluster);
    const commands = new Commands(kv.service, { clock, orderedReads: false, consistency: "linearizable" });
    const range = { type: "rangeAt", from: utf8("a"), to: null, limit: 0, reverse: false, keysOnly: false } as const;
    return { ...fixture, page: (at = revision) => commands.readPast({}, { ...range, revision: at }) };
  }
  const PAGE = { type: "pageAt", entries: [{ version: 1 }] };

  test("asks only f+1 replicas", async () => {
    const { clock, cluster, page } = await paging();
    expect(await awaitResult(clock, page(), 1_000)).toMatchObject(PAGE);
    expect(frames(cluster)).toEqual([0, 0, 1, 1]);
  });

  test("asks a quorum instead of f+1 replicas if the read is for the newest revision or bundled with another read", async () => {
    const { clock, cluster, kv, page } = await paging();
    await awaitResult(clock, page(0));
    await awaitResult(clock, Promise.all([page(), kv.get("a")]));
    expect(frames(cluster)).toEqual([2, 0, 2, 2]);
  });

  test.each([
    ["lies", behaviours.wrongResult],
    ["is silent", behaviours.silent],
  ])("asks all replicas if one of the f+1 that it chose %s", async (_, behaviour) => {
    const { clock, cluster, page } = await paging();
    cluster.replica(2).behaviour = behaviour;
    cluster.replica(3).behaviour = behaviours.delayed(1);
    expect(await awaitResult(clock, page(), 1_000)).toMatchObject(PAGE);
    expect(frames(cluster)).toEqual([1, 1, 1, 1]);
  });

  test("succeeds although a liar and a lagging replica both answer that the revision is compacted", async () => {
    const { clock, cluster, page } = await paging();
    const refusal = behaviours.says("OK", encodeResults([encodeStoreResult({ type: "compacted", oldest: 9 })]));
    for (const id of [2, 3])
      cluster.replica(id).behaviour = (honest, { kind }) => (kind === "unordered" ? refusal() : honest);
    expect(await awaitResult(clock, page(), 1_000)).toMatchObject(PAGE);
  });
});

describe("a client that lists a range of four pages", () => {
  async function listing(options: { ordered?: boolean; limit?: number } = {}) {
    const { clock, cluster, kv } = await reading("1", await connectedToStore());
    for (const key of "bcd") await awaitResult(clock, kv.put(key, "1"));
    clearReceived(cluster);
    const entries = kv.range({ pageSize: 1, ...options });
    return { cluster, next: async () => (await awaitResult(clock, entries.next(), 1_000)).value?.key };
  }

  test("asks a quorum for the first page and f+1 replicas for the others, and reads ahead from the second on", async () => {
    const { cluster, next } = await listing();
    expect([await next(), frames(cluster)]).toEqual(["a", [1, 0, 1, 1]]);
    expect([await next(), frames(cluster)]).toEqual(["b", [1, 0, 3, 3]]);
    expect([await next(), await next(), await next(), frames(cluster)]).toEqual(["c", "d", undefined, [1, 0, 4, 4]]);
  });

  test("orders every page if asked to, and reads none beyond its limit", async () => {
    const { cluster, next } = await listing({ ordered: true, limit: 2 });
    expect([await next(), await next(), await next()]).toEqual(["a", "b", undefined]);
    expect(ordered(cluster)).toHaveLength(2);
  });

  test("does not accept the refusal of a later page from f+1 replicas", async () => {
    const { cluster, next } = await listing();
    await next();
    const refusal = behaviours.says("OK", encodeResults([encodeStoreResult({ type: "compacted", oldest: 9 })]));
    for (const id of [2, 3])
      cluster.replica(id).behaviour = (honest, { kind }) => (kind === "unordered" ? refusal() : honest);
    expect(await next()).toBe("b");
  });
});
