/** Natural mistakes with transactions and values get a warning or an error, and correct programs get neither. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import * as options from "../../../../client/base/options.ts";
import { compare, json, type Kv, type Operation, op } from "../../../../client/index.ts";
import { awaitResult } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

const warnings: string[] = [];
beforeEach(() => {
  warnings.length = 0;
  // The real function warns once per process, which would let one case hide the next.
  vi.spyOn(options, "warnOnce").mockImplementation((call, text) => void warnings.push(`${call}() ${text}`));
  vi.spyOn(process, "emitWarning").mockImplementation((text) => void warnings.push(String(text)));
});
afterEach(() => vi.restoreAllMocks());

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
])("a commit warns of a discarded %s() %s", (method, _, discard, send) =>
  play(async (kv) => {
    const txn = kv.txn();
    discard(txn);
    await send(txn, kv);
    expect(warnings).toEqual([expect.stringContaining(`${method}() returns a new transaction`)]);
  }),
);

test("transactions that are derived from a common one stay independent, without a warning", () =>
  play(async (kv) => {
    const common = kv.txn().if(compare("closed").missing());
    const [first, second] = [common.do(PUT), common.do(op.put("b", "2"))];
    for (const txn of [first, first, second]) expect((await txn.commit()).results).toHaveLength(1);
    await common.commit();
    expect(warnings).toEqual([]);
  }));

test("a nested deletion without bounds is refused if it would leave its namespace", () =>
  play(async (kv) => {
    const cart = kv.namespace("cart/");
    await Promise.all(["cart/1", "users/1"].map((key) => kv.put(key, "x")));
    for (const bounds of [{}, { prefix: "" }, { prefix: undefined }, { from: "" }, { prefix: new Uint8Array(0) }]) {
      const all = op.deleteRange(bounds);
      for (const inner of [cart.txn().do(all), cart.txn().else(all), cart.txn().do(kv.txn().do(all))]) {
        for (const outer of [kv, kv.namespace("users/"), kv.namespace("cart")])
          await expect(commit(outer, inner)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
      }
    }
    expect(await kv.count()).toBe(2);
  }));

test("a nested deletion works if it stays in its namespace, or names its keys", () =>
  play(async (kv) => {
    const cart = kv.namespace("cart/");
    await kv.put("users/1", "x");
    for (const [outer, inner, prefix] of [
      [cart, cart, ""],
      [cart, kv, ""],
      [kv, cart, "cart/"],
    ] as const) {
      await cart.put("1", "x");
      await commit(outer, inner.txn().do(op.deleteRange({ prefix })));
      expect((await kv.page()).entries).toMatchObject([{ key: "users/1" }]);
    }
  }));

test("a transaction refuses what is no operation or condition, and advises spreading an array", () =>
  play(async (kv) => {
    for (const wrong of [[PUT], undefined, null, false, "a", { type: "set" }]) {
      const error = {
        code: "INVALID_ARGUMENT",
        message: expect.stringMatching(Array.isArray(wrong) ? "spread" : "create one"),
      };
      for (const txn of [kv.txn().do(wrong as never), kv.txn().if(wrong as never)])
        await expect(txn.commit()).rejects.toMatchObject(error);
    }
  }));

test("keys.map(op.get) and options that && has switched off cause no warning", () =>
  play(async (kv) => {
    expect(["a", "b"].map(op.get as (key: string) => unknown)).toEqual([op.get("a"), op.get("b")]);
    for (const off of [false, 0, ""]) await kv.put("a", "1", off as never);
    expect(warnings).toEqual([]);
  }));

test("writing a promise warns, also as a field or an element, and with the program's own codec", () =>
  play(async (kv) => {
    const promise = Promise.resolve(1);
    for (const codec of [json(), { ...json() }]) {
      for (const value of [promise, { town: promise }, [promise]]) {
        await kv.withCodec(codec).put("a", value);
        expect(warnings.splice(0)).toEqual([expect.stringContaining("await the value")]);
      }
      for (const value of [{}, { town: {} }, null, "{}"]) await kv.withCodec(codec).put("a", value);
      expect(warnings).toEqual([]);
    }
  }));
