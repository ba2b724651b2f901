/**
 * A watch never waits silently for what cannot come, and can always be cancelled (docs/internals/store.md, "Waiting").
 */
import { getEventListeners } from "node:events";
import { Readable } from "node:stream";
import { describe, expect, test } from "vitest";
import { CLOSE_CODES } from "../../../../protocol/gateway/client-frames.ts";
import { crypto, type FakeCluster, type FakeReplica } from "../fake-replicas.ts";
import { awaitResult, connected, connectedToStore, errorOf } from "../fixture.ts";
import { WatchedStore } from "./watched-store.ts";

async function waiting(options: { signal?: AbortSignal; onQuorum?: (reached: boolean, why: string) => void } = {}) {
  const fixture = await connected();
  const store = new WatchedStore(fixture.cluster);
  const told: string[] = [];
  const watch = fixture.kv.watch({
    onQuorum: (reached: boolean, why: string) => told.push(`${reached} ${why}`),
    ...options,
  });
  const next = watch.next();
  next.catch(() => undefined);
  await fixture.clock.advance(100);
  expect(store.cursors).toHaveLength(4);
  return { ...fixture, store, told, watch, next };
}

const OTHER_CLUSTER = { hello: { cluster: crypto.sha256(Uint8Array.of(1)) } };
const REFUSING = { closeCode: CLOSE_CODES.NOT_A_CLIENT };

function restart(cluster: FakeCluster, ids: readonly number[], as: Partial<FakeReplica>): void {
  for (const id of ids) cluster.disconnect(Object.assign(cluster.replica(id), as));
}

describe("the SDK's detection that its cluster was replaced by another", () => {
  test("fails watches, calls without a timeout and new calls with CLUSTER_MISMATCH", async () => {
    const { clock, cluster, kv, next } = await waiting();
    cluster.paused = true;
    const put = kv.put("a", "1", { timeoutMs: Number.POSITIVE_INFINITY });
    const get = kv.get("a", { timeoutMs: Number.POSITIVE_INFINITY, ordered: true });
    for (const call of [put, get]) call.catch(() => undefined);
    await clock.advance(100);
    restart(cluster, [0, 1, 2, 3], OTHER_CLUSTER);
    const replaced = { code: "CLUSTER_MISMATCH", message: expect.stringContaining("another cluster") };
    expect(await errorOf(clock, next, 1_000)).toMatchObject(replaced);
    expect(await errorOf(clock, get, 1_000)).toMatchObject(replaced);
    expect(await errorOf(clock, put, 1_000)).toMatchObject({ ...replaced, outcome: "unknown" });
    expect(await errorOf(clock, kv.get("a"))).toMatchObject(replaced);
    expect(await errorOf(clock, kv.watch({ fromRevision: 1n }).next())).toMatchObject(replaced);
  });

  test("fails a watch after a restore of older data, but not after a plain restart", async () => {
    const { clock, cluster, kv, store, watch, next } = await waiting();
    for (const value of ["1", "2"]) store.write({ a: value });
    await awaitResult(clock, Promise.all([next, watch.next()]));
    const blind = watch.next();
    blind.catch(() => undefined);
    kv.watch({ fromRevision: 5_000n })
      .next()
      .catch(() => undefined);
    await clock.advance(100);
    restart(cluster, [0, 1, 2, 3], {});
    await expect(errorOf(clock, blind, 2_000)).rejects.toThrow("still pending");
    store.revision = 1;
    restart(cluster, [0, 1, 2, 3], {});
    const older = { code: "CLUSTER_MISMATCH", message: expect.stringContaining("from revision 2 to 1") };
    expect(await errorOf(clock, blind, 2_000)).toMatchObject(older);
  });

  test.each([
    ["claims to be of another cluster", OTHER_CLUSTER],
    ["rejects the client", REFUSING],
  ])("is not triggered by a liar that %s together with a lagging replica that rejects the client", async (_, lie) => {
    const { clock, cluster, store, next } = await waiting();
    restart(cluster, [0], lie);
    restart(cluster, [1], REFUSING);
    await clock.advance(20_000);
    cluster.replica(1).closeCode = null;
    await clock.advance(6_000);
    store.write({ a: "1" });
    expect(await awaitResult(clock, next, 1_000)).toMatchObject({ value: { key: "a" } });
  });
});

