// Tier: slow-unit
/** Unordered reads and their ordered fallback (protocol section 3), against fake replicas in fake time. */
import { describe, expect, test } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { encodeCommand } from "../../../../protocol/store/commands.ts";
import { type Answer, behaviours } from "../fake-replicas.ts";
import { awaitResult, connected } from "../fixture.ts";
import { countedFromOne, ordered } from "../received.ts";

describe("the SDK's quorum reads, which bypass consensus", () => {
  test("complete on a quorum of matching replies, although one replica lies", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", "1"));
    cluster.replica(0).behaviour = behaviours.wrongResult;
    expect(await awaitResult(clock, kv.get("a"))).toMatchObject({ key: "a", value: "1", modRevision: 1n, version: 1n });
    expect(await awaitResult(clock, kv.get("b"))).toBeNull();
    expect(ordered(cluster)).toHaveLength(1);
  });

  test.each([
    ["differing replies", (id: number) => (honest: Answer) => (id < 2 ? behaviours.wrongResult(honest) : honest)],
    ["NOT_READY replies", (id: number) => (honest: Answer) => (id < 2 ? behaviours.says("NOT_READY")() : honest)],
  ])("fall back to consensus at once if %s make a quorum impossible", async (_, behaviour) => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", "1"));
    for (const replica of cluster.replicas) {
      const faulty = behaviour(replica.id);
      replica.behaviour = (honest, request) => (request.kind === "unordered" ? faulty(honest) : honest);
    }
    expect((await awaitResult(clock, kv.get("a")))?.value).toBe("1");
    expect(ordered(cluster)).toHaveLength(2);
  });

  test.each([
    ["f+1", 2],
    ["all", 4],
  ])(
    "are retried without consensus after BUSY from %s replicas, and are not delayed by BUSY from only f",
    async (_, busyReplicas) => {
      const { clock, cluster, kv } = await connected();
      await awaitResult(clock, kv.put("a", "1"));
      const busy = (count: number) => {
        for (const replica of cluster.replicas) {
          replica.behaviour = (honest, request) =>
            request.kind === "unordered" && replica.id < count ? behaviours.says("BUSY")() : honest;
        }
      };
      busy(1);
      expect((await awaitResult(clock, kv.get("a")))?.value).toBe("1");
      busy(busyReplicas);
      const get = kv.get("a", { timeoutMs: 60_000 });
      for (let round = 0; round < 20; round++) await clock.advance(500);
      expect(ordered(cluster), "busy replicas are not asked to order it").toHaveLength(1);
      busy(0);
      expect((await awaitResult(clock, get, 5_100))?.value).toBe("1");
      expect(ordered(cluster)).toHaveLength(1);
    },
  );

  test("fall back to consensus if no quorum replies within 100 ms", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", "1"));
    for (const id of [0, 1]) {
      cluster.replica(id).behaviour = (honest, request) => (request.kind === "unordered" ? null : honest);
    }
    const get = kv.get("a");
    await clock.advance(90);
    expect(ordered(cluster)).toHaveLength(1);
    expect((await awaitResult(clock, get, 60))?.value).toBe("1");
    expect(ordered(cluster)).toHaveLength(2);
  });

  test("have their own sequence numbers, so they do not use up those of writes", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", "0"));
    for (let at = 0; at < 1_100; at++) await awaitResult(clock, kv.get("a"));
    await awaitResult(clock, kv.put("a", "1"));
    expect(cluster.executed.map(({ sequence }) => countedFromOne(cluster, sequence))).toEqual([1, 2]);
    expect(new Set(cluster.replica(0).sessions).size).toBe(1);
  });

  test("go through consensus instead with the option orderedReads", async () => {
    const { clock, cluster, kv } = await connected({ orderedReads: true });
    await awaitResult(clock, kv.get("a"));
    expect(ordered(cluster)).toHaveLength(1);
  });

  test("fall back to consensus if the command turns out to be a write", async () => {
    const { clock, kv } = await connected();
    const put = encodeCommand({ type: "put", key: utf8("a"), value: utf8("1"), ifRevision: null });
    await awaitResult(clock, kv.service.invokeUnordered(put));
    expect((await awaitResult(clock, kv.get("a")))?.value).toBe("1");
  });

  test("are reissued if their results did not fit in one reply", async () => {
    const { clock, cluster, kv } = await connected();
    const value = "x".repeat(1024 * 1024);
    for (let at = 0; at < 8; at++) await awaitResult(clock, kv.put(`k${at}`, value));
    const gets = await awaitResult(clock, Promise.all(Array.from({ length: 8 }, (_, at) => kv.get(`k${at}`))), 1_000);
    expect(gets.every((entry) => entry?.value === value)).toBe(true);
    expect(cluster.faults).toEqual([]);
  });
});
