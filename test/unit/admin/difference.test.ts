// Tier: slow-unit
/** The lines of a difference determine the new value, and no value can forge one. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { differenceLines, wholeLines } from "../../../admin/review/difference.ts";
import { writeReport } from "../../../cli/terminal/io.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { testIo } from "../cli/streams.ts";

const KEY = utf8("k");
const linesOf = (before: string, after: string): string[] => differenceLines(KEY, utf8(before), utf8(after));
const numbered = (count: number, word = "line"): string =>
  Array.from({ length: count }, (_, at) => `${word} ${at + 1}\n`).join("");

const MISLEADING = [
  ...[
    "\n",
    "\r",
    "\t",
    "\0",
    "\u001b[2K",
    "\u0085",
    "\u2028",
    "\u202e",
    "\u2066",
    "\u200b",
    "\ufeff",
    "\u2800",
    "\u0301",
  ],
  ...[" ", " ".repeat(40), ",", '"', "\\", " \\", "\\t", "\\u{a}", "é", "😀", "x".repeat(119)],
  ...["  + 1: x", '+ "k" = "v"', "    (3 unchanged lines)", "    (no final newline)", "warning: none", numbered(9)],
];
const parts = fc.array(fc.oneof(fc.constantFrom(...MISLEADING), fc.string({ maxLength: 4 })), {
  maxLength: 60,
  size: "max",
});
/** A value, and the same after a few edits. */
const pairs = fc
  .tuple(parts, fc.array(fc.tuple(fc.nat(60), fc.nat(2), fc.constantFrom("", ...MISLEADING)), { maxLength: 4 }))
  .map(([older, edits]) => {
    const newer = edits.reduce((all, [at, count, part]) => all.toSpliced(at, count, part), older);
    return [older.join(""), newer.join("")] as const;
  });

const unescaped = (text: string): string =>
  text.replace(/\\u\{(\w+)\}|\\(.)/g, (_, code?: string, character = "") =>
    code ? String.fromCodePoint(Number.parseInt(code, 16)) : character === "t" ? "\t" : character,
  );

/** Applies the lines as protocol section 11 describes them. */
function patched(before: string, [head = "", ...rows]: readonly string[]): string {
  const [, short] = /(?:->|=) "((?:[^"\\]|\\.)*)"(?: \(hex \w+\))?$/.exec(head) ?? [];
  const [, inline] = /^ {2}\+ "((?:[^"\\]|\\.)*)"(?: \(hex \w+\))?$/.exec(rows[1] ?? "") ?? [];
  if (inline !== undefined) return unescaped(inline);
  if (short !== undefined) return unescaped(short);
  const lines = before.match(/[^\n]*\n|[^\n]+/g) ?? [];
  const old = lines.flatMap(
    (line) => ((lines.length === 1 || line.length > 120) && line.match(/[^,]{1,120},?\n?|,\n?/gu)) || [line],
  );
  let [result, sign] = ["", ""];
  for (const row of rows) {
    const [, omitted] = /^ {4}\((\d+) unchanged/.exec(row) ?? [];
    if (omitted) result += old.splice(0, Number(omitted)).join("");
    if (row === "    (no final newline)" && sign !== "-") result = result.slice(0, -1);
    const [, mark, text = "", continues] = /^ {2}([-+ ]) +\d+: (.*?)( \\)?$/.exec(row) ?? [];
    if (mark === undefined) continue;
    sign = mark;
    if (sign !== "+") old.shift();
    if (sign !== "-") result += unescaped(text) + (continues ? "" : "\n");
  }
  return result;
}

test("the old value and the lines determine the new value, and the whole lines do so alone", async () => {
  const property = fc.property(pairs, ([before, after]) => {
    expect(patched(before, linesOf(before, after))).toBe(after);
    for (const known of [utf8(before), null, undefined])
      expect(patched("", wholeLines(KEY, known, utf8(after)))).toBe(after);
  });
  await fc.assert(property, { numRuns: 500 });
});

