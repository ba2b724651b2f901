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

describe("the text format of a note", () => {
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
    ["a leading zero", "view 0", "view 00"],
    ["an unsafe number", "revision 5", "revision 9007199254740993"],
    ["an unnecessary escape", 'put "color"', 'put "%63olor"'],
    ["an upper-case escape", "color%00", "color%0A"],
    ["a lone percent sign", "color%00", "color%"],
    ["an all-zero writer", hex(WRITER), "0".repeat(64)],
    ["an upper-case digest", hex(WRITER), hex(WRITER).toUpperCase()],
    ["a double space", "view 0", "view  0"],
    ["an unknown kind", "keys", "leases"],
    ["a newer format version", "note/1", "note/2"],
    ["an unknown line", "keys\n", "keys\nremark\n"],
    ["no final newline", /\n$/, ""],
  ])("rejects a note with %s", (_, from, to) => {
    expect(outcomeOf(() => parseNote(noteText(notary.keys()).replace(from, to)))).toMatch(/^FORM/);
  });

  it.each<[string, Note]>([
    ["1 to 16 ranges", notary.keys({ ranges: [], entries: [] })],
    ["1 to 16 ranges", notary.keys({ ranges: numbered(17).map(rangeOfKey), entries: [] })],
    ["a range is empty", notary.keys({ ranges: [{ from: "a", to: "a" }], entries: [] })],
    ["overlap", notary.keys({ ranges: [{ from: "a", to: "d" }, rangeOfKey("color")] })],
    ["overlap", notary.keys({ ranges: [EVERY_KEY, rangeOfKey("color")] })],
    ["a bound of a range is too long", notary.keys({ ranges: [{ from: "a".repeat(4098), to: null }] })],
    ["outside the ranges", notary.keys({ entries: [put("color\0", "red")] })],
    ["a key is empty", notary.keys({ ...all, entries: [put("", "v")] })],
    ["duplicated", notary.keys({ entries: [put("color", "red"), put("color", "blue", { modRevision: 4 })] })],
    ["or not in ascending order", notary.keys({ ...all, entries: [put("b", "v"), put("a", "v")] })],
    ["or not in ascending order", changes({ entries: [put("a", "v", { modRevision: 4 }), put("b", "v")] })],
    ["outside the revisions", notary.keys({ revision: 2 })],
    ["outside the revisions", changes({ after: 3 })],
    ["start after its own revision", changes({ after: 6, entries: [] })],
    ["impossible version", notary.keys({ entries: [put("color", "red", { version: 0 })] })],
    [
      "a signed tree head must have exactly one range",
      { ...notary.header(), kind: "tree", root: WRITER, ranges: ["a", "b"].map(rangeOfKey) },
    ],
    ["more than 1000 entries", notary.keys({ ...all, entries: numbered(1001).map((key) => put(key, "v")) })],
    [
      "more than 262144 bytes",
      notary.keys({ ...all, entries: numbered(70).map((key) => put(key.padEnd(4000, "x"), "")) }),
    ],
  ])("rejects invalid content with the message: %s", (cause, note) => {
    expect(outcomeOf(() => parseNote(noteText(note)))).toContain(cause);
  });
});
