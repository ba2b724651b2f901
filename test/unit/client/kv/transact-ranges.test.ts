/** `tx.range`, `tx.count` and `compare().count`, against the real key-value service. */
import * as fc from "fast-check";
import { describe, expect, test, vi } from "vitest";
import { ConflictError, compare, json, type Kv, op, type Transaction } from "../../../../client/index.ts";
import { TXN_COMPARED_KEYS_MAX } from "../../../../protocol/base/limits.ts";
import { awaitResult } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

async function withStore(program: (kv: Kv) => Promise<void>): Promise<void> {
  const { clock, kv } = await connectedToService();
  await awaitResult(clock, program(kv), 120_000);
}

const scenario = (title: string, program: (kv: Kv) => Promise<void>) => test(title, () => withStore(program), 60_000);
const putAll = (kv: Kv, keys: readonly string[], value = "") =>
  kv
    .txn()
    .do(...keys.map((key) => op.put(key, value)))
    .commit();

type Step = (kv: Kv) => Promise<unknown>;
type Read = (tx: Transaction, kv: Kv) => Promise<unknown>;
const CHANGES: Record<string, Step> = {
  insertion: (kv) => kv.put("in/e", ""),
  change: (kv) => kv.put("in/b", "new"),
  deletion: (kv) => kv.delete("in/d"),
  swap: (kv) => kv.txn().do(op.delete("in/b"), op.put("in/a", "")).commit(),
  recreation: (kv) => kv.delete("in/d").then(() => kv.put("in/d", "")),
  outside: (kv) => putAll(kv, ["in", "in0"]),
};
const IN = { prefix: "in/" };

