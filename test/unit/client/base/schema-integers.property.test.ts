/**
 * With any mix of fields, `json(schema)` reads each large integer correctly or fails, and a rewrite keeps its digits.
 */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { z } from "zod";
import { forRewriting, json, utf8 } from "../../../../client/base/codecs.ts";
import { SEARCH_MS_MAX, searched } from "../../../support/soak.ts";

interface Kind {
  readonly schema: z.ZodType | null;
  readonly right: (digits: string) => unknown;
  /** The only form that it takes. */
  readonly needs?: "number" | "bigint";
}

const asText = (digits: string): string => digits;
const half = (digits: string): number => Number(digits) / 2;
const KINDS = {
  number: { schema: z.number(), right: Number, needs: "number" },
  optional: { schema: z.number().optional(), right: Number, needs: "number" },
  default: { schema: z.number().default(0), right: Number, needs: "number" },
  catch: { schema: z.number().catch(0), right: Number, needs: "number" },
  halved: { schema: z.number().transform((n) => n / 2), right: half, needs: "number" },
  halvedCatch: {
    schema: z
      .number()
      .transform((n) => n / 2)
      .catch(0),
    right: half,
    needs: "number",
  },
  bigint: { schema: z.bigint(), right: BigInt, needs: "bigint" },
  bigintCatch: { schema: z.bigint().nullable().catch(null), right: BigInt, needs: "bigint" },
  bigintText: { schema: z.bigint().transform((id) => `#${id}`), right: (digits) => `#${digits}`, needs: "bigint" },
  coerceNumber: { schema: z.coerce.number(), right: Number },
  coerceBigint: { schema: z.coerce.bigint(), right: BigInt },
  coerceText: { schema: z.coerce.bigint().transform(String), right: asText },
  pathText: { schema: z.coerce.string().transform((id) => `u/${id}`), right: (digits) => `u/${digits}` },
  remainder: {
    schema: z.coerce
      .bigint()
      .catch(0n)
      .transform((id) => id % 1000n),
    right: (digits) => BigInt(digits) % 1000n,
  },
  unknown: { schema: z.unknown(), right: asText },
  dropped: { schema: null, right: () => undefined },
} satisfies Record<string, Kind>;
type Name = keyof typeof KINDS;

const SAFE = "7";
/** A number prints the first three with the same digits, and holds the last one exactly. */
const FITTING = ["1799458800123456800", "-1799458800123457000", "1000000000000000000000", "1152921504606846976"];
const TOO_EXACT = ["1799458800123456789", "9007199254740993", "1152921504606846977"];

const anyField = fc.record({
  name: fc.constantFrom(...(Object.keys(KINDS) as Name[])),
  isList: fc.boolean(),
  integers: fc.array(fc.constantFrom(SAFE, ...FITTING, ...TOO_EXACT), { minLength: 1, maxLength: 2 }),
});

test("no field gets a wrong number, and a rewrite changes no other digits", async () => {
  const property = fc.property(fc.array(anyField, { minLength: 1, maxLength: 4 }), (drawn) => {
    const fields = drawn.map(({ name, isList, integers }, at) => {
      const kind: Kind = KINDS[name];
      // A safe integer is always a number.
      const all = integers.map((digits) => (kind.needs === "bigint" && digits === SAFE ? "9007199254740993" : digits));
      return { ...kind, name, isList, key: `f${at}`, integers: isList ? all : all.slice(0, 1) };
    });
    const shape = fields.flatMap(({ key, schema, isList }) =>
      schema ? [[key, isList ? schema.array() : schema]] : [],
    );
    const codec = forRewriting(
      json<Record<string, unknown>>(z.object({ n: z.number(), ...Object.fromEntries(shape) })),
    );
    const members = fields.map(({ key, isList, integers }) => `"${key}":${isList ? `[${integers}]` : integers}`);
    const textOf = (n: number): string => `{"n":${n},${members}}`;
    const fits = fields.every(({ integers }) => !integers.some((digits) => TOO_EXACT.includes(digits)));
    const needed = new Set(fields.map(({ needs }) => needs));

    const plain = json<Record<string, unknown>>(z.object(Object.fromEntries(shape)));
    const value = unlessRefused(() => plain.decode(utf8.encode(textOf(1))));
    if (!needed.has("number") || (fits && !needed.has("bigint"))) expect(value).not.toBeNull();
    if (value === null) return;
    for (const { key, name, integers, right, schema, needs } of fields) {
      if (schema === null) continue;
      const got = [value[key]].flat();
      if (name !== "unknown") expect(got).toEqual(integers.map(right));
      else expect(got).toEqual(integers.map((digits, at) => (typeof got[at] === "bigint" ? BigInt : Number)(digits)));
      if (needs === "number") expect(integers.filter((digits) => TOO_EXACT.includes(digits))).toEqual([]);
    }

    // A transform changes the field itself.
    if (fields.some(({ name }) => /^halved|Text$|^remainder/.test(name))) return;
    const written = unlessRefused(() => codec.encode({ ...codec.decode(utf8.encode(textOf(1))), n: 2 }));
    if (written !== null) expect(utf8.decode(written)).toBe(textOf(2));
    else
      expect(fields.some(({ name, isList }) => name === "dropped" || (name === "coerceNumber" && isList))).toBe(true);
  });
  await fc.assert(property, { numRuns: 500 });
});

