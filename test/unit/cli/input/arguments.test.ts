/** Parsing of command-line values: durations, numbers and workload mixes. */
import { InvalidArgumentError } from "commander";
import { describe, expect, test } from "vitest";
import { parseMix } from "../../../../cli/bench/workload.ts";
import { integerIn, parseExpectation, parseRevision } from "../../../../cli/input/numbers.ts";
import { formatDurationMs } from "../../../../cli/terminal/text.ts";

const refuses = (parse: (text: string) => unknown, texts: readonly string[]): void => {
  for (const text of texts) expect(() => parse(text), text).toThrow(InvalidArgumentError);
};

describe("a duration in kv's output", () => {
  test.each([
    [0, "0 ms"],
    [850.4, "850 ms"],
    [12_340, "12.3 s"],
    [125_000, "2 min 05 s"],
    [3_720_000, "1 h 02 min"],
  ])("formats %d ms as %s", (durationMs, text) => {
    expect(formatDurationMs(durationMs)).toBe(text);
  });
});

describe("kv's parser of numeric options", () => {
  test("accepts plain integers within their range, and rejects other input", () => {
    expect(integerIn({ min: 1, max: 64 })("4")).toBe(4);
    refuses(integerIn({ min: 1, max: 64 }), ["0", "65", "4.0", "", " 4", "0x4", "1e1", "four", "NaN"]);
  });

  test("parses revisions exactly, and accepts only positive safe integers", () => {
    expect(parseRevision("9007199254740991")).toBe(9_007_199_254_740_991n);
    expect(parseExpectation("absent")).toBe("absent");
    expect(parseExpectation("0")).toBe("absent");
    expect(parseExpectation("7")).toBe(7n);
    refuses(parseRevision, ["0", "-1", "1.5", "9007199254740992", "absent", "", "0x1", "99999999999999999999"]);
    refuses(parseExpectation, ["Absent", "-1", ""]);
  });

  test("parses the put and get weights of kv bench --mix, and rejects malformed or all-zero ones", () => {
    expect(parseMix("put=1,get=0")).toEqual({ put: 1, get: 0 });
    expect(parseMix("get=9")).toEqual({ put: 0, get: 9 });
    expect(parseMix("get=9, put=1")).toEqual({ put: 1, get: 9 });
    refuses(parseMix, ["", "put", "put=0,get=0", "put=1,put=1", "scan=1", "put=-1", "put=1.5", "put=1,"]);
  });
});
