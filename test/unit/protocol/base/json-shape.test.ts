import { expect, it } from "vitest";
import * as z from "zod/mini";
import { firstIssue, schemaOf } from "../../../../protocol/base/json-schemas.ts";
import * as shape from "../../../../protocol/base/json-shape.ts";

const PORT = shape.integer({ min: 1, max: 9 });
const FILE = shape.object({
  format: shape.oneOf(1),
  mode: shape.optional(shape.oneOf("a", "b")),
  name: shape.string({ min: 1, max: 3 }),
  on: shape.boolean,
  ports: shape.list(shape.object({ port: PORT }), { max: 2 }),
  id: shape.matching(/^\d+$/, "must be digits"),
});
const valid = { format: 1, name: "😀😀😀", on: false, ports: [{ port: 9 }], id: "7" };

function faultOf(input: unknown): string | null {
  const checked = FILE(input);
  return checked instanceof shape.Misfit ? checked.text() : null;
}

it("a shape returns a copy with the fields in the order of their definition", () => {
  const copy = FILE(Object.fromEntries(Object.entries(valid).reverse())) as typeof valid;
  expect(Object.entries(copy)).toEqual(Object.entries(valid));
  expect(copy.ports[0]).not.toBe(valid.ports[0]);
});

it.each<[object, string]>([
  [{ format: "secret" }, "format: Invalid input: expected 1"],
  [{ mode: null }, 'mode: Invalid option: expected one of "a"|"b"'],
  [{ name: undefined }, "name: Invalid input: expected string, received undefined"],
  [{ name: "" }, "name: Too small: expected string to have >=1 characters"],
  [{ name: "😀😀😀a" }, "name: Too big: expected string to have <=3 characters"],
  [{ on: "secret" }, "on: Invalid input: expected boolean, received string"],
  [{ ports: {} }, "ports: Invalid input: expected array, received object"],
  [{ ports: [1, 2, 3] }, "ports: Too big: expected array to have <=2 items"],
  [{ ports: [[]] }, "ports.0: Invalid input: expected object, received array"],
  [{ ports: [{ port: 1 }, { port: 10 }] }, "ports.1.port: Too big: expected number to be <=9"],
  [{ ports: [{ port: 1.5 }] }, "ports.0.port: Invalid input: expected int, received number"],
  [{ ports: [{ port: Number.NaN }] }, "ports.0.port: Invalid input: expected number, received NaN"],
  [{ id: "secret" }, "id: must be digits"],
  [{ constructor: 1, ["__proto__"]: 1 }, 'Unrecognized keys: "constructor", "__proto__"'],
])("a shape refuses %j with its path, and quotes no value", (change, text) => {
  expect(faultOf({ ...valid, ...change })).toBe(text);
});

it("a shape's message stays short for many long unknown fields", () => {
  const fields = Array.from({ length: 1_000 }, (_, at) => [`${at}`.padEnd(1_000, "x"), 1]);
  expect(faultOf({ ...valid, ...Object.fromEntries(fields) })?.length).toBeLessThan(500);
});

it.each([0, 1, 9, 10, 1.5, "1", null, undefined])("a shape in a zod schema treats %j as zod's own does", (port) => {
  const outcome = (schema: z.ZodMiniType): unknown => {
    const { data, error } = z.strictObject({ port: schema }).safeParse({ port });
    return error ? firstIssue(error) : data;
  };
  expect(outcome(schemaOf(PORT))).toEqual(outcome(z.int().check(z.minimum(1), z.maximum(9))));
});