/** Ways to hold the same fields: the schema, the text, and the fields of its result. */
const LAYOUTS = {
  tuple: (schemas, texts) => [z.tuple(schemas as never), `[${texts}]`, (all) => all],
  oneName: (schemas, texts) => [
    z.tuple(schemas.map((v) => z.object({ v })) as never),
    `[${texts.map((text) => `{"v":${text}}`)}]`,
    (all) => all.map((one) => (one as { v: unknown }).v),
  ],
  renamed: (schemas, texts) => [
    z.object({ ...schemas } as never).transform((fields) => [crypto.randomUUID(), Object.values(fields)]),
    `{${texts.map((text, at) => `"${at}":${text}`)}}`,
    (all) => all[1] as unknown[],
  ],
} satisfies Record<
  string,
  (schemas: z.ZodType[], texts: string[]) => [z.ZodType, string, (all: unknown[]) => unknown[]]
>;
const COVERS = {
  none: (schema) => schema,
  fallback: (schema) => schema.catch(null),
  union: (schema) => z.union([z.string(), schema]),
  lastResort: (schema) => z.union([schema, z.unknown().transform(() => null)]),
} satisfies Record<string, (schema: z.ZodType) => z.ZodType>;

test(
  "many mixed fields are read correctly in a tuple, under one name, renamed, and under one fallback",
  async () => {
    // A strict bigint rejects what JSON reads as a number, so a fallback above it may apply.
    const kinds = (Object.values(KINDS) as Kind[]).filter(({ schema, needs }) => schema && needs !== "bigint");
    const field = fc.tuple(fc.constantFrom(...kinds), fc.constantFrom(SAFE, ...FITTING, ...TOO_EXACT));
    const fitting = field.filter(([{ needs }, digits]) => needs !== "number" || !TOO_EXACT.includes(digits));
    const property = fc.property(
      fc.array(fitting, { minLength: 1, maxLength: 12, size: "max" }),
      fc.constantFrom(...Object.values(LAYOUTS)),
      fc.constantFrom(...Object.values(COVERS)),
      (fields, layout, cover) => {
        const [schema, text, fieldsOf] = layout(
          fields.map(([kind]) => kind.schema as z.ZodType),
          fields.map(([, digits]) => digits),
        );
        const got = fieldsOf(json(cover(schema)).decode(utf8.encode(text)) as unknown[]);
        for (const [at, [kind, digits]] of fields.entries()) {
          if (kind !== KINDS.unknown) expect(got[at]).toBe(kind.right(digits));
          else if (TOO_EXACT.includes(digits)) expect(got[at]).toBe(BigInt(digits));
          else expect([BigInt(digits), Number(digits)]).toContain(got[at]);
        }
      },
    );
    await fc.assert(property, { numRuns: searched(3_000, 300) });
  },
  SEARCH_MS_MAX,
);

function unlessRefused<T>(run: () => T): T | null {
  try {
    return run();
  } catch (error) {
    expect(error).toMatchObject({ code: expect.stringMatching(/^(DECODE_FAILED|INVALID_ARGUMENT)$/) });
    return null;
  }
}
