/** The options `ttl`, `keepTtl` and `timeLeft`, with the real service (docs/internals/store.md, "Keys with a TTL"). */
import * as fc from "fast-check";
import { describe, expect, test, vi } from "vitest";
import { jointStep } from "../../../../admin/route/joint-steps.ts";
import { bytes } from "../../../../client/base/codecs.ts";
import type { ExpiryOptions } from "../../../../client/base/kv-types.ts";
import type { NestedTxn } from "../../../../client/commands/txn-types.ts";
import type { Kv } from "../../../../client/kv/kv.ts";
import { compare, op } from "../../../../client/kv/operations.ts";
import type { Transaction } from "../../../../client/kv/transact-types.ts";
import { SessionNumbers } from "../../../../client/requests/session-opening.ts";
import { fromHex } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST, LEVEL_SUPPORTED_MIN } from "../../../../protocol/base/levels.ts";
import { TXN_DEPTH_MAX, VALUE_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { decodeStoreCommand, encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { LEVEL_1, LEVEL_8, LEVEL_9 } from "../../../support/levels.ts";
import { crypto } from "../fake-replicas.ts";
import { awaitResult, errorOf, opened } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

/** The lease clock advances only with requests, by at most a second each. So time without requests is an outage. */
async function bench(level: number) {
  const { clock, cluster, service, kv } = await connectedToService(() => level);
  const run = <T>(call: Promise<T>) => awaitResult(clock, call, 1_000);
  const options = { identity: newIdentity(crypto), sessionNumbers: new SessionNumbers() };
  const executed = vi.spyOn(service, "execute");
  return {
    clock,
    kv,
    run,
    /** A new connection with one and the same other key. */
    newProcess: () => run(opened(cluster, clock, options)),
    leases: () => run(all(kv.leases())),
    secondsLeft: async (key: string, reader = kv) => {
      const leftMs = (await run(reader.get(key, { timeLeft: true })))?.timeLeftMs;
      return leftMs && Math.floor(leftMs / 1_000);
    },
    executedTypes: () => executed.mock.calls.splice(0).map(([bytes]) => decodeStoreCommand(bytes).type),
  };
}

type Write = (kv: Kv<string>, key: string, options: ExpiryOptions) => Promise<unknown>;
const revisionOf = async (kv: Kv<string>, key: string) => (await kv.get(key))?.modRevision ?? 0n;

const WRITES: Readonly<Record<string, Write>> = {
  put: (kv, key, options) => kv.put(key, "new", options),
  "put with a condition": async (kv, key, options) => {
    const ifRevision = await revisionOf(kv, key);
    return kv.put(key, "new", { ...options, ...(ifRevision === 0n ? { ifAbsent: true } : { ifRevision }) });
  },
  cas: async (kv, key, options) => kv.cas(key, { ...options, expect: await revisionOf(kv, key), value: "new" }),
  update: (kv, key, options) => kv.update(key, () => "new", options),
  "op.put": (kv, key, options) =>
    kv
      .txn()
      .do(op.put(key, "new", options))
      .commit(),
  "op.put in a nested else": (kv, key, options) =>
    kv
      .txn()
      .do(
        kv
          .txn()
          .if(compare("none").exists())
          .else(op.put(key, "new", options)),
      )
      .commit(),
};

describe("at the lowest supported level", () => {
  const level = LEVEL_SUPPORTED_MIN;

  test.each(Object.entries(WRITES))("%s sets, keeps or removes the expiry, in a namespace", async (name, write) => {
    const { kv: whole, run, secondsLeft } = await bench(level);
    const kv = whole.namespace("n/");
    const lease = await run(kv.lease(45));
    // What is left afterwards of a key that had 60 s, of a permanent key, and of a new key.
    const cases: [ExpiryOptions, (number | null)[]][] = [
      [{}, [name === "update" ? 60 : null, null, null]],
      [{ keepTtl: false }, [null, null, null]],
      [{ ttl: 30 }, [30, 30, 30]],
      [{ lease }, [45, 45, 45]],
      [{ keepTtl: true }, [60, null, null]],
      [{ keepTtl: true, ttl: 30 }, [60, null, 30]],
      [{ keepTtl: true, lease }, [60, null, 45]],
    ];
    for (const [options, expected] of cases) {
      await run(Promise.all([kv.put("expiring", "old", { ttl: 60 }), kv.put("permanent", "old"), kv.delete("new")]));
      const left = [];
      for (const key of ["expiring", "permanent", "new"]) {
        await run(write(kv, key, options));
        expect((await run(kv.get(key)))?.value).toBe("new");
        left.push(await secondsLeft(key, kv));
      }
      expect(left, Object.keys(options).join()).toEqual(expected);
    }
  });

  test("short-lived processes share a lease after an outage", async () => {
    const { clock, run, newProcess, leases } = await bench(level);
    for (let round = 0; round < 5; round++) {
      const kv = await newProcess();
      await run(kv.put("alive", "1", { ttl: 30 * 86_400 }));
      await run(kv.close());
      await clock.advance(10_000);
    }
    expect(await leases()).toHaveLength(1);
  });

  test("processes share another lease after a client has revoked theirs and tried to take its id", async () => {
    const { kv: other, run, newProcess, leases, secondsLeft } = await bench(level);
    const ttl = 30 * 86_400;
    const first = await newProcess();
    await run(first.put("k", "v", { ttl }));
    const [{ id, owner } = { id: "", owner: "" }] = await leases();
    await run(other.revokeLease(id, { owner }));
    await run(other.service.invokeOrdered(encodeStoreCommand({ type: "grantLease", id: fromHex(id), seconds: 60 })));
    for (let round = 0; round < 4; round++) await run((await newProcess()).put("k", "v", { ttl }));
    expect((await leases()).filter((lease) => lease.owner === owner)).toHaveLength(1);
    expect(await secondsLeft("k", first)).toBeGreaterThanOrEqual(ttl);
  });

  test("timeLeft asks once for each lease, in every kind of read", async () => {
    const { kv, run, executedTypes } = await bench(level);
    const keys = Array.from({ length: 12 }, (_, index) => `k${index.toString(16)}`);
    await run(Promise.all(keys.map((key, index) => kv.put(key, "v", { ttl: [30, 60, undefined][index % 3] }))));
    const options = { timeLeft: true };
    const reads = [
      () => kv.getMany(keys, options),
      async () => (await kv.page({ ...options, keysOnly: true })).entries,
      () => all(kv.range({ ...options, stamps: true })),
      () => all(kv.list(options)),
    ];
    for (const read of reads) {
      executedTypes();
      const entries: { timeLeftMs: number | null }[] = JSON.parse(JSON.stringify(await run<unknown>(read())));
      const seconds = entries.map(({ timeLeftMs }) => timeLeftMs && Math.round(timeLeftMs / 1_000));
      expect(seconds).toEqual(keys.map((_, index) => [30, 60, null][index % 3]));
      expect(executedTypes().filter((type) => type === "timeLeft")).toHaveLength(2);
    }
    expect(await run(kv.get("k0"))).not.toHaveProperty("timeLeftMs");
  });
});

test("every put gets its TTL from at most 65 leases, whatever processes, outages and revocations there are", async () => {
  const event = fc.record({
    ttl: fc.integer({ min: 64, max: 127 }),
    afterMs: fc.oneof({ weight: 9, arbitrary: fc.nat(1_000) }, fc.nat(30_000)),
    also: fc.oneof({ weight: 8, arbitrary: fc.constant("nothing") }, fc.constantFrom("exit", "revoke")),
  });
  const property = fc.property(fc.array(event, { minLength: 300, maxLength: 300 }), async (events) => {
    const { clock, kv: other, run, newProcess, leases, secondsLeft } = await bench(LEVEL_9);
    let kv = await newProcess();
    for (const { ttl, afterMs, also } of events) {
      await clock.advance(afterMs);
      await run(kv.put("k", "v", { ttl }));
      const left = await secondsLeft("k");
      expect(left).toBeGreaterThanOrEqual(ttl);
      expect(left).toBeLessThanOrEqual(ttl + ttl / 32 + 1);
      const held = await leases();
      expect(held.length).toBeLessThanOrEqual(65);
      if (also === "revoke") await run(other.revokeLease(held.at(-1)?.id ?? "", { owner: kv.clientId }));
      if (also === "exit") kv = await run(kv.close()).then(newProcess);
    }
  });
  await fc.assert(property, { seed: 78, numRuns: 2, endOnFailure: true });
});

test("concurrent and later puts with one TTL ask for a lease once", async () => {
  const { kv, run, executedTypes } = await bench(LEVEL_9);
  await run(Promise.all(["a", "b", "c"].map((key) => kv.put(key, "v", { ttl: 3_600 }))));
  await run(kv.put("d", "v", { ttl: 3_601 }));
  expect(executedTypes()).toEqual(["shareLease", "set", "set", "set", "set"]);
});

test("a counter that update() increments with keepTtl expires on time", async () => {
  const { clock, kv, run } = await bench(LEVEL_9);
  const counts = [];
  for (let second = 0; second < 8; second++) {
    const counting = kv.update("rate", (count) => String(Number(count) + 1), { ttl: 5, keepTtl: true });
    counts.push((await run(counting)).value);
    await clock.advance(1_000);
    await run(kv.now());
  }
  expect(counts.join("")).toBe("12345123");
});

test("a false condition is reported as usual, and writes with keepTtl have the usual results", async () => {
  const { kv, run, clock } = await bench(LEVEL_9);
  const keepTtl = true;
  expect(await run(kv.put("k", "v", { keepTtl }))).toEqual({ revision: 1n, createRevision: 1n, version: 1n });
  for (const options of [{ ttl: 60 }, { keepTtl }]) {
    expect(await run(kv.cas("k", { ...options, expect: "absent", value: "" }))).toEqual({
      swapped: false,
      revision: 1n,
    });
    expect(await run(kv.cas("x", { ...options, expect: 1n, value: "" }))).toEqual({ swapped: false, revision: 0n });
    expect(await errorOf(clock, kv.put("k", "", { ...options, ifRevision: 7n }))).toMatchObject({ code: "CONFLICT" });
  }
  const { results } = await run(
    kv
      .txn()
      .do(op.put("k", "w", { keepTtl }), op.get("k"))
      .commit(),
  );
  expect(results).toMatchObject([{ revision: 2n, version: 2n }, { value: "w" }]);
});

test.each(Object.entries(WRITES))("%s rejects invalid expiry options before it gets a lease", async (_, write) => {
  const { kv, clock, leases } = await bench(LEVEL_9);
  const invalid = [{ ttl: 4 }, { ttl: 7.5, keepTtl: true }, { ttl: 60, lease: "0000000000000001" }, { keepTtl: "no" }];
  for (const options of invalid)
    expect(await errorOf(clock, (async () => write(kv, "k", options as ExpiryOptions))())).toMatchObject({
      code: "INVALID_ARGUMENT",
    });
  expect(await errorOf(clock, write(kv, "", { ttl: 60 }))).toMatchObject({ code: "KEY_EMPTY" });
  expect(await leases()).toEqual([]);
});

test.each<[string, (tx: Transaction, kv: Kv<string>) => Promise<void>, boolean]>([
  ["has read", async (tx, kv) => tx.put(kv, "k", `${await tx.get(kv, "k")}2`), true],
  ["has read in a range", async (tx, kv) => tx.put(kv, "k", `${(await tx.range(kv)).length}`), true],
  [
    "has read and written before",
    async (tx, kv) => {
      await tx.get(kv, "k");
      tx.put(kv, "k", "1");
      tx.put(kv, "k", "2");
    },
    true,
  ],
  [
    "has read, with keepTtl: false",
    async (tx, kv) => tx.put(kv, "k", `${await tx.get(kv, "k")}2`, { keepTtl: false }),
    false,
  ],
  [
    "has read and deleted",
    async (tx, kv) => {
      await tx.get(kv, "k");
      tx.delete(kv, "k");
      tx.put(kv, "k", "2");
    },
    false,
  ],
  ["has not read", async (tx, kv) => tx.put(kv, "k", "2"), false],
])("transact writes a key that it %s: its TTL stays only after a read", async (_, write, stays) => {
  const { kv, run } = await bench(LEVEL_9);
  await run(kv.put("k", "v", { ttl: 600 }));
  await run(kv.transact((tx) => write(tx, kv)));
  const entry = await run(kv.get("k", { timeLeft: true }));
  expect([entry?.value === "v", entry?.timeLeftMs !== null]).toEqual([false, stays]);
});

test("a put with keepTtl counts towards the depth of a transaction", async () => {
  const { kv, clock, run } = await bench(LEVEL_9);
  const nested = (depth: number): NestedTxn<string> =>
    kv.txn().do(depth === 1 ? op.put("k", "v", { keepTtl: true }) : nested(depth - 1));
  expect(
    await run(
      kv
        .txn()
        .do(nested(TXN_DEPTH_MAX - 2))
        .commit(),
    ),
  ).toMatchObject({ succeeded: true });
  const tooDeep = await errorOf(
    clock,
    kv
      .txn()
      .do(nested(TXN_DEPTH_MAX - 1))
      .commit(),
  );
  expect(tooDeep).toMatchObject({ code: "TXN_TOO_LARGE", detail: { outcome: "not-sent" } });
});

test.each([{ ttl: 60 }, { keepTtl: true }])("a joint write rejects a put with %o", (options) => {
  expect(() => jointStep({ type: "write", do: [op.put("k", "v", options)] })).toThrow(/TTLs/);
});

test("below level 9, timeLeft names the level", async () => {
  const { kv, clock, run } = await bench(LEVEL_8);
  await run(kv.put("k", "v", { lease: await run(kv.lease(60)) }));
  const error = await errorOf(clock, kv.get("k", { timeLeft: true }), 1_000);
  expect(error).toMatchObject({ code: "LEVEL_TOO_LOW", detail: { needed: LEVEL_9 } });
});

test("below level 2, timeLeft reports every key as permanent, and a TTL needs level 9", async () => {
  const { kv, clock, run, secondsLeft } = await bench(LEVEL_1);
  await run(kv.put("k", "v"));
  expect(await secondsLeft("k")).toBeNull();
  expect(await errorOf(clock, kv.put("k", "v", { ttl: 60 }))).toMatchObject({ detail: { needed: LEVEL_9 } });
});

test("a write with a TTL stores what its buffers held at the call", async () => {
  const { kv, run } = await bench(LEVEL_NEWEST);
  const raw = kv.withCodec(bytes);
  const buffer = new Uint8Array(1);
  const writes = [..."abcd"].map((letter, at) => {
    buffer[0] = letter.charCodeAt(0);
    return at < 2
      ? raw.put(buffer, buffer, { ttl: 60 })
      : raw
          .txn()
          .do(op.put(buffer, buffer, { ttl: 60 }))
          .commit();
  });
  await run(Promise.all(writes));
  expect((await run(kv.page())).entries.map(({ key, value }) => key + value)).toEqual(["aa", "bb", "cc", "dd"]);
});

test("keepTtl works for a value of the largest size, whether or not the key exists", async () => {
  const { kv, run, secondsLeft } = await bench(LEVEL_NEWEST);
  for (const [letter, ttl] of [
    ["a", 60],
    ["b", 6_000],
  ] as const)
    await run(kv.put("k", letter.repeat(VALUE_BYTES_MAX), { keepTtl: true, ttl }));
  expect((await run(kv.get("k")))?.value[0]).toBe("b");
  expect(await secondsLeft("k")).toBeGreaterThan(50);
  expect(await secondsLeft("k")).toBeLessThan(64);
});
