// Tier: slow-unit
/** What the console shows when it compares two versions of a key. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { differenceOf } from "../../../../apps/console/page/difference.ts";

const SIGNS = { equal: " ", removed: "-", added: "+" };
const bytes = (value: string | Uint8Array) => (typeof value === "string" ? new TextEncoder().encode(value) : value);

/** The summary, then the rows, with the changed part of each in «». */
function shown(from: string | Uint8Array, to: string | Uint8Array): string[] {
  const { summary, rows } = differenceOf(bytes(from), bytes(to));
  const lines = rows.map((row) => {
    if (row.type === "gap") return `(${row.text})`;
    const [before, changed, after] = row.parts;
    return `${row.place}${SIGNS[row.type]}${before}${changed && `«${changed}»`}${after}`;
  });
  return [summary, ...lines];
}

const numbered = (count: number) => Array.from({ length: count }, (_, at) => `line ${at + 1}\n`);

test("the console's diff of two text values shows the changed lines with three lines of context", () => {
  const older = numbered(20).join("");
  expect(shown(older, older)).toEqual(["The values are equal."]);
  expect(shown(older, older.replace("line 10\n", "line ten\nmore\n"))).toEqual([
    "1 line removed, 2 added.",
    "(6 equal lines)",
    ...["7 line 7", "8 line 8", "9 line 9", "10-line «10»", "10+line «ten»", "11+more"],
    ...["12 line 11", "13 line 12", "14 line 13"],
    "(7 more equal lines)",
  ]);
  expect(shown("", "a\n")).toEqual(["0 lines removed, 1 added.", "1+a"]);
});

test("the console's diff of two text values has rows from which both texts can be reconstructed", async () => {
  const lines = fc.array(fc.constantFrom("a", "b", "ab", "😀", "😁"), { maxLength: 4 });
  await fc.assert(
    fc.property(lines, lines, (older, newer) => {
      fc.pre(older.join() !== newer.join());
      const { rows } = differenceOf(bytes(older.join("\n")), bytes(newer.join("\n")));
      const without = (type: string) =>
        rows.flatMap((row) => (row.type === type || row.type === "gap" ? [] : [row.parts.join("")]));
      expect([without("added"), without("removed")]).toEqual([older, newer]);
    }),
  );
});

test("the console's diff shows carriage returns, final newlines and direction marks, and does not split a character", () => {
  expect(shown("a\r\nb", "a\nb\n").slice(1)).toEqual(["1-a«␍»", "1+a", "2 b", "3+"]);
  expect(shown("pay", "p\u202eay").at(-1)).toBe("1+p«\\u{202e}»ay");
  expect(shown("x😀", "x😁").at(-1)).toBe("1+x«😁»");
});

test("the console's diff indents single-line JSON and preserves its numbers, strings and duplicate names", () => {
  const json = (last: number) => `{"id":1234567890123456789${last},"id":[ ],"s":"a, \\"{b}\\""}`;
  expect(shown(json(0), json(1))).toEqual([
    "1 line removed, 1 added. The JSON is indented here.",
    ...["1 {", '2-  "id": 1234567890123456789«0»,', '2+  "id": 1234567890123456789«1»,'],
    ...['3   "id": [],', '4   "s": "a, \\"{b}\\""', "5 }"],
  ]);
  expect(shown('{"a":1}', '{"a": 1}')).toEqual([
    expect.stringContaining("only in whitespace"),
    '1-{"a":1}',
    '1+{"a":« »1}',
  ]);
});

test("the console's diff of two binary values shows the hex rows around the difference, with their offsets", () => {
  const older = new Uint8Array(1024 * 1024);
  const newer = older.with(100_001, 0x41);
  expect(shown(older, newer)).toEqual([
    "Old size: 1048576 bytes; new size: 1048576. The first 100001 and the last 948574 bytes are unchanged.",
    "99992 00 00 00 00 00 00 00 00  ········",
    "100000-00 «00 00 00 00 00 00 00  ··»······",
    "100000+00 «41 00 00 00 00 00 00  ·A»······",
    "100008 00 00 00 00 00 00 00 00  ········",
  ]);
  expect(shown(older, "text")[0]).toContain("Only 4096 bytes are shown, starting at the first difference");
});

test("the console's diff of very large values is truncated and reports what it omits", () => {
  const [summary, ...rows] = shown(numbered(100_000).join(""), numbered(100_000).reverse().join(""));
  expect([summary, rows.length, rows.at(-1)]).toEqual([
    expect.stringMatching(/^Too many/),
    302,
    "(99850 more added lines)",
  ]);
  const half = "x".repeat(750_000);
  expect(shown(`${half}1${half}`, `${half}2${half}`).at(-1)).toMatch(/^1\+…x{120}«2»x{120}…$/);
  const nested = (inner: string) => `${"[".repeat(2_000)}"${half}",${inner}${"]".repeat(2_000)}`;
  expect(shown(nested("1"), nested("2")).join("\n").length).toBeLessThan(2_000);
});
