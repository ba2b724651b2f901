// Tier: slow-unit
/** `kv txn`: the text and JSON input are equivalent, errors name their location, and results print in every format. */
import { readFileSync } from "node:fs";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { readTxn } from "../../../../cli/commands/txn.ts";
import { type Committed, committedText, isCutOff } from "../../../../cli/txn/results.ts";
import { compare, op } from "../../../../client/kv/operations.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { kv } from "../streams.ts";

const read = (text: string) => readTxn(utf8(text));
const LEASE = "00000000075bcd15";

describe("kv txn text input", () => {
  test.for([
    ["put a 1\ndelete --prefix te", true],
    ["delete users/4", true],
    ["put a 1\r\ndelete --prefix temp/\r\n", false],
    ["delete a\nput b 1", false],
  ] as const)("refuses only a deletion that may be cut short: %j", ([text, isRefused]) => {
    if (isRefused) expect(() => read(text)).toThrow("end it with a line end");
    else expect(read(text).success).toHaveLength(2);
  });

  test("parses conditions, operations and an else branch", () => {
    const txn = read(`# books a seat
      if seat/12 missing
      if price value < 100
      if --prefix old/ modRevision <  12
      if seat/11 lease != none
      if --prefix seat/ count < 5

      put seat/12 'Ada L.' --lease ${LEASE.toUpperCase()}
      get price --revision 7
      else\r
      range --prefix seat/ --limit 10 --keys-only --reverse
      count --from a --to b
      delete seat/1
      delete --prefix seat/2\n`);
    expect(txn).toEqual({
      type: "txn",
      conditions: [
        compare(utf8("seat/12")).missing(),
        compare(utf8("price")).value("<", utf8("100")),
        compare({ prefix: utf8("old/") }).modRevision("<", 12n),
        compare(utf8("seat/11")).lease("!=", null),
        compare({ prefix: utf8("seat/") }).count("<", 5),
      ],
      success: [op.put(utf8("seat/12"), utf8("Ada L."), { lease: LEASE }), op.get(utf8("price"), { revision: 7n })],
      failure: [
        op.page({ prefix: utf8("seat/"), limit: 10, keysOnly: true, reverse: true, revision: undefined }),
        op.count({ from: utf8("a"), to: utf8("b"), revision: undefined }),
        op.delete(utf8("seat/1")),
        op.deleteRange({ prefix: utf8("seat/2") }),
      ],
    });
  });

  test("takes quoted text literally, never as an option or a file name", async () => {
    await fc.assert(
      fc.property(fc.string({ minLength: 1, unit: "grapheme" }), fc.string({ unit: "grapheme" }), (key, value) => {
        const { success } = read(`put ${JSON.stringify(key)} ${JSON.stringify(value)}`);
        expect(success).toEqual([op.put(utf8(key), utf8(value))]);
      }),
    );
    expect(read(`put '--prefix' "@file"`).success).toEqual([op.put(utf8("--prefix"), utf8("@file"))]);
    expect(read("put it's 'C:\\x'").success).toEqual([op.put(utf8("it's"), utf8("C:\\x"))]);
  });

  test.each([
    [
      "a condition in etcdctl's syntax",
      'mod("key") > "0"',
      /^line 1: .* is not an operation; expected, for example: if KEY missing/,
    ],
    ["a put without a value", "get a\nput b", /^line 2: value is missing/],
    [
      "a put of an unquoted value with spaces",
      "put a b c",
      /^line 1: too many words; put quotes around a value with spaces/,
    ],
    ["an unclosed quote", "put a 'b", /^line 1: a quote is not closed/],
    ["text directly after a closing quote", 'put a "b"c', /^line 1: a quote is not closed, or text follows it/],
    [
      "an invalid escape in double quotes",
      'put a "\\x41"',
      /^line 1: a string in double quotes is not a valid JSON string/,
    ],
    ["a value given as @FILE", "put a @file", /^line 1: @file looks like @FILE, but transactions read no files/],
    ["--revision without a value", "get a --revision", /^line 1: --revision needs a value/],
    ["a revision that is not a number", "get a --revision x", /^line 1: "revision" must be a non-negative integer/],
    ["--limit on a get", "get a --limit 3", /^line 1: "limit" is not allowed here/],
    ["an option that is given twice", "get a --revision 1 --revision 2", /^line 1: --revision is given twice/],
    ["a lease id that is too short", "put a b --lease 12", /^line 1: a lease must be an id of 16 hexadecimal digits/],
    ["a delete with an empty prefix", "delete --prefix ''", /^line 1: an empty prefix would delete every key/],
    ["a delete with both a key and a prefix", "delete a --prefix b", /^line 1: specify either a key, or a range/],
    ["a delete without a key", "delete", /^line 1: key is missing/],
    ["an empty key", "get ''", /^line 1: the key is empty/],
    ["a condition that has only a key", "if a", /^line 1: a condition is KEY missing/],
    ["an unknown comparison operator", "if a value ~ b", /^line 1: "relation" must be one of =, !=, <, >/],
    ["a condition on an unknown field", "if a size = 3", /^line 1: "target" must be one of value/],
    [
      "a version compared with a non-number",
      "if a version = many",
      /^line 1: "operand" must be a non-negative integer/,
    ],
    ["a lease compared with <", "if a lease < none", /^line 1: leases can only be compared with = and !=/],
    ["a condition after an operation", "get a\nif b missing", /^line 2: conditions must come before all operations/],
    ["a condition after else", "if a missing\nelse\nif b exists\ndelete c", /^line 3: a condition cannot follow else/],
    ["a value in typographic double quotes", "put a \u201cb\u201d", /^line 1: \u201c is a typographic quote/],
    ["a key in typographic single quotes", "if \u2018a\u2019 missing", /^line 1: \u2018 is a typographic quote/],
    ["a prefix in guillemets", "delete --prefix \u00aba\u00bb", /^line 1: \u00ab is a typographic quote/],
    ["words in German-style quotes", "put \u201ea b\u201c", /^line 1: \u201e is a typographic quote/],
    ["a typographic quote closed by a straight one", 'put a \u201cb"', /^line 1: \u201c is a typographic quote/],
    ["a zero-width space after a key", "delete a\u200b", /^line 1: there is an invisible character \(U\+200B\)/],
    [
      "a Unicode line separator in a comment",
      "# note\u2028if a missing\nput a b",
      /^line 1: there is an invisible character \(U\+2028\)/,
    ],
    ["a form feed between words", "put a\fb", /^line 1: there is an invisible character/],
    ["the JSON field type given as an option", "get a --type delete", /^line 1: --type is not allowed here/],
    ["the JSON field key given as an option", "delete --key a b", /^line 1: --key is not allowed here/],
    [
      "--prefix followed by another option instead of a value",
      "range --prefix --reverse",
      /^line 1: --prefix needs a value/,
    ],
    [
      'an operand on the condition "missing"',
      "if a missing --operand 3",
      /^line 1: "missing" has no relation or operand/,
    ],
    [
      "a JSON condition with both a key and a prefix",
      '{"if":[{"key":"a","prefix":"b","missing":true}]}',
      /^if\[0\]: specify either a key, or a range/,
    ],
    ["a second else", "if a exists\nelse\nelse", /^line 3: there is a second else/],
    ["an operation on the same line as else", "else get a", /^line 1: else must be on a line of its own/],
    ["__proto__ as an operation", "__proto__ a", /^line 1: "__proto__" is not an operation/],
    ["__proto__ as an option", "get a --__proto__ b", /^line 1: "__proto__" is not allowed here/],
    ["input that has only a comment", "# nothing\n", /^the transaction is empty/],
  ])("rejects %s and explains the error", (_, text, message) => {
    expect(() => read(text)).toThrow(message);
  });
});

