// Tier: slow-unit
/** The replicas' side of watches (docs/internals/store.md, "At the replicas"). */
import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import { WATCH_CHANGES_MAX, WATCH_RANGES_MAX, WATCH_RANGES_TOTAL_MAX } from "../../../../protocol/base/limits.ts";
import type { Rights } from "../../../../protocol/ordering/grants.ts";
import { searched } from "../../../support/soak.ts";
import { clientNamed, prefix, Reader, resultIn, told, type Wanted, WatchedStore, watchOf } from "./watching.ts";

let replica: WatchedStore;
let reader: Reader;
beforeEach(() => {
  replica = new WatchedStore();
  reader = new Reader(clientNamed("a reader"));
});

/** Checks that the reports are contiguous from `after` on, and that each is complete. */
function expectWhole(connection: Reader, sequence: number, wanted: Wanted): number {
  let upTo = wanted.after ?? 0;
  for (const report of connection.reports(sequence)) {
    expect(report.after).toBe(upTo);
    expect(report.upTo).toBeGreaterThanOrEqual(upTo);
    upTo = report.upTo;
    expect(told(report.changes)).toEqual(replica.expected(wanted, report.after, upTo));
  }
  return upTo;
}

describe("a watch at a replica", () => {
  test("is answered at once, after each batch that matches, and every 10 s when nothing happens", () => {
    replica.commit({ a: "1", b: "1" });
    const sequence = replica.watch(reader, { ranges: [prefix("a")] });
    replica.settle();
    expect(reader.reports(sequence).map(({ after, upTo, changes }) => [after, upTo, told(changes)])).toEqual([
      [0, 1, ["a@1=1"]],
    ]);
    replica.commit({ b: "2" });
    replica.settle();
    expect(reader.sent.length).toBe(1);
    replica.commit({ a: null, b: "3" });
    replica.settle();
    const [, second] = reader.reports(sequence);
    expect([second?.after, second?.upTo, told(second?.changes ?? [])]).toEqual([1, 3, ["a@3-"]]);
    replica.commit({ b: "4" });
    replica.settle(9_000);
    expect(reader.sent.length).toBe(2);
    replica.settle(1_000);
    replica.settle(10_000);
    expect(reader.reports(sequence).slice(2)).toEqual([
      { type: "changes", after: 3, upTo: 4, changes: [] },
      { type: "changes", after: 4, upTo: 4, changes: [] },
    ]);
    expect(reader.sent.map(({ position }) => position)).toEqual([1, 3, 4, 4]);
  });

  test("filters its notifications by the options puts, deletes and keysOnly", () => {
    const all = replica.watch(reader);
    const puts = replica.watch(reader, { deletes: false });
    const deletes = replica.watch(reader, { puts: false });
    const keys = replica.watch(reader, { keysOnly: true });
    for (const writes of [{ a: "1" }, { a: "2", b: "1" }, { a: null }]) {
      replica.commit(writes);
      replica.settle();
    }
    const changes = (sequence: number) => reader.reports(sequence).flatMap((report) => told(report.changes));
    expect(changes(all)).toEqual(["a@1=1", "a@2=2", "b@2=1", "a@3-"]);
    expect(changes(puts)).toEqual(["a@1=1", "a@2=2", "b@2=1"]);
    expect(changes(deletes)).toEqual(["a@3-"]);
    expect(changes(keys)).toEqual(["a@1-", "a@2-", "b@2-", "a@3-"]);
    const [, second] = reader.reports(all);
    expect(second?.changes[0]).toMatchObject({ createRevision: 1, version: 2, revision: 2 });
  });

  test("is first answered when the replica reaches its start revision, if that is in the future", () => {
    const sequence = replica.watch(reader, { after: 3 });
    replica.commit({ a: "1" });
    replica.commit({ a: "2" });
    replica.settle(20_000);
    expect(reader.sent).toEqual([]);
    replica.commit({ a: "3" });
    replica.settle();
    replica.commit({ a: "4" });
    replica.settle();
    expect(reader.reports(sequence).map(({ after, upTo, changes }) => [after, upTo, told(changes)])).toEqual([
      [3, 3, []],
      [3, 4, ["a@4=4"]],
    ]);
  });

  test("ends on unwatch or disconnect, and is replaced by a request with the same sequence number", () => {
    const sequence = replica.watch(reader);
    replica.settle();
    expect(replica.receive(reader, { type: "unwatch", sequence })).toBe("taken");
    expect(reader.results.at(-1)).toMatchObject({ type: "noop", payload: { length: 0 } });
    expect(replica.watches.count).toBe(0);
    const other = new Reader(reader.client);
    replica.watch(other);
    const again = replica.request(other, [watchOf({ ranges: [prefix("b")] })], 100);
    const envelope = { view: 0, replier: 0, keys: null, authenticator: { type: "vector", macs: "" } } as const;
    for (let time = 0; time < 2; time++) expect(replica.watches.receive(other, again, envelope)).toBe("taken");
    expect(replica.watches.count).toBe(2);
    replica.watches.closed(other);
    expect(replica.watches.count).toBe(0);
    const lost = new Reader(reader.client);
    replica.watch(lost);
    lost.gone = true;
    replica.settle();
    expect(replica.watches.count).toBe(0);
    const { passes } = replica;
    replica.commit({ a: "1" });
    replica.settle(60_000);
    expect([reader.sent.length, other.sent.length, replica.passes]).toEqual([2, 0, passes]);
  });

  test("pauses while the replica may not answer reads, and resumes without a gap", () => {
    const sequence = replica.watch(reader);
    replica.commit({ a: "1" });
    replica.settle();
    replica.answersReads = false;
    expect(replica.receive(reader, watchOf())).toBe("NOT_READY");
    replica.commit({ a: "2" });
    replica.settle(20_000);
    expect(reader.sent.length).toBe(1);
    replica.answersReads = true;
    replica.settle();
    expect(expectWhole(reader, sequence, {})).toBe(2);
  });

  test("is not started unless the service supports history and the request is a single watch command", () => {
    replica.hasHistory = false;
    expect(replica.receive(reader, watchOf())).toBeNull();
    expect(replica.receive(reader, { type: "unwatch", sequence: 1 })).toBeNull();
    replica.hasHistory = true;
    expect(replica.receive(reader, watchOf(), watchOf())).toBeNull();
    expect(replica.receive(reader, { type: "history" })).toBeNull();
    expect(replica.receive(reader, { type: "get", key: Uint8Array.of(22, 22) })).toBeNull();
    expect(replica.watches.count).toBe(0);
  });
});

