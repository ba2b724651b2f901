// Tier: slow-unit
/** What watches may cost a replica, in memory and in work (docs/internals/store.md, "Watches"). */
import { expect, test } from "vitest";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { rangeOfKey } from "../../../../protocol/store/key-ranges.ts";
import { filterOf } from "../../../../server/requests/watches/filter.ts";
import { Reports } from "../../../../server/requests/watches/reports.ts";
import { seeded } from "../../../simulation/random.ts";
import { heapUsed } from "../../../support/heap.ts";
import { clientNamed, prefix, Reader, told, type Wanted, WatchedStore, watchOf } from "./watching.ts";

const MIB = 1024 * 1024;
const keyOf = (number: number): string => `k${100_000 + number}`;
const readerOf = (name: string): Reader => new Reader(clientNamed(name));

test("cached reports without changes take bounded memory while the revision stays the same", () => {
  const { store } = new WatchedStore();
  const reports = new Reports(nodeCrypto);
  const filter = filterOf(nodeCrypto, watchOf());
  const before = heapUsed();
  for (let at = 0; at < 40_000; at++) reports.next(store, { ...filter, name: `${at}` }, { told: 0, clean: 0 }).answer;
  expect(heapUsed() - before).toBeLessThan(4 * MIB);
  reports.clear();
});

test.each([
  [1, 1_000, 8],
  [1_000, 1, 8],
  [1, 200, 2_000],
])(
  "a replica counts the heap that watches take: %i ranges in each of %i, with %i-byte keys",
  (ranges, count, bytes) => {
    const bench = new WatchedStore();
    const before = heapUsed();
    for (const name of "abcdefghij") {
      const reader = readerOf(name);
      for (let at = 0; at < count; at++) {
        const keys = Array.from({ length: ranges }, (_, each) => keyOf(at + each).padEnd(bytes, name));
        bench.watch(reader, { ranges: keys.map(rangeOfKey) });
      }
      bench.settle(1_000);
      reader.sent.length = 0;
    }
    // A new revision empties the cache of reports, which has its own limit.
    bench.commit({ [keyOf(0).padEnd(bytes, "a")]: "" });
    bench.settle();
    expect(heapUsed() - before).toBeLessThan(1.2 * bench.watches.heldBytes);
  },
);

test("watches take the free room of the heap, and beyond that an allowance that no client can use up", () => {
  const bench = new WatchedStore();
  const fill = (reader: Reader): number => {
    const before = bench.watches.heldBytes;
    const ask = () => {
      bench.heapRoom = { freeBytes: 200_000 - bench.watches.heldBytes, reservedBytes: 0, allowanceBytes: 40_000 };
      return bench.receive(reader, watchOf());
    };
    for (let left = 500; left > 0 && ask() === "taken";) left--;
    return Math.round((bench.watches.heldBytes - before) / 10_000);
  };
  const readers = [..."abcde"].map(readerOf);
  expect(readers.map(fill)).toEqual([21, 1, 1, 1, 0]);
  for (const reader of readers) bench.watches.closed(reader);
  expect([bench.watches.heldBytes, fill(readerOf("e"))]).toEqual([0, 21]);
});

test("when keys need the room, the client with the most watches loses connections, down to the reserved part", () => {
  const bench = new WatchedStore();
  let roomBytes = 1_000_000;
  const { watches } = bench;
  bench.heapRoom = {
    get freeBytes() {
      return roomBytes - watches.heldBytes;
    },
    reservedBytes: 100_000,
    allowanceBytes: 0,
  };
  const readers = [..."abbbb"].map(readerOf);
  for (const reader of readers) for (let left = 30; left > 0; left--) bench.watch(reader);
  const openWith = (bytes: number): string => {
    roomBytes = bytes;
    bench.settle();
    return readers.map(({ closed }) => (closed ? "-" : "+")).join("");
  };
  expect([240_000, 200_000, -50_000].map(openWith)).toEqual(["+++++", "+-+++", "+---+"]);
});

test("a watch's repeated ranges count as one, so that it cannot hide keys from the heap's measure", () => {
  const [once, often] = [1, 1_000].map((length) => {
    const bench = new WatchedStore();
    bench.watch(readerOf("a"), { ranges: Array.from({ length }, () => prefix("k")) });
    return bench.watches.heldBytes;
  });
  expect(often).toBe(once);
});

test("a watch whose connection has closed while it waited holds nothing", () => {
  const bench = new WatchedStore();
  const reader = readerOf("a");
  bench.watches.closed(reader);
  bench.watch(reader, { after: 2 ** 50 });
  expect([bench.watches.count, bench.watches.heldBytes]).toEqual([0, 0]);
});

test.each([
  ["one revision", 5_000],
  ["a revision for each", 1],
])("narrow watches of a large write in %s get their changes without each examining all", (_, perRevision) => {
  const bench = new WatchedStore();
  const random = seeded(1);
  const reader = readerOf("a");
  const wanted: Wanted[] = Array.from({ length: 500 }, (_, at) => ({
    ranges: at % 100 === 99 ? [prefix("k10")] : [prefix(keyOf(8 * at).slice(0, -1)), rangeOfKey(keyOf(4_999 - at))],
  }));
  const sequences = wanted.map((each) => bench.watch(reader, each));
  bench.settle(1_000);
  const keys = Array.from({ length: 5_000 }, (_, at) => keyOf(at));
  while (keys.length > 0) {
    const drawn = Array.from({ length: perRevision }, () => keys.splice(random.below(keys.length), 1)[0]);
    bench.commit(Object.fromEntries(drawn.map((key) => [key, "v"])));
  }
  let examined = 0;
  const changes = bench.store.changes.bind(bench.store);
  bench.store.changes = function* (after) {
    for (const change of changes(after)) {
      examined++;
      yield change;
    }
  };
  bench.settle(5_000);
  expect(examined).toBeLessThan(40 * 5_000);
  for (const [at, sequence] of sequences.entries()) {
    const got = reader.reports(sequence).flatMap((report) => told(report.changes));
    expect(got).toEqual(bench.expected(wanted[at] as Wanted, 0, bench.store.revision));
  }
});

test.each([
  ["large values, of which it sends only the keys", "k", "v".repeat(MIB), [prefix("k")]],
  ["long keys that do not match", "k".repeat(4_000), "", [prefix("a")]],
])("a pass of the event loop serves only a few watches that read %s", (_, key, value, ranges) => {
  const bench = new WatchedStore();
  for (let left = value === "" ? 64 : 1; left > 0; left--) bench.commit({ [key]: value });
  const reader = readerOf("a");
  for (let at = 0; at < 20; at++) bench.watch(reader, { ranges: [...ranges, rangeOfKey(`z${at}`)], keysOnly: true });
  bench.runPass();
  expect(reader.sent).toHaveLength(2);
});
