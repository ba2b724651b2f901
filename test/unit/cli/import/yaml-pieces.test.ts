// Tier: slow-unit
/** Parsing YAML in pieces: the same values as the library's parser, and a bounded tree. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { isCollection, parseDocument, stringify } from "yaml";
import { parseConfig } from "../../../../cli/import/config-files.ts";
import type { ConfigFormat } from "../../../../cli/import/config-formats.ts";
import { jsonText } from "../../../../cli/import/config-values.ts";
import { parseInPieces } from "../../../../cli/import/yaml-pieces.ts";
import { parseYamlValue } from "../../../../cli/import/yaml-values.ts";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";

function read(text: string, piecesEvery: number): unknown {
  return JSON.parse(jsonText(parseYamlValue(text, piecesEvery), { depth: 0, charactersMax: 1e6 }) ?? "");
}

test("a document has the library's value, wherever it is cut", () => {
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
  const property = fc.property(value, styles, gaps, fc.integer({ min: 1, max: 9 }), (shared, style, gap, every) => {
    const written = stringify({ a: shared, b: [shared, "c"] }, { collectionStyle: style, lineWidth: 20 });
    const text = written.replace(/(?<=[:,[{])\n/g, gap);
    expect(read(text, every)).toEqual(parseDocument(text, { schema: "failsafe" }).toJS());
  });
  fc.assert(property, { numRuns: 200, seed: 1 });
});

test.for([
  ["a: 1\nb: 2\nc: 3\na: 4", 'line 4: "a" appears twice'],
  ['a: ["b" "c" "d", "e"]', "Missing ,"],
  ["a: [b, c,, d, e]", "Unexpected ,"],
  ["a:\n  b: 1\n\n  # c\n  c: 2\n  d\n  e: 3", "line 6: not YAML"],
  ["a: [b, c, d", "end with a ]"],
] as const)("the fault in %j is found wherever the document is cut", ([text, why]) => {
  for (let every = 1; every < 10; every++) expect(() => read(text, every)).toThrow(why);
});

test.for([
  ["names", Array.from({ length: 5_000 }, (_, at) => `k${at}: 1\n`).join("")],
  ["a block list", "- 1\n".repeat(5_000)],
  ["a flow list", `[${"1,".repeat(5_000)}]`],
] as const)("the library never holds more than a few hundred items of %s", ([, text]) => {
  const sizes: number[] = [];
  const count = (node: unknown): void => void sizes.push(isCollection(node) ? node.items.length : 0);
  count(parseInPieces(text, count));
  expect(sizes.reduce((sum, size) => sum + size)).toBe(5_000);
  expect(Math.max(...sizes)).toBeLessThan(500);
});

const chain = (count: number, line: (earlier: string, at: number) => string): string =>
  `a0: &a0 {}\n${Array.from({ length: count }, (_, at) => `a${at + 1}: &a${at + 1} ${line(`*a${at}`, at)}\n`).join("")}`;

test.for<[string, ConfigFormat, string, string]>([
  ["deep YAML", "yaml", `a: ${"[".repeat(2_000_000)}`, "levels deep"],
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
  ["misplaced tokens", "yaml", `a: ${"&a ".repeat(1_000_000)}`, "at most one anchor"],
  ["directives", "yaml", "%A\n".repeat(1_000_000), "too many directives"],
  ["documents", "yaml", "---\na: 1\n".repeat(400_000), "a second document"],
  ["the lines of a block scalar", "yaml", `a: |+\n${"\n".repeat(1_000_001)}`, "lines"],
])("a file with %s is refused with its cause", ([, format, file, why]) => {
  expect(() => parseConfig(utf8(file), { format, prefix: EMPTY })).toThrow(why);
});
