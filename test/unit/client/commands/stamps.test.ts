/** Stamps and the names of writers in the SDK, with the real service. */
import { expect, test } from "vitest";
import { WriterNames } from "../../../../client/commands/stamps.ts";
import type { ServiceProxy } from "../../../../client/session/service-proxy.ts";
import { Proof } from "../../../../client/watch/proof.ts";
import { bytesOf, EMPTY } from "../../../../protocol/base/bytes.ts";
import { encodeResults } from "../../../../protocol/store/commands.ts";
import { encodeStoreResult, type StampedChange } from "../../../../protocol/store/store-commands.ts";
import { LEVEL_5, LEVEL_6 } from "../../../support/levels.ts";
import { crypto } from "../fake-replicas.ts";
import { awaitResult, errorOf, opened } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

const NONE = { writer: null, timeMs: null };
const stamps = true;

async function first<T>(count: number, items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) if (found.push(item) === count) break;
  return found;
}

test("SDK reads return a version's writer and time only on request, and null if it predates protocol level 6", async () => {
  let level: number = LEVEL_5;
  const { clock, cluster, kv: whole } = await connectedToService(() => level);
  const other = await awaitResult(clock, opened(cluster, clock));
  const kv = whole.namespace("n/");
  await awaitResult(clock, Promise.all([kv.put("a", "old"), kv.put("b", "old")]));
  level = LEVEL_6;
  await awaitResult(clock, other.put("n/a", "new"));
  const stamp = { writer: other.clientId, timeMs: cluster.executor.applied.timestampMs };
  const entry = await awaitResult(clock, kv.get("a", { stamps }));
  expect(JSON.parse(JSON.stringify(entry))).toMatchObject({ key: "a", value: "new", ...stamp });
  expect(await awaitResult(clock, kv.get("a"))).not.toHaveProperty("writer");
  expect(await awaitResult(clock, kv.get("a", { stamps, revision: 2n }))).toMatchObject({ value: "old", ...NONE });
  expect(await awaitResult(clock, kv.getMany(["a", "b", "c"], { stamps }))).toMatchObject([stamp, NONE, null]);
  expect(await awaitResult(clock, first(9, kv.range({ stamps, pageSize: 1 })))).toMatchObject([stamp, NONE]);
  const reversed = kv.range({ stamps, pageSize: 1, reverse: true, keysOnly: true });
  expect(await awaitResult(clock, first(9, reversed))).toMatchObject([NONE, stamp]);
  await awaitResult(clock, kv.delete("a"));
  const versions = await awaitResult(clock, first(9, kv.history("a", { stamps })));
  expect(JSON.parse(JSON.stringify(versions))).toMatchObject([{ type: "delete", writer: kv.clientId }, stamp, NONE]);
  const now = await awaitResult(clock, kv.now());
  expect(now).toEqual({ revision: 4n, timeMs: cluster.executor.applied.timestampMs });
});

test.each([0, LEVEL_5])(
  "at protocol level %i, SDK reads return null for writer and time, and kv.now() fails with LEVEL_TOO_LOW",
  async (level) => {
    const { clock, kv } = await connectedToService(() => level);
    await awaitResult(clock, Promise.all([kv.put("a", "1"), kv.put("b", "2")]));
    expect(await awaitResult(clock, kv.get("a", { stamps }))).toMatchObject({ value: "1", ...NONE });
    expect(await awaitResult(clock, kv.get("c", { stamps }))).toBeNull();
    expect(await awaitResult(clock, first(9, kv.range({ stamps, pageSize: 1 })))).toMatchObject([NONE, NONE]);
    expect(await errorOf(clock, kv.now())).toMatchObject({ code: "LEVEL_TOO_LOW", detail: { needed: 6 } });
  },
);

test("a watch shows no stamp for a previous version that predates stamps", async () => {
  let level: number = LEVEL_5;
  const { clock, kv } = await connectedToService(() => level);
  await awaitResult(clock, kv.put("a", "1"));
  level = LEVEL_6;
  await awaitResult(clock, kv.put("a", "2"));
  await awaitResult(clock, kv.delete("a"));
  const watch = kv.watch({ stamps, previous: true, fromRevision: 2n });
  const own = { writer: kv.clientId, timeMs: expect.any(Number) };
  expect(await awaitResult(clock, first(2, watch))).toMatchObject([
    { value: "2", ...own, previous: NONE },
    { type: "delete", ...own, previous: own },
  ]);
});

test("a watch reports the writer of each change in a multi-key revision, also if it shares a stream with other watches", async () => {
  const { clock, kv } = await connectedToService(() => LEVEL_6);
  await awaitResult(clock, Promise.all([kv.put("a", "1"), kv.put("b", "1")]));
  await awaitResult(clock, kv.deletePrefix(""));
  const read = (key: string, asks: boolean) => first(1, kv.watch({ key, stamps: asks, fromRevision: 3n }));
  const [a, b, plain] = await awaitResult(clock, Promise.all([read("a", true), read("b", true), read("b", false)]));
  expect([a, b]).toMatchObject([[{ writer: kv.clientId }], [{ writer: kv.clientId }]]);
  expect(plain[0]).not.toHaveProperty("writer");
});

test("a watch does not deliver a change whose writer one replica forged, even if replicas split reports differently", async () => {
  const { kv } = await connectedToService();
  const change = (revision: number, writer: string): StampedChange => {
    const put = { key: bytesOf("a"), revision, value: EMPTY, createRevision: 1, version: revision, lease: EMPTY };
    return { ...put, timeMs: 5, writer: bytesOf(writer.repeat(32)) };
  };
  const report = (after: number, changes: StampedChange[]) => {
    const upTo = after + changes.length;
    const bytes = encodeResults([encodeStoreResult({ type: "stampedChanges", after, upTo, changes })]);
    return { after, upTo, changes, digest: crypto.sha256(bytes) };
  };
  const proof = new Proof({ crypto, view: kv.view, after: 0, stamps });
  for (const position of [0, 1, 2]) proof.asked(position);
  proof.supply(0, report(0, [change(1, "a"), change(2, "x")]));
  for (const revision of [1, 2]) {
    for (const position of [1, 2]) proof.report(position, report(revision - 1, [change(revision, "a")]));
  }
  expect(proof.take()).toEqual({ upTo: 1, changes: [change(1, "a")] });
});

test("the SDK's lookup of writer names drops a name with control characters and rejects a malformed client id", async () => {
  const answers = ["bob/app", "\u001b[2Jalice"];
  const ask = async () => encodeStoreResult({ type: "name", name: answers.shift() ?? "again" });
  const names = new WriterNames({ service: { ask } as unknown as ServiceProxy });
  const [bob, liar] = ["b".repeat(64), "c".repeat(64)];
  const found = [await names.of(bob), await names.of(liar), await names.of(null)];
  expect(found).toEqual(["bob/app", null, null]);
  await expect(names.of("bob")).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
});
