/**
 * With `checkRoundTrip`, the default of `json`, a write stores only what its codec reads back, and what a further round
 * trip leaves unchanged.
 */
import { runInNewContext } from "node:vm";
import { describe, expect, test, vi } from "vitest";
import { z } from "zod";
import { type Codec, json, type StandardSchema, storedBytes, utf8 } from "../../../../client/base/codecs.ts";
import { compare, op } from "../../../../client/kv/operations.ts";
import { awaitResult, connectedToStore, errorOf } from "../fixture.ts";

const stored = (codec: Codec<unknown>, value: unknown): string => utf8.decode(storedBytes(codec, value));
const own = (encode: (value: never) => string, decode: (text: string) => unknown): Codec<unknown> => ({
  name: "own",
  checkRoundTrip: true,
  encode: (value) => utf8.encode(encode(value as never)),
  decode: (raw) => decode(utf8.decode(raw)),
});
const strict = <T>(schema: StandardSchema<T>): Codec<T> => json(schema);
const numbers = (transform: (value: number) => number): Codec<number> => strict(z.number().transform(transform));
const CENTS = numbers((euros) => euros * 100);
const ADDRESS: Codec<string> = { ...utf8, checkRoundTrip: true, decode: (raw) => z.ipv4().parse(utf8.decode(raw)) };
const cyclic: unknown[] = [];
cyclic.push(cyclic);

describe("the bytes that a write with checkRoundTrip stores", () => {
  test.each<[string, Codec<unknown>, unknown, string]>([
    ["a Date that the schema cannot read", strict(z.object({ at: z.date() })), { at: new Date(0) }, "read back"],
    ["a Map that the schema cannot read", strict(z.map(z.string(), z.number())), new Map([["a", 1]]), "type Map"],
    ["a transform to another type", strict(z.string().transform((text) => text.length)), "abc", "read back"],
    ["a value that its own decode rejects", ADDRESS, "elm", "read back"],
    ["a transform that would run twice", CENTS, 2, "each round trip"],
    ["a transform that settles only later", numbers((value) => Math.min(value * 100, 10_000)), 2, "each round trip"],
    [
      "a value that reads as the schema's fallback",
      strict(z.date().catch(new Date(0))),
      new Date(5),
      "each round trip",
    ],
    ["a decode that encode does not reverse", own(String, (text) => Number(text) * 100), 2, "each round trip"],
    ["an asynchronous decode", own(String, () => Promise.reject(new Error("no key"))), "a", "synchronous"],
    ["a field that the schema strips", strict(z.array(z.object({}))), [{ emial: "a" }], 'drop the field "0.emial"'],
    ["a cycle", json(), cyclic, "circular"],
    ["text instead of bytes", { ...utf8, encode: (text) => text as never }, "a", "Uint8Array"],
  ])("are refused for %s", (_, codec, value, cause) => {
    const error = { code: "INVALID_ARGUMENT", message: expect.stringContaining(cause) };
    expect(() => stored(codec, value)).toThrow(expect.objectContaining(error));
  });

  test.each<[string, Codec<unknown>, unknown, string]>([
    ["plain JSON", json(), { b: [1, null], a: new Date(0) }, '{"b":[1,null],"a":"1970-01-01T00:00:00.000Z"}'],
    ["defaults", strict(z.object({ a: z.number().default(1) })), { b: undefined }, '{"a":1}'],
    ["a coerced Date", strict(z.coerce.date()), new Date(0), '"1970-01-01T00:00:00.000Z"'],
    ["a normalizing transform", strict(z.string().trim().toLowerCase()), " Ada ", '"ada"'],
    ["a transform that undoes itself", numbers((value) => -value), 2, "-2"],
    ["a codec that rounds", own((value: number) => value.toFixed(1), Number), 1.26, "1.3"],
    [
      "a codec for a Set",
      own(
        (set: Set<string>) => [...set].join(),
        (text) => new Set(text.split(",")),
      ),
      new Set("ab"),
      "a,b",
    ],
  ])("stay the same for %s, also after a round trip", (_, codec, value, text) => {
    expect(stored(codec, value)).toBe(text);
    expect(stored(codec, codec.decode(utf8.encode(text)))).toBe(text);
  });

  test("may differ for equal values, as with encryption", () => {
    let nonce = 0;
    const codec = own(
      (text: string) => `${nonce++} ${text.trim()}`,
      (text) => ({ trim: () => text.slice(2), text: text.slice(2) }),
    );
    expect(stored(codec, " a ")).toBe("0 a");
  });

  test("are not changed by a codec that decodes in place", () => {
    const flipped = (raw: Uint8Array): Uint8Array => raw.reverse();
    const codec: Codec<string> = {
      name: "own",
      checkRoundTrip: true,
      encode: (text) => flipped(utf8.encode(text)),
      decode: (raw) => utf8.decode(flipped(raw)),
    };
    expect(stored(codec, "ab")).toBe("ba");
  });
});

