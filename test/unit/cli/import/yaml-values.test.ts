// Tier: slow-unit
/** YAML and JSON files give the values that the usual parsers give, and are refused above their limits. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { parseDocument, stringify } from "yaml";
import { parseConfig } from "../../../../cli/import/config-files.ts";
import type { ConfigFormat } from "../../../../cli/import/config-formats.ts";
import { parseJsonValue } from "../../../../cli/import/config-object.ts";
import { jsonText, type Value } from "../../../../cli/import/config-values.ts";
import { parseYamlValue } from "../../../../cli/import/yaml-values.ts";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";

function read(value: Value): unknown {
  return JSON.parse(jsonText(value, { depth: 0, charactersMax: 1e6 }) ?? "");
}

test("a JSON text has the value of JSON.parse", async () => {
  const property = fc.property(fc.json({ stringUnit: "binary" }), (text) => {
    expect(read(parseJsonValue(text))).toEqual(JSON.parse(text));
  });
  await fc.assert(property, { seed: 1 });
});

test("a YAML document has the library's value", async () => {
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom("a", "b c", "#", "d\n\n# e\n", ""),
      fc.array(tie("value"), { maxLength: 4 }),
      fc.dictionary(fc.constantFrom(..."pqrs"), tie("value")),
    ),
  }));
  const styles = fc.constantFrom("block" as const, "flow" as const);
  const gaps = fc.constantFrom("\n", "\n\n", "\n\n     # note\n");
  const property = fc.property(value, styles, gaps, (shared, style, gap) => {
    const written = stringify({ a: shared, b: [shared, "c"] }, { collectionStyle: style, lineWidth: 20 });
    const text = written.replace(/(?<=[:,[{])\n/g, gap);
    expect(read(parseYamlValue(text))).toEqual(parseDocument(text, { schema: "failsafe" }).toJS());
  });
  await fc.assert(property, { numRuns: 200, seed: 1 });
});

test.for([
  ["a: 1\nb: 2\nc: 3\na: 4", 'line 4: "a" appears twice'],
  ['a: ["b" "c" "d", "e"]', "Missing ,"],
  ["a: [b, c,, d, e]", "Unexpected ,"],
  ["a:\n  b: 1\n\n  # c\n  c: 2\n  d\n  e: 3", "line 6: not YAML"],
  ["a: [b, c, d", "end with a ]"],
] as const)("the fault in %j is found", ([text, why]) => {
  expect(() => parseYamlValue(text)).toThrow(why);
});

test("a closing bracket may stand below its name, and a blank line may have a tab", () => {
  expect(read(parseYamlValue("a: [\n  1,\n]\n\t\nb: {\n  c: 2\n}\n"))).toEqual({ a: [1], b: { c: 2 } });
});

test("a YAML file may have 100,000 nested settings", () => {
  const lines = Array.from({ length: 100_000 }, (_, at) => `  k${at}: v\n`);
  expect(parseConfig(utf8(`a:\n${lines.join("")}`), { format: "yaml", prefix: EMPTY }).settings.size).toBe(100_000);
});

const chain = (count: number, line: (earlier: string, at: number) => string): string =>
  `a0: &a0 {}\n${Array.from({ length: count }, (_, at) => `a${at + 1}: &a${at + 1} ${line(`*a${at}`, at)}\n`).join("")}`;

test.for<[string, ConfigFormat, string, string]>([
  ["deep YAML", "yaml", `a: ${"[".repeat(20_000)}`, "levels deep"],
  ["deep block lists", "yaml", `${"- ".repeat(20_000)}\na: 1`, "levels deep"],
  ["too many tokens", "yaml", `a: [${"1,".repeat(2_000_000)}]`, "1000000 tokens"],
  ["deep JSON", "json", '{"":'.repeat(1_000_000), "levels deep"],
  ["lists that aliases nest", "yaml", chain(101, (alias) => `[${alias}]`), "levels deep"],
  ["lists that aliases multiply", "yaml", chain(30, (alias) => `[${`${alias},`.repeat(200)}]`), "the list exceeds"],
  [
    "merges that multiply",
    "yaml",
    `a: &a {${Array.from({ length: 2_001 }, (_, at) => at)}}\n<<: [${"*a,".repeat(2_000)}]`,
    "the merges copy",
  ],
  ["long paths", "yaml", `? ${"p".repeat(4_000)}\n: {${Array.from({ length: 1_100 }, (_, at) => at)}}`, "full names"],
  ["misplaced tokens", "yaml", `a: ${"&a ".repeat(1_000_000)}`, "1000000 tokens"],
  ["directives", "yaml", "%A\n".repeat(1_000_000), "1000000 tokens"],
  ["documents", "yaml", "---\na: 1\n".repeat(40_000), "a second document"],
  ["the lines of a block scalar", "yaml", `a: |+\n${"\n".repeat(2_000_000)}`, "bytes long"],
])("a file with %s is refused with its cause", ([, format, file, why]) => {
  expect(() => parseConfig(utf8(file), { format, prefix: EMPTY })).toThrow(why);
});