test.each(["\u2019tis", "\u00bb", "\u300c\u672c\u300d", "\u201cHi\u201d!", "5\u201d"])(
  "kv txn accepts the word %s as data instead of rejecting its typographic quotes",
  (word) => {
    expect(read(`put a ${word}\nget ${word}`)).toEqual(read(`put a '${word}'\nget '${word}'`));
    expect(read(`put ${word} "a b"`)).toEqual(read(`put '${word}' "a b"`));
  },
);

test.each([
  ["text", "# a note\nif a missing\nput a '\u201c\u00e4\u201d'\nelse\nput b it\u2019s\n"],
  ["JSON", '{\n"do":[{"type":"put","key":"a","value":"\u00e4"}]\n}\n'],
])("kv txn parses %s input identically with any line ending and encoding", (_, text) => {
  for (const end of ["\n", "\r\n", "\r"]) {
    for (const mark of ["", "\ufeff"]) {
      const saved = mark + text.replaceAll("\n", end);
      expect(readTxn(utf8(saved))).toEqual(read(text));
      for (const bytes of [Buffer.from(saved, "utf16le"), Buffer.from(saved, "utf16le").swap16()]) {
        if (mark === "") expect(() => readTxn(bytes)).toThrow("save it as UTF-8");
        else expect(readTxn(bytes)).toEqual(read(text));
      }
    }
  }
});

