/** TypeScript forms of `json` that `npm run check` must accept. */
import { expect, expectTypeOf, test } from "vitest";
import { z } from "zod";
import { type Codec, json, type StandardSchema } from "../../../../client/index.ts";

test("json can be passed to map, and a stub of it may declare its parameters", () => {
  const codecs = [z.string(), z.string().min(2)].map(json);
  expectTypeOf(codecs).toEqualTypeOf<Codec<string>[]>();
  expect(() => codecs[1]?.encode("a")).toThrow("does not match the schema");
  const stubs: (typeof json)[] = [
    <T>(schema?: StandardSchema<T>) => json(schema),
    <T>(schema?: StandardSchema<T>, options?: { readonly checkRoundTrip?: boolean | undefined }) =>
      json(schema, options),
    (schema, options) => json(schema, { checkRoundTrip: options?.checkRoundTrip }),
  ];
  for (const stub of stubs) expect(stub(z.string(), { checkRoundTrip: true }).encode("a")).toHaveLength(3);
  // @ts-expect-error A misspelt option is still a type error.
  expect(() => json(z.string(), { checkRoundtrip: true })).toThrow("did you mean checkRoundTrip?");
});
