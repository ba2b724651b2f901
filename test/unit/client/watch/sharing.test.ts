/** Several watches of one client share streams of changes (docs/internals/store.md, "Watches"). */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { QuorumNews } from "../../../../client/base/quorum-news.ts";
import { Feed } from "../../../../client/watch/feed.ts";
import { groupsOf, type Watch } from "../../../../client/watch/groups.ts";
import { Routes } from "../../../../client/watch/shared-stream.ts";
import { latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { WATCH_RANGES_MAX } from "../../../../protocol/base/limits.ts";
import { connected, errorOf, type Fixture } from "../fixture.ts";
import { WatchedStore } from "./watched-store.ts";

async function watched(): Promise<Fixture & { store: WatchedStore }> {
  const fixture = await connected();
  return { ...fixture, store: new WatchedStore(fixture.cluster) };
}

/**
 * Reads changes in the background. `seen` has their keys and revisions. `pause` holds the reader back until it
 * resolves.
 */
function reader(changes: AsyncGenerator<{ readonly key: string; readonly revision: bigint }>) {
  const state = { seen: [] as string[], pause: null as Promise<void> | null };
  const ended = (async () => {
    for await (const { key, revision } of changes) {
      state.seen.push(`${key}${revision}`);
      await state.pause;
    }
  })();
  ended.catch(() => undefined);
  return { state, seen: state.seen, ended };
}

/** The ranges that replica 0 serves, one string per stream. */
const served = (store: WatchedStore): string[] =>
  store.cursors
    .filter(({ replica }) => replica.id === 0)
    .map(({ command }) => command.ranges.map(({ from }) => latin1(from)).join(" "));

describe("watches of one client", () => {
  test("fail with BUSY beyond the limit, until one of them ends", async () => {
    const { clock, kv, store } = await watched();
    const stop = new AbortController();
    reader(kv.watch({ prefix: "a", signal: stop.signal }));
    for (let count = 1; count < WATCH_RANGES_MAX; count++) reader(kv.watch({ prefix: "a" }));
    await clock.advance(100);
    expect(await errorOf(clock, kv.watch({ prefix: "b" }).next())).toMatchObject({ code: "BUSY" });
    stop.abort();
    await clock.advance(100);
    reader(kv.watch({ prefix: "b" }));
    await clock.advance(100);
    expect(served(store).join(" ")).toContain("b");
  });

  test("share one stream from the replicas if they start together, and request equal key ranges only once", async () => {
    const { clock, kv, store } = await watched();
    const a = reader(kv.watch({ prefix: "a" }));
    const also = reader(kv.watch({ prefix: "a" }));
    const b = reader(kv.watch({ prefix: "b" }));
    const deletions = reader(kv.watch({ prefix: "a", puts: false }));
    await clock.settle();
    expect(served(store).sort()).toEqual(["a", "a b"]);
    store.write({ a: "1", b: "1" });
    store.write({ a: null, c: "2" });
    await clock.settle();
    expect([a.seen, also.seen, b.seen, deletions.seen]).toEqual([["a1", "a2"], ["a1", "a2"], ["b1"], ["a2"]]);
  });

  test("each report progress once their stream has passed their start, even if only the other has changes", async () => {
    const { clock, kv, store } = await watched();
    store.write({ a: "1" });
    const range = (key: string) => ({ from: utf8(key), to: utf8(`${key}\0`) });
    const watch = (key: string, after: number) =>
      kv.service.watch({ ranges: [range(key)], puts: true, deletes: true, keysOnly: false }, after);
    watch("a", 0);
    const idle = watch("b", 1).feed.next();
    await clock.settle();
    store.write({ a: "2" });
    await clock.settle();
    expect(served(store)).toEqual(["a b"]);
    expect(await Promise.race([idle, "silent"])).toEqual({ upTo: 2, changes: [] });
  });

  test("that started separately merge into one stream while changes keep coming, and deliver each change once", async () => {
    const { clock, kv, store } = await watched();
    const readers = [];
    for (const prefix of ["a", "b", "ab"]) {
      readers.push(reader(kv.watch({ prefix })));
      await clock.settle();
      store.write({ [prefix]: "begin" });
    }
    expect(served(store)).toHaveLength(3);
    // The replicas answer at different revisions, so the watches are at different positions when they begin to share a
    // stream.
    store.cut = (_, after, newest) => Math.min(newest, after + 2);
    const expected: string[][] = [["a1", "ab3"], ["b2"], ["ab3"]];
    for (let at = 0; at < 150; at++) {
      const key = ["a", "b", "ab"][at % 3] as string;
      const revision = store.write({ [key]: `${at}` });
      for (const [index, prefix] of ["a", "b", "ab"].entries()) {
        if (key.startsWith(prefix)) expected[index]?.push(`${key}${revision}`);
      }
      await clock.advance(20);
    }
    await clock.advance(1_000);
    expect(served(store)).toEqual(["a b ab"]);
    expect(readers.map(({ seen }) => seen)).toEqual(expected);
  });

  test("keep running if another watch on their shared stream is denied access", async () => {
    const { clock, kv, store } = await watched();
    store.secret = "c";
    const open = ["a", "b", "c", "d", "e"].map((prefix) => reader(kv.watch({ prefix, fromRevision: 1n })));
    expect(await errorOf(clock, (open[2] as (typeof open)[number]).ended, 5_000)).toMatchObject({
      code: "NOT_PERMITTED",
    });
    await clock.settle();
    store.write({ a: "1", b: "1", c: "1", d: "1", e: "1" });
    await clock.settle();
    expect(open.map(({ seen }) => seen)).toEqual([["a1"], ["b1"], [], ["d1"], ["e1"]]);
  });

  test("are not delayed by a slow reader of the same stream, which still misses nothing", async () => {
    const { clock, kv, store } = await watched();
    const slow = reader(kv.watch({ prefix: "a" }));
    const quick = reader(kv.watch({ prefix: "a" }));
    await clock.settle();
    let goOn = (): void => undefined;
    slow.state.pause = new Promise((resolve) => {
      goOn = resolve;
    });
    const value = "x".repeat(900_000);
    const expected = Array.from({ length: 12 }, (_, at) => `a${at + 1}`);
    for (const _ of expected) {
      store.write({ a: value });
      await clock.advance(50);
    }
    expect(quick.seen).toEqual(expected);
    expect(slow.seen).toEqual(["a1"]);
    slow.state.pause = null;
    goOn();
    await clock.advance(1_000);
    expect(slow.seen).toEqual(expected);
  });
});

describe("a stream shared by a client's watches drops the key ranges of ended watches", () => {
  test("once half of its watches have ended", async () => {
    const { clock, kv, store } = await watched();
    const { signal, abort } = aborter();
    for (const prefix of ["a", "b"]) reader(kv.watch({ prefix }));
    for (const prefix of ["c", "d"]) reader(kv.watch({ prefix, signal }));
    await clock.settle();
    expect(served(store)).toEqual(["a b c d"]);
    abort();
    await clock.settle();
    expect(served(store)).toEqual(["a b"]);
  });

  test("if keys in those ranges keep changing", async () => {
    const { clock, kv, store } = await watched();
    const { signal, abort } = aborter();
    for (const prefix of ["a", "b"]) reader(kv.watch({ prefix }));
    reader(kv.watch({ prefix: "c", signal }));
    await clock.settle();
    abort();
    await clock.settle();
    expect(served(store)).toEqual(["a b c"]);
    for (let at = 0; at < 100; at++) store.write({ c: `${at}` });
    await clock.settle();
    expect(served(store)).toEqual(["a b"]);
  });

  test("if new watches would otherwise exceed the range limit", async () => {
    const { clock, kv, store } = await watched();
    const { signal, abort } = aborter();
    store.rangesMax = 4;
    for (const prefix of ["a", "b"]) reader(kv.watch({ prefix }));
    reader(kv.watch({ prefix: "c", signal }));
    await clock.settle();
    abort();
    await clock.settle();
    const open = ["d", "e"].map((prefix) => reader(kv.watch({ prefix, fromRevision: 1n })));
    await clock.advance(5_000);
    store.write({ d: "1", e: "1" });
    await clock.settle();
    expect(open.map(({ seen }) => seen)).toEqual([["d1"], ["e1"]]);
    const tooMany = reader(kv.watch({ prefix: "f", fromRevision: 1n }));
    expect(await errorOf(clock, tooMany.ended, 5_000)).toMatchObject({ code: "REFUSED" });
  });
});

function aborter() {
  const controller = new AbortController();
  return { signal: controller.signal, abort: () => controller.abort() };
}

test("the SDK routes a changed key to exactly the watches whose range contains it", async () => {
  const key = fc.string({ unit: fc.constantFrom("a", "b", "c"), maxLength: 3 });
  const range = fc.record({ from: key, to: fc.option(key) });
  await fc.assert(
    fc.property(fc.array(range, { maxLength: 8 }), key, (ranges, name) => {
      const owners = ranges.map(({ from, to }) => ({
        wanted: {
          ranges: [{ from: utf8(from), to: to === null ? null : utf8(to) }],
          puts: true,
          deletes: true,
          keysOnly: false,
        },
        owns: from <= name && (to === null || name < to),
      }));
      expect(new Routes(owners).to(utf8(name))).toEqual(owners.filter(({ owns }) => owns));
    }),
  );
});

test("the SDK groups watches with nearby revisions and equal options into shared streams, up to a size limit", () => {
  const watch = (after: number, { keysOnly = false, groupMax = 9 } = {}): Watch => ({
    wanted: { ranges: [], puts: true, deletes: true, keysOnly },
    feed: new Feed(() => undefined),
    news: new QuorumNews(),
    after,
    groupMax,
  });
  const positions = (watches: Watch[]) => groupsOf(watches).map((group) => group.map(({ after }) => after));
  expect(positions([watch(2_500), watch(1), watch(3_000), watch(1_001), watch(1_002)])).toEqual([
    [1, 1_001],
    [1_002],
    [2_500, 3_000],
  ]);
  expect(positions([watch(1), watch(1, { keysOnly: true })])).toEqual([[1], [1]]);
  expect(positions([1, 2, 3].map((after) => watch(after, { groupMax: 2 })))).toEqual([[1, 2], [3]]);
});
