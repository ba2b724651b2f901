/** Which receipt the console fetches for a version, and what it reports if there is none. */
import { expect, test } from "vitest";
import { receiptName, receiptOf, whyNoReceipts } from "../../../../apps/console/page/receipts.ts";
import { QuorateError, type Receipt, type ReceiptOptions } from "../../../../client/browser.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { Notary, put } from "../../protocol/proofs/notary.ts";

const notary = new Notary();
const key = utf8("color");

/** A store at revision 9 that has compacted up to 5. Its key was written in revisions 2, 3 and 7. */
function connection({ level = 6, mode = notary.file.mode } = {}) {
  const receipt = async ({ revision = 9n, changesAfter = revision }: ReceiptOptions = {}): Promise<Receipt> => {
    if (changesAfter < 5n) throw new QuorateError("COMPACTED", "compacted");
    const entries = [put("color", "red", { modRevision: revision < 7n ? 3 : 7 })];
    const text = notary.receipt(notary.keys({ revision: Number(revision), entries }));
    return { text, revision, timeMs: 0, view: 0, signers: [], evidence: null };
  };
  return { kv: { level: async () => level, receipt }, cluster: { ...notary.file, mode } };
}

test("the console fetches a key version's receipt at its own revision or, if compacted, the last one that held it", async () => {
  const signed = async (revision: bigint, next: bigint | null) =>
    (await receiptOf(connection(), { type: "put", key, revision, next })).revision;
  expect([await signed(7n, null), await signed(3n, 7n)]).toEqual([7n, 6n]);
});

test.each([
  ["a compacted version of a key", "put", 2n, 3n],
  ["a compacted key version that the page still shows as the newest", "put", 3n, null],
  ["a compacted deletion of a key", "delete", 5n, 7n],
] as const)("the console reports that there is no receipt for %s", async (_, type, revision, next) => {
  await expect(receiptOf(connection(), { type, key, revision, next })).rejects.toThrow("has no receipt");
});

test("the console explains that receipts are unavailable in crash mode", () => {
  expect(whyNoReceipts(connection())).toBeNull();
  expect(whyNoReceipts(connection({ mode: "cft" }))).toContain("crash mode");
});

test("the console sanitizes a receipt's file name, so that a key cannot inject a path, hidden file or extension", () => {
  const names = ["../a/b.exe", "\u202e", "x".repeat(4_096)].map((text) =>
    receiptName({ key: utf8(text), revision: 4n }),
  );
  expect(names).toEqual(["a-b-exe-4.receipt", "key-4.receipt", `${"x".repeat(80)}-4.receipt`]);
});