test("kv txn rejects keys and values above the store's size limits", () => {
  expect(() => read(`get ${"k".repeat(4_097)}`)).toThrow(/^line 1: the key is 4097 bytes long/);
  expect(() => read(`put k ${"v".repeat(1536 * 1024 + 1)}`)).toThrow(/^line 1: the value is 1572865 bytes long/);
});

describe("kv txn JSON input", () => {
  test("is equivalent to the text input, and supports nested transactions", () => {
    const text = read(`if a value = 1\nif b exists\nput a 2 --lease ${LEASE}\nelse\nget a`);
    const json = {
      if: [
        { key: "a", target: "value", relation: "=", operand: "1" },
        { key: "b", exists: true },
      ],
      do: [{ type: "put", key: "a", value: "2", lease: LEASE }],
      else: [{ type: "get", key: "a" }],
    };
    expect(read(JSON.stringify(json))).toEqual(text);
    expect(read(`\n ${JSON.stringify({ do: [{ type: "txn", ...json }] })}`).success).toEqual([text]);
  });

  test("accepts binary keys and values as base64", () => {
    const key = Uint8Array.of(0xff, 0);
    const json = {
      if: [{ keyBase64: "/wA=", target: "value", relation: "!=", operandBase64: "/wA=" }],
      do: [{ type: "put", keyBase64: "/wA=", valueBase64: "/wA=" }],
    };
    const { conditions, success } = read(JSON.stringify(json));
    expect(conditions).toEqual([expect.objectContaining({ of: Buffer.from(key), operand: Buffer.from(key) })]);
    expect(success).toEqual([op.put(Buffer.from(key), Buffer.from(key))]);
  });

  test.each([
    ["incomplete JSON", "{", /^not JSON: line 1/],
    ["a field that is given twice", '{"do":[],"do":[]}', /"do" is given twice/],
    [
      "an unknown top-level field",
      '{"then":[]}',
      /^the transaction: "then" is not allowed here; expected one of if, do, else/,
    ],
    ['a "do" that is not a list', '{"do":{}}', /^do: it must be a list/],
    ["an operation that is not an object", '{"do":[1]}', /^do\[0\]: it must be an object/],
    ["a get without a key", '{"do":[{"type":"get"}]}', /^do\[0\]: key is missing/],
    ["an unknown operation type such as toString", '{"do":[{"type":"toString"}]}', /^do\[0\]: "type" must be one of/],
    [
      "both key and keyBase64 in one operation",
      '{"do":[{"type":"get","key":"a","keyBase64":"YQ=="}]}',
      /^do\[0\]: both key and keyBase64/,
    ],
    [
      "a put without a value in a nested transaction",
      '{"do":[{"type":"txn","else":[{"type":"get","key":"a"},{"type":"put","key":"a"}]}]}',
      /^do\[0\]\.else\[1\]: value/,
    ],
    [
      'a condition with both "missing" and "exists"',
      '{"if":[{"key":"a","missing":true,"exists":true}]}',
      /^if\[0\]: a condition must have one of/,
    ],
    [
      'a condition with "missing" set to false',
      '{"if":[{"key":"a","missing":false}]}',
      /^if\[0\]: "missing" must be true/,
    ],
    ["a condition without a key or range", '{"if":[{"missing":true}]}', /^if\[0\]: a condition needs a key or a range/],
    ["an empty transaction", "{}", /^the transaction is empty/],
  ])("rejects %s and explains the error", (_, text, message) => {
    expect(() => read(text)).toThrow(message);
  });
});

