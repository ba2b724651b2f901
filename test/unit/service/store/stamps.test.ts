// Tier: slow-unit
/** Who made each change, and when (protocol section 12, "Stamps"). */
import { describe, expect, test } from "vitest";
import { bytesOf, type Digest, EMPTY, hex, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { encodeU32, Writer } from "../../../../protocol/base/layout.ts";
import { LEVEL_ENTRY } from "../../../../protocol/base/levels.ts";
import { FRAME_BYTES_MAX, RANGE_DELETED_KEYS_MAX, VALUE_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { decodeResults, NO_COMMAND } from "../../../../protocol/store/commands.ts";
import { STAMP_BYTES, stampIn, type WireStamp } from "../../../../protocol/store/stamp.ts";
import {
  decodeStoreResult,
  encodeStoreCommand,
  type StoreCommand,
  type StoreCommandOf,
  type StoreResult,
} from "../../../../protocol/store/store-commands.ts";
import { filterOf } from "../../../../server/requests/watches/filter.ts";
import { Reports } from "../../../../server/requests/watches/reports.ts";
import { KvService } from "../../../../server/service/kv-service.ts";
import { SINCE_ENTRY } from "../../../../server/service/state.ts";
import type { StoreHistory } from "../../../../server/service/store/contract.ts";
import { readChange, readStamp, writeChange, writeStamp } from "../../../../server/service/store/entries.ts";
import { newestEntries } from "../../../../server/snapshot/newest-entries.ts";
import { LEVEL_5, LEVEL_6 } from "../../../support/levels.ts";
import { loadOrigin } from "../../../support/stored-origin.ts";
import { clientNamed, Reader, WatchedStore, watchOf } from "../../requests/watches/watching.ts";
import { ALICE, Bench, BOB, dump, request, type StoredMap } from "../fixtures.ts";
import { Governed, naming } from "../record-fixture.ts";
import { deleteRange, getAt, put, rangeAt, remove, txn } from "./fixture.ts";

const START_MS = 1_800_000_000_000;
const HOURS_2 = 7_200_000;

type Read = StoreCommandOf<"stamped">["command"];
const stamped = (command: StoreCommand): StoreCommand => ({ type: "stamped", command: command as Read });
const versions = (key: string): StoreCommand => ({
  type: "versions",
  key: utf8(key),
  below: 0,
  limit: 0,
  keysOnly: true,
});
const leased = (key: string, lease: Uint8Array): StoreCommand => ({
  type: "set",
  key: utf8(key),
  value: EMPTY,
  lease,
  ifRevision: null,
});
const resultIn = (results: Uint8Array | null | undefined) =>
  decodeStoreResult(decodeResults(results ?? EMPTY)[0] as Uint8Array);

/** Formats a stamp like `alice 5`: the writer, and the milliseconds since the start. */
function stampText(wire: WireStamp): string {
  const stamp = stampIn(wire);
  if (!stamp) return "none";
  const writer = stamp.writer === ALICE ? "alice" : stamp.writer === BOB ? "bob" : stamp.writer && hex(stamp.writer);
  return `${writer ?? "store"} ${stamp.timeMs - START_MS}`;
}

class Cluster extends Bench {
  #sequence = 0;

  static at(level: number): Cluster {
    return new Cluster({ store: new Map([[LEVEL_ENTRY, encodeU32(level)]]) });
  }

  requestOf(client: Digest, ...commands: StoreCommand[]) {
    return request({
      client,
      session: START_MS,
      sequence: ++this.#sequence,
      commands: commands.map(encodeStoreCommand),
    });
  }

  run(atMs: number, client: Digest, command: StoreCommand): StoreResult {
    return resultIn(this.one(this.requestOf(client, command), START_MS + atMs).result);
  }

  /** Null if the command must be ordered. */
  ask(command: StoreCommand): StoreResult | null {
    const answer = this.executor.query(this.requestOf(ALICE, command));
    return answer && resultIn(answer.result);
  }

  stamps(command: StoreCommand): string[] {
    const result = this.ask(stamped(command));
    if (result?.type === "stampedEntryAt") return result.entry ? [stampText(result.entry)] : [];
    if (result?.type === "stampedPageAt") return result.entries.map(stampText);
    if (result?.type === "stampedVersions") return result.versions.map(stampText);
    throw new Error(JSON.stringify(result));
  }

  get history(): StoreHistory {
    return this.executor.history as StoreHistory;
  }

  timeOf(revision: number): number | null {
    const timeMs = this.history.timeOf?.(revision) ?? null;
    return timeMs && timeMs - START_MS;
  }

  grant(atMs: number): Uint8Array {
    const result = this.run(atMs, ALICE, { type: "grantLease", id: null, seconds: 5 });
    if (result.type !== "leaseGranted") throw new Error(JSON.stringify(result));
    return result.id;
  }

  setLevel(level: number): void {
    this.write();
    this.store.set(LEVEL_ENTRY, encodeU32(level));
    this.restart();
  }

  async refounded(level: number, newLevel = level): Promise<Cluster> {
    this.restart();
    const store: StoredMap = new Map(
      await newestEntries(loadOrigin(this.store, level), { newLevel, revisionOffset: 2 ** 32 }),
    );
    return new Cluster({ store: store.set(LEVEL_ENTRY, encodeU32(newLevel)) });
  }
}

describe("the writer and time recorded for a change", () => {
  test("match the request for every kind of write, also after a restart", () => {
    const cluster = Cluster.at(LEVEL_6);
    cluster.batch([cluster.requestOf(ALICE, put("a", "1")), cluster.requestOf(BOB, put("a", "2"))], START_MS + 1);
    cluster.run(2, BOB, remove("a"));
    cluster.run(3, ALICE, txn([], [put("b", "1"), put("a", "3")]));
    cluster.run(4, BOB, { type: "cas", key: utf8("a"), expect: 4, value: new Uint8Array(VALUE_BYTES_MAX) });
    cluster.run(5, ALICE, deleteRange("", "b"));
    for (const _ of ["before", "after"]) {
      expect(cluster.stamps(versions("a"))).toEqual(["alice 5", "bob 4", "alice 3", "bob 2", "bob 1", "alice 1"]);
      expect(cluster.stamps(getAt("a", 2))).toEqual(["bob 1"]);
      expect(cluster.stamps(getAt("a"))).toEqual([]);
      expect(cluster.stamps({ ...rangeAt("", "z"), revision: 4 })).toEqual(["alice 3", "alice 3"]);
      cluster.restart();
    }
  });

  test("name no writer for a lease expiry, and the revoking client for a lease revocation", () => {
    const cluster = Cluster.at(LEVEL_6);
    const [ends, revoked] = [cluster.grant(0), cluster.grant(0)];
    cluster.run(1, ALICE, txn([], [leased("ends", ends), leased("revoked", revoked)]));
    cluster.run(2, BOB, { type: "revokeLease", id: revoked });
    for (let atMs = 1_000; atMs <= 20_000; atMs += 1_000) cluster.run(atMs, BOB, put("other", ""));
    expect(cluster.stamps(versions("ends"))).toEqual([expect.stringMatching(/^store \d+000$/), "alice 1"]);
    expect(cluster.stamps(versions("revoked"))).toEqual(["bob 2", "alice 1"]);
  });

  test("are kept when the rest of its transaction is trimmed from the history", () => {
    const cluster = Cluster.at(LEVEL_6);
    cluster.run(1, ALICE, txn([], [put("a", "1"), put("b", "1")]));
    cluster.run(2, BOB, put("a", "2"));
    cluster.batch([], START_MS + HOURS_2);
    cluster.restart();
    expect([...cluster.store.keys()].filter((name) => name.startsWith("l"))).toHaveLength(2);
    expect(cluster.stamps(rangeAt("", "z"))).toEqual(["bob 2", "alice 1"]);
  });

  test("are stored before the value and count towards the history size", () => {
    const [before, stamps] = [Cluster.at(LEVEL_5), Cluster.at(LEVEL_6)] as const;
    for (const cluster of [before, stamps]) cluster.run(0, ALICE, put("a", "1"));
    expect(stamps.history.kept?.bytes).toBe((before.history.kept?.bytes ?? 0) + STAMP_BYTES);
    stamps.run(1, BOB, remove("a"));
    stamps.write();
    expect(dump(stamps.store).filter((line) => /^(6c|6d73)/.test(line))).toEqual([
      `6c0000000000000001=040161000101a3185c5000${hex(ALICE)}31`,
      `6c0000000000000002=05016101a3185c5001${hex(BOB)}`,
      `${hex(SINCE_ENTRY)}=0000000000000000000001a3185c5000`,
    ]);
  });

  test("are rejected as malformed if their encoding is truncated", () => {
    const stamp = writeStamp(new Writer(), 2 ** 48 - 1, BOB).finish();
    const entry = writeChange(
      new Writer(),
      1,
      { key: "a", createRevision: 1, version: 1, lease: "12345678" },
      EMPTY,
      stamp,
    ).finish();
    expect(readStamp(readChange(entry, 1))).toEqual({ timeMs: 2 ** 48 - 1, writer: BOB });
    expect(() => readChange(entry.subarray(0, -1), 1)).toThrow("TRUNCATED");
  });
});

describe("the writer and time of changes below protocol level 6", () => {
  test("are not recorded, and the commands that read them are unknown", () => {
    const cluster = Cluster.at(LEVEL_5);
    cluster.run(1, ALICE, put("old", "1"));
    const commands: StoreCommand[] = [{ type: "now" }, stamped(getAt("old")), { type: "name", client: bytesOf(BOB) }];
    for (const command of commands) expect(cluster.run(2, ALICE, command)).toEqual(NO_COMMAND);
    cluster.setLevel(LEVEL_6);
    expect(cluster.store.has(SINCE_ENTRY)).toBe(false);
    cluster.run(3, BOB, put("old", "2"));
    expect(cluster.stamps(versions("old"))).toEqual(["bob 3", "none"]);
  });

  test("are rejected as corrupt if found in the stored state", async () => {
    const cluster = Cluster.at(LEVEL_6);
    cluster.run(1, ALICE, put("a", "1"));
    const refounded = await cluster.refounded(LEVEL_6);
    for (const each of [cluster, refounded]) expect(() => each.setLevel(LEVEL_5)).toThrow("contains an invalid entry");
  });
});

describe("the timestamp of a revision", () => {
  test("is that of the first batch at protocol level 6, for the last revision written before the upgrade", () => {
    const cluster = Cluster.at(LEVEL_5);
    cluster.run(1, ALICE, put("a", "1"));
    cluster.run(2, ALICE, put("a", "2"));
    cluster.setLevel(LEVEL_6);
    expect(cluster.ask({ type: "now" })).toBeNull();
    expect(cluster.run(7, BOB, { type: "now" })).toEqual({ type: "now", revision: 2, timeMs: START_MS + 7 });
    cluster.restart();
    cluster.run(9, ALICE, put("a", "3"));
    expect([1, 2, 3, 4].map((revision) => cluster.timeOf(revision))).toEqual([null, 7, 9, null]);
  });

  test("stays known for the newest and the oldest revision after the history is trimmed", () => {
    const cluster = Cluster.at(LEVEL_6);
    cluster.run(1, ALICE, put("a", "1"));
    cluster.run(2, ALICE, remove("a"));
    cluster.batch([], START_MS + HOURS_2);
    cluster.restart();
    expect([cluster.history.kept?.changes, cluster.timeOf(2)]).toEqual([0, 2]);
    cluster.run(HOURS_2 + 1, ALICE, put("a", "2"));
    cluster.run(2 * HOURS_2, ALICE, put("a", "3"));
    expect([cluster.history.compacted, cluster.timeOf(3)]).toEqual([3, 2 * HOURS_2]);
  });

  test("is that of the batch in which raiseRevision jumped to it", () => {
    const cluster = Cluster.at(LEVEL_6);
    cluster.run(1, ALICE, put("a", "1"));
    cluster.run(5, ALICE, { type: "raiseRevision", revision: 100 });
    cluster.run(6, ALICE, { type: "raiseRevision", revision: 100 });
    cluster.restart();
    expect(cluster.timeOf(100)).toBe(5);
  });

  test("depends on a stored entry whose loss is detected as corruption at restart", () => {
    const cluster = Cluster.at(LEVEL_6);
    cluster.batch([], START_MS);
    cluster.restart();
    cluster.store.delete(SINCE_ENTRY);
    expect(() => cluster.restart()).toThrow("contains an invalid entry");
  });
});

describe("founding a cluster from a snapshot", () => {
  test("preserves each key's writer and time, even twice in a row, and timestamps the new revision", async () => {
    const old = Cluster.at(LEVEL_5);
    old.run(1, ALICE, put("a", "1"));
    old.setLevel(LEVEL_6);
    old.run(2, BOB, put("b", "2"));
    const second = await old.refounded(LEVEL_6);
    second.batch([], START_MS + 3);
    expect(second.timeOf(2 ** 32 + 2)).toBe(3);
    second.run(4, ALICE, put("c", "3"));
    const third = await second.refounded(LEVEL_6);
    expect(third.stamps(rangeAt("", "z"))).toEqual(["none", "bob 2", "alice 4"]);
    third.run(5, BOB, put("c", "4"));
    third.restart();
    expect(third.stamps(versions("c"))).toEqual(["bob 5", "alice 4"]);
    expect(third.ask(getAt("c", 2 * 2 ** 32 + 3))).toMatchObject({
      entry: { value: Buffer.from("3"), createRevision: 2 ** 32 + 3, version: 1 },
    });
  });

  test("drops each key's writer and time if the new cluster is below protocol level 6 and could not load them", async () => {
    const old = Cluster.at(LEVEL_6);
    old.run(1, ALICE, put("a", "1"));
    expect((await old.refounded(LEVEL_6, LEVEL_5)).ask(getAt("a"))).toMatchObject({
      entry: { version: 1 },
    });
  });
});

describe("a read that also returns each key's writer and time", () => {
  test("needs the same rights as the plain read, and is refused for a future revision", () => {
    const { accessRules } = new KvService(new Map(), () => LEVEL_6);
    const access = accessRules.access(encodeStoreCommand(stamped(rangeAt("a", "b"))));
    expect(access).toEqual({ reads: [{ from: "a", to: "b" }], writes: [] });
    const cluster = Cluster.at(LEVEL_6);
    expect(cluster.ask(stamped(getAt("a", 9)))).toBeNull();
    expect(cluster.run(1, BOB, stamped(getAt("a", 9)))).toMatchObject({ code: "FUTURE_REVISION" });
    expect(cluster.run(1, BOB, stamped(watchOf()))).toEqual(NO_COMMAND);
  });

  test("counts that metadata, and the values read to get it, towards the page size", () => {
    const cluster = Cluster.at(LEVEL_6);
    const small = Array.from({ length: 7_000 }, (_, at) => put(`k${1_000 + at}`, ""));
    for (let at = 0; at < small.length; at += 1_000) cluster.run(1, ALICE, txn([], small.slice(at, at + 1_000)));
    for (const key of "abcde") cluster.run(2, ALICE, put(`v${key}`, "x".repeat(1024 * 1024)));
    expect(cluster.stamps(rangeAt("k", "l"))).toHaveLength(Math.floor((256 * 1024) / (5 + STAMP_BYTES)));
    expect(cluster.stamps({ ...rangeAt("v", "w"), keysOnly: true })).toHaveLength(3);
  });
});

describe("a watch that also reports writer and time", () => {
  test("gets them with the first matching change of each revision, while a plain watch does not", () => {
    const cluster = Cluster.at(LEVEL_6);
    cluster.run(1, ALICE, txn([], [put("a", "1"), put("b", "1"), put("c", "1")]));
    cluster.run(2, BOB, remove("b"));
    const bench = new WatchedStore();
    bench.history = cluster.history;
    const [plain, reader] = [new Reader(clientNamed("plain")), new Reader(clientNamed("stamps"))];
    const watch = watchOf({ ranges: [{ from: "b", to: null }] });
    expect([bench.receive(plain, watch), bench.receive(reader, stamped(watch))]).toEqual(["taken", "taken"]);
    bench.settle();
    expect(plain.results).toMatchObject([{ type: "changes" }]);
    const changes = reader.results.flatMap((result) => (result.type === "stampedChanges" ? result.changes : []));
    expect(changes.map((change) => `${latin1(change.key)} ${stampText(change)}`)).toEqual([
      "b alice 1",
      "c none",
      "b bob 2",
    ]);
    bench.level = LEVEL_5;
    expect(bench.receive(reader, stamped(watch))).toBeNull();
  });

  test("fits the largest possible range deletion into one frame", () => {
    const stamp = () => ({ timeMs: START_MS, writer: ALICE });
    const revision = 2 ** 40;
    const changes = Array.from({ length: RANGE_DELETED_KEYS_MAX }, (_, at) => {
      return { key: `${at}`.padStart(64, "k"), revision, version: null, stamp };
    });
    const history = { revision, compacted: 0, changes: () => changes, changesOf: () => [], scanAll: () => [] };
    const filter = filterOf(nodeCrypto, { ...watchOf(), stamps: true });
    const { result } = new Reports(nodeCrypto).next(history, filter, { told: 0, clean: 0 }).answer;
    // The values of its transaction may take half of the frame.
    expect(result.length).toBeLessThan(FRAME_BYTES_MAX / 2 - 1024 * 1024);
    expect(resultIn(result)).toMatchObject({ changes: { length: RANGE_DELETED_KEYS_MAX } });
  });
});

test("a change listener on the key-value service receives the stored changes at startup, and then the new ones", () => {
  const cluster = Cluster.at(1);
  const received: string[] = [];
  const listening = () =>
    new Cluster({
      store: new Map(cluster.store),
      service: (state, level) => {
        const service = new KvService(state, level);
        service.listen({
          wants: (key) => key !== "other",
          changed: (change) => {
            const value = change.version ? latin1(change.version.value()) : "-";
            received.push(`${change.key}=${value}${change.stamp?.()?.writer === BOB ? " by bob" : ""}`);
          },
        });
        return service;
      },
    });
  cluster.run(1, ALICE, put("a", "1"));
  cluster.setLevel(LEVEL_6);
  for (const command of [put("b", "2"), put("other", ""), remove("a")]) cluster.run(2, BOB, command);
  cluster.write();
  const started = listening();
  started.one(
    request({ client: BOB, session: START_MS + 1, commands: [encodeStoreCommand(put("c", "3"))] }),
    START_MS + 3,
  );
  expect(received).toEqual(["a=1", "b=2 by bob", "a=- by bob", "c=3 by bob"]);
});

test("looking up a client's name returns the current name after a rename, even if the old one was cached", () => {
  const bench = new Governed({ level: LEVEL_6, names: [{ key: bytesOf(BOB), name: "bob/old" }] });
  const commands = [encodeStoreCommand({ type: "name", client: bytesOf(BOB) })];
  const name = () => resultIn(bench.executor.query(request({ commands }))?.result);
  expect(name()).toEqual({ type: "name", name: "bob/old" });
  for (const [at, next] of ["bob/new", ""].entries()) {
    bench.order(naming(at + 1, BOB, next));
    bench.write();
    bench.executor.groupDurable();
    expect(name()).toEqual({ type: "name", name: next });
  }
});
