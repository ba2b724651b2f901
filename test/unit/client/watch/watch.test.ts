// Tier: slow-unit
/** `Kv.watch` against fake replicas in fake time (docs/internals/store.md, "Watches"). */
import { describe, expect, expectTypeOf, test } from "vitest";
import type { Deletion, KeyPut, Progress, Put } from "../../../../client/commands/watch-types.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { CLOSE_CODES } from "../../../../protocol/gateway/client-frames.ts";
import { decodeResults, encodeResults } from "../../../../protocol/store/commands.ts";
import { decodeStoreResult, encodeStoreResult, type StoreResult } from "../../../../protocol/store/store-commands.ts";
import { type Answer, type Behaviour, behaviours, crypto } from "../fake-replicas.ts";
import { awaitResult, connected, errorOf, type Fixture } from "../fixture.ts";
import { WatchedStore } from "./watched-store.ts";

async function watched(options: Parameters<typeof connected>[0] = {}): Promise<Fixture & { store: WatchedStore }> {
  const fixture = await connected(options);
  return { ...fixture, store: new WatchedStore(fixture.cluster) };
}

/** Reads everything in the background. */
function reader<T>(changes: AsyncIterable<T>) {
  const seen: T[] = [];
  const ended = (async () => {
    for await (const change of changes) seen.push(change);
  })();
  ended.catch(() => undefined);
  return { seen, ended };
}

const told = (change: { type: string; key?: string; value?: string; revision: bigint }): string =>
  `${change.revision} ${change.type} ${change.key ?? ""}${change.value === undefined ? "" : `=${change.value}`}`;