describe("a replica's watch notifications", () => {
  test("have no gap, duplicate or partial revision, however batches and notifications are split", async () => {
    const key = fc.constantFrom("a", "aa", "ab", "b", "ba", "c");
    const range = fc.record({ from: key, to: fc.option(key) });
    const wanted = fc.record({
      ranges: fc.array(range, { maxLength: 3 }),
      puts: fc.boolean(),
      deletes: fc.boolean(),
      back: fc.integer({ min: -3, max: 20 }),
    });
    const writes = fc.dictionary(key, fc.option(fc.constantFrom("1", "22")), { maxKeys: 4 });
    const rarely = fc.nat(20).map((number) => number === 0);
    const action = fc.oneof(
      { weight: 6, arbitrary: fc.record({ batch: fc.array(writes, { maxLength: 5 }), compacts: rarely }) },
      { weight: 2, arbitrary: fc.record({ watch: wanted, reader: fc.nat(3) }) },
      { weight: 4, arbitrary: fc.record({ passMs: fc.constantFrom(0, 1, 5, 10, 10_000) }) },
      { weight: 1, arbitrary: fc.record({ slow: fc.nat(3) }) },
      { weight: 1, arbitrary: fc.record({ fast: fc.nat(3) }) },
      { weight: 1, arbitrary: fc.record({ close: fc.nat(3) }) },
      { weight: 1, arbitrary: fc.record({ compact: fc.nat(30) }) },
    );
    let answers = 0;
    let ends = 0;
    await fc.assert(
      fc.property(fc.array(action, { minLength: 10, maxLength: 60 }), (actions) => {
        replica = new WatchedStore();
        const readers = [1, 2, 3, 4].map((number) => new Reader(clientNamed(`reader ${number}`)));
        const watches: { readonly connection: Reader; readonly sequence: number; readonly wanted: Wanted }[] = [];
        for (const step of actions) {
          if ("batch" in step) {
            for (const each of step.batch) {
              const possible = Object.entries(each).filter(
                ([name, value]) => value !== null || replica.store.find(name),
              );
              replica.commit(Object.fromEntries(possible));
            }
            if (step.compacts) replica.store.compact(replica.store.revision);
            replica.watches.runPass();
          } else if ("watch" in step) {
            const { back, ...rest } = step.watch;
            const connection = readers[step.reader] as Reader;
            const after = Math.max(0, replica.store.revision - back);
            if (!connection.gone) {
              const sequence = replica.watch(connection, { ...rest, after });
              watches.push({ connection, sequence, wanted: { ...rest, after } });
            }
          } else if ("passMs" in step) replica.settle(step.passMs);
          else if ("slow" in step) (readers[step.slow] as Reader).queuedBytes = 1 << 20;
          else if ("fast" in step) (readers[step.fast] as Reader).read();
          else if ("close" in step) {
            const connection = readers[step.close] as Reader;
            connection.gone = true;
            replica.watches.closed(connection);
          } else replica.store.compact(Math.max(replica.store.compacted, replica.store.revision - step.compact));
        }
        for (const each of readers) each.read();
        replica.settle(20_000);
        const { revision } = replica.store;
        for (const { connection, sequence, wanted: asked } of watches) {
          const upTo = expectWhole(connection, sequence, asked);
          const last = connection.sent.findLast((sent) => sent.sequence === sequence);
          const ended = last !== undefined && resultIn(last.result).type === "compacted";
          answers += connection.reports(sequence).length;
          if (ended) ends++;
          else if (!connection.gone) expect(upTo).toBe(Math.max(revision, asked.after ?? 0));
        }
      }),
      { numRuns: searched(500, 150) },
    );
    expect(answers).toBeGreaterThan(searched(1_000, 300));
    expect(ends).toBeGreaterThan(searched(10, 3));
  });

  test("are split between revisions so that each fits in a frame", () => {
    const large = "v".repeat(20_000);
    for (let batch = 0; batch < 30; batch++) replica.commit({ a: large, b: large, c: `${batch}` });
    const sequence = replica.watch(reader);
    replica.settle(1_000);
    expect(reader.sent.length).toBeGreaterThan(3);
    for (const { result } of reader.sent) expect(result.length).toBeLessThan(256 * 1024 + 50_000);
    expect(expectWhole(reader, sequence, {})).toBe(30);
  });

  test("are split so that each stays below the limit on the number of changes", () => {
    const perRevision = 5_000;
    replica.history = {
      revision: 5,
      compacted: 0,
      *changes(after) {
        for (let at = after * perRevision; at < 5 * perRevision; at++) {
          yield { key: `key ${at}`, revision: 1 + Math.floor(at / perRevision), version: null };
        }
      },
      changesOf: () => [],
      scanAll: () => [],
    };
    const sequence = replica.watch(reader, { keysOnly: true });
    replica.settle(1_000);
    const sizes = reader.reports(sequence).map(({ changes }) => changes.length);
    expect(sizes.reduce((sum, size) => sum + size, 0)).toBe(25_000);
    expect(Math.max(...sizes)).toBeLessThan(WATCH_CHANGES_MAX);
  });
});

