/** Transactions in the SDK: results and their types, conditions, nesting, validation and unknown outcomes. */

import { describe, expect, expectTypeOf, test } from "vitest";
import { json } from "../../../../client/base/codecs.ts";
import { UnknownOutcomeError } from "../../../../client/base/errors.ts";
import type { Deleted, DeletedRange, Entry, KeyEntry, Page, Written } from "../../../../client/base/kv-types.ts";
import type { Condition, Counted, Operation, TxnResult } from "../../../../client/commands/txn-types.ts";
import { compare, op } from "../../../../client/kv/operations.ts";
import { TXN_DEPTH_MAX, TXN_LIST_MAX } from "../../../../protocol/base/limits.ts";
import { behaviours } from "../fake-replicas.ts";
import { awaitResult, connectedToStore, errorOf } from "../fixture.ts";

describe("an SDK transaction", () => {
  test("returns one result per operation, typed by that operation", async () => {
    const { clock, kv } = await connectedToStore();
    await awaitResult(clock, Promise.all([kv.put("a", "1"), kv.put("b", "2")]));
    const txn = kv
      .txn()
      .if(compare("a").value("=", "1"))
      .do(op.put("c", "3"), op.get("c"), op.delete("a"), op.get("a"))
      .do(op.page({ from: "b" }), op.page({ keysOnly: true, limit: 1 }), op.count({ prefix: "b" }))
      .do(op.deleteRange({ prefix: "b" }), op.get("b", { revision: 2n }))
      .else(op.get("a"));
    const result = await awaitResult(clock, txn.commit());
    type Results = [
      Written,
      Entry<string> | null,
      Deleted,
      Entry<string> | null,
      Page<Entry<string>>,
      Page<KeyEntry>,
      Counted,
      DeletedRange,
      Entry<string> | null,
    ];
    if (!result.succeeded) {
      expectTypeOf(result.results).toEqualTypeOf<[Entry<string> | null]>();
      throw new Error("the condition holds");
    }
    expectTypeOf(result.results).toEqualTypeOf<Results>();
    expect(result.revision).toBe(3n);
    expect(result.results).toMatchObject([
      { revision: 3n, createRevision: 3n, version: 1n },
      { key: "c", value: "3", modRevision: 3n },
      { deleted: true },
      null,
      { entries: [{ key: "b" }, { key: "c" }], continuation: null },
      { entries: [{ key: "b" }], continuation: expect.any(String) },
      { count: 1, more: false },
      { deleted: 1 },
      { key: "b", value: "2" },
    ]);
    const { entries } = await awaitResult(clock, kv.page());
    expect(entries.map(({ key }) => key)).toEqual(["c"]);
  });

  test("returns the results of the else branch if a condition fails", async () => {
    const { clock, kv } = await connectedToStore();
    await awaitResult(clock, kv.put("seat", "Ada"));
    const taken = await awaitResult(
      clock,
      kv.txn().if(compare("seat").missing()).do(op.put("seat", "Bob")).else(op.get("seat")).commit(),
    );
    expectTypeOf(taken).toEqualTypeOf<
      | { readonly succeeded: true; readonly revision: bigint; readonly results: [Written] }
      | { readonly succeeded: false; readonly revision: bigint; readonly results: [Entry<string> | null] }
    >();
    expect(taken).toMatchObject({ succeeded: false, revision: 1n, results: [{ value: "Ada" }] });
  });

  test("returns typed results for a nested transaction", async () => {
    const { clock, kv } = await connectedToStore();
    // The inner condition looks at the state before the outer put.
    const inner = kv.txn().if(compare("a").missing()).do(op.put("b", "1")).else(op.get("a"));
    const result = await awaitResult(clock, kv.txn().do(op.put("a", "1"), inner).commit());
    if (!result.succeeded) throw new Error("there is no condition");
    expectTypeOf(result.results[1]).toEqualTypeOf<TxnResult<string, typeof inner.success, typeof inner.failure>>();
    expect(result).toMatchObject({
      revision: 1n,
      results: [{ revision: 1n }, { succeeded: true, results: [{ revision: 1n }] }],
    });
  });

  test("is sent as a quorum read, without consensus, if it has no writes", async () => {
    const { clock, cluster, kv } = await connectedToStore();
    await awaitResult(clock, kv.put("a", "1"));
    const ordered = cluster.executed.length;
    const read = await awaitResult(clock, kv.txn().do(op.get("a"), op.count({})).commit());
    expect(read.results).toMatchObject([{ value: "1" }, { count: 1 }]);
    expect(cluster.executed).toHaveLength(ordered);
  });
});