describe("an SDK watch", () => {
  test("delivers every new change in its range once and in order", async () => {
    const { clock, kv, store } = await watched();
    store.write({ "u/old": "0" });
    const { seen } = reader(kv.watch({ prefix: "u/" }));
    await clock.settle();
    store.write({ "u/a": "1" });
    store.write({ other: "2" });
    store.write({ "u/a": "3", "u/b": "4" });
    store.write({ "u/a": null });
    await clock.settle();
    expect(seen.map(told)).toEqual(["2 put u/a=1", "4 put u/a=3", "4 put u/b=4", "5 delete u/a"]);
    expect(seen[1]).toMatchObject({ createRevision: 2n, modRevision: 4n, version: 2n, keyBytes: utf8("u/a") });
    expect(JSON.parse(JSON.stringify(seen[3]))).toEqual({ type: "delete", key: "u/a", revision: "5" });
  });

  test("filters by key, range, start revision and type of change", async () => {
    const { clock, kv, store } = await watched();
    store.write({ a: "1" });
    store.write({ a: "2", ab: "2", b: "2" });
    store.write({ a: null, c: "3" });
    const read = async (options: Parameters<typeof kv.watch>[0]) => {
      const { seen } = reader(kv.watch(options));
      await clock.settle();
      return seen.map((change) => `${change.revision}${"key" in change ? change.key : ""}`);
    };
    expect(await read({ key: "a", fromRevision: 1n })).toEqual(["1a", "2a", "3a"]);
    expect(await read({ from: "ab", to: "c", fromRevision: 1n })).toEqual(["2ab", "2b"]);
    expect(await read({ fromRevision: 2n, deletes: false })).toEqual(["2a", "2ab", "2b", "3c"]);
    expect(await read({ fromRevision: 2n, puts: false })).toEqual(["3a"]);
  });

  test("has result types and fields that follow the options keysOnly, progress and previous", async () => {
    const { clock, kv, store } = await watched();
    store.write({ a: "1" });
    store.write({ a: "2" });
    store.write({ a: null });
    const plain = kv.watch({ fromRevision: 1n });
    expectTypeOf(plain).toEqualTypeOf<AsyncGenerator<Put<string> | Deletion, void, undefined>>();
    const keys = kv.watch({ fromRevision: 1n, keysOnly: true, deletes: false, progress: true });
    const progress = await awaitResult(clock, keys.next());
    expectTypeOf(keys).toEqualTypeOf<AsyncGenerator<KeyPut | Progress, void, undefined>>();
    expect(progress.value).toEqual({ type: "progress", revision: 0n });
    expect(Object.keys((await awaitResult(clock, keys.next())).value ?? {})).not.toContain("value");
    const previous = reader(kv.watch({ fromRevision: 1n, previous: true }));
    await clock.settle();
    expectTypeOf(previous.seen[0]?.previous?.value).toEqualTypeOf<string | undefined>();
    expect(previous.seen.map((change) => change.previous?.value ?? null)).toEqual([null, "1", "2"]);
    expect(JSON.parse(JSON.stringify(previous.seen[1]))).toMatchObject({ value: "2", previous: { value: "1" } });
  });

  test("reports the previous value for a deletion of a key that the same transaction put", async () => {
    const { clock, kv, store } = await watched();
    store.write({ old: "1" });
    store.write({ old: "2", new: "3" }, ["old", "new"]);
    store.write({ new: "4" });
    const read = async (options: { puts?: boolean }) => {
      const { seen } = reader(kv.watch({ fromRevision: 2n, previous: true, ...options }));
      await clock.settle();
      return seen.map((change) => `${change.type} ${change.key} ${change.previous?.value}`);
    };
    const first = ["put old 1", "put new undefined", "delete old 2", "delete new 3"];
    expect(await read({})).toEqual([...first, "put new undefined"]);
    expect(await read({ puts: false })).toEqual(["delete old 1"]);
  });

  test("reports progress on request while only keys outside its range change", async () => {
    const { clock, kv, store } = await watched();
    const { seen } = reader(kv.watch({ key: "a", progress: true }));
    await clock.settle();
    store.write({ b: "1" });
    store.write({ b: "2" });
    store.tell({ progress: true });
    await clock.settle();
    expect(seen.at(-1)).toEqual({ type: "progress", revision: 2n });
  });

  test("reports progress up to the newest revision after its last change", async () => {
    const { clock, kv, store } = await watched();
    store.write({ a: "1" });
    store.write({ b: "1" });
    const { seen } = reader(kv.watch({ key: "a", fromRevision: 1n, progress: true }));
    await clock.settle();
    expect(seen).toMatchObject([
      { type: "progress", revision: 0n },
      { type: "put" },
      { type: "progress", revision: 2n },
    ]);
  });

  test("rejects invalid options before anything is sent", async () => {
    const { clock, kv, store } = await watched();
    const wrong = [
      { key: "a", prefix: "b" },
      { key: "a", to: "b" },
      { fromRevision: 0n },
      { fromRevision: -1n },
      { puts: false, deletes: false },
    ];
    for (const options of wrong) {
      expect(await errorOf(clock, (async () => kv.watch(options).next())())).toMatchObject({
        code: "INVALID_ARGUMENT",
      });
    }
    expect(await errorOf(clock, kv.watch({ key: "" }).next())).toMatchObject({ code: "KEY_EMPTY" });
    expect(store.counts.watch).toBe(0);
  });
});