describe("a watch's onQuorum callback", () => {
  test("is called once when the quorum is lost and once when it is back", async () => {
    const { clock, cluster, kv, store, told, next } = await waiting();
    restart(cluster, [0], { down: true });
    restart(cluster, [1, 2], {});
    await clock.advance(10_000);
    expect(told).toEqual([]);
    restart(cluster, [1], { down: true });
    await clock.advance(3_000);
    expect(told).toEqual([expect.stringMatching(/^false 2 of the 3 required replicas .* replica 0 .* replica 1 /)]);
    await clock.advance(60_000);
    const late: boolean[] = [];
    kv.service.onQuorum((reached) => late.push(reached));
    expect(late).toEqual([false]);
    cluster.replica(1).down = false;
    await clock.advance(2_000);
    expect([told.slice(1), late]).toEqual([["true "], [false, true]]);
    store.write({ a: "1" });
    expect(await awaitResult(clock, next, 1_000)).toMatchObject({ value: { key: "a" } });
  });

  test("reports a lost quorum if two of four replicas are connected but cannot serve, but not if only one cannot", async () => {
    const { clock, cluster, told } = await waiting();
    cluster.replica(0).serves = false;
    await clock.advance(20_000);
    expect(told).toEqual([]);
    cluster.replica(2).serves = false;
    await clock.advance(5_000);
    expect(told).toEqual([expect.stringMatching(/^false too few replicas can serve requests: replica 0, 2 /)]);
  });

  test("ends the watch if it throws", async () => {
    const onQuorum = (): never => {
      throw new Error("elsewhere");
    };
    const { clock, cluster, next } = await waiting({ onQuorum });
    restart(cluster, [0, 1], { down: true });
    expect(await errorOf(clock, next, 3_000)).toMatchObject({ message: "elsewhere" });
  });
});

describe("a watch that waits for changes is cancelled at the replicas", () => {
  type Watch = Awaited<ReturnType<typeof waiting>>["watch"];
  test.each<[string, (watch: Watch) => Promise<unknown>]>([
    ["its iterator's return() is called", (watch) => watch.return()],
    ["its iterator's throw() is called", (watch) => expect(watch.throw(new Error("enough"))).rejects.toThrow("enough")],
    ["it is disposed, as by `await using`", async (watch) => watch[Symbol.asyncDispose]()],
    [
      "a Readable that wraps it is destroyed",
      (watch) => new Promise((end) => Readable.from(watch).on("close", end).destroy()),
    ],
  ])("after %s", async (_, cancel) => {
    const { clock, store, watch, next } = await waiting();
    await cancel(watch);
    expect(await awaitResult(clock, next)).toEqual({ done: true, value: undefined });
    expect(store.cursors).toEqual([]);
  });

  test("on an abort signal, even if no next() is pending", async () => {
    const stop = new AbortController();
    const { clock, store, watch, next } = await waiting({ signal: stop.signal });
    store.write({ a: "1" });
    await awaitResult(clock, next);
    stop.abort();
    await clock.settle();
    expect(store.cursors).toEqual([]);
    expect(await errorOf(clock, watch.next())).toMatchObject({ code: "ABORTED" });
  });
});

test("return() ends a watch, range, history or lease iterator that waits for an unavailable cluster", async () => {
  const { clock, cluster, kv } = await connectedToStore();
  restart(cluster, [0, 1], { down: true });
  for (const items of [kv.watch(), kv.range(), kv.history("a"), kv.leases()]) {
    const next: Promise<unknown> = items.next();
    await clock.advance(100);
    await awaitResult<unknown>(clock, items.return());
    expect(await next).toEqual({ done: true, value: undefined });
  }
});

test("concurrent SDK calls with the same abort signal share one listener, which is removed after the last call", async () => {
  const { clock, kv } = await connectedToStore();
  const { signal } = new AbortController();
  const calls = Promise.all(Array.from({ length: 50 }, (_, key) => kv.put(`${key}`, "", { signal })));
  expect(getEventListeners(signal, "abort")).toHaveLength(1);
  await awaitResult(clock, calls);
  expect(getEventListeners(signal, "abort")).toEqual([]);
});
