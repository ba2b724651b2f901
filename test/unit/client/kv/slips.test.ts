/** Natural mistakes with transactions and values are refused, and correct programs are not. */
import { expect, test } from "vitest";
import { deadlineOf } from "../../../../client/base/arguments.ts";
import { compare, json, type Kv, newIdentity, type Operation, op } from "../../../../client/index.ts";
import { awaitResult } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

async function play(program: (kv: Kv) => Promise<unknown>): Promise<void> {
  const { clock, kv } = await connectedToService();
  await awaitResult(clock, program(kv), 1_000);
}

const PUT = op.put("a", "1");
const FREE = compare("a").missing();
const commit = (kv: Kv, operation: Operation<string>) => kv.txn().do(operation).commit();
type Builder = ReturnType<Kv["txn"]>;

test.each<[string, string, (txn: Builder) => unknown, (txn: Builder, kv: Kv) => Promise<unknown>]>([
  ["do", "alone", (txn) => txn.do(PUT), (txn) => txn.commit()],
  ["else", "alone", (txn) => txn.else(PUT), (txn) => txn.commit()],
  ["if", "in a chain", (txn) => txn.if(FREE).do(PUT), (txn) => txn.commit()],
  ["if", "before do()", (txn) => txn.if(FREE), (txn) => txn.do(PUT).commit()],
  ["do", "in a nested transaction", (txn) => txn.do(PUT), (txn, kv) => commit(kv, txn)],
])("a commit is refused after a discarded %s() %s", (method, _, discard, send) =>
  play(async (kv) => {
    const txn = kv.txn();
    discard(txn);
    for (let time = 0; time < 2; time++) await expect(send(txn, kv)).rejects.toThrow(`${method}() returns a new`);
    expect(await kv.count()).toBe(0);
  }),
);

test("transactions that are derived from a common one stay independent", () =>
  play(async (kv) => {
    const common = kv.txn().if(compare("closed").missing());
    const [first, second] = [common.do(PUT), common.if(FREE).else(op.put("b", "2"))];
    for (const txn of [first, first, second]) expect((await txn.commit()).results).toHaveLength(1);
    expect(await common.commit()).toMatchObject({ succeeded: true });
  }));

test("a nested transaction is refused if it has another namespace or codec than the outer one", () =>
  play(async (kv) => {
    const [cart, all] = [kv.namespace("cart/"), op.deleteRange({ prefix: "" })];
    await Promise.all(["cart/1", "users/1"].map((key) => kv.put(key, "x")));
    for (const outer of [kv, kv.namespace("users/"), kv.namespace("cart"), cart.withCodec(json<string>())]) {
      for (const inner of [cart.txn().do(PUT), cart.txn().else(all), outer.txn().do(cart.txn().do(all))])
        await expect(commit(outer, inner)).rejects.toThrow("another namespace or codec");
    }
    expect(await kv.count()).toBe(2);
    await commit(cart, kv.namespace("cart/").txn().do(all));
    expect((await kv.page()).entries).toMatchObject([{ key: "users/1" }]);
  }));

test("a transaction refuses what is no operation or condition, and advises spreading an array", () =>
  play(async (kv) => {
    for (const wrong of [[PUT], undefined, null, false, "a", { type: "set" }]) {
      const error = {
        code: "INVALID_ARGUMENT",
        message: expect.stringMatching(Array.isArray(wrong) ? "spread" : "such as"),
      };
      for (const method of ["do", "if"] as const)
        expect(() => kv.txn()[method](wrong as never)).toThrow(expect.objectContaining(error));
    }
  }));

test("keys.map(op.get) and options that && has switched off are accepted", () =>
  play(async (kv) => {
    expect(["a", "b"].map(op.get as (key: string) => unknown)).toEqual([op.get("a"), op.get("b")]);
    for (const off of [false, 0, ""]) await kv.put("a", "1", off as never);
    expect(await kv.get("a")).toMatchObject({ version: 3n });
  }));

test("writing a promise is refused, also with the program's own codec", () =>
  play(async (kv) => {
    for (const codec of [json(), { name: "own", encode: () => Uint8Array.of(1), decode: () => 1 }])
      await expect(kv.withCodec<unknown>(codec).put("a", Promise.resolve(1))).rejects.toThrow("await it first");
    expect(await kv.count()).toBe(0);
  }));

test("a lock keeps its timeoutMs, and leaves the queue", () =>
  play(async (kv) => {
    const held = await kv.lock("job", { timeoutMs: 500 });
    await expect(kv.lock("job", { timeoutMs: 100 })).rejects.toMatchObject({ code: "TIMEOUT" });
    await held.release();
    expect(await kv.lock("job", { timeoutMs: 300 })).toMatchObject({ signal: { aborted: false } });
  }));

test("an operation keeps the key and the value that it was given, although the program reuses them", () =>
  play(async (kv) => {
    const [key, value] = [Uint8Array.of(0), { inner: [0] }];
    const operations = [1, 2].map((n) => {
      [key[0], value.inner[0]] = [96 + n, n];
      return op.put(key, value);
    });
    await kv
      .withCodec(json())
      .txn()
      .do(...operations)
      .commit();
    expect(await kv.getMany(["a", "b"])).toMatchObject([{ value: '{"inner":[1]}' }, { value: '{"inner":[2]}' }]);
  }));

test("a watch reports what was written between its call and its loop", () =>
  play(async (kv) => {
    await kv.put("before", "1");
    const [changes, revisions] = [kv.watch(), kv.watchRevisions()];
    await kv.get("before");
    await kv.put("between", "1");
    expect((await changes.next()).value).toMatchObject({ key: "between" });
    expect((await revisions.next()).value).toMatchObject({ changes: [{ key: "between" }] });
    await Promise.all([changes.return(), revisions.return()]);
  }));

test("watchRevisions delivers the revision before an invalid value", () =>
  play(async (kv) => {
    for (const value of ["1", "2", "{"]) await kv.put("key", value);
    const revisions = kv.withCodec(json()).watchRevisions({ fromRevision: 1n });
    for (const revision of [1n, 2n]) expect((await revisions.next()).value).toMatchObject({ revision });
    await expect(revisions.next()).rejects.toMatchObject({ code: "DECODE_FAILED" });
  }));

test("a commit says that it was executed if the codec rejects one of its results", () =>
  play(async (kv) => {
    await kv.put("a", "not JSON");
    const commit = kv.withCodec(json()).txn().do(op.put("b", 1), op.get("a")).commit();
    await expect(commit).rejects.toMatchObject({ code: "DECODE_FAILED", detail: { outcome: "executed", key: "a" } });
    expect(await kv.count()).toBe(2);
  }));

test("an undefined bound gives no receipt of all keys, and 0 is no expiry or deadline that never comes", async () => {
  const { kv } = await connectedToService();
  for (const options of [{ prefix: undefined }, { ranges: ["a", { from: undefined }] }])
    await expect(kv.receipt(options as never)).rejects.toThrow("got an undefined");
  const identity = newIdentity();
  await expect(kv.addClient({ identity, name: "a/b", read: ["a"], expiresMs: 0 })).rejects.toThrow("omit it");
  expect(deadlineOf(0)).toBe(1);
});