test("a read-only transaction goes to all replicas even if the client defaults to single-replica (local) reads", async () => {
  const { clock, cluster, kv } = await connectedToStore({ consistency: "local" });
  await awaitResult(clock, kv.txn().do(op.get("a")).commit());
  expect(cluster.replicas.filter(({ received }) => received.length > 0)).toHaveLength(4);
});

test("transaction conditions compare values, revisions, versions and leases, of keys and of ranges", async () => {
  const { clock, kv } = await connectedToStore();
  const lease = await awaitResult(clock, kv.lease(60));
  await awaitResult(clock, kv.put("a", "m"));
  await awaitResult(clock, kv.put("a", "n", { lease }));
  await awaitResult(clock, kv.put("b", "m"));
  const holds = async (...conditions: Condition<string>[]) =>
    (
      await awaitResult(
        clock,
        kv
          .txn()
          .if(...conditions)
          .commit(),
      )
    ).succeeded;
  const [a, absent, all, none] = [compare("a"), compare("x"), compare({ from: "a" }), compare({ prefix: "x" })];
  const right = [
    ...[a.value("=", "n"), a.value("!=", "m"), a.value(">", "m"), a.value("<", "o")],
    ...[
      a.createRevision("=", 1n),
      a.modRevision("=", 2n),
      a.version("=", 2n),
      a.lease("=", lease),
      a.lease("=", lease.id),
    ],
    ...[a.exists(), absent.missing(), absent.modRevision("=", 0n), absent.lease("=", null)],
    ...[all.exists(), all.modRevision("<", 4n), none.missing(), compare("b").lease("=", null)],
  ];
  for (const condition of right) expect([condition, await holds(condition)]).toEqual([condition, true]);
  const wrong = [
    ...[a.value("=", "m"), a.value("<", "n"), a.version(">", 2n), a.lease("!=", lease), a.missing(), absent.exists()],
    ...[absent.value("!=", "m"), all.value("=", "n"), all.missing(), none.exists(), none.value("=", "")],
  ];
  for (const condition of wrong) expect([condition, await holds(condition)]).toEqual([condition, false]);
  expect(await holds(a.exists(), absent.exists())).toBe(false);
  expect(await holds()).toBe(true);
});

test("the TypeScript types of a transaction's values and conditions follow the SDK's value codec", async () => {
  const { clock, kv } = await connectedToStore();
  const colors = kv.withCodec(json<"red" | "blue">());
  const users = kv.withCodec(json<{ name: string; tags: string[] }>());
  await awaitResult(clock, colors.txn().do(op.put("color", "red")).commit());
  await awaitResult(
    clock,
    users
      .txn()
      .do(op.put("u", { name: "Ada", tags: ["x"] }))
      .commit(),
  );
  const isRed = colors.txn().if(compare("color").value("=", "red"));
  expect((await awaitResult(clock, isRed.commit())).succeeded).toBe(true);
  // @ts-expect-error: green is no color
  colors.txn().do(op.put("color", "green"));
  // @ts-expect-error: a number is no color
  colors.txn().if(compare("color").value("=", 1));
  // @ts-expect-error: a user has a name
  users.txn().do(op.put("u", { tags: [] }));
  // @ts-expect-error: a transaction with values of another type
  users.txn().do(colors.txn().do(op.put("color", "red")));
});

test("each call of the SDK's transaction builder returns a new transaction, so a partly built one can be reused", async () => {
  const { clock, kv } = await connectedToStore();
  const free = kv.txn().if(compare("a").missing());
  const first = free.do(op.put("a", "1"));
  const second = free.do(op.put("a", "2"));
  expect((await awaitResult(clock, first.commit())).succeeded).toBe(true);
  expect((await awaitResult(clock, second.commit())).succeeded).toBe(false);
  expect(await awaitResult(clock, kv.get("a"))).toMatchObject({ value: "1" });
});

test("a transaction in a namespace applies the prefix to all conditions and operations", async () => {
  const { clock, kv } = await connectedToStore();
  const app = kv.namespace("app/");
  await awaitResult(clock, kv.put("a", "outside"));
  const txn = app
    .txn()
    .if(compare("a").missing(), compare({}).missing())
    .do(op.put("a", "1"), op.get("a"), op.page({}));
  expect(await awaitResult(clock, txn.commit())).toMatchObject({
    succeeded: true,
    results: [{}, { key: "a", value: "1" }, { entries: [{ key: "a", value: "1" }] }],
  });
  expect(await awaitResult(clock, kv.get("app/a"))).toMatchObject({ value: "1" });
});