test("no key or value forges a line or hides a character, also when a pager wraps it", async () => {
  const property = fc.property(pairs, parts, ([before, after], name) => {
    const key = utf8(name.join(""));
    for (const lines of [differenceLines(key, utf8(before), utf8(after)), wholeLines(key, null, utf8(after))]) {
      const [head, ...rows] = lines;
      expect(head).toMatch(/^[+~] "/);
      for (const row of rows)
        expect(row).toMatch(
          /^ {2}[-+ ] +\d+: |^ {2}[-+] "|^ {4}\((\d+ unchanged (lines|pieces)|hex \w+|no final newline|changed part: .*".*)\)$/,
        );
      expect(lines.join("")).not.toMatch(/[\p{C}\p{DI}\u2800]|(?! )\p{Z}/u);
      for (const line of lines)
        expect(line.replace(/^ {2}[-+ ] +\d+: {1,33}|^ {4}|^ {2}(?=[-+])/, "")).not.toMatch(/ {2}| $/);
      const io = testIo();
      writeReport(io, "stdout", lines.filter((line) => !line.startsWith("    (hex")).join("\n"));
      for (const row of io.out().split("\n")) expect(row.length).toBeLessThanOrEqual(80);
    }
  });
  await fc.assert(property, { numRuns: 300 });
});

test("a changed line has three lines of context, and the rest is counted", () => {
  expect(linesOf(numbered(20), numbered(20).replace("line 10", "  lіne\t10 "))).toEqual([
    '~ "k": (151 bytes) -> (155 bytes)',
    "    (6 unchanged lines)",
    "     7: line 7",
    "     8: line 8",
    "     9: line 9",
    "  - 10: line 10",
    "  + 10:   lіne\\t10\\u{20}",
    "    (hex 20206cd1966e6509313020)",
    "    11: line 11",
    "    12: line 12",
    "    13: line 13",
    "    (7 unchanged lines)",
  ]);
});

test("compact JSON is compared item by item", () => {
  const list = JSON.stringify(Array.from({ length: 50 }, (_, at) => `user${at}`));
  const lines = linesOf(list, list.replace("user20", "eve"));
  expect(lines).toContain("    (17 unchanged pieces)");
  expect(lines.filter((line) => /^ {2}[-+]/.test(line))).toEqual(['  - 1: "user20", \\', '  + 1: "eve", \\']);
});

test("the changed part of a long line is named", () => {
  const url = "postgres://db.example.org/shop?sslmode=require&pool=5";
  expect(linesOf(url, url.replace("require", "disable"))).toEqual([
    '~ "k"',
    '  - "postgres://db.example.org/shop?sslmode=require&pool=5"',
    '  + "postgres://db.example.org/shop?sslmode=disable&pool=5"',
    '    (changed part: "require" -> "disable")',
  ]);
});

test("only letters that others resemble are followed by their hex", () => {
  expect(linesOf("K\u00f6ln", "Ko\u0308ln")).toEqual(['~ "k": "K\u00f6ln" -> "Ko\u0308ln" (hex 4b6fcc886c6e)']);
});

test("bytes that are not UTF-8 are shown whole, in hex", () => {
  expect(differenceLines(KEY, utf8("a"), Uint8Array.of(255, 10, 0))).toEqual(['~ "k": "a" -> hex ff0a00']);
});

test.each([
  ["different lines", numbered(90_000), numbered(90_000, "row")],
  ["repeated lines", "a\nb\n".repeat(60_000), "a\na\nb\n".repeat(40_000)],
  ["only commas", ",".repeat(1_000_000), `${",".repeat(999_999)}x`],
  ["only spaces", " ".repeat(1_000_000), `${" ".repeat(999_999)}x`],
])("large values with %s take seconds at most", (_, before, after) => {
  const started = performance.now();
  const lines = linesOf(before, after);
  expect(performance.now() - started).toBeLessThan(10_000);
  expect(patched(before, lines) === after).toBe(true);
});