describe("a running watch", () => {
  test("is cancelled at the replicas when the caller leaves the loop", async () => {
    const { clock, kv, store } = await watched();
    const loop = (async () => {
      for await (const change of kv.watch()) if (change.revision === 1n) break;
    })();
    await clock.settle();
    expect(store.cursors).toHaveLength(4);
    store.write({ a: "1" });
    await awaitResult(clock, loop);
    await clock.advance(100);
    expect(store.cursors).toHaveLength(0);
    // Only the ping timer remains.
    expect(clock.timers).toBe(1);
  });

  test("ends with ABORTED on an abort signal and with CLOSED when the client closes", async () => {
    const { clock, kv, store } = await watched();
    const controller = new AbortController();
    const first = reader(kv.watch({ signal: controller.signal }));
    const second = reader(kv.watch());
    await clock.settle();
    controller.abort(new Error("enough"));
    expect(await errorOf(clock, first.ended)).toMatchObject({ code: "ABORTED", cause: { message: "enough" } });
    await clock.settle();
    expect(store.cursors).toHaveLength(4);
    const closing = kv.close();
    expect(await errorOf(clock, second.ended)).toMatchObject({ code: "CLOSED" });
    await awaitResult(clock, closing);
    expect(await errorOf(clock, kv.watch({ fromRevision: 1n }).next())).toMatchObject({ code: "CLOSED" });
  });

  test("fails with COMPACTED and the oldest revision if its start revision is compacted", async () => {
    const { clock, kv, store } = await watched();
    for (let revision = 1; revision < 9; revision++) store.write({ a: `${revision}` });
    store.compacted = 5;
    expect(await errorOf(clock, kv.watch({ fromRevision: 3n }).next())).toMatchObject({
      code: "COMPACTED",
      detail: { oldest: 5n },
      message: expect.stringContaining("from revision 6 on"),
    });
    const changes = kv.watch({ fromRevision: 6n });
    expect((await awaitResult(clock, changes.next())).value).toMatchObject({ revision: 6n });
  });

  test("fails with COMPACTED for a compacted start revision even if two of four replicas are silent", async () => {
    const { clock, cluster, kv, store } = await watched();
    for (let revision = 1; revision < 9; revision++) store.write({ a: `${revision}` });
    store.compacted = 5;
    for (const id of [2, 3]) cluster.replica(id).behaviour = behaviours.silent;
    expect(await errorOf(clock, kv.watch({ fromRevision: 3n }).next(), 60_000)).toMatchObject({ code: "COMPACTED" });
  });

  describe.each([0, 1, 2, 3])(
    "after revisions that only two replicas confirmed are compacted, with replica %i faulty",
    (down) => {
      test.each(["is down", "has stopped executing"])(
        "fails with COMPACTED instead of hanging if that replica %s",
        async (how) => {
          const { clock, cluster, kv, store } = await watched();
          const late = (down + 1) % 4;
          const { ended } = reader(kv.watch({ key: "b" }));
          await clock.settle();
          if (how === "is down") store.mute.add(down);
          else store.executed.set(down, 0);
          store.mute.add(late);
          for (let revision = 1; revision < 9; revision++) store.write({ a: `${revision}` });
          store.tell({ progress: true });
          store.compacted = 5;
          store.mute.delete(late);
          cluster.disconnect(cluster.replica(late));
          let over: unknown;
          ended.catch((error) => {
            over = error;
          });
          for (let seconds = 0; seconds < 60; seconds += 10) {
            await clock.advance(10_000);
            store.tell({ progress: true });
          }
          expect(over).toMatchObject({ code: "COMPACTED" });
        },
      );
    },
  );

  test("fails with NOT_PERMITTED after its rights are revoked, having delivered the earlier changes", async () => {
    const { clock, kv, store } = await watched();
    const { seen, ended } = reader(kv.watch());
    await clock.settle();
    store.write({ a: "1" });
    store.permitted = false;
    store.write({ a: "2" });
    expect(await errorOf(clock, ended)).toMatchObject({ code: "NOT_PERMITTED" });
    expect(seen.map(told)).toEqual(["1 put a=1"]);
  });

  test("fails with REFUSED if the replicas no longer admit the client", async () => {
    const { clock, cluster, kv } = await watched();
    const { ended } = reader(kv.watch());
    await clock.settle();
    for (const replica of cluster.replicas) {
      replica.closeCode = CLOSE_CODES.NOT_A_CLIENT;
      cluster.disconnect(replica);
    }
    expect(await errorOf(clock, ended, 5_000)).toMatchObject({ code: "REFUSED" });
  });

  test("signs its request for a replica that demands a signature (MUST_SIGN), while writes stay unsigned", async () => {
    const { clock, cluster, kv } = await watched();
    cluster.replica(0).behaviour = behaviours.says("MUST_SIGN");
    reader(kv.watch());
    await clock.advance(2_000);
    const last = () => cluster.replica(0).received.at(-1);
    expect([last()?.request.kind, last()?.envelope.authenticator.type]).toEqual(["unordered", "signature"]);
    await awaitResult(clock, kv.put("a", "1"), 1_000);
    expect([last()?.request.kind, last()?.envelope.authenticator.type]).toEqual(["ordered", "vector"]);
  });

  test("continues if one lying replica claims a compaction", async () => {
    const { clock, cluster, kv, store } = await watched();
    cluster.replica(0).behaviour = inWatches(() => ({ type: "compacted", oldest: 99 }));
    const { seen } = reader(kv.watch());
    await clock.settle();
    store.write({ a: "1" });
    await clock.advance(2_000);
    expect(seen.map(told)).toEqual(["1 put a=1"]);
  });

  test("fails with LEVEL_TOO_LOW below protocol level 2", async () => {
    const { clock, kv } = await connected();
    expect(await errorOf(clock, kv.watch().next(), 2_000)).toMatchObject({ code: "LEVEL_TOO_LOW" });
  });
});

