/** Text files decode to the same text in every supported encoding; JSON errors name their line. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { clusterFileFrom, fileText, jsonFileText, keyFileFrom } from "../../../../protocol/config/file-text.ts";
import { jsonFaults } from "../../../../protocol/config/json-text.ts";
import { keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { searched } from "../../../support/soak.ts";

const text = '{\n  "name": "Zoë 世界 \u{1f600}",\n\n  "n": 1\n}\n';
const utf16 = (of: string, order: "le" | "be"): Buffer => {
  const little = Buffer.from(of, "utf16le");
  return order === "le" ? little : little.swap16();
};

const forms: Record<string, (of: string) => Uint8Array> = {
  "UTF-8": utf8,
  "UTF-8 with a BOM": (of) => utf8(`\ufeff${of}`),
  "UTF-16LE with a BOM": (of) => utf16(`\ufeff${of}`, "le"),
  "UTF-16BE with a BOM": (of) => utf16(`\ufeff${of}`, "be"),
};
const lineEnds = { LF: "\n", CRLF: "\r\n", CR: "\r" };

describe.each(Object.entries(forms))("a text file in %s", (_, encode) => {
  test.each(Object.entries(lineEnds))("decodes to the same text with %s line endings", (_, end) => {
    const bytes = encode(text.replaceAll("\n", end));
    expect(fileText(bytes)).toBe(text);
  });
});

test("the text file decoder handles very short files, and replaces invalid bytes with U+FFFD", () => {
  for (const short of ["", "a", "\n", "ab\n"]) expect(fileText(utf8(short))).toBe(short);
  expect(fileText(Uint8Array.of(0x63, 0x61, 0x66, 0xe9, 0x0a))).toBe("caf\ufffd\n");
  expect(fileText(Uint8Array.of(0xff, 0xfe, 0x00, 0xd8, 0x0a, 0x00))).toContain("\ufffd");
});

test("the key file reader accepts keys in upper-case hex", () => {
  const identity = newIdentity(nodeCrypto);
  const file = keyFileText("client", identity);
  const capital = file.replace(/[0-9a-f]{64}/g, (key) => key.toUpperCase());
  const read = keyFileFrom(utf8(capital), "client.key");
  expect(keyFileText(read.role, read.identity)).toBe(file);
});

test("a cluster file or key file that is neither UTF-8 nor UTF-16 is rejected with an error that says so", () => {
  for (const damaged of [utf16("\ufeff{}", "le").subarray(0, -1), utf16("{}", "le"), utf16("{}", "be")]) {
    expect(() => clusterFileFrom(damaged, "cluster.json")).toThrow("cluster.json is not text in UTF-8 or UTF-16 (");
    expect(() => keyFileFrom(damaged, "a.key")).toThrow("a.key is not a key file: it is not text in UTF-8 or UTF-16 (");
  }
});

test("the error for a key file with a wrong role or format lists the valid values", () => {
  const file = keyFileText("client", newIdentity(nodeCrypto));
  const refusal = (from: string, to: string) => () => keyFileFrom(utf8(file.replace(from, to)), "a.key");
  expect(refusal('"client"', '"Client"')).toThrow('"role" must be "replica", "client" or "admin"');
  expect(refusal('"format"', '"Format"')).toThrow('"format" must be 1');
});

describe("the JSON syntax check of cluster files and key files", () => {
  test.each([
    ["an empty file", "", "it is empty"],
    ["a file with only whitespace", " \n", "it is empty"],
    ["a Markdown code fence", "```json\n{}\n```", 'line 1: invalid symbol at "`"'],
    ["a comment", "// keys\n{}", 'line 1: invalid comment token at "/"'],
    ["a trailing comma", '{\n"a": 1,\n}', 'line 3: property name expected at "}"'],
    ["a name in single quotes", "{\n  'a': 1}", 'line 2: invalid symbol at "\'"'],
    ["a no-break space", '{"a":\u00a01}', 'line 1: invalid symbol at "\\u00a0"'],
    ["a second byte-order mark", "\ufeff\ufeff{}", 'line 1: invalid symbol at "\\ufeff"'],
    ["NaN as a value", '{"a": NaN}', "line 1: invalid symbol"],
    ["a missing colon", '{"a" 1}', "line 1: colon expected"],
    ["a missing comma", '{"a": [1 2]}', "line 1: comma expected"],
    ["a mismatched closing bracket", '{"a": [1}', 'line 1: comma expected at "}"'],
    ["text after the JSON value", '{"a": 1} 2', "line 1: end of file expected"],
    [
      "an unterminated string",
      '{"a": "secret}',
      "line 1: unexpected end of string; was the file truncated or rewrapped?",
    ],
    ["a file that ends inside an object", '{"a": {\n', "line 2: close brace expected at the end of the text"],
  ])("rejects %s and explains the error", (_, wrong, why) => {
    expect(() => JSON.parse(wrong)).toThrow();
    expect(jsonFaults(wrong).syntax).toBe(why);
    expect(() => clusterFileFrom(utf8(wrong), "cluster.json")).toThrow(`cluster.json is not JSON (${why}); it must be`);
    expect(() => keyFileFrom(utf8(wrong), "a.key")).toThrow(why);
  });

  test("reports an error for exactly the texts that JSON.parse rejects", async () => {
    const isJson = (of: string): boolean => {
      try {
        JSON.parse(of);
        return true;
      } catch {
        return false;
      }
    };
    const part = fc.constantFrom(
      "{",
      "}",
      "[",
      "]",
      ":",
      ",",
      '"a"',
      '"\\""',
      '"',
      "\\",
      "1",
      "-",
      "true",
      "nul",
      " ",
      "\n",
    );
    await fc.assert(
      fc.property(fc.array(part, { maxLength: 9 }), (parts) => {
        const made = parts.join("");
        expect(jsonFaults(made).syntax === null, made).toBe(isJson(made));
      }),
      { numRuns: searched(3_000) },
    );
    await fc.assert(
      fc.property(fc.json(), (json) => {
        expect(jsonFaults(json)).toMatchObject({ syntax: null, repeated: null });
      }),
    );
  });
});

test("the JSON file check detects duplicate keys within one object, even if one is written with escapes", () => {
  expect(jsonFaults('{"a":1,"b":{"a":2},"c":[{"a":1},{"a":1}]}').repeated).toBeNull();
  expect(jsonFaults('{"key":"a","value":"b","k\\u0065y":"c"}').repeated).toBe("key");
  expect(jsonFaults('[{"b":{"a":1,"a":1}}]').repeated).toBe("a");
  expect(jsonFileText(utf8('{"a":1}'), () => new Error())).toBe('{"a":1}');
});
