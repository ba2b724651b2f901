/** A file still verifies however it was saved. Other damage gets an error that says what to do. */
import { describe, expect, it } from "vitest";
import { judgeFiles } from "../../../../client/proofs/judge-files.ts";
import { verifyReceipt } from "../../../../client/proofs/verify-receipt-node.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { noteEvidence } from "../../../../protocol/proofs/note-evidence.ts";
import { parseReceipt, receiptText } from "../../../../protocol/proofs/receipt.ts";
import { withSavedText } from "../../../../protocol/proofs/saved-text.ts";
import { Notary, outcomeOf, put } from "./notary.ts";

const notary = new Notary();
notary.change((view) => notary.world.rotating(view, 0));
const entries = [put("a=3D>", "x".repeat(200)), put("b", "", { writer: null })];
const note = notary.keys({ ranges: [{ from: "a".repeat(70), to: null }], entries: entries.slice(1) });
const wide = notary.keys({ ranges: [{ from: "", to: null }], entries });
const receipt = notary.receipt(wide, { values: [utf8("x".repeat(200)), utf8("")] });
const evidence =
  noteEvidence(notary.trust(1), notary.sign(note), [notary.sign({ ...note, entries: [] }, [3])])?.text ?? "";

const crlf = (text: string): string => text.replaceAll("\n", "\r\n");
const quote = (text: string): string => text.replace(/^(?=.)/gms, "> ");
const dash = (by: string) => (text: string) => text.replaceAll("\u2014", by);
const wrapAtSpaces = (text: string): string => text.replace(/(?=.{73})(.{1,72}) /g, "$1\n");
const wrapAnywhere = (text: string): string => text.replace(/.{76}(?=.)/g, "$&\n");

function printable(text: string): string {
  const escaped = Buffer.from(text)
    .toString("latin1")
    .replace(/[=\x80-\xff]/g, (byte) => `=${byte.charCodeAt(0).toString(16).toUpperCase()}`);
  return crlf(escaped.replace(/(?=.{77}).{71}[^=\n]{2}/g, "$&=\n"));
}

const SAVED: [string, (text: string) => string | Uint8Array][] = [
  ["conversion to CRLF", crlf],
  ["conversion to CR", (text) => text.replaceAll("\n", "\r")],
  ["double conversion to CRLF", (text) => Buffer.from(crlf(crlf(text)))],
  ["adding a BOM to the decoded text", (text) => `\ufeff${text}`],
  ["adding a BOM to the raw bytes", (text) => Buffer.from(`\ufeff${text}`)],
  ["conversion to UTF-16", (text) => Buffer.from(`\ufeff${crlf(text)}`, "utf16le")],
  ["removing the final newline", (text) => text.trimEnd()],
  ["adding empty lines around it", (text) => `\n\n${text}\n\n`],
  ["removing its empty lines", (text) => text.replaceAll("\n\n", "\n")],
  ["adding trailing whitespace", (text) => text.replaceAll("\n", " \t\n")],
  ["indentation", (text) => text.replace(/^/gm, "    ")],
];

const MAILED: typeof SAVED = [
  [
    "conversion to no-break spaces and curly quotes",
    (text) => text.replaceAll(" ", "\u00a0").replace(/"(.*?)"/g, "\u201c$1\u201d"),
  ],
  ["misreading UTF-8 as Latin-1", (text) => Buffer.from(text).toString("latin1")],
  ...["-", "--", "\u2013", "???", "\u00e2\u20ac\u201d", "&mdash;", ""].map((by): [string, (text: string) => string] => [
    by === "" ? "removing the em dash of signature lines" : `replacing the em dash of signature lines with "${by}"`,
    dash(by),
  ]),
  ["quoted-printable encoding", printable],
  ["quoted-printable encoding with a BOM", (text) => printable(`\ufeff${text}`)],
  ["quoting in an email reply", quote],
  ["quoting in two email replies", (text) => quote(quote(text)).replaceAll("> >", ">>")],
  ["wrapping lines at spaces", wrapAtSpaces],
  ["wrapping base64 at a fixed column", (text) => text.replace(/^(?:link|value|\u2014) .*/gm, wrapAnywhere)],
  ["wrapping, quoting and quoted-printable encoding together", (text) => printable(quote(wrapAtSpaces(text)))],
];

describe("a receipt or evidence file altered by email or an editor", () => {
  it.each(SAVED)("verifies after %s", (_, damaged) => {
    for (const text of [receipt, evidence]) expect(withSavedText(damaged(text), (found) => found)).toBe(text);
    expect(verifyReceipt(damaged(receipt), { cluster: notary.file }).entries).toHaveLength(2);
    expect(judgeFiles(notary.trust(1), [damaged(evidence)]).verdicts).toMatchObject([{ type: "contradiction" }]);
  });

  it.each(SAVED)("still verifies with third-party cosignatures after %s", (_, damaged) => {
    const { signatures, ...parts } = parseReceipt(receipt);
    const cosigner = (name: string) => ({ name, keyId: "abcd", signature: new Uint8Array(32).fill(200) });
    const cosigned = receiptText({
      ...parts,
      signatures: [cosigner("witness"), ...signatures, cosigner("zeugé.example/1")],
    });
    expect(verifyReceipt(damaged(cosigned), { cluster: notary.file }).entries).toHaveLength(2);
  });

  it.each(MAILED)("is refused, and an attachment is asked for, after %s", (_, damaged) => {
    const outcome = outcomeOf(() => verifyReceipt(damaged(receipt), { cluster: notary.file }));
    expect(outcome).toContain("ask for the file as an attachment");
    expect(judgeFiles(notary.trust(1), [damaged(evidence)]).verdicts).toMatchObject([{ type: "refused" }]);
  });

  it.each<[string, string, string | Uint8Array]>([
    ["all its lines are wrapped at a fixed column", "as an attachment", wrapAnywhere(receipt)],
    ["a greeting precedes it", "as an attachment", `Hello,\nhere it is:\n\n${receipt}`],
    ["an email signature follows it", "as an attachment", `${receipt}\n-- \nAlice\n`],
    ["a closing line follows it", "as an attachment", `${receipt}\nbest regards\n`],
    ["it is in Windows-1252", "not text in UTF-8", Buffer.from(dash("\x97")(receipt), "latin1")],
    ["it is truncated in the middle", "was it truncated?", receipt.slice(0, 1500)],
    ["its last signature is truncated", "was the receipt truncated", receipt.slice(0, -10)],
    ["it was pasted twice", "more than two empty lines", receipt + receipt],
    ["it is empty", "not a receipt", ""],
    ["it is encoded as base64", "not a receipt", Buffer.from(receipt).toString("base64")],
    ["it exceeds the maximum size", "exceeds the maximum size of a receipt", new Uint8Array(21 * 2 ** 20)],
    ["it is padded with 400,000 newlines", "too many lines to be a receipt", receipt + "\n".repeat(400_000)],
  ])("is rejected with an explanation if %s", (_, cause, saved) => {
    expect(outcomeOf(() => verifyReceipt(saved, { cluster: notary.file }))).toContain(cause);
  });
});
