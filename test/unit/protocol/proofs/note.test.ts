/** The text of a note has one canonical form, and size limits. */
import { describe, expect, it } from "vitest";
import { hex } from "../../../../protocol/base/bytes.ts";
import { KEY_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { type ChangesNote, type Note, noteText, parseNote } from "../../../../protocol/proofs/note.ts";
import { EVERY_KEY, rangeOfKey } from "../../../../protocol/store/key-ranges.ts";
import { Notary, outcomeOf, put, TIME_MS, WRITER } from "./notary.ts";

const notary = new Notary();
const all = { ranges: [EVERY_KEY] };
const changes = (more: Partial<ChangesNote>): Note => ({ ...notary.keys(all), kind: "changes", after: 2, ...more });
const numbered = (count: number): string[] => Array.from({ length: count }, (_, at) => `k${1000 + at}`);

describe("the format of a receipt's signed text", () => {
  it("has one line for each header field, range and entry, and round-trips", () => {
    const gone = { type: "delete", key: "b", modRevision: 4, timeMs: 0, writer: null } as const;
    const note = changes({ ranges: [rangeOfKey("a"), { from: "b", to: null }], entries: [put("a", ""), gone] });
    const empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    expect(noteText(note).split("\n")).toEqual([
      ...["quorate/note/1", `cluster ${hex(notary.genesis)}`, "view 0", "revision 5", `time ${TIME_MS}`, "changes 2"],
      ...['range "a" "a%00"', 'range "b" end'],
      ...[`put "a" 3 ${TIME_MS - 500} ${hex(WRITER)} 2 2 ${empty}`, 'delete "b" 4 0 -', ""],
    ]);
    expect(parseNote(noteText(note))).toEqual(note);
  });

  it("escapes every byte of a key that could end its field or its line", () => {
    for (let byte = 0; byte < 256; byte++) {
      const key = `${String.fromCharCode(byte)}41`;
      const note = notary.keys({ ranges: [rangeOfKey(key)], entries: [put(key, "v")] });
      const text = noteText(note);
      expect(text).toMatch(/^(?:[ -~]+\n){8}$/);
      expect(parseNote(text)).toEqual(note);
    }
  });

  it("does not let a crafted key inject another entry", () => {
    const rest = noteText(notary.keys({ ...all, entries: [put("", "v")] })).split('put ""')[1];
    const key = `a"${rest}put "b`;
    expect(parseNote(noteText(notary.keys({ ...all, entries: [put(key, "v")] })))).toMatchObject({
      entries: [{ key }],
    });
  });

  it("allows the longest key, 16 adjacent ranges, and 1,000 entries", () => {
    const key = "\xff".repeat(KEY_BYTES_MAX);
    const bounds = numbered(17);
    for (const note of [
      notary.keys({ ranges: [rangeOfKey(key)], entries: [put(key, "v")] }),
      notary.keys({ ranges: bounds.slice(1).map((to, at) => ({ from: bounds[at] as string, to })), entries: [] }),
      notary.keys({ ...all, entries: numbered(1000).map((each) => put(each, "v")) }),
    ]) {
      expect(parseNote(noteText(note))).toEqual(note);
    }
  });

  it.each([
    ["a number with a leading zero", "view 0", "view 00"],
    ["a number above 2^53", "revision 5", "revision 9007199254740993"],
    ["an unnecessary percent escape in a key", 'put "color"', 'put "%63olor"'],
    ["an upper-case percent escape in a key", "color%00", "color%0A"],
    ["a lone percent sign in a key", "color%00", "color%"],
    ["an all-zero writer id", hex(WRITER), "0".repeat(64)],
    ["a digest in upper-case hex", hex(WRITER), hex(WRITER).toUpperCase()],
    ["a double space between fields", "view 0", "view  0"],
    ["an unknown kind of content", "keys", "leases"],
    ["a newer format version", "note/1", "note/2"],
    ["an unknown line", "keys\n", "keys\nremark\n"],
    ["a missing final newline", /\n$/, ""],
  ])("rejects %s as malformed", (_, from, to) => {
    expect(outcomeOf(() => parseNote(noteText(notary.keys()).replace(from, to)))).toMatch(/^FORM/);
  });

  it.each<[string, string, Note]>([
    ["a text without any key range", "1 to 16 ranges", notary.keys({ ranges: [], entries: [] })],
    ["more than 16 key ranges", "1 to 16 ranges", notary.keys({ ranges: numbered(17).map(rangeOfKey), entries: [] })],
    ["an empty key range", "a range is empty", notary.keys({ ranges: [{ from: "a", to: "a" }], entries: [] })],
    ["overlapping key ranges", "overlap", notary.keys({ ranges: [{ from: "a", to: "d" }, rangeOfKey("color")] })],
    ["a key range after an unbounded one", "overlap", notary.keys({ ranges: [EVERY_KEY, rangeOfKey("color")] })],
    [
      "an over-long range bound",
      "a bound of a range is too long",
      notary.keys({ ranges: [{ from: "a".repeat(4098), to: null }] }),
    ],
    ["a key outside the stated ranges", "outside the ranges", notary.keys({ entries: [put("color\0", "red")] })],
    ["an empty key", "a key is empty", notary.keys({ ...all, entries: [put("", "v")] })],
    [
      "a duplicate key",
      "duplicated",
      notary.keys({ entries: [put("color", "red"), put("color", "blue", { modRevision: 4 })] }),
    ],
    [
      "keys in descending order",
      "or not in ascending order",
      notary.keys({ ...all, entries: [put("b", "v"), put("a", "v")] }),
    ],
    [
      "changes in descending revision order",
      "or not in ascending order",
      changes({ entries: [put("a", "v", { modRevision: 4 }), put("b", "v")] }),
    ],
    ["an entry that is newer than the stated revision", "outside the revisions", notary.keys({ revision: 2 })],
    ["a change that is older than the stated revision interval", "outside the revisions", changes({ after: 3 })],
    [
      "a revision interval that starts after its end",
      "start after its own revision",
      changes({ after: 6, entries: [] }),
    ],
    ["an entry with version 0", "impossible version", notary.keys({ entries: [put("color", "red", { version: 0 })] })],
    [
      "a Merkle root for more than one key range",
      "a signed tree head must have exactly one range",
      { ...notary.header(), kind: "tree", root: WRITER, ranges: ["a", "b"].map(rangeOfKey) },
    ],
    [
      "more than 1,000 entries",
      "more than 1000 entries",
      notary.keys({ ...all, entries: numbered(1001).map((key) => put(key, "v")) }),
    ],
    [
      "a text above 256 KiB",
      "more than 262144 bytes",
      notary.keys({ ...all, entries: numbered(70).map((key) => put(key.padEnd(4000, "x"), "")) }),
    ],
  ])("rejects %s and names the cause", (_, cause, note) => {
    expect(outcomeOf(() => parseNote(noteText(note)))).toContain(cause);
  });
});
