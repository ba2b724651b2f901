// Tier: slow-unit
/** Which values a replica has in memory changes no result, charge or deferral. */
import { expect, test, vi } from "vitest";
import { bytesOf } from "../../../protocol/base/bytes.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../protocol/store/store-commands.ts";
import { type Random, seeded } from "../../simulation/random.ts";
import { setMemosVerified } from "../../support/verified-memos.ts";
import { request } from "./fixtures.ts";
import { id, Shared } from "./rules/fixture.ts";
import { compare, deleteRange, get, getAt, put, rangeAt, remove, set, txn } from "./store/fixture.ts";

function replicaWith(cacheBytesMax: number, limits = {}): Shared {
  return new Shared({}, { cacheBytesMax, limits });
}

function flush(replica: Shared): void {
  if (replica.write()) replica.executor.groupDurable();
}

const unordered = (command: StoreCommand) =>
  request({ client: id("alice"), kind: "unordered", commands: [encodeStoreCommand(command)] });

function drawRead(random: Random, revision: number): StoreCommand {
  const key = `k${random.below(60)}`;
  const at = random.pick([0, Math.max(0, revision - random.below(30))]);
  const range = rangeAt(key, null, { revision: at, keysOnly: random.chance(0.2) });
  const versions = { type: "versions", key: bytesOf(key), below: 0, limit: 0, keysOnly: false } as const;
  return random.pick<StoreCommand>([get(key), getAt(key, at), range, { type: "stamped", command: range }, versions]);
}

function drawCommand(random: Random, revision: number): StoreCommand {
  const key = `k${random.below(60)}`;
  const write = put(key, `${revision}`.padEnd(random.pick([0, 30, 300, 4_020, 9_000]), "v"));
  if (random.chance(0.4)) return drawRead(random, revision);
  if (random.chance(0.02)) return deleteRange(key, `${key}z`);
  const compared = txn([compare("k", "value", "!=", "x", "l")], [write, rangeAt(key, null)]);
  return random.pick([write, write, write, set(key, null), remove(key), compared]);
}

test.each([1, 2, 3])("replicas with different budgets execute and answer alike (seed %i)", (seed) => {
  const random = seeded(seed);
  const replicas = [0, 3_000, 60_000, 32_000_000].map((bytesMax) => replicaWith(bytesMax, { accountWorkMax: 3_000 }));
  const [first] = replicas as [Shared, ...Shared[]];
  const expectAlike = <T>(act: (replica: Shared) => T): T => {
    const [expected, ...others] = replicas.map(act);
    expect(others).toEqual(others.map(() => expected));
    return expected as T;
  };
  const seen = { charged: 0, deferred: 0 };
  let revision = 0;
  for (let batch = 0; batch < 150; batch++) {
    first.nowMs += random.pick([5, 5, 5, 600_000]);
    const commands = () => Array.from({ length: 1 + random.below(4) }, () => drawCommand(random, revision));
    const requests = ["alice", "alice", "alice", "bob"].map((client) => first.requestBy(client, ...commands()));
    const outcome = expectAlike((replica) => {
      replica.batch(requests, first.nowMs);
      return { ...replica.lastBatch, replies: replica.lastBatch.replies.map(({ resultDigest }) => resultDigest) };
    });
    seen.charged += Number(outcome.work !== null);
    seen.deferred += Number(outcome.deferred !== null);
    for (const replica of replicas) {
      if (random.chance(0.7)) flush(replica);
      if (random.chance(0.05)) replica.restart();
      if (random.chance(0.5)) replica.executor.query(unordered(drawRead(random, revision)));
    }
    const read = unordered(drawRead(random, revision));
    expectAlike(({ executor }) => [
      Buffer.from(executor.query(read)?.result ?? []).toString("hex"),
      executor.queryCost,
    ]);
    revision = first.executor.query(unordered(get("k")))?.revision ?? 0;
  }
  expect(Math.min(seen.charged, seen.deferred, revision)).toBeGreaterThan(10);
});

test("a list reads nothing from the disk after writes or a start, but an old version does", () => {
  setMemosVerified(false);
  const replica = replicaWith(1_000_000);
  for (const value of ["old", "new"])
    replica.run(
      "alice",
      txn(
        [],
        ["a", "b", "c"].map((key) => put(key, value)),
      ),
    );
  const readsOf = (command: StoreCommand): number => {
    using reading = vi.spyOn(replica.store, "get");
    replica.executor.query(unordered(command));
    return reading.mock.calls.length;
  };
  const newest = replica.executor.query(unordered(get("a")))?.revision ?? 0;
  const reads = () => [0, newest - 1].map((revision) => readsOf(rangeAt("a", null, { revision })));
  flush(replica);
  expect(reads()).toEqual([0, 3]);
  replica.restart();
  expect(reads()).toEqual([0, 3]);
});

test("a large batch leaves its values to the first list", () => {
  setMemosVerified(false);
  const replica = replicaWith(1_000_000);
  replica.run("alice", put("k0", "old"));
  const keys = Array.from({ length: 33 }, (_, at) => `k${at}`);
  replica.batch(
    keys.map((key) => replica.requestBy("alice", put(key, "new"))),
    replica.nowMs,
  );
  flush(replica);
  const list = () => {
    using reading = vi.spyOn(replica.store, "get");
    const { result = [] } = replica.executor.query(unordered(rangeAt("k", null))) ?? {};
    return { reads: reading.mock.calls.length, values: Buffer.from(result).toString().match(/new/g)?.length };
  };
  expect([list(), list()]).toEqual([
    { reads: 33, values: 33 },
    { reads: 0, values: 33 },
  ]);
});