describe("a rejected SDK transaction", () => {
  test("fails before anything is sent if it has invalid arguments, too many operations or too deep nesting", async () => {
    const { clock, kv, store } = await connectedToStore();
    const many = Array.from({ length: TXN_LIST_MAX }, (_, index) => op.put(`${index}`, ""));
    const [one, two] = [kv.txn().do(op.get("a")), kv.txn().do(kv.txn().do(op.get("a")))];
    const deepest = kv.txn().do(kv.txn().do(two));
    const nested = (depth: number): typeof two =>
      depth === 2 ? two : (kv.txn().do(nested(depth - 1)) as unknown as typeof two);
    const deep = (around: (inner: Operation<string>) => Operation<string>) =>
      kv.txn().do(Array.from({ length: 20_000 }).reduce<Operation<string>>(around, op.get("a")));
    const wrong = [
      [() => kv.txn().do(op.put("", "1")), "KEY_EMPTY"],
      [() => kv.txn().do(op.put("a", 1 as unknown as string)), "INVALID_ARGUMENT"],
      [() => kv.txn().do(op.put("a", "", { lease: "7" })), "INVALID_ARGUMENT"],
      [() => kv.txn().do(op.page({ limit: -1 })), "INVALID_ARGUMENT"],
      [() => kv.txn().if(compare("a").version("=", 1 as unknown as bigint)), "INVALID_ARGUMENT"],
      [() => kv.txn().if(compare("a").version("==" as "=", 1n)), "INVALID_ARGUMENT"],
      [() => kv.txn().do(...many, ...many), "TXN_TOO_LARGE"],
      [() => kv.txn().do(...Array.from({ length: 10 }, () => kv.txn().do(...many))), "TXN_TOO_LARGE"],
      [() => nested(TXN_DEPTH_MAX + 1), "TXN_TOO_LARGE"],
      [() => deep((inner) => kv.txn().do(inner)), "TXN_TOO_LARGE"],
      [() => deep((inner) => kv.txn().do(inner, inner)), "TXN_TOO_LARGE"],
      [() => deep((inner) => ({ type: "txn", conditions: [], success: [inner], failure: [] })), "TXN_TOO_LARGE"],
    ] as const;
    for (const [txn, code] of wrong)
      expect(await errorOf(clock, (async () => txn().commit())())).toMatchObject({ code });
    expect(store.seen).toHaveLength(0);
    expect(await awaitResult(clock, deepest.commit())).toMatchObject({ succeeded: true });
    expect(await awaitResult(clock, one.do(...many.slice(1)).commit())).toMatchObject({ succeeded: true });
  });

  test("changes nothing if it writes a key twice or uses an unknown lease", async () => {
    const { clock, kv } = await connectedToStore();
    const twice = kv.txn().do(op.put("b", "1"), op.put("a", "1"), op.put("a", "2"));
    expect(await errorOf(clock, twice.commit())).toMatchObject({ code: "DUPLICATE_KEY" });
    const unleased = kv.txn().do(op.put("b", "1"), op.put("a", "1", { lease: "0000000000000001" }));
    expect(await errorOf(clock, unleased.commit())).toMatchObject({ code: "LEASE_NOT_FOUND" });
    expect(await awaitResult(clock, kv.page())).toMatchObject({ revision: 0n, entries: [] });
  });

  test("is retried a limited number of times if its results did not fit in the reply", async () => {
    const { clock, kv, store } = await connectedToStore();
    let left = 20;
    store.crowdedOut = ({ type }) => type === "txn" && left-- > 0;
    const txn = kv.txn().do(op.put("a", "1"), op.get("a"));
    expect(await awaitResult(clock, txn.commit())).toMatchObject({ succeeded: true, revision: 1n });
    left = Number.POSITIVE_INFINITY;
    expect(await errorOf(clock, txn.commit())).toMatchObject({ code: "BUSY" });
    expect(await awaitResult(clock, kv.get("a"))).toMatchObject({ version: 1n });
  });
});

test("after a transaction times out, kv.outcome returns the result of the whole transaction", async () => {
  const { clock, cluster, kv } = await connectedToStore();
  for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
  const txn = kv.txn().do(op.put("a", "1"), op.put("b", "1"));
  const error = await errorOf(clock, txn.commit({ timeoutMs: 500 }), 1_000);
  if (!(error instanceof UnknownOutcomeError)) throw error;
  for (const replica of cluster.replicas) replica.behaviour = null;
  const outcome = await awaitResult(clock, kv.outcome(error.requestId), 5_000);
  expect(outcome).toMatchObject({ type: "replied", result: { type: "txn", succeeded: true, revision: 1 } });
});