/** Falsifies a replica's watch reports. */
function inWatches(lie: (truth: StoreResult) => StoreResult | null): Behaviour {
  return (honest, request) => {
    const truth = resultIn(honest);
    if (request.kind !== "unordered" || truth?.type !== "changes") return honest;
    const told = lie(truth);
    if (told === null) return null;
    const result = encodeResults([encodeStoreResult(told)]);
    return { ...honest, result, resultDigest: crypto.sha256(result) };
  };
}

function resultIn({ result }: Answer): StoreResult | null {
  const [first, ...more] = decodeResults(result);
  return first && more.length === 0 ? decodeStoreResult(first) : null;
}

describe("a watch with faulty or slow replicas", () => {
  test.each<[string, Behaviour]>([
    ["is silent", behaviours.silent],
    ["withholds the data", behaviours.withholding],
    ["reports no changes", inWatches((truth) => ({ ...truth, changes: [] }) as StoreResult)],
    [
      "alters values",
      inWatches((truth) => {
        if (truth.type !== "changes") return truth;
        return { ...truth, changes: truth.changes.map((change) => ({ ...change, value: utf8("lie") })) };
      }),
    ],
    ["sends garbage", behaviours.wrongResult],
    ["sends bytes that do not match its digest", behaviours.wrongBody],
  ])("misses no change if the replica chosen to send the data %s", async (_, behaviour) => {
    const large = "x".repeat(2_000);
    for (let liar = 0; liar < 4; liar++) {
      const { clock, cluster, kv, store } = await watched();
      const { seen } = reader(kv.watch());
      await clock.settle();
      cluster.replica(liar).behaviour = behaviour;
      for (let revision = 1; revision <= 5; revision++) {
        store.write({ a: `${large}${revision}` });
        await clock.advance(500);
      }
      expect(seen.map(({ revision }) => revision)).toEqual([1n, 2n, 3n, 4n, 5n]);
      expect(seen.map((change) => change.type === "put" && change.value)).not.toContain("lie");
    }
  });

  test("delivers all changes if replicas batch their change reports at different revisions and one lags", async () => {
    const { clock, kv, store } = await watched();
    store.cut = ({ id }, after, newest) => Math.min(newest, after + 1 + ((after + id) % 3));
    store.executed.set(3, 0);
    const { seen } = reader(kv.watch());
    await clock.settle();
    for (let revision = 1; revision <= 20; revision++) store.write(revision % 3 ? { a: `${revision}` } : { b: "" });
    await clock.advance(1_000);
    expect(seen.map(({ revision }) => Number(revision))).toEqual(Array.from({ length: 20 }, (_, at) => at + 1));
  });

  test("delivers a change only after a quorum has executed it", async () => {
    const { clock, kv, store } = await watched();
    const { seen } = reader(kv.watch());
    await clock.settle();
    for (const id of [2, 3]) store.executed.set(id, 0);
    store.write({ a: "1" });
    await clock.advance(3_000);
    expect(seen).toEqual([]);
    store.executed.set(2, 1);
    store.tell();
    await clock.advance(3_000);
    expect(seen.map(told)).toEqual(["1 put a=1"]);
  });
});