describe("a revision with more changes than fit in a watch notification", () => {
  const LARGE = WATCH_CHANGES_MAX + 1;

  /** Revision 1 has one change, revision 2 has `LARGE` deletions, and revision 3 has one change. */
  function largeHistory(): void {
    const deletions = Array.from({ length: LARGE }, (_, at) => ({ key: `key ${at}`, revision: 2, version: null }));
    const all = [{ key: "a", revision: 1, version: null }, ...deletions, { key: "a", revision: 3, version: null }];
    replica.history = {
      revision: 3,
      compacted: 0,
      changes: (after) => all.filter(({ revision }) => revision > after),
      changesOf: () => [],
      scanAll: () => [],
    };
  }

  test("gets an oversized notification of its own", () => {
    largeHistory();
    const sequence = replica.watch(reader);
    replica.settle(1_000);
    const answers = reader.reports(sequence).map(({ after, upTo, changes }) => [after, upTo, changes.length]);
    expect(answers).toEqual([
      [0, 1, 1],
      [1, 2, LARGE],
      [2, 3, 1],
    ]);
  });
});

describe("a replica with an active watch", () => {
  const rightsFor = (...read: string[]): Rights => ({ read, write: [] });

  test("ends it when the client loses the read right, and withholds the changes of that same batch", () => {
    replica.rights = rightsFor("a");
    const refusedAtOnce = replica.watch(reader, { ranges: [prefix("a"), prefix("b")] });
    const sequence = replica.watch(reader, { ranges: [prefix("a")] });
    replica.settle();
    expect(reader.reports(refusedAtOnce)).toEqual([]);
    expect(reader.results[0]).toMatchObject({ type: "refused", code: "NOT_PERMITTED" });
    replica.commit({ a: "1" });
    replica.settle();
    expect(reader.reports(sequence).length).toBe(2);
    // This change and the loss of the rights are in one batch.
    replica.commit({ a: "secret" });
    replica.rights = rightsFor("b");
    replica.settle();
    replica.commit({ a: "2" });
    replica.settle(30_000);
    expect(reader.results.slice(3)).toMatchObject([{ type: "refused", code: "NOT_PERMITTED" }]);
    expect(replica.watches.count).toBe(0);
  });

  test("ends it when the client's rights expire, even while nothing is ordered", () => {
    replica.watch(reader);
    replica.settle();
    replica.admits = false;
    replica.settle(10_000);
    expect(reader.results.map(({ type }) => type)).toEqual(["changes", "refused"]);
    expect(replica.watches.count).toBe(0);
  });

  test("ends it if compaction removes changes not yet sent, but not if it is idle and missed nothing", () => {
    const slow = new Reader(clientNamed("a slow reader"));
    const waiting = replica.watch(reader, { ranges: [prefix("b")] });
    replica.watch(slow, { ranges: [prefix("a")] });
    replica.settle();
    slow.queuedBytes = 1 << 20;
    for (let value = 0; value < 10; value++) replica.commit({ a: `${value}` });
    replica.settle();
    replica.store.compact(5);
    slow.read();
    replica.settle();
    expect(slow.results.slice(1)).toEqual([{ type: "compacted", oldest: 5 }]);
    replica.commit({ b: "1" });
    replica.settle();
    const [, last] = reader.reports(waiting);
    expect([last?.after, last?.upTo, told(last?.changes ?? [])]).toEqual([0, 11, ["b@11=1"]]);
    const late = replica.watch(slow, { after: 4 });
    replica.watch(slow, { after: 5, ranges: [prefix("b")] });
    replica.settle();
    expect(slow.reports(late)).toEqual([]);
    expect(slow.results.slice(2).map(({ type }) => type)).toEqual(["compacted", "changes"]);
  });
});