describe("ranges in kv.transact", () => {
  test.each<[string, Read, string[]]>([
    ["a range", (tx, kv) => tx.range(kv, IN), ["insertion", "change", "deletion", "swap", "recreation"]],
    ["the first key", (tx, kv) => tx.range(kv, { ...IN, limit: 1 }), ["change", "swap"]],
    [
      "the last key",
      (tx, kv) => tx.range(kv, { ...IN, limit: 1, reverse: true }),
      ["insertion", "deletion", "recreation"],
    ],
    ["an empty range", (tx, kv) => tx.range(kv, { from: "in/e", to: "in/f" }), ["insertion"]],
    ["a count", (tx, kv) => tx.count(kv, IN), ["insertion", "deletion"]],
    [
      "a count after its own put",
      (tx, kv) => {
        tx.put(kv, "in/a", "");
        return tx.count(kv, IN);
      },
      ["insertion", "deletion", "swap"],
    ],
  ])("after reading %s, runs again only for the changes that concern it", async (_, read, expected) => {
    const conflicts: string[] = [];
    for (const [name, change] of Object.entries(CHANGES)) {
      await withStore(async (kv) => {
        await putAll(kv, ["in/b", "in/d"]);
        let attempts = 0;
        await kv.transact(async (tx) => {
          await read(tx, kv);
          tx.put(kv, "result", "", { ifAbsent: true });
          if (++attempts === 1) await change(kv);
          else conflicts.push(name);
        });
      });
    }
    expect(conflicts).toEqual(expected);
  });

  test("sees the store with its own writes, for any bounds, limit and direction", async () => {
    const key = fc.constantFrom("a", "a\0", "b", "c", "d", "e");
    const maybe = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined });
    const read = fc.record({ from: maybe(key), to: maybe(key), limit: maybe(fc.nat(4)), reverse: fc.boolean() });
    const steps = fc.array(fc.tuple(key, fc.boolean(), read), { maxLength: 6 });
    const property = fc.property(fc.uniqueArray(key), steps, (stored, program) =>
      withStore(async (root) => {
        const kv = root.namespace("in/");
        await putAll(kv, stored, "stored");
        const model = new Map<string, string>(stored.map((each) => [each, "stored"]));
        const run = vi.fn(async (tx: Transaction) => {
          for (const [written, puts, options] of program) {
            if (puts) tx.put(root, `in/${written}`, "own");
            else tx.delete(kv, written);
            if (puts) model.set(written, "own");
            else model.delete(written);
            const { from, to, limit, reverse } = options;
            const keys = [...model.keys()].filter((each) => each >= (from ?? "") && each < (to ?? "z")).sort();
            expect(await tx.count(kv, { from, to })).toBe(keys.length);
            const wanted = (reverse ? keys.reverse() : keys).slice(0, limit);
            expect(await tx.range(kv, options)).toMatchObject(wanted.map((key) => ({ key, value: model.get(key) })));
          }
        });
        await kv.transact(run);
        expect(run).toHaveBeenCalledOnce();
      }),
    );
    await fc.assert(property, { numRuns: 40 });
  }, 60_000);

  scenario("reads ranges at the revision of its other reads, also in an empty store", async (kv) => {
    for (const before of [0, 1]) {
      const seen = await kv.transact(async (tx) => {
        await tx.get(kv, "other");
        await kv.put(`in/${before}`, "");
        return [(await tx.range(kv)).length, await tx.count(kv)];
      });
      expect(seen).toEqual([before, before]);
    }
  });

  scenario("reads all pages in both directions", async (kv) => {
    await putAll(kv, ["a", "b", "c"], "x".repeat(200_000));
    const keysOf = async (tx: Transaction, reverse: boolean) => (await tx.range(kv, { reverse })).map(({ key }) => key);
    const seen = await kv.transact((tx) => Promise.all([keysOf(tx, false), keysOf(tx, true)]));
    expect(seen.join(" ")).toBe("a,b,c c,b,a");
  });

  for (const [name, taken] of Object.entries<(tx: Transaction, seats: Kv) => Promise<number>>({
    count: (tx, seats) => tx.count(seats),
    range: async (tx, seats) => (await tx.range(seats)).length,
  })) {
    scenario(`forty racing transactions take exactly the five free seats, by tx.${name}`, async (kv) => {
      const seats = kv.namespace("seats/");
      await putAll(seats, ["x", "y", "z"]);
      const book = (guest: number) =>
        kv.transact(async (tx) => {
          const isFree = (await taken(tx, seats)) < 8;
          if (isFree) tx.put(seats, `${guest}`, "");
          return isFree;
        });
      const booked = await Promise.all(Array.from({ length: 40 }, (_, guest) => book(guest)));
      expect([booked.filter(Boolean).length, await seats.count()]).toEqual([5, 8]);
    });
  }

  scenario("guards 10,000 keys, also read twice or with a put's condition, and refuses more", async (kv) => {
    const inner = kv.namespace("in/");
    const keys = Array.from({ length: TXN_COMPARED_KEYS_MAX }, (_, at) => `${at}`);
    for (let at = 0; at < keys.length; at += 1_000) await putAll(inner, keys.slice(at, at + 1_000));
    const meanwhile = [() => inner.put("9999", "the last key")];
    const run = vi.fn(async (tx: Transaction) => {
      await Promise.all([tx.range(inner), tx.range(inner, { prefix: "1" })]);
      tx.put(kv, "result", "", { ifAbsent: true });
      await meanwhile.shift()?.();
    });
    await kv.transact(run);
    await expect(kv.transact(run)).rejects.toBeInstanceOf(ConflictError);
    await kv.delete("result");
    meanwhile.push(() => inner.put("more", ""));
    await expect(kv.transact(run)).rejects.toMatchObject({ code: "TXN_TOO_LARGE", detail: { outcome: "not-sent" } });
    expect(run).toHaveBeenCalledTimes(5);
    expect(await kv.transact((tx) => tx.range(inner))).toHaveLength(keys.length + 1);
    await kv.transact(async (tx) => tx.put(kv, "result", `${await tx.count(inner)}`));
    expect((await kv.get("result"))?.value).toBe("10001");
  });

  scenario("writes nothing after a forgotten await, a failed read or wrong options", async (kv) => {
    for (const method of ["range", "count"] as const) {
      const programs: [string, (tx: Transaction) => unknown][] = [
        ["did not await a", (tx) => void tx[method](kv)],
        [`did not await tx.${method}()`, (tx) => [tx[method](kv), tx.get(kv, "a").then(() => tx.get(kv, "b"))][1]],
        ['has no option "revision"', (tx) => tx[method](kv, { revision: 1n } as never)],
        ["expects an object", (tx) => tx[method](kv, "in/" as never)],
        ["expects a Kv", (tx) => tx[method](IN as never)],
        [
          "no answer",
          (tx) => {
            vi.spyOn(kv.service, "ask").mockRejectedValueOnce(new Error("no answer"));
            return tx[method](kv).catch(() => 0);
          },
        ],
      ];
      for (const [message, program] of programs) {
        const run = (tx: Transaction): unknown => {
          const result = program(tx);
          tx.put(kv, "result", "");
          return result;
        };
        await expect(kv.transact(run)).rejects.toThrow(message);
      }
      await expect((await kv.transact((tx) => tx))[method](kv)).rejects.toThrow("has ended");
    }
    expect(await kv.count()).toBe(0);
  });

  scenario("does not rewrite a value of a range whose fields the schema hides", async (kv) => {
    const validate = (value: unknown) => ({ value: { a: (value as { a: number }).a } });
    const narrow = kv.withCodec(json({ "~standard": { validate } }));
    await kv.put("key", '{"a":1,"b":2}');
    const rewrite = async (tx: Transaction): Promise<void> => {
      for (const { key, value } of await tx.range(narrow)) tx.put(narrow, key, value);
    };
    await expect(kv.transact(rewrite)).rejects.toMatchObject({ code: "DECODE_FAILED" });
  });
});

scenario("compare().count compares the number of keys in a range of the namespace", async (kv) => {
  await putAll(kv, ["in/a", "in/b", "other"]);
  const holds = async (relation: "=" | "!=" | "<" | ">", count: number) =>
    (
      await kv
        .namespace("in/")
        .txn()
        .if(compare({ prefix: "" }).count(relation, count))
        .commit()
    ).succeeded;
  expect(await Promise.all([holds("=", 2), holds("<", 3), holds(">", 1), holds("!=", 0)])).not.toContain(false);
  expect(await Promise.all([holds("=", 3), holds("<", 2), holds(">", 2), holds("!=", 2)])).not.toContain(true);
  for (const wrong of [-1, 1.5, Number.POSITIVE_INFINITY, "2", undefined])
    await expect(holds("=", wrong as number)).rejects.toThrow("non-negative integer");
});