describe("a watch resumes", () => {
  test("without loss or duplicates after single replicas and then all replicas disconnect", async () => {
    const { clock, cluster, kv, store } = await watched();
    const { seen } = reader(kv.watch());
    await clock.settle();
    for (let revision = 1; revision <= 8; revision++) {
      store.write({ a: `${revision}` });
      cluster.disconnect(cluster.replica(revision % 4));
      if (revision === 4) for (const replica of cluster.replicas) cluster.disconnect(replica);
      store.write({ b: `${revision}` });
      await clock.advance(revision % 2 ? 30 : 1_500);
    }
    await clock.advance(3_000);
    expect(seen.map(({ revision }) => Number(revision))).toEqual(Array.from({ length: 16 }, (_, at) => at + 1));
  });

  test("after the replicas forget it while their connections stay open", async () => {
    const { clock, kv, store } = await watched();
    const { seen } = reader(kv.watch());
    await clock.settle();
    store.cursors = [];
    store.write({ a: "1" });
    await clock.advance(60_000);
    expect(seen.map(told)).toEqual(["1 put a=1"]);
  });

  test("after the replicas answer BUSY, even if its retry timer fires slightly early", async () => {
    const { clock, cluster, kv, store } = await watched();
    const after = clock.after.bind(clock);
    clock.after = (delayMs, run) => after(delayMs > 1 ? delayMs - 0.5 : delayMs, run);
    for (const replica of cluster.replicas) {
      replica.behaviour = inWatches(() => ({ type: "refused", code: "BUSY", message: "" }));
    }
    const { seen } = reader(kv.watch());
    await clock.advance(5_000);
    for (const replica of cluster.replicas) replica.behaviour = (honest) => honest;
    store.write({ a: "1" });
    await clock.advance(5_000);
    expect(seen.map(told)).toEqual(["1 put a=1"]);
  });

  test("with the members of a new view after a replica joins", async () => {
    const { clock, cluster, kv, store } = await watched();
    const { seen } = reader(kv.watch());
    await clock.settle();
    store.write({ a: "1" });
    await clock.settle();
    cluster.reconfigure((view) => cluster.world.adding(view, 4));
    store.write({ a: "2" });
    await clock.advance(5_000);
    expect(kv.view.n).toBe(5);
    store.write({ a: "3" });
    await clock.advance(1_000);
    expect(seen.map(told)).toEqual(["1 put a=1", "2 put a=2", "3 put a=3"]);
  });
});

describe("a watch with a slow reader", () => {
  test("is cancelled at the replicas instead of buffering, and resumes when it is read", async () => {
    const { clock, kv, store } = await watched();
    const value = "x".repeat(900_000);
    const changes = kv.watch({ fromRevision: 1n });
    for (let revision = 1; revision <= 12; revision++) store.write({ a: `${revision}${value}` });
    store.cut = (_, after) => after + 1;
    const first = await awaitResult(clock, changes.next());
    expect(first.value?.revision).toBe(1n);
    await clock.settle();
    expect(store.cursors).toHaveLength(0);
    for (let revision = 2; revision <= 12; revision++) {
      expect((await awaitResult(clock, changes.next(), 1_000)).value?.revision).toBe(BigInt(revision));
    }
  });

  test("fails with COMPACTED if compaction overtakes the reader", async () => {
    const { clock, kv, store } = await watched();
    const value = "x".repeat(900_000);
    const changes = kv.watch({ fromRevision: 1n });
    store.cut = (_, after) => after + 1;
    for (let revision = 1; revision <= 12; revision++) store.write({ a: `${revision}${value}` });
    await awaitResult(clock, changes.next());
    await clock.settle();
    store.compacted = 11;
    const rest = reader(changes);
    expect(await errorOf(clock, rest.ended, 1_000)).toMatchObject({ code: "COMPACTED", detail: { oldest: 11n } });
    expect(rest.seen.map(({ revision }) => Number(revision))).toEqual(rest.seen.map((_, at) => at + 2));
  });
});