test("every way to write refuses a value that the codec cannot read, but a condition may compare with it", async () => {
  const { clock, kv } = await connectedToStore();
  const names = kv.withCodec(ADDRESS);
  for (const write of [
    () => names.put("k", "elm"),
    () => names.put("k", "elm", { ttl: 60 }),
    () => names.cas("k", { expect: "absent", value: "elm" }),
    () => names.update("k", () => "elm"),
    () => names.txn().do(op.put("k", "elm")).commit(),
    () => names.elect("k", "elm"),
  ]) {
    expect(await errorOf(clock, (async () => await write())())).toMatchObject({ code: "INVALID_ARGUMENT" });
  }
  expect(await awaitResult(clock, kv.count())).toBe(0);
  await awaitResult(clock, kv.put("k", "elm"));
  const repair = names.txn().if(compare("k").value("=", "elm")).do(op.put("k", "10.0.0.1"));
  expect(await awaitResult(clock, repair.commit())).toMatchObject({ succeeded: true });
});

test("a stored value reads through the schema's transform, and update() does not transform it again", async () => {
  const { clock, kv } = await connectedToStore();
  await awaitResult(clock, kv.put("price", "2"));
  const prices = kv.withCodec(CENTS);
  const update = prices.update("price", (cents) => cents ?? 0);
  expect(await errorOf(clock, update)).toMatchObject({ code: "INVALID_ARGUMENT" });
  expect(await awaitResult(clock, prices.get("price"))).toMatchObject({ value: 200 });
});

test("a value that is nested 3,000 levels deep passes the check of a custom codec", () => {
  const codec = { ...json(), name: "own", checkRoundTrip: true };
  const deep = Array.from({ length: 3_000 }).reduce((next) => ({ next }), null);
  expect(storedBytes(codec, deep)).toEqual(new Uint8Array(codec.encode(deep)));
});

test("by default, a write encodes once and does not decode", () => {
  const codec = { name: "own", encode: vi.fn(utf8.encode), decode: vi.fn() };
  expect(stored(codec, "a")).toBe("a");
  expect([codec.encode.mock.calls.length, codec.decode.mock.calls.length]).toEqual([1, 0]);
  expect(stored({ ...codec, encode: () => [97] as never }, "a")).toBe("a");
});

test("without checkRoundTrip, a schema's transform is stored although reading repeats it", () => {
  const schema = z.number().transform((euros) => euros * 100);
  expect(stored(json(schema, { checkRoundTrip: false }), 2)).toBe("200");
});

class Private {
  readonly #value = 1;
  get value(): number {
    return this.#value;
  }
}

test.each<[unknown, string]>([
  [{ stock: new Map([["lamp", 3]]) }, 'the field "stock" of the value is a value of type Map'],
  [{ a: [{ b: Number.NaN }] }, 'the field "a.0.b" of the value is NaN'],
  [Number.POSITIVE_INFINITY, "the value is Infinity"],
  [[1, undefined], 'the field "1" of the value is undefined'],
  [undefined, "the value is undefined"],
  [{ town: Promise.resolve(1) }, "await it first"],
  [{ total: () => 1 }, "type function"],
  [{ tags: new Set("a") }, "type Set"],
  [{ hash: Uint8Array.of(1) }, "type Uint8Array"],
  [{ cause: Object.assign(new Error("a"), { code: 1 }) }, "type Error"],
  [{ at: new Date(Number.NaN) }, "an invalid Date"],
  [{ toJSON: () => ({ inner: new Map() }) }, 'the field "inner"'],
  [new Private(), "an object without public fields"],
])("json refuses %o, which it would not store as it is", (value, text) => {
  expect(() => stored(json(), value)).toThrow(expect.objectContaining({ code: "INVALID_ARGUMENT" }));
  expect(() => stored(json(), value)).toThrow(text);
});

test("json stores undefined fields, empty objects, instances and objects with a JSON form as usual", () => {
  const point = new (class {
    x = 1;
  })();
  const value = {
    a: undefined,
    b: {},
    c: Object.create(null),
    d: point,
    e: new URL("http://a/"),
    f: runInNewContext("({})"),
  };
  expect(stored(json(), value)).toBe('{"b":{},"c":{},"d":{"x":1},"e":"http://a/","f":{}}');
});

test("a mismatch with the schema names the field", () => {
  const codec = json(z.object({ user: z.object({ age: z.number() }) }));
  expect(() => stored(codec, { user: { age: "7" } })).toThrow('the field "user.age" of the value does not match');
});
