/** Caches, watches and locks notice that no quorum serves their watch, although every connection is open. */
import { describe, expect, test } from "vitest";
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import { encodeResults } from "../../../../protocol/store/commands.ts";
import { decodeStoreCommand, encodeStoreResult } from "../../../../protocol/store/store-commands.ts";
import type { Unordered } from "../fake-replicas.ts";
import { awaitResult, connectedToStore, opened } from "../fixture.ts";

/** Fake replicas whose watches the test can refuse, or answer without their changes. */
async function withWatches() {
  const fixture = await connectedToStore();
  const { cluster, clock, store } = fixture;
  const serve = cluster.onUnordered;
  const replicas = { busy: [] as number[], hideChanges: false };
  cluster.onUnordered = (unordered: Unordered) => {
    const [command] = unordered.request.commands.map(decodeStoreCommand);
    if (command?.type !== "watch") return serve?.(unordered) ?? false;
    if (replicas.busy.includes(unordered.replica.id)) {
      unordered.answer({ status: "BUSY", body: "full", position: 0, result: EMPTY });
      return true;
    }
    const { after } = command;
    const upTo = replicas.hideChanges || [...store.store.changes(after)].length > 0 ? after : store.store.revision;
    const result = encodeResults([encodeStoreResult({ type: "changes", after, upTo, changes: [] })]);
    unordered.answer({ status: "OK", body: "full", position: upTo, result });
    return replicas.hideChanges || (serve?.(unordered) ?? false);
  };
  await awaitResult(clock, fixture.kv.put("k", "old"));
  const watched = async () => {
    const cache = await awaitResult(clock, fixture.kv.cache());
    const told: string[] = [];
    cache.onStale((stale, why) => told.push(`${stale}: ${why}`));
    return { cache, told };
  };
  return { ...fixture, replicas, watched };
}

describe("a cache", () => {
  test("is stale while the replicas refuse its watch, and current once it has caught up", async () => {
    const { clock, kv, replicas, watched } = await withWatches();
    replicas.busy = [0, 1];
    const { cache, told } = await watched();
    await awaitResult(clock, kv.put("k", "new"));
    await clock.advance(4_000);
    expect([cache.stale, cache.get("k")?.value]).toEqual([true, "old"]);
    await clock.advance(60_000);
    replicas.busy = [];
    await clock.advance(30_000);
    expect([cache.stale, cache.get("k")?.value]).toEqual([false, "new"]);
    expect(told).toEqual([expect.stringMatching(/^true: .* serve the watch/), "false: the cache has caught up"]);
  });

  test("stays current in an idle store, although one replica refuses its watch", async () => {
    const { clock, replicas, watched } = await withWatches();
    replicas.busy = [2];
    const { cache, told } = await watched();
    await clock.advance(120_000);
    expect([cache.stale, told]).toEqual([false, []]);
  });

  test("is stale 30 s after a write, if the reports to its watch keep repeating an older revision", async () => {
    const { clock, kv, replicas, watched } = await withWatches();
    replicas.hideChanges = true;
    const { cache, told } = await watched();
    await awaitResult(clock, kv.put("k", "new"));
    await clock.advance(30_000);
    expect([cache.stale, told]).toEqual([true, [expect.stringMatching(/^true: no quorum has confirmed/)]]);
    replicas.hideChanges = false;
    await clock.advance(30_000);
    expect([cache.stale, cache.get("k")?.value, told.length]).toEqual([false, "new", 2]);
  });

  test.each(["blocked", "suspended"])("is stale as soon as a program resumes that was %s for a minute", async (how) => {
    const { clock, watched } = await withWatches();
    const { cache, told } = await watched();
    const wallMs = clock.wallMs.bind(clock);
    if (how === "blocked") clock.now += 60_000;
    else clock.wallMs = () => wallMs() + 60_000;
    expect(cache.stale).toBe(true);
    await clock.advance(11_000);
    expect([cache.stale, told.length]).toEqual([false, 2]);
  });

  test("leaves no timer behind when it is closed", async () => {
    const { clock, kv, watched } = await withWatches();
    (await watched()).cache.close();
    await awaitResult(clock, kv.close());
    expect(clock.timers).toBe(0);
  });
});

test("a watch calls onQuorum while the replicas refuse it, but not while it waits for a future revision", async () => {
  const { clock, cluster, kv, replicas } = await withWatches();
  const told: boolean[] = [];
  const begin = (fromRevision: bigint) =>
    kv
      .watch({ fromRevision, onQuorum: (reached: boolean) => told.push(reached) })
      .next()
      .catch(() => undefined);
  replicas.busy = [0, 1, 2, 3];
  void begin(2n);
  await clock.advance(4_000);
  expect(told).toEqual([false]);
  replicas.busy = [];
  await clock.advance(30_000);
  expect(told).toEqual([false, true]);
  cluster.onUnordered = () => true;
  void begin(1_000n);
  await clock.advance(10_000);
  expect(told).toEqual([false, true]);
});

test("a lock's holder notices its loss, and a waiter gets the lock, although the replicas refuse their watches", async () => {
  const { clock, cluster, kv, replicas } = await withWatches();
  replicas.busy = [0, 1, 2, 3];
  const lock = await awaitResult(clock, kv.lock("l"));
  const waiter = (await awaitResult(clock, opened(cluster, clock))).lock("l");
  await clock.advance(1_000);
  await awaitResult(clock, kv.delete(lock.held.of as Uint8Array));
  await clock.advance(5_000);
  expect(lock.signal.reason).toMatchObject({ code: "LEASE_NOT_FOUND" });
  expect((await awaitResult(clock, waiter)).fencingNumber).toBeGreaterThan(lock.fencingNumber);
});
