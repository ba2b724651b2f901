// Tier: slow-unit
/** Records as JSON lines: any bytes round-trip, and an invalid line is rejected with its reason. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  isBlank,
  LINE_BYTES_MAX,
  LineError,
  lineGroups,
  parseRecordLine,
  recordLine,
} from "../../../../cli/input/jsonl.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../../protocol/base/limits.ts";

const roundTrip = (key: Uint8Array, value: Uint8Array): void => {
  const line = recordLine({ key, value });
  expect(line).not.toContain("\n");
  const record = parseRecordLine(utf8(line)) as { key: Uint8Array; value: Uint8Array };
  expect(Buffer.compare(record.key, key)).toBe(0);
  expect(Buffer.compare(record.value, value)).toBe(0);
};

describe("JSONL records of kv import and export", () => {
  test("round-trip any key and value bytes", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 60 }), fc.uint8Array({ maxLength: 60 }), roundTrip),
    );
  });

  test("round-trip any text, including byte order marks and line separators", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "binary", minLength: 1, maxLength: 20 }), fc.string({ unit: "binary" }), (k, v) =>
        roundTrip(utf8(k), utf8(v)),
      ),
    );
    roundTrip(utf8("\ufeffkey"), utf8("\ufeff\u2028\u0000\r\n"));
  });

  test("fit within the line limit at the maximum key and value size", () => {
    const key = new Uint8Array(KEY_BYTES_MAX);
    const value = new Uint8Array(VALUE_BYTES_MAX);
    expect(utf8(recordLine({ key, value })).length).toBeLessThan(LINE_BYTES_MAX);
    roundTrip(key, value);
  });

  test("can be parsed from the output of kv range -o json", () => {
    const line = utf8('{"key":"k","value":"v","createRevision":"1","modRevision":"2","version":2}');
    expect(parseRecordLine(line)).toEqual({ key: utf8("k"), value: utf8("v") });
  });

  test.each([
    ["the line is incomplete JSON", "{", /not JSON/],
    ["the line is an array", "[]", /not an object/],
    ["the line is null", "null", /not an object/],
    ["the line is a string", '"k"', /not an object/],
    ["the value is missing", '{"key":"k"}', /value is missing/],
    ["the key is missing", '{"value":"v"}', /key is missing/],
    ["the key is a number", '{"key":1,"value":"v"}', /key is not a string/],
    ["the value is null", '{"key":"k","value":null}', /value is not a string/],
    ["the key is empty", '{"key":"","value":"v"}', /key is empty/],
    ["both key and keyBase64 are given", '{"key":"k","keyBase64":"aw==","value":"v"}', /both key and keyBase64/],
    ["the key field is given twice", '{"key":"k","value":"v","key":"other"}', /"key" is given twice/],
    [
      "the value field is given twice, once spelled with an escape",
      '{"key":"k","value":"v","v\\u0061lue":"w"}',
      /"value" is given twice/,
    ],
    ["there is a trailing comma", '{"key":"k","value":"v",}', /not JSON \(property name expected at "}"\)/],
    ["keyBase64 has wrong padding", '{"keyBase64":"aw=","value":"v"}', /not base64/],
    ["keyBase64 uses the URL-safe alphabet", '{"keyBase64":"a_==","value":"v"}', /not base64/],
    ["keyBase64 is a number", '{"keyBase64":7,"value":"v"}', /not a string/],
    ["there is an unknown field", '{"key":"k","value":"v","ttl":3}', /unknown field "ttl"/],
    ["the key has an unpaired surrogate", '{"key":"\\ud800","value":"v"}', /surrogate/],
    ["the key exceeds the size limit", `{"key":"${"k".repeat(KEY_BYTES_MAX + 1)}","value":"v"}`, /the maximum is 4096/],
    [
      "the value exceeds the size limit",
      `{"key":"k","value":"${"v".repeat(VALUE_BYTES_MAX + 1)}"}`,
      /the maximum is 1572864/,
    ],
  ])("are rejected with a reason if %s", (_, line, reason) => {
    expect(() => parseRecordLine(utf8(line))).toThrow(LineError);
    expect(() => parseRecordLine(utf8(line))).toThrow(reason);
  });

  test("are rejected if they contain invalid UTF-8", () => {
    const line = Buffer.concat([utf8('{"key":"k","value":"'), Uint8Array.of(0xff), utf8('"}')]);
    expect(() => parseRecordLine(line)).toThrow(/not UTF-8/);
  });

  test("are rejected with that cause if their lines end in CR alone", () => {
    expect(() => parseRecordLine(utf8('{"key":"k","value":"v"}\r'.repeat(2)))).toThrow("lines end in CR");
  });
});

async function* pieces(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

async function linesOf(chunks: readonly Uint8Array[]): Promise<string[]> {
  const lines: string[] = [];
  for await (const group of lineGroups(pieces(chunks))) {
    for (const line of group.lines) lines.push(Buffer.from(line).toString("latin1"));
  }
  return lines;
}

describe("the JSONL line reader of kv import", () => {
  test("returns the same lines however the input is chunked", async () => {
    const text = fc.array(fc.constantFrom("a", "b", "\n", "\r"), { maxLength: 30 }).map((parts) => parts.join(""));
    await fc.assert(
      fc.property(text, fc.array(fc.nat(30), { maxLength: 6 }), async (input, cuts) => {
        const bytes = utf8(input);
        const edges = [0, ...cuts.map((cut) => Math.min(cut, bytes.length)).sort((a, b) => a - b), bytes.length];
        const chunks = edges.slice(1).map((end, index) => bytes.subarray(edges[index], end));
        const expected = input.split("\n");
        if (expected.at(-1) === "") expected.pop();
        expect(await linesOf(chunks)).toEqual(expected);
      }),
    );
  });

  test("skips a leading byte order mark", async () => {
    expect(await linesOf([Uint8Array.of(0xef, 0xbb, 0xbf), utf8("a\nb")])).toEqual(["a", "b"]);
  });

  test("decodes UTF-16, and rejects damaged UTF-16", async () => {
    const text = Buffer.from("\ufeffa\r\nb", "utf16le");
    expect(await linesOf([text.subarray(0, 3), text.subarray(3, 6), text.subarray(6)])).toEqual(["a\r", "b"]);
    await expect(linesOf([Uint8Array.of(0xff, 0xfe, 0, 0xd8, 0x0a, 0)])).rejects.toThrow(/damaged UTF-16/);
  });

  test("rejects a line that exceeds the length limit", async () => {
    const endless = Array.from({ length: 11 }, () => new Uint8Array(1024 * 1024));
    await expect(linesOf(endless)).rejects.toThrow(/longer than/);
  });

  test("treats a whitespace-only line as blank", () => {
    expect(isBlank(utf8(" \t\r"))).toBe(true);
    expect(isBlank(utf8(" {"))).toBe(false);
  });
});
