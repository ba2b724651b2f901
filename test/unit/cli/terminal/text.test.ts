/** Output formats: terminal output is escaped and unambiguous, and JSON is lossless. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { endingOf } from "../../../../cli/terminal/exit.ts";
import { writeOut } from "../../../../cli/terminal/io.ts";
import { deletedText, entryJson, entryTable, swappedText, writtenText } from "../../../../cli/terminal/result-text.ts";
import { printable, printableText, tableText, timeText } from "../../../../cli/terminal/text.ts";
import { bytesField, utf8 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { testIo } from "../streams.ts";

const anyBytes = fc.uint8Array({ maxLength: 40 });

describe("kv's escaping of keys and values for display", () => {
  test("keeps ordinary text, and escapes control characters, bidi marks and invalid UTF-8", () => {
    expect(printable(utf8("grüße 世界"))).toBe("grüße 世界");
    expect(printable(utf8("a\tb\nc\\d"))).toBe("a\\tb\\nc\\\\d");
    expect(printable(utf8("\u001b[31m\u0085\u202e"))).toBe("\\x1b[31m\\u{85}\\u{202e}");
    expect(printable(Uint8Array.of(0x61, 0xff, 0x0a))).toBe("a\\xff\\n");
  });

  test("never outputs a control character, and gives different output for different bytes", async () => {
    await fc.assert(
      fc.property(anyBytes, anyBytes, (a, b) => {
        // biome-ignore lint/suspicious/noControlCharactersInRegex: their absence is the point
        expect(printable(a)).not.toMatch(/[\u0000-\u001f\u007f-\u009f\u2028\u2029]/);
        if (Buffer.compare(a, b) !== 0) expect(printable(a)).not.toBe(printable(b));
      }),
    );
    expect(printableText("\u2028")).toBe("\\u{2028}");
  });
});

describe("kv's output", () => {
  const put = (terminal: boolean, chunk: string | Uint8Array) => {
    const io = testIo({ terminal });
    return writeOut(io, chunk).then(() => io.outBytes());
  };

  test("escapes control sequences on a terminal, but keeps tabs and line endings", async () => {
    const value = "a\tb\\c\r\n\u001b]0;title\u0007\rhidden\u009b31m\u202e\n";
    const shown = "a\tb\\c\r\n\\x1b]0;title\\x07\\rhidden\\u009b31m\\u202e\n";
    expect((await put(true, value)).toString()).toBe(shown);
    expect((await put(true, utf8(value))).toString()).toBe(shown);
    expect((await put(true, Uint8Array.of(0x61, 0x9b, 0x1b, 0x0a))).toString()).toBe("a\\x9b\\x1b\n");
    await fc.assert(
      fc.property(anyBytes, async (bytes) => {
        expect((await put(true, bytes)).toString()).not.toMatch(/[^\P{Cc}\t\r\n]/u);
      }),
    );
  });

  test("stays valid JSON with the same value when it is escaped for a terminal", async () => {
    const entry = { value: "\u001b[31m\u007f\u009b\u2028\u202e\n\\" };
    expect(JSON.parse((await put(true, JSON.stringify(entry))).toString())).toEqual(entry);
  });

  test("is written byte for byte to a file or pipe", async () => {
    const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);
    expect(await put(false, bytes)).toEqual(Buffer.from(bytes));
  });

  test("escapes control sequences in error messages", () => {
    const { line } = endingOf(new QuorateError("REFUSED", "the service says: \u001b[2J"), "get");
    expect(line).toBe("kv: the service says: \\x1b[2J [REFUSED]");
  });
});

test("kv's JSON output puts bytes that are not valid UTF-8 in a base64 field", () => {
  expect(bytesField("key", utf8("k"))).toEqual({ key: "k" });
  expect(bytesField("value", Uint8Array.of(0xff, 0))).toEqual({ valueBase64: "/wA=" });
  expect(bytesField("value", Uint8Array.of(0xef, 0xbb, 0xbf, 0x61))).toEqual({ value: "\ufeffa" });
});

test("kv's tables align columns by character count, without trailing spaces", () => {
  expect(
    tableText(
      ["K", "VALUE"],
      [
        ["größe", "1"],
        ["b", ""],
      ],
    ),
  ).toBe("K      VALUE\ngröße  1\nb\n");
});

describe("kv's result formatting", () => {
  const entry = {
    key: utf8("k"),
    value: utf8("v"),
    createRevision: 3n,
    modRevision: 9_007_199_254_740_991n,
    version: 2,
  };

  test("prints an entry's revisions as exact strings in JSON, and omits an absent value", () => {
    expect(entryJson(entry)).toBe(
      '{"key":"k","value":"v","createRevision":"3","modRevision":"9007199254740991","version":2}',
    );
    expect(entryJson({ ...entry, value: null })).toBe(
      '{"key":"k","createRevision":"3","modRevision":"9007199254740991","version":2}',
    );
    expect(entryTable([entry])).toContain("k    3        9007199254740991  2        v\n");
  });

  test("prints the result of a put in the simple, raw, JSON and table formats", () => {
    const written = { key: utf8("k"), revision: 12n, createRevision: 10n, version: 3 };
    expect(writtenText("simple", written)).toBe("revision 12\n");
    expect(writtenText("raw", written)).toBe("12");
    expect(writtenText("json", written)).toBe('{"key":"k","revision":"12","createRevision":"10","version":3}\n');
    expect(writtenText("table", written)).toBe("KEY  REVISION  CREATED  VERSION\nk    12        10       3\n");
  });

  test("prints the outcome and revision of a failed compare-and-swap and of deletes", () => {
    const key = utf8("k");
    expect(swappedText("json", { key, swapped: false, revision: 0n })).toBe(
      '{"key":"k","swapped":false,"revision":"0"}\n',
    );
    expect(swappedText("simple", { key, swapped: false, revision: 7n })).toBe("not swapped revision 7\n");
    expect(deletedText("json", { key, deleted: false, revision: 7n })).toBe(
      '{"key":"k","deleted":false,"revision":"7"}\n',
    );
    expect(deletedText("simple", { key, deleted: false, revision: 7n })).toBe("");
    expect(deletedText("raw", { key, deleted: true, revision: 8n })).toBe("8");
  });
});

test("kv prints a timestamp that is too large for a Date as a number", () => {
  expect([timeText(0), timeText(2 ** 53 - 1)]).toEqual(["1970-01-01T00:00:00.000Z", "9007199254740991"]);
});