describe("a replica serving watches", () => {
  test("skips a slow reader, and later sends it all changes from the history", () => {
    const sequence = replica.watch(reader);
    const fast = new Reader(clientNamed("a fast reader"));
    const other = replica.watch(fast);
    replica.settle();
    reader.slow = true;
    const value = "v".repeat(10_000);
    for (let batch = 0; batch < 300; batch++) {
      replica.commit({ a: value, b: `${batch}` });
      replica.settle(10);
    }
    expect(fast.reports(other).length).toBeGreaterThan(100);
    expect(reader.queuedBytes).toBeLessThan(2 * 256 * 1024);
    reader.read();
    replica.settle(1_000);
    for (const { result } of reader.sent) expect(result.length).toBeLessThan(256 * 1024 + 20_000);
    expect(expectWhole(reader, sequence, {})).toBe(300);
    expect(expectWhole(fast, other, {})).toBe(300);
  });

  test("encodes only 100 notifications for 1,000 watches on 100 prefixes", () => {
    const connections = Array.from({ length: 10 }, (_, index) => new Reader(clientNamed(`reader ${index}`)));
    const watches = connections.flatMap((connection) =>
      Array.from({ length: 100 }, (_, index) => {
        const wanted = { ranges: [prefix(`${String(index).padStart(2, "0")}/`)] };
        return { connection, sequence: replica.watch(connection, wanted), wanted };
      }),
    );
    replica.settle();
    const before = connections.map(({ sent }) => sent.length);
    const keys = Array.from({ length: 100 }, (_, index) => [`${String(index).padStart(2, "0")}/key`, "1"]);
    replica.commit(Object.fromEntries(keys));
    replica.settle();
    const sent = connections.flatMap((connection, index) => connection.sent.slice(before[index]));
    expect(sent.length).toBe(1_000);
    expect(new Set(sent.map(({ result }) => result)).size, "each is made once").toBe(100);
    for (const { connection, sequence, wanted } of watches) expect(expectWhole(connection, sequence, wanted)).toBe(1);
  });

  test("scans a large backlog of history in small steps", () => {
    const revision = 50_000;
    let most = 0;
    let read = 0;
    replica.watch(reader, { ranges: [prefix("b")] });
    replica.settle();
    replica.history = {
      revision,
      compacted: 0,
      *changes(after) {
        for (let at = after + 1; at <= revision; at++) {
          read++;
          yield { key: at === revision ? "b" : "a", revision: at, version: null };
        }
      },
      changesOf: () => [],
      scanAll: () => [],
    };
    replica.watches.runPass();
    do {
      most = Math.max(most, read);
      read = 0;
      replica.nowUs += 30_000;
    } while (replica.runPass());
    expect(most).toBeLessThan(5_000);
    expect(reader.results.at(-1)).toMatchObject({ after: 0, upTo: revision, changes: [{ revision }] });
  });

  test("sends a watch at most one notification per 20 ms, however many batches match", () => {
    const sequence = replica.watch(reader);
    replica.settle();
    for (let batch = 0; batch < 100; batch++) {
      replica.commit({ a: `${batch}` });
      replica.settle(1);
    }
    replica.settle(30);
    expect(reader.sent.length).toBeLessThan(9);
    expect(expectWhole(reader, sequence, {})).toBe(100);
  });

  test("sends a watch that is far behind all its changes without pausing between notifications", () => {
    for (let revision = 0; revision < 5_000; revision++) replica.commit({ a: "1" });
    const sequence = replica.watch(reader);
    replica.settle(0);
    expect(expectWhole(reader, sequence, {})).toBe(5_000);
  });

  test("splits its notifications at the same revisions as replicas with different clocks", () => {
    const ends = [0, 3, 11].map((aheadMs) => {
      const one = new WatchedStore();
      const connection = new Reader(clientNamed("a client"));
      one.nowUs = 1_000 * aheadMs;
      const sequence = one.watch(connection);
      one.settle();
      for (let batch = 0; batch < 100; batch++) {
        one.commit({ a: `${batch}` });
        one.agreedMs = 1_000 + 3 * batch;
        one.settle(3);
      }
      return connection.reports(sequence).map(({ upTo }) => upTo);
    });
    expect(ends[0]?.length).toBeGreaterThan(10);
    expect(ends[1]).toEqual(ends[0]);
    expect(ends[2]).toEqual(ends[0]);
  });

  test("does no work for a batch while there are no watches", () => {
    replica.store.changes = () => {
      throw new Error("somebody read the history");
    };
    replica.commit({ a: "1" });
    replica.settle(60_000);
    expect(replica.passes).toBe(0);
  });

  test("limits the watched ranges per connection and per client", () => {
    const ranges = Array.from({ length: WATCH_RANGES_MAX }, (_, index) => prefix(`${index}/`));
    replica.watch(reader, { ranges });
    expect(replica.receive(reader, watchOf())).toBe("taken");
    expect(reader.results).toMatchObject([{ type: "refused", code: "REFUSED" }]);
    let own = 1;
    while (replica.receive(new Reader(reader.client), watchOf({ ranges })) === "taken") own++;
    expect(own).toBe(Math.floor(WATCH_RANGES_TOTAL_MAX / 2 / WATCH_RANGES_MAX));
    expect(replica.receive(new Reader(clientNamed("another client")), watchOf({ ranges }))).toBe("taken");
    replica.watches.closed(reader);
    expect(replica.receive(reader, watchOf({ ranges: ranges.slice(1) }))).toBe("taken");
    const long = { from: "k".repeat(4_000), to: null };
    const many = Array.from({ length: 300 }, () => long);
    const longKeys = new Reader(clientNamed("long keys"));
    expect(replica.receive(longKeys, watchOf({ ranges: many }))).toBe("taken");
    expect(longKeys.results, "long keys count as more ranges").toMatchObject([{ type: "refused", code: "REFUSED" }]);
  });

  test("has room for all ranges of a connection when nine other clients have taken what they can", () => {
    const ranges = Array.from({ length: WATCH_RANGES_MAX }, (_, index) => prefix(`${index}/`));
    for (const name of "abcdefghi") {
      for (const some of [ranges, ranges.slice(0, 64)])
        while (replica.receive(new Reader(clientNamed(name)), watchOf({ ranges: some })) === "taken");
    }
    expect(replica.receive(reader, watchOf({ ranges }))).toBe("taken");
  });

  test("accepts a client's watch from a future revision when another client has too many of those", () => {
    const greedy = new Reader(clientNamed("greedy"));
    while (replica.receive(greedy, watchOf({ after: 1e9 })) === "taken");
    expect(greedy.results, "stopped by the limit of such watches").toEqual([]);
    expect(replica.receive(reader, watchOf({ after: 1 }))).toBe("taken");
  });

  test("limits the watched ranges of all clients together, and has room again when a connection closes", () => {
    const ranges = Array.from({ length: WATCH_RANGES_MAX }, (_, index) => prefix(`${index}/`));
    const fitting = Math.floor(WATCH_RANGES_TOTAL_MAX / WATCH_RANGES_MAX);
    replica.watch(reader, { ranges });
    for (let count = 1; count < fitting; count++) replica.watch(new Reader(clientNamed(`client ${count}`)), { ranges });
    const late = new Reader(clientNamed("late"));
    expect(replica.receive(late, watchOf({ ranges }))).toBe("BUSY");
    replica.watches.closed(reader);
    expect(replica.receive(late, watchOf({ ranges }))).toBe("taken");
  });
});
