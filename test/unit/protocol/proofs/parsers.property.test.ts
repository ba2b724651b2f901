// Tier: slow-unit
/** Each proof parser rejects its input, or accepts exactly what the matching serializer writes. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { judgeFiles } from "../../../../client/proofs/judge-files.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { type Note, noteText, parseNote } from "../../../../protocol/proofs/note.ts";
import { evidenceText, noteEvidence, parseEvidence } from "../../../../protocol/proofs/note-evidence.ts";
import { parseReceipt, receiptText } from "../../../../protocol/proofs/receipt.ts";
import { withSavedText } from "../../../../protocol/proofs/saved-text.ts";
import { EVERY_KEY } from "../../../../protocol/store/key-ranges.ts";
import { sampled, searched } from "../../../support/soak.ts";
import { Notary, outcomeOf, put, WRITER } from "./notary.ts";

const notary = new Notary();
notary.change((view) => notary.world.rotating(view, 0));
const gone = { type: "delete", key: 'b"%\n', modRevision: 4, timeMs: 0, writer: null } as const;
const ranges = [
  { from: "a", to: "b" },
  { from: "b", to: null },
];
const notes: Note[] = [
  notary.keys(),
  { ...notary.header(), kind: "changes", after: 2, ranges, entries: [put("a", "red"), gone] },
  { ...notary.header(), kind: "tree", root: WRITER },
];
const receipt = notary.receipt(notary.keys(), { values: [utf8("red")] });
const lie = notary.sign(notary.keys({ entries: [] }), [3]);
const evidence = noteEvidence(notary.trust(1), notary.sign(notary.keys()), [lie])?.text ?? "";

const WORDS = [
  "",
  "\n",
  "\n\n",
  " ",
  "0",
  "1",
  "9".repeat(16),
  "-",
  '"',
  "%",
  "%41",
  "=",
  "=3D\n",
  "A",
  "a",
  "/",
  "\r",
  "\0",
];
const word = fc.oneof(fc.constantFrom(...WORDS, "end", "value", "proof\n", "\u2014", "\ud800", "> "), fc.string());

/** The text after one to three changes of characters or lines. */
function mutated(texts: readonly string[]): fc.Arbitrary<string> {
  const place = fc.noBias(fc.nat(100_000));
  const edit = fc.record({ at: place, from: place, cut: fc.nat(2), word, how: fc.nat(5) });
  return fc.tuple(fc.constantFrom(...texts), fc.array(edit, { minLength: 1, maxLength: 3 })).map(([start, edits]) =>
    edits.reduce((text, { at, from, cut, word, how }) => {
      if (how === 0) return text.slice(0, at % (text.length + 1));
      const parts = text.split(how === 1 ? "\n" : "");
      parts.splice(at % (parts.length + 1), cut, how === 1 ? (parts[from % parts.length] ?? "") : word);
      return parts.join(how === 1 ? "\n" : "");
    }, start),
  );
}

describe("the receipt and evidence parsers", () => {
  it.each<[string, string[], (text: string) => string]>([
    ["signed statements", notes.map(noteText), (text) => noteText(parseNote(text))],
    [
      "receipts",
      [receipt, notary.receipt(notary.keys(), { proof: utf8("p") })],
      (text) => receiptText(parseReceipt(text)),
    ],
    ["evidence files", [evidence], (text) => evidenceText(parseEvidence(text))],
  ])("reject mutated %s or re-serialize them to the same bytes", async (_, texts, again) => {
    const seen = new Set<boolean>();
    const property = fc.property(mutated(texts), (text) => {
      seen.add(outcomeOf(() => expect(again(text)).toBe(text)) === "accepted");
    });
    await fc.assert(property, { numRuns: searched(2_000) });
    expect(seen.size).toBe(2);
  });

  it("round-trip random signed statements, and do not alter an intact receipt when undoing email damage", async () => {
    const key = fc.oneof(
      fc.uint8Array({ minLength: 1 }).map((bytes) => String.fromCharCode(...bytes)),
      fc.constantFrom("=3D", "end", ">", "quorate/0123456789abcdef/1"),
    );
    const value = fc.oneof(fc.uint8Array(), fc.constant(Buffer.from("quorate/0123456789abcdef/123", "base64")));
    const { signatures } = notary.sign(notary.keys());
    const property = fc.property(fc.uniqueArray(key), fc.array(value), (keys, values) => {
      const note = notary.keys({ ranges: [EVERY_KEY], entries: keys.sort().map((each) => put(each, "v")) });
      expect(parseNote(noteText(note))).toEqual(note);
      const text = receiptText({ text: noteText(note), signatures, values });
      expect(withSavedText(text, (found) => found)).toBe(text);
    });
    await fc.assert(property, { numRuns: searched(200) });
  });

  it("never let a mutated file prove anything new, and give only short, printable error messages", async () => {
    const [honest] = judgeFiles(notary.trust(), [receipt]).verdicts;
    const [entry] = honest?.type === "receipt" ? honest.receipt.entries : [];
    const property = fc.property(mutated([receipt, evidence]), fc.nat(1), (text, known) => {
      const [verdict] = judgeFiles(notary.trust(known), [text]).verdicts;
      if (verdict?.type === "refused") expect(verdict.message).toMatch(/^[ -~]{1,400}$/);
      if (verdict?.type === "contradiction") {
        const named = verdict.contradictions.flatMap(({ culprits, dissenters }) => [...culprits, ...dissenters]);
        expect(named.filter(({ replica }) => replica !== 3)).toEqual([]);
      }
      if (verdict?.type !== "receipt") return;
      expect(verdict.receipt).toMatchObject({ revision: 5n, timeMs: notary.keys().timeMs, signers: [0, 1, 2] });
      expect([[entry], [{ ...entry, value: null, valueBytes: null }]]).toContainEqual(verdict.receipt.entries);
    });
    await fc.assert(property, { numRuns: searched(600) });
  });

  // With quadratic time in any of them, the test would run for hours.
  it.each(
    sampled<[string, string]>(2, [
      ["spaces", " "],
      ["email quote marks", ">"],
      ["email quote marks with spaces", "> "],
      ["letters", "a"],
      ["equals signs", "="],
      ["quoted-printable equals signs", "=3D"],
      ["quoted-printable spaces", "=20"],
      ["double quotes", '"'],
      ["signature line prefixes", "\u2014 "],
      ["base64 lines", `${"A".repeat(63)}\n`],
    ]),
  )("reject a receipt padded with 2 MiB of %s without quadratic slowdown", (_, unit) => {
    const filler = unit.repeat(2 ** 21 / unit.length);
    const texts = ["quorate/receipt/1", "link ", "color", "\u2014 "].map((at) =>
      receipt.replace(at, `${at}${filler}!`),
    );
    const { verdicts } = judgeFiles(notary.trust(), [...texts, `${filler}!${receipt}`]);
    expect(verdicts.map(({ type }) => type)).toEqual(Array(5).fill("refused"));
  });
});
