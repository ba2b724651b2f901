/** TypeScript forms of releases 0.5.0 and 0.6.0, which `npm run check` must accept together. */
import { expect, expectTypeOf, test } from "vitest";
import { z } from "zod";
import {
  type AdministrationConnectOptions,
  type Codec,
  connectAdministration,
  json,
  type SignerConnectOptions,
  type StandardSchema,
} from "../../../../client/index.ts";

test("a stub of connectAdministration may declare the options of either release, or infer them", async () => {
  const stubs: (typeof connectAdministration)[] = [
    (options: AdministrationConnectOptions) => connectAdministration(options),
    (options: SignerConnectOptions) => connectAdministration(options),
    (options) => connectAdministration({ ...options, identity: options.identity }),
  ];
  expectTypeOf(connectAdministration).parameter(0).toEqualTypeOf<SignerConnectOptions>();
  for (const stub of stubs)
    await expect(stub({ cluster: "missing/cluster.json", administrators: [] })).rejects.toMatchObject({
      code: "CONFIG_MISSING",
    });
});

test("json can be passed to map, and a stub of it may declare the parameters of either release", () => {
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