test("the text and JSON examples of kv txn in the docs parse to the same transaction", () => {
  const text = readFileSync(new URL("../../../../docs/guides/command-line.md", import.meta.url), "utf8");
  const [, lines = ""] = /<<'END'\n([^`]*)END\n/.exec(text) ?? [];
  const [, json = ""] = /```json\n(\{\n {2}"if"[^`]*)```/.exec(text) ?? [];
  expect(read(json)).toEqual(read(lines));
});

test("kv txn ends with a one-line usage error, never a crash, on invalid UTF-8 or random words", async () => {
  expect(() => readTxn(Uint8Array.of(0xff))).toThrow(
    /not text in UTF-8 or UTF-16 .*; in JSON, other bytes can be written as base64/,
  );
  const word = fc.constantFrom("if", "else", "put", "get", "--prefix", "a", "''", '"', "=", "missing", "\n", "{", "}");
  await fc.assert(
    fc.property(fc.array(word), async (words) => {
      const { code, err } = await kv(["txn", "--cluster", "/nowhere"], { stdin: words.join(" ") });
      expect(code).toBe(2);
      expect(err).toMatch(/^kv: [^\n]+\n$/);
    }),
  );
});

describe("kv txn output", () => {
  const revisions = { createRevision: 3n, modRevision: 7n, version: 2n };
  const entry = { key: "k", keyBytes: utf8("k"), value: utf8("v\u001b"), ...revisions };
  const txn = read(
    JSON.stringify({
      if: [{ key: "a", missing: true }],
      do: [
        { type: "put", key: "a\n", value: "1" },
        { type: "get", key: "k" },
        { type: "get", key: "none" },
        { type: "delete", key: "k" },
        { type: "delete", key: "none" },
        { type: "delete", prefix: "p/" },
        { type: "range", prefix: "k" },
        { type: "range", prefix: "k", keysOnly: true },
        { type: "count" },
        { type: "txn", else: [{ type: "get", key: "k" }] },
      ],
    }),
  );
  const committed: Committed = {
    succeeded: true,
    revision: 12n,
    results: [
      { revision: 12n, createRevision: 12n, version: 1n },
      entry,
      null,
      { deleted: true, revision: 12n },
      { deleted: false, revision: 11n },
      { deleted: 3, revision: 12n },
      { entries: [entry], revision: 12n, continuation: "6b" },
      { entries: [{ key: "k", keyBytes: utf8("k"), ...revisions }], revision: 12n, continuation: null },
      { count: 5, more: false },
      { succeeded: false, revision: 12n, results: [entry] },
    ],
  };

  test("prints one line per result as text, with control characters escaped", () => {
    expect(committedText("simple", txn, committed)).toBe(
      [
        "succeeded revision 12",
        "put\ta\\n\t12",
        "get\tk\t7\tv\\x1b",
        "get\tnone\t\tnot found",
        "delete\tk\t12",
        "delete\tnone\t\tnot found",
        "delete\t\t12\t3 deleted",
        "range\tk\t7\tv\\x1b",
        "range\t\t\tthere are more entries",
        "range\tk\t7",
        "count\t\t\t5",
        "txn\t\t12\tnot succeeded",
        "get\tk\t7\tv\\x1b",
        "",
      ].join("\n"),
    );
    const [header, first] = committedText("table", txn, committed).split("\n");
    expect([header, first]).toEqual(["OPERATION  KEY   REVISION  VALUE", "txn              12        succeeded"]);
  });

  test("prints each result in JSON in the format of the corresponding kv command", () => {
    const shown = { key: "k", value: "v\u001b", createRevision: "3", modRevision: "7", version: 2 };
    const { value: _, ...withoutValue } = shown;
    expect(JSON.parse(committedText("json", txn, committed))).toEqual({
      succeeded: true,
      revision: "12",
      results: [
        { key: "a\n", revision: "12", createRevision: "12", version: 1 },
        shown,
        null,
        { key: "k", deleted: true, revision: "12" },
        { key: "none", deleted: false, revision: "11" },
        { deleted: 3, revision: "12" },
        { entries: [shown], more: true },
        { entries: [withoutValue], more: false },
        { count: 5, more: false },
        { succeeded: false, revision: "12", results: [shown] },
      ],
    });
  });

  test("prints only the outcome and revision if the operations' results are unknown", () => {
    const unknown = { succeeded: true, revision: 12n, results: null };
    expect(committedText("simple", txn, unknown)).toBe("succeeded revision 12\n");
    expect(committedText("json", txn, unknown)).toBe('{"succeeded":true,"revision":"12","results":null}\n');
  });
});

test("a transaction whose conditions have gone missing is refused", () => {
  expect(() => read('{"if":null,"do":[{"type":"delete","key":"a"}]}')).toThrow("if: it must be a list");
  expect(() => read("\nelse\nput a 1\n")).toThrow("line 2: else has no condition");
});

test.for([
  ["range --prefix a", "next", true],
  ["range --prefix a --limit 2", "next", true],
  ["range --prefix a --limit 1", "next", false],
  ["range --prefix a", null, false],
] as const)("%s with one key and the continuation %s is cut off: %s", ([text, continuation, expected]) => {
  const results = [{ entries: [{}], continuation }] as unknown as Committed["results"];
  expect(isCutOff(read(text), { succeeded: true, revision: 1n, results })).toBe(expected);
});
