/** `json` reads every number of valid JSON, and a rewrite keeps the digits of those that it does not change. */
import { expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { type Codec, forRewriting, json, utf8 } from "../../../../client/base/codecs.ts";
import { awaitResult } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

const read = <T>(text: string, codec: Codec<T> = json()): T => codec.decode(utf8.encode(text));

function rewritten<T>(text: string, change: (value: T) => unknown, codec: Codec<T> = json()): string {
  const once = forRewriting(codec);
  return utf8.decode(once.encode(change(read(text, once)) as T));
}

test.each([2n ** 53n + 1n, 2n ** 63n, -12345678901234567891n, 10n ** 400n])("%i is read and written as it is", (id) => {
  const text = `{"a":"\\"","id":${id}}`;
  expect(read(text)).toEqual({ a: '"', id });
  expect(utf8.decode(json().encode(read(text)))).toBe(text);
});

test("a program reads its own large numbers as numbers, and digits in text as text", () => {
  const value = { text: '\\" 12345678901234567891', numbers: [2 ** 63, 1e20, 1e300, 0.1 + 0.2, 2 ** 53 - 1] };
  expect(read(JSON.stringify(value))).toEqual(value);
});

test("a schema gets a large integer exactly, or as a number if it wants one and that prints the same", () => {
  expect(read("1799458800123456800", json(z.coerce.bigint()))).toBe(1799458800123456800n);
  expect(read("1799458800123456800", json(z.number()))).toBe(1799458800123456800);
  expect(() => read("1799458800123456789", json(z.number()))).toThrow("does not match the schema");
  const address = json(z.object({ address: z.string() }));
  expect(read('{"address":"a","ns":1799458800123456789}', address)).toEqual({ address: "a" });
});

test("a schema with a fallback reads, writes and keeps a large number that JavaScript has written", () => {
  const value = { ns: 1799458800123456800, count: 1 };
  const text = JSON.stringify(value);
  const count = z.number();
  for (const schema of [
    z.object({ ns: z.number().catch(0), count }),
    z.object({ ns: z.number(), count }).catch({ ns: 0, count: 0 }),
    z.object({ ns: z.preprocess((ns) => (typeof ns === "number" ? ns : 0), z.number()), count }),
  ]) {
    const codec = json<typeof value>(schema);
    expect(read(text, codec)).toEqual(value);
    expect(utf8.decode(codec.encode(value))).toBe(text);
    expect(rewritten(text, (old) => ({ ...old, count: 2 }), codec)).toBe('{"ns":1799458800123456800,"count":2}');
  }
});

test.each<[string, z.ZodType, unknown]>([
  ["a bigint with a fallback", z.bigint().catch(0n), -1799458800123456800n],
  ["a bigint that becomes text", z.coerce.bigint().transform(String), "-1799458800123456800"],
  ["a bigint that is converted", z.coerce.bigint().transform((id) => id % 1000n), -800n],
  [
    "a converted bigint with a fallback",
    z
      .bigint()
      .catch(0n)
      .transform((id) => id % 1000n),
    -800n,
  ],
  ["any value", z.unknown(), -1799458800123456800],
  ["a number that is converted", z.number().transform(Math.sign).catch(0), -1],
])("a schema for %s gets a large integer in the form that it wants", (_, schema, expected) => {
  expect(read("-1799458800123456800", json(schema))).toBe(expected);
});

const [NS, ID] = [1799458800123456800, 1799458800123457000n];
const hexOf = (id: bigint): string => id.toString(16);

test.each<[string, z.ZodRawShape, object]>([
  ["a number beside a bigint", { ns: z.number(), id: z.coerce.bigint() }, { id: ID }],
  ["a fallback beside a bigint", { id: z.coerce.bigint() }, { id: ID }],
  ["a fallback beside a strict bigint", { id: z.bigint() }, { id: ID }],
  ["a fallback beside a list of bigints", { ids: z.array(z.bigint()) }, { ids: [ID, 2n ** 53n + 1n] }],
  ["a fallback whose digits are also in a text", { name: z.string() }, { name: `job/${NS}` }],
  ["a fallback whose digits are also in an unknown field", { copy: z.unknown() }, { copy: NS }],
  ["a fallback whose digits are also in another field", { copy: z.coerce.bigint() }, { copy: BigInt(`${NS}`) }],
])("each field gets its own form of a large integer: %s", (_, shape, others) => {
  const schema = z.object({ ns: z.number().catch(0), count: z.number(), ...shape });
  const textOf = (count: number): string => utf8.decode(json().encode({ ns: NS, count, ...others }));
  for (const codec of [json<object>(schema), json<object>(schema.catch({} as never))]) {
    expect(read(textOf(1), codec)).toEqual({ ns: NS, count: 1, ...others });
    expect(rewritten(textOf(1), (old) => ({ ...old, count: 2 }), codec)).toBe(textOf(2));
  }
});

test("a schema that renames its fields gets each integer in the form that it wants", () => {
  const schema = z.object({ a: z.number().catch(0), b: z.coerce.bigint() }).transform(({ a, b }) => ({ ns: a, id: b }));
  expect(read(`{"a":${NS},"b":${ID}}`, json(schema))).toEqual({ ns: NS, id: ID });
});

test("a converted number is read beside a field that differs in each validation", () => {
  let calls = 0;
  const schema = z.object({ ns: z.number().transform(Math.sign).catch(0), at: z.number().default(() => calls++) });
  expect(read(`{"ns":${NS}}`, json(schema)).ns).toBe(1);
});

test("a strict bigint is read beside a number under one fallback", () => {
  const schema = z.object({ ns: z.number(), id: z.bigint(), hex: z.coerce.bigint().transform(hexOf) });
  const text = `{"hex":${NS},"ns":${NS},"id":${ID}}`;
  expect(read(text, json(schema.catch({} as never)))).toEqual({ ns: NS, id: ID, hex: hexOf(BigInt(`${NS}`)) });
});

test.each([1, 2, 20])("a list of strict bigints under one fallback is read if %i print like numbers", (count) => {
  const ids = [...Array(count).fill(ID), ...Array(50).fill(2n ** 53n + 1n)];
  expect(read(`[${ids}]`, json(z.array(z.bigint()).catch([])))).toEqual(ids);
});

test("a value that its fallback would replace is neither written nor rewritten", () => {
  const records = Array(6).fill({ ns: NS, id: ID });
  const codec = json(z.array(z.object({ ns: z.number(), id: z.bigint() })).catch([]));
  expect(() => codec.encode(records)).toThrow("change the value again");
  expect(() => rewritten(utf8.decode(json().encode(records)), (same) => same, codec)).toThrow("would drop");
});

test("one fallback does not replace several integers that a number cannot hold", () => {
  const [a, b] = ["1799458800123456789", "1799458800123456791"];
  const span = z.object({ a: z.number(), b: z.number(), hex: z.coerce.bigint().transform(hexOf).optional() });
  for (const [text, schema] of [
    [`[${a},${b}]`, z.array(z.number()).catch([])],
    [`[${Array(50).fill(a)}]`, z.array(z.number()).catch([])],
    [`{"a":${a},"b":${b},"hex":${a}}`, z.union([span, z.object({})])],
    [`[{"a":${a},"b":${b}},${a}]`, z.tuple([span.catch({ a: 0, b: 0 }), z.coerce.bigint().transform(hexOf).catch("")])],
  ] as const)
    expect(() => read<unknown>(text, json<unknown>(schema))).toThrow(/only as numbers|too many integers/);
});

test("an integer keeps its digits in an object that hides them", () => {
  class Id {
    readonly #id: bigint;
    constructor(id: bigint) {
      this.#id = id;
    }
    exact = () => this.#id;
  }
  const inUnion = <T>(field: z.ZodType<T>) => read(`[${NS}]`, json(z.union([z.tuple([field]), z.never()])))[0];
  expect(inUnion(z.coerce.bigint().transform((id) => new Id(id))).exact()).toBe(BigInt(`${NS}`));
  const { Instant } = Reflect.get(globalThis, "Temporal");
  const instant = z.union([z.number(), z.bigint()]).transform((ns) => Instant.fromEpochNanoseconds(BigInt(ns)));
  expect(inUnion(instant).epochNanoseconds).toBe(BigInt(`${NS}`));
});

test("a number stays in the first branch of a union that takes it, and stays a number if it is only moved", () => {
  const event = z.union([z.object({ at: z.number().transform((ns) => new Date(ns / 1e6)) }), z.looseObject({})]);
  expect(read(`{"at":${NS}}`, json(event))).toEqual({ at: new Date(NS / 1e6) });
  const times = Object.fromEntries(Array.from({ length: 500 }, (_, at) => [`k${at}`, NS]));
  const asMap = z.record(z.string(), z.unknown()).transform((all) => new Map(Object.entries(all)));
  expect(read(JSON.stringify(times), json(asMap))).toEqual(new Map(Object.entries(times)));
});

test("an id is not rounded because a text beside it has its digits", () => {
  const schema = z.object({ id: z.coerce.bigint(), text: z.string() });
  expect(read(`{"id":${ID},"text":"${ID}"}`, json(schema)).id).toBe(ID);
});

/** A number holds the first exactly, but prints it with other digits. */
const CONSECUTIVE = Array.from({ length: 300 }, (_, at) => 1799458800123457536n + BigInt(at));

test("consecutive ids keep their digits as text and in unknown fields", () => {
  expect(read(`[${CONSECUTIVE}]`, json(z.array(z.coerce.string())))).toEqual(CONSECUTIVE.map(String));
  const path = z.union([z.number(), z.bigint()]).transform((id) => `u/${id}`);
  expect(read(`${CONSECUTIVE[0]}`, json(path.catch("")))).toBe(`u/${CONSECUTIVE[0]}`);
  const loose = json(z.looseObject({ n: z.number() }));
  const text = `{"n":1799458800123461632,"ids":[${CONSECUTIVE}]}`;
  expect(read(text, loose).ids).toEqual(CONSECUTIVE.map((id) => read(`${id}`)));
  expect(rewritten(text, (same) => same, loose)).toBe(text);
});

test("many numbers with a fallback are read beside dropped fields with the same digits", () => {
  const text = JSON.stringify(Array(200).fill({ at: NS, seen: NS }));
  expect(read(text, json(z.array(z.object({ at: z.number().catch(0) }))))).toEqual(Array(200).fill({ at: NS }));
});

test.each([json<object>(), json<object>(z.looseObject({}))])(
  "a rewrite stores a number that is close to a bigint",
  (codec) => {
    expect(rewritten('{"last":1799458800123456789}', () => ({ last: NS }), codec)).toBe(`{"last":${NS}}`);
  },
);

test("an integer that fails a check is not rounded so that it passes", () => {
  const aligned = z.coerce.bigint().multipleOf(256n);
  expect(() => read(`${NS}`, json(aligned))).toThrow("would round it");
  expect(read(`${NS}`, json(aligned.catch(0n)))).toBe(0n);
});

test("thousands of integers take few validations, unless they are converted under a fallback", () => {
  const text = `[${Array(2_000).fill(`{"ns":${NS},"id":${ID},"dropped":${ID}}`)}]`;
  const record = z.object({ ns: z.number().transform(Math.sign), id: z.coerce.bigint().transform(hexOf) });
  let validations = 0;
  const counted = z.preprocess((value) => ++validations && value, record.array());
  expect(read(text, json(counted))).toEqual(Array(2_000).fill({ ns: 1, id: hexOf(ID) }));
  expect(validations).toBeLessThan(12);
  const fewer = `[${Array(100).fill(`{"ns":${NS},"id":${ID}}`)}]`;
  expect(() => read(fewer, json(record.array().catch([])))).toThrow("too many integers");
});

test("a fallback does not replace an integer that a number cannot hold", () => {
  const text = `{"ns":1799458800123456789,"other":${NS}}`;
  const other = z.number();
  for (const schema of [
    z.object({ ns: z.number().catch(0), other }),
    z.object({ ns: other, other }).catch({} as never),
  ])
    expect(() => read(text, json(schema))).toThrow("1799458800123456789 only as a number");
  const hex = z.union([z.number(), z.bigint().transform((id) => id.toString(16))]);
  expect(read("9007199254740993", json(hex))).toBe("20000000000001");
  expect(read("9007199254740993", json(z.string().catch("none")))).toBe("none");
});

test("update and transact keep the digits of the numbers that they do not change", async () => {
  const { clock, kv } = await connectedToService();
  const numbers = "12345678.12345678901234567890123,9007199254740993.0,9007199254740993,1e-400,1e400,-1E500,1.0,1,-0";
  const text = (count: number): string => `{"count":${count},"x":[${numbers}]}`;
  await awaitResult(clock, kv.put("j", text(0)));
  let count = 0;
  const schema = z.looseObject({ count: z.number() });
  for (const codec of [json<z.infer<typeof schema>>(), json(schema), json(schema, { checkRoundTrip: false })]) {
    const own = kv.withCodec(codec);
    await awaitResult(
      clock,
      own.update("j", (value) => ({ ...value, count: ++count })),
      500,
    );
    const transacted = kv.transact(async (tx) => tx.put(own, "j", { ...(await tx.get(own, "j")), count: ++count }));
    await awaitResult(clock, transacted, 500);
    expect((await awaitResult(clock, kv.get("j")))?.value).toBe(text(count));
  }
});

test("without checkRoundTrip, transact replaces a value that is not JSON", async () => {
  const { clock, kv } = await connectedToService();
  await awaitResult(clock, kv.put("j", "text"));
  const own = kv.withCodec(json(undefined, { checkRoundTrip: false }));
  await awaitResult(
    clock,
    kv.transact(async (tx) => tx.put(own, "j", [await tx.get(kv, "j")])),
    500,
  );
  expect((await awaitResult(clock, kv.get("j")))?.value).toBe('["text"]');
});

test("a number keeps its digits when its element moves, and lends them to no other field", () => {
  const list = '[{"p":0.1},{"p":0.20000000000000000001},{"p":1e400}]';
  expect(rewritten<object[]>(list, (all) => all.slice(1).reverse())).toBe('[{"p":1e400},{"p":0.20000000000000000001}]');
  expect(rewritten<object>('{"a":1e-400,"b":2}', (all) => ({ ...all, b: 0, c: 0 }))).toBe('{"a":1e-400,"b":0,"c":0}');
  expect(() => rewritten<object>('{"a":1e400}', (all) => ({ ...all, b: 1 / 0 }))).toThrow(
    '"b" of the value is Infinity',
  );
});

test("a rewrite keeps an integer that its schema rounds, or that the program's own toJSON would turn into text", () => {
  const text = '{"id":1799458800123456789}';
  expect(rewritten(text, (same) => same, json(z.object({ id: z.coerce.number() })))).toBe(text);
  Object.defineProperty(BigInt.prototype, "toJSON", { value: () => "text", configurable: true });
  onTestFinished(() => void Reflect.deleteProperty(BigInt.prototype, "toJSON"));
  expect(rewritten(text, (same) => same)).toBe(text);
});

test("a rewrite keeps a decimal that its schema reads as a bigint", () => {
  const [text, codec] = ['{"id":1799458800123456789.0}', json(z.object({ id: z.coerce.bigint() }))];
  expect(rewritten(text, (same) => same, codec)).toBe(text);
  expect(rewritten(text, ({ id }) => ({ id: id + 1n }), codec)).toBe('{"id":1799458800123456769}');
});

test("a rewrite is refused if it is unclear which of two close numbers it keeps", () => {
  const dropFirst = (all: number[]) => all.slice(1);
  expect(() => rewritten("[0.10000000000000000001,0.10000000000000000002]", dropFirst)).toThrow("cannot tell apart");
  const close = "[1799458800123456789,1799458800123456800]";
  expect(rewritten(close, dropFirst)).toBe("[1799458800123456800]");
  expect(() => rewritten(close, (same) => same, json(z.array(z.coerce.number())))).toThrow("cannot tell apart");
});

test.each<[z.ZodType, unknown]>([
  [z.preprocess((ns) => (typeof ns === "number" ? ns / 1e6 : Number(String(ns))), z.number()), NS / 1e6],
  [z.union([z.number().transform((ns) => ns / 1e6), z.coerce.number()]), NS / 1e6],
  [z.unknown().transform((ns) => (typeof ns === "number" ? new Date(ns / 1e6) : String(ns))), new Date(NS / 1e6)],
  [z.preprocess((ns) => (typeof ns === "number" ? Math.min(ns, 1000) : ns), z.coerce.number()), 1000],
])("a schema that computes with a number, and lets anything else through, gets the number (%#)", (at, expected) => {
  expect(read(`${NS}`, json(at))).toEqual(expected);
  const record = z.object({ at, id: z.coerce.bigint(), strict: z.bigint() });
  expect(read(`{"at":${NS},"id":${ID},"strict":${ID}}`, json(record))).toEqual({ at: expected, id: ID, strict: ID });
});

test("a field whose result is always a bigint gets the bigint", () => {
  const nanoseconds = json(z.union([z.bigint(), z.number().transform((ms) => BigInt(ms) * 1_000_000n)]));
  expect(read(`${ID}`, nanoseconds)).toBe(ID);
  expect(utf8.decode(nanoseconds.encode(ID))).toBe(`${ID}`);
  const record = z.object({ a: z.coerce.bigint(), b: z.coerce.string().transform((ns) => BigInt(ns) / 1_000n) });
  const text = `[${Array(200).fill(`{"a":${ID},"b":${ID}}`)}]`;
  expect(read(text, json(record.array()))).toEqual(Array(200).fill({ a: ID, b: ID / 1_000n }));
});

test("a fallback is noticed behind a getter", () => {
  const behindGetter = (id: z.ZodType) =>
    json(z.object({ id }).transform((all) => Object.defineProperty({}, "id", { get: () => all.id, enumerable: true })));
  expect(read(`{"id":${ID}}`, behindGetter(z.bigint().catch(0n)))).toEqual({ id: ID });
  expect(() => read('{"id":1799458800123456789}', behindGetter(z.number().catch(0)))).toThrow("only as a number");
});

test("a number that is copied over a close bigint keeps its own digits", () => {
  const close = "1799458800123456789";
  type Both = Record<string, number | number[]>;
  expect(rewritten<Both>(`{"last":${close},"at":${NS}}`, ({ at }) => ({ last: at, at }))).toBe(
    `{"last":${NS},"at":${NS}}`,
  );
  const finish = ({ done, todo }: Both) => ({ done: [done, todo].flat(), todo: [] });
  expect(rewritten(`{"done":[${close}],"todo":[${NS}]}`, finish)).toBe(`{"done":[${close},${NS}],"todo":[]}`);
});

test("records do not swap numbers that read the same, and other records may change", () => {
  const twins = '{"u":"a","t":1799458800.123456789},{"u":"b","t":1799458800.123456701}';
  expect(() => rewritten<object[]>(`[${twins}]`, (all) => all.toReversed())).toThrow("cannot tell apart");
  expect(rewritten<object[]>(`[${twins}]`, (all) => [{ t: 1 }, ...all])).toBe(`[{"t":1},${twins}]`);
});

test("a number is not rounded by a move to another field", () => {
  const move = ({ pending }: { pending: object[] }) => ({ pending: [], done: pending });
  const text = (amount: string): string => `{"pending":[{"amount":${amount}}],"done":[]}`;
  expect(() => rewritten(text("1.234567890123456789"), move)).toThrow("moves a number with more digits");
  expect(rewritten(text("19.989999999999998"), move)).toBe('{"pending":[],"done":[{"amount":19.99}]}');
  expect(rewritten(text("1.250000000000000000"), move)).toBe('{"pending":[],"done":[{"amount":1.25}]}');
  expect(rewritten(text("1.234567890123456789"), () => ({ done: [1] }))).toBe('{"done":[1]}');
});

test("an object with private fields is judged by how it prints", () => {
  class Id {
    readonly #id: bigint;
    constructor(id: number | bigint) {
      this.#id = BigInt(id);
    }
    toString(): string {
      return `#${this.#id}`;
    }
  }
  const [either, number] = [z.union([z.number(), z.bigint()]), z.number().catch(0)];
  const toId = (id: number | bigint): Id => new Id(id);
  expect(`${read(`${NS}`, json(either.transform(toId).catch(new Id(0))))}`).toBe(`#${NS}`);
  expect(() => read("1799458800123456789", json(number.transform(toId)))).toThrow("only as a number");
});

test("the results of a schema with a random default are compared in one pass, however deep they are", () => {
  let looks = 0;
  const ownKeys = (leaf: object) => {
    looks++;
    return Reflect.ownKeys(leaf);
  };
  const watched = () => new Proxy({ leaf: true }, { ownKeys });
  const chain: z.ZodType = z.lazy(() =>
    z.union([
      z.object({ next: chain }),
      z.object({ id: z.number().default(Math.random), leaf: z.any().default(watched) }),
    ]),
  );
  const looksAt = (depth: number): number => {
    looks = 0;
    read(`${'{"next":'.repeat(depth)}{"unknown":${NS}}${"}".repeat(depth)}`, json(chain));
    return looks;
  };
  expect(looksAt(50)).toBe(looksAt(1));
});

test("a stored field may have the name of an inherited one", () => {
  const text = `{"n":1,"x":${NS},"constructor":{"caller":1}}`;
  expect(read(text, json(z.object({ n: z.number() })))).toEqual({ n: 1 });
});
