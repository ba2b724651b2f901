/** Reads from a single replica (protocol section 3, "Local reads"), against fake replicas in fake time. */

import { describe, expect, test } from "vitest";
import { QuorateError } from "../../../../client/base/errors.ts";
import type { ConnectionOptions } from "../../../../client/open.ts";
import { DATED_READ, LOCAL_READ } from "../../../../protocol/ordering/request.ts";
import { encodeResult, encodeResults } from "../../../../protocol/store/commands.ts";
import { behaviours, FakeClock, FakeCluster } from "../fake-replicas.ts";
import { awaitResult, connected, errorOf, opened } from "../fixture.ts";
import { ordered } from "../received.ts";

const local = { consistency: "local" } as const;

/** The ids of the replicas that received an unordered request. */
const asked = (cluster: FakeCluster): number[] =>
  cluster.replicas.flatMap(({ id, received }) =>
    received.some(({ request }) => request.kind === "unordered") ? [id] : [],
  );

describe("a local (single-replica) read", () => {
  test("asks one replica and accepts its answer unchecked", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", "1"));
    expect((await awaitResult(clock, kv.get("a", local)))?.value).toBe("1");
    expect(asked(cluster)).toHaveLength(1);
    // A false result, which a quorum would expose, is accepted from one replica.
    for (const replica of cluster.replicas) {
      replica.behaviour = (honest, request) => (request.kind === "unordered" ? behaviours.wrongResult(honest) : honest);
    }
    const believed = await errorOf(clock, kv.get("a", local));
    expect(believed).toMatchObject({ code: "DECODE_FAILED" });
    expect(ordered(cluster)).toHaveLength(1);
  });

  test("tries another replica if one is not ready or silent, and never goes through consensus", async () => {
    for (const behaviour of [behaviours.says("NOT_READY"), () => null]) {
      const { clock, cluster, kv } = await connected();
      await awaitResult(clock, kv.put("a", "1"));
      for (const id of [0, 1, 2]) {
        cluster.replica(id).behaviour = (honest, request) => (request.kind === "unordered" ? behaviour() : honest);
      }
      expect((await awaitResult(clock, kv.get("a", local), 3_000))?.value).toBe("1");
      expect(ordered(cluster)).toHaveLength(1);
    }
  });

  test("is marked as local in the request, unlike a linearizable read", async () => {
    const { clock, cluster, kv } = await connected();
    const marks = () =>
      cluster.replicas.flatMap(({ received }) => received.splice(0).map(({ request }) => request.ackedBelow));
    marks();
    await awaitResult(clock, kv.get("a", local));
    expect(marks()).toEqual([LOCAL_READ]);
    await awaitResult(clock, kv.get("a"));
    expect(new Set(marks())).toEqual(new Set([DATED_READ]));
  });

  test("tries the next replica if a lagging one answers FUTURE_REVISION", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", "1"));
    const future = encodeResults([encodeResult({ type: "refused", code: "FUTURE_REVISION", message: "" })]);
    for (const id of [0, 1, 2]) cluster.replica(id).behaviour = behaviours.says("OK", future);
    for (const _ of cluster.replicas) expect((await awaitResult(clock, kv.get("a", local)))?.value).toBe("1");
  });

  test("times out if no replica is ready, without falling back to a read through consensus", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.says("NOT_READY");
    const error = await errorOf(clock, kv.get("a", { ...local, timeoutMs: 1_000 }), 2_000);
    expect(error).toMatchObject({ code: "TIMEOUT", message: expect.stringContaining("local read") });
    expect(ordered(cluster)).toHaveLength(0);
  });

  test("succeeds without a quorum, while linearizable reads and writes fail", async () => {
    const clock = new FakeClock();
    const cluster = new FakeCluster({ n: 4, mode: "bft", clock });
    for (const id of [0, 1, 2]) cluster.replica(id).down = true;
    const kv = await awaitResult(clock, opened(cluster, clock, { consistency: "local" }), 2_000);
    expect(await awaitResult(clock, kv.get("a"), 1_000)).toBeNull();
    const options = { consistency: "linearizable", timeoutMs: 1_000 } as const;
    expect(await errorOf(clock, kv.get("a", options), 2_000)).toMatchObject({ code: "QUORUM_UNAVAILABLE" });
    expect(await errorOf(clock, kv.put("a", "1", { timeoutMs: 1_000 }), 2_000)).toMatchObject({
      code: "QUORUM_UNAVAILABLE",
    });
  });
});

describe("the SDK's read consistency option", () => {
  test("defaults to linearizable, which asks a quorum", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.get("a"));
    expect(asked(cluster).length).toBeGreaterThanOrEqual(cluster.cluster.view.quorum);
  });

  test("follows the connection's default, also for pages, unless the call overrides it", async () => {
    const { clock, cluster, kv } = await connected({ consistency: "local" });
    await awaitResult(clock, kv.page());
    expect(asked(cluster)).toHaveLength(1);
    await awaitResult(clock, kv.get("a", { consistency: "linearizable" }));
    expect(asked(cluster).length).toBeGreaterThanOrEqual(cluster.cluster.view.quorum);
  });

  test("rejects unknown values, and 'local' combined with reads through consensus", async () => {
    const { clock, kv } = await connected();
    expect(await errorOf(clock, kv.get("a", { ...local, ordered: true }))).toMatchObject({ code: "INVALID_ARGUMENT" });
    const wrong = { consistency: "eventual" as never };
    expect(await errorOf(clock, kv.get("a", wrong))).toMatchObject({ code: "INVALID_ARGUMENT" });
    const both: Partial<ConnectionOptions<string>> = { ...local, orderedReads: true };
    await expect(connected(both)).rejects.toBeInstanceOf(QuorateError);
  });
});
