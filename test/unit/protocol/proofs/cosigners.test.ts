/** Signatures of unknown keys are ignored, whatever the signed-note specification allows them to look like. */
import { expect, it } from "vitest";
import { judgeFiles } from "../../../../client/proofs/judge-files.ts";
import { verifyReceipt } from "../../../../client/proofs/verify-receipt-node.ts";
import { checkEvidence, evidenceText, noteEvidence } from "../../../../protocol/proofs/note-evidence.ts";
import { type NoteSignature, parseReceipt, receiptText, type SignedNote } from "../../../../protocol/proofs/receipt.ts";
import { Notary, outcomeOf, put } from "./notary.ts";

const notary = new Notary();
const note = notary.keys({ ranges: [{ from: "", to: null }], entries: [put("a", "1")] });
const [signed, contrary] = [notary.sign(note), notary.sign({ ...note, entries: [] }, [3])];

const cosigner = (name: string, bytes = 64): NoteSignature => ({
  name,
  keyId: "abcd",
  signature: new Uint8Array(bytes).fill(251),
});
const cosigned = ({ text, signatures }: SignedNote, other: NoteSignature): SignedNote => ({
  text,
  signatures: [other, ...signatures, other],
});
const outcome = (signedNote: SignedNote): string =>
  outcomeOf(() => verifyReceipt(receiptText(signedNote), { cluster: notary.file }));

it.each([
  ["a non-ASCII name", cosigner("témoin.example/証人🔑")],
  ["a name with quotes, a dash and invisible characters", cosigner("\u201c\u2014\u201d\ufeff\x7f=3D")],
  ["a long name", cosigner("é".repeat(100_000))],
  ["a member's name but another key id", cosigner(signed.signatures[0]?.name ?? "")],
  ["a signature of one byte", cosigner("a", 1)],
  ["a timestamped signature", cosigner("witness.example", 72)],
  ["a very large post-quantum (SLH-DSA) signature", cosigner("witness.example", 49_856)],
])("receipt verification ignores a third-party cosigner with %s", (_, other) => {
  const both = cosigned(signed, other);
  expect(receiptText(parseReceipt(receiptText(both)))).toBe(receiptText(both));
  expect(outcome(both)).toBe("accepted");
  expect(outcome(cosigned(notary.sign(note, [0, 1]), other))).toMatch(/^QUORUM/);
  const evidence = evidenceText({ links: [], notes: [both, cosigned(contrary, other)] });
  expect(judgeFiles(notary.trust(0), [evidence]).verdicts).toMatchObject([{ type: "contradiction" }]);
});

it.each([
  ["is empty", ""],
  ["contains a plus sign", "a+b"],
  ["contains a space", "a b"],
  ["contains a tab", "a\tb"],
  ["contains a control character", "a\x01b"],
  ["contains a Unicode line break", "a\u0085b"],
  ["contains a Unicode space", "a\u2003b"],
  ["contains a lone surrogate", "a\ud800b"],
])("a receipt is rejected as malformed if a cosigner's name %s", (_, name) => {
  expect(outcome(cosigned(signed, cosigner(name)))).toMatch(/^FORM/);
});

it("evidence against a lying replica omits third-party cosignatures, which could exceed its size limit", () => {
  const large = cosigner("w".repeat(3_000_000));
  const trust = notary.trust(0);
  const text = noteEvidence(trust, cosigned(signed, large), [cosigned(contrary, large)])?.text ?? "";
  expect(text).toBe(noteEvidence(trust, signed, [contrary])?.text);
  expect(checkEvidence(trust, text).findings).toHaveLength(1);
});
