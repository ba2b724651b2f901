// Tier: simulation
/** Invalid entries, whole revisions and traces, through the SDK in whole clusters. */
import { expect, test } from "vitest";
import { bytes, json } from "../../../client/base/codecs.ts";
import type { InvalidEntry } from "../../../client/base/kv-types.ts";
import type { CallTrace } from "../../../client/base/tracing.ts";
import { op } from "../../../client/kv/operations.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { identityOf } from "../crypto.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

async function all<T>(items: AsyncIterable<T>, limit = Number.POSITIVE_INFINITY) {
  const found: T[] = [];
  for await (const item of items) if (found.push(item) === limit) break;
  return found;
}

const keysOf = (entries: readonly { key: string }[]) => entries.map(({ key }) => key);

/**
 * Revisions 1 to 5: a valid value, an invalid one, an invalid key, a valid value, and a valid value over the invalid
 * one.
 */
async function withGarbage(world: FaultFreeWorld) {
  const writer = (await world.connect("writer", 0)).withCodec(bytes);
  await writer.put("n/a", utf8("1"));
  await writer.put("n/b", utf8("{"));
  await writer.put(Uint8Array.of(...utf8("n/c"), 0xff), utf8("3"));
  await writer.put("n/d", utf8("4"));
  await writer.put("n/b", utf8("5"));
  return { writer, kv: (await world.connect("reader", 1)).namespace("n/").withCodec(json<number>()) };
}

test("every SDK read method can skip or report undecodable values and keys", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const { writer, kv } = await withGarbage(world);
    const reported: InvalidEntry[] = [];
    for (const onInvalid of ["skip", (invalid: InvalidEntry) => void reported.push(invalid)] as const) {
      const options = { revision: 4n, onInvalid };
      expect(keysOf((await kv.page(options)).entries)).toEqual(["a", "d"]);
      expect(keysOf(await all(kv.range({ ...options, limit: 2 })))).toEqual(["a", "d"]);
      expect(keysOf(await all(kv.list(options)))).toEqual(["a", "d"]);
      expect(await kv.getMany(["a", "b"], options)).toMatchObject([{ value: 1 }, null]);
      expect(await all(kv.history("b", { onInvalid }))).toMatchObject([{ value: 5 }]);
      const changes = await all(kv.watch({ fromRevision: 1n, previous: true, onInvalid }), 3);
      expect(changes).toMatchObject([{ key: "a" }, { key: "d" }, { key: "b", previous: null }]);
      expect(changes[0]).not.toHaveProperty("writer");
    }
    expect(keysOf(reported).join(" ")).toBe("b c\ufffd b c\ufffd b c\ufffd b b b c\ufffd");
    expect(reported[0]).toMatchObject({ revision: 2n, valueBytes: utf8("{"), error: { code: "DECODE_FAILED" } });
    expect(new Set(reported.map((each) => each.writer))).toEqual(new Set([writer.clientId]));
  });
});

test("the error for an undecodable value names the key, its writer and the onInvalid option", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const { writer, kv } = await withGarbage(world);
    const error = {
      code: "DECODE_FAILED",
      message: expect.stringMatching(`^"b": .*client ${writer.clientId.slice(0, 8)} wrote it; pass onInvalid`),
      detail: { key: "b", revision: 2n, writer: writer.clientId },
    };
    await expect(kv.page({ revision: 4n })).rejects.toMatchObject(error);
    await expect(all(kv.history("b"))).rejects.toMatchObject(error);
    await expect(all(kv.watch({ fromRevision: 1n }))).rejects.toMatchObject(error);
    expect(keysOf(await all(kv.range()))).toEqual(["a", "b", "c\ufffd", "d"]);
    await expect(kv.page({ onInvalid: "throw" })).rejects.toThrow("the key is not UTF-8");
  });
});

test("the SDK's onInvalid option handles any error from a custom codec, and rejects an unknown mode", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const { kv } = await withGarbage(world);
    const own = kv.withCodec({ ...json(), decode: (raw: Uint8Array) => JSON.parse(new TextDecoder().decode(raw)) });
    expect(keysOf((await own.page({ revision: 4n, onInvalid: "skip" })).entries)).toEqual(["a", "d"]);
    await expect(own.page({ revision: 4n })).rejects.toBeInstanceOf(SyntaxError);
    await expect(kv.page({ onInvalid: "ignore" as never })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});

test("the SDK's watchRevisions delivers each transaction as one event, without waiting for a later revision", async () => {
  const world = new FaultFreeWorld({});
  await world.play(5, async () => {
    const kv = await world.connect("writer", 0);
    const puts = (count: number) => Array.from({ length: count }, (_, index) => op.put(`k/${index}`, "v"));
    for (const count of [100, 1, 3])
      await kv
        .txn()
        .do(...puts(count))
        .commit();
    const revisions = await all(kv.watchRevisions({ prefix: "k/", fromRevision: 1n, previous: true }), 3);
    expect(revisions.map(({ revision, changes }) => `${revision}:${changes.length}`)).toEqual(["1:100", "2:1", "3:3"]);
    const withProgress = await all(kv.watchRevisions({ prefix: "k/2", fromRevision: 2n, progress: true }), 2);
    expect(JSON.parse(JSON.stringify(withProgress))).toMatchObject([
      { revision: "1", changes: [] },
      { revision: "3", changes: [{ key: "k/2" }] },
    ]);
  });
});

async function traced(world: FaultFreeWorld) {
  const traces: CallTrace[] = [];
  const { file: cluster, crypto, clock } = world;
  const trace = { hasSubscribers: true, publish: (each: CallTrace) => void traces.push(each) };
  const ends = { cluster, crypto, clock, identity: identityOf("client traced"), transport: world.transport(0) };
  return { traces, kv: await world.open({ ...ends, trace, timeoutMs: 60_000 }) };
}

test("an SDK trace records the operation, duration, retries and outcome of a call", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const { kv, traces } = await traced(world);
    await kv.put("k", "v");
    await kv.put("k", "v", { ifAbsent: true }).catch(() => undefined);
    const heal = world.network.block(
      [0, 1, 2, 3].map((id) => [world.endpointOf(0), id] as const),
      60 * SECOND_US,
    );
    world.scheduler.after(3 * SECOND_US, heal);
    await kv.delete("k");
    expect(traces).toMatchObject([
      { operation: "put", outcome: "ok", retries: 0, clientId: kv.clientId },
      { operation: "put", outcome: "CONFLICT", retries: 0 },
      { operation: "delete", outcome: "ok" },
    ]);
    expect(traces[2]?.retries).toBeGreaterThan(0);
    expect(traces[2]?.durationMs).toBeGreaterThanOrEqual(3_000);
    expect(
      Object.keys(traces[0] ?? {})
        .sort()
        .join(" "),
    ).toBe("clientId durationMs operation outcome retries startMs");
  });
});
