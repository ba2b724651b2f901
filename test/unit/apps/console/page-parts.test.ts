/** The parts of the console that need no browser: URLs, value display, folders, the instance timeline, charts. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { StatusAnswer } from "../../../../admin/members/replica-status.ts";
import { addressOf, routeIn } from "../../../../apps/console/page/address.ts";
import { roundUp, shortNumber, Throughput } from "../../../../apps/console/page/figures.ts";
import { parentOf } from "../../../../apps/console/page/folders.ts";
import { formattedJson } from "../../../../apps/console/page/formatted-json.ts";
import { journeyOf } from "../../../../apps/console/page/stages.ts";
import { bytesIn, keyLine, lineOf, shownValue } from "../../../../apps/console/page/value-text.ts";
import { hex, prefixEndBytes, utf8 } from "../../../../protocol/base/bytes.ts";

const anyBytes = fc.uint8Array({ maxLength: 64 });

test("the console encodes any key or prefix, including a binary one, in its URL and decodes it unchanged", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 1, maxLength: 64 }), (key) => {
      expect(routeIn(addressOf({ type: "key", key }))).toEqual({ type: "key", key });
      expect(routeIn(addressOf({ type: "keys", prefix: key }))).toEqual({ type: "keys", prefix: key });
    }),
  );
  expect(["", "#x", "#key/%", "#keys"].map((hash) => routeIn(hash).type)).toEqual([
    "cluster",
    "cluster",
    "cluster",
    "keys",
  ]);
});

describe("value display in the console", () => {
  test("saving a displayed value unchanged preserves its bytes", async () => {
    const survives = (value: Uint8Array): void => void expect(bytesIn(shownValue(value))).toEqual(value);
    await fc.assert(fc.property(anyBytes, survives));
    await fc.assert(
      fc.property(fc.string(), (text) => void expect(bytesIn(shownValue(utf8(text)))).toEqual(utf8(text))),
    );
  });

  test("shows text as text with its line endings preserved, and other bytes as hexadecimal", async () => {
    expect(shownValue(utf8("ä\n<b>"))).toEqual({ form: "text", text: "ä\n<b>" });
    expect(shownValue(utf8("a\r\nb\r\n"))).toEqual({ form: "crlf", text: "a\nb\n" });
    expect(shownValue(utf8("a\rb"))).toEqual({ form: "cr", text: "a\nb" });
    expect(shownValue(utf8("a\r\nb\n"))).toEqual({ form: "mixed", text: "a\u240d\nb\n" });
    const lineEnds = fc.string({ unit: fc.constantFrom("a", "\r", "\n", "\u240d") });
    await fc.assert(fc.property(lineEnds, (text) => void expect(bytesIn(shownValue(utf8(text)))).toEqual(utf8(text))));
    expect(shownValue(Uint8Array.of(0, 255))).toMatchObject({ form: "hex", text: "00 ff", complete: true });
    expect(shownValue(new Uint8Array(5_000))).toMatchObject({ form: "hex", complete: false });
    expect(bytesIn({ form: "hex", text: "0" })).toBe(null);
    expect(bytesIn({ form: "hex", text: "zz" })).toBe(null);
  });

  test("truncates a value in a list and escapes its control characters", () => {
    expect(lineOf(Uint8Array.of(0x61, 0, 0xff))).toBe("a\\x00\\xff");
    expect(["a b", " a ", "a  b", "a\tb", "a\u00a0b", "a\u200bb"].map((key) => keyLine(utf8(key)))).toEqual([
      "a b",
      "␣a␣",
      "a␣␣b",
      "a\\u{9}b",
      "a\\u{a0}b",
      "a\\u{200b}b",
    ]);
    expect(lineOf(utf8("a\nb"))).toBe("a⏎b");
    expect(lineOf(utf8("ä".repeat(300)), 10)).toBe(`${"ä".repeat(10)}…`);
  });
});

describe("the console's key browser", () => {
  test("computes the range end and the parent folder of a prefix", () => {
    expect(hex(prefixEndBytes(Uint8Array.of(1, 255)) as Uint8Array)).toBe("02");
    expect(prefixEndBytes(Uint8Array.of(255))).toBe(null);
    const parents = ["a/b/c", "a/b/", "a/", "/", "a", ""].map((prefix) => parentOf(utf8(prefix)));
    expect(parents).toEqual(["a/b/", "a/", "", "", "", ""].map(utf8));
  });
});

describe("the console's JSON formatter", () => {
  test("changes only white space, and shows invisible characters", () => {
    expect(formattedJson('{"a":[12345678901234567890,{ }],"a":"x,\\":{\u202e"}')).toBe(
      '{\n  "a": [\n    12345678901234567890,\n    {}\n  ],\n  "a": "x,\\":{\\u{202e}"\n}',
    );
  });

  test.each([
    ["a bare number", "12"],
    ["a bare string", '"text"'],
    ["invalid JSON", "{oops"],
    ["an empty array", "[]"],
    ["JSON that is already indented", '{\n  "a": 1\n}'],
  ])("returns null (nothing to format) for %s", (_, text) => {
    expect(formattedJson(text)).toBeNull();
  });

  test("limits the indentation of deeply nested values", () => {
    expect(formattedJson(`${"[".repeat(2_000)}1${"]".repeat(2_000)}`)?.length).toBeLessThan(200_000);
  });
});

describe("the console's timeline of a consensus instance", () => {
  const steps = (instance: number, writes: Record<string, number>) => ({
    instance,
    leader: 0,
    requests: 2,
    writes,
    accepts: { "0": 900, "1": 1_000 },
    otherVotes: [1],
    decidedUs: 1_100,
    executedUs: 1_200,
  });
  const of = (replica: number, ...kept: object[]) => ({ replica, status: { steps: kept } }) as unknown as StatusAnswer;

  test("shows the newest instance that all replicas report, with its stages in order", () => {
    const writes = { "0": 100, "1": 200 };
    const journey = journeyOf([
      of(0, steps(5, writes), steps(6, writes)),
      of(1, steps(5, writes)),
      { ...of(2), status: null },
    ]);
    expect(journey).toMatchObject({ instance: 5, leader: 0, requests: 2, endUs: 1_200 });
    expect(journey?.lanes[0]?.bars).toEqual([
      { stage: "PROPOSE", fromUs: 0, toUs: 100 },
      { stage: "WRITE", fromUs: 100, toUs: 900 },
      { stage: "ACCEPT", fromUs: 900, toUs: 1_200 },
    ]);
    expect(journey?.lanes[0]?.arrivals).toContainEqual({ from: 1, stage: "WRITE", atUs: 200, other: true });
    expect(journey?.lanes[2]).toMatchObject({ bars: [], text: "did not report this instance" });
  });

  test("omits the WRITE stage when there are no WRITE votes, as in crash mode", () => {
    const [lane] = journeyOf([of(0, steps(5, {}))])?.lanes ?? [];
    expect(lane?.bars.map(({ stage }) => stage)).toEqual(["PROPOSE", "ACCEPT"]);
  });

  test("shows nothing before the first instance is reported", () => {
    expect(journeyOf([of(0)])).toBe(null);
  });
});

test("the console's charts round up their axis limits and shorten the numbers in labels", () => {
  expect([0.3, 1, 3, 70, 501, 1_000].map(roundUp)).toEqual([0.5, 1, 5, 100, 1_000, 1_000]);
  expect([0, 0.123, 12.34, 1_234.5].map(shortNumber)).toEqual(["0", "0.12", "12.3", "1,235"]);
});

test("the console's read throughput chart excludes its own reads, even with stale status reports or replica restarts", () => {
  const throughput = new Throughput();
  const report = (unordered: number): StatusAnswer[] => {
    const usual = {
      cluster: "",
      view: 0,
      regency: 0,
      leader: 0,
      decided: 1,
      executed: 1,
      revision: "1",
      historyDigest: "",
    };
    const status = { replica: 0, level: 12, levelNewest: 12, ...usual, requests: { admitted: 0, unordered } };
    return [{ replica: 0, host: "127.0.0.1", adminPort: 1, status, problem: null }];
  };
  const seen = [
    { all: 1, own: 1 },
    { all: 1, own: 2 },
    { all: 3, own: 3 },
    { all: 14, own: 4 },
    // The replicas have restarted.
    { all: 0, own: 5 },
    { all: 5, own: 6 },
  ];
  for (const [second, { all, own }] of seen.entries()) throughput.add(report(all), own, 1_000 * second);
  expect(throughput.reads.line).toEqual([0, 0, 10, 0, 4]);
});
