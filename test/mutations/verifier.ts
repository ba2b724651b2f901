/** Planted bugs in the verifier (protocol section 12, "Verifying receipts" and "Evidence from notes"). */
import type { Mutation } from "./mutation.ts";

const TESTS = "test/unit/protocol/proofs";

function bug(name: string, rule: string, at: { file: string; test: string }, find: string, replace: string): Mutation {
  return { name, rule: `12: ${rule}`, changes: [{ file: at.file, find, replace }], suite: "unit", tests: [at.test] };
}

const NOTE = { file: "protocol/proofs/note.ts", test: `${TESTS}/note.test.ts` };
const VERIFY = { file: "protocol/proofs/verify.ts", test: `${TESTS}/verify.test.ts` };
const STATEMENT = { ...VERIFY, file: "protocol/proofs/statement.ts" };
const CONTRADICTION = { file: "protocol/proofs/contradiction.ts", test: `${TESTS}/contradiction.test.ts` };

export const VERIFIER_BUGS: readonly Mutation[] = [
  bug(
    "w-signatures-suffice",
    "a receipt needs Q signatures",
    VERIFY,
    "signers.length < view.quorum",
    "signers.length < view.weakQuorum",
  ),
  bug("a-signer-counts-twice", "each key counts once", VERIFY, "if (isAmong(signers, member)) {", "if (false) {"),
  bug(
    "end-of-the-view-ignored",
    "no note is dated after the known end of its view",
    VERIFY,
    "end === undefined || note.timeMs <= timeOfLink(crypto, end)",
    "true",
  ),
  bug(
    "a-note-of-any-cluster",
    "a note names the genesis digest of the cluster file",
    VERIFY,
    "note.genesis !== trust.genesis",
    "false",
  ),
  bug(
    "a-link-may-contradict-a-known-view",
    "a link of a known view is for the known change",
    VERIFY,
    " || decidedBy(crypto, cluster, link) !== known",
    "",
  ),
  bug(
    "one-present-key-is-current",
    "a current receipt has W signers of the newest view",
    VERIFY,
    ".length >= weakQuorum",
    ".length >= 1",
  ),
  bug(
    "weak-keys-sign-notes",
    "a signature on a note has no point of small order",
    VERIFY,
    "crypto.verify(member",
    "crypto.verifyRelayed(member",
  ),
  bug(
    "receipts-in-crash-mode",
    "a cluster in crash mode has no receipts",
    VERIFY,
    'if (mode === "bft") return;',
    "if (mode) return;",
  ),
  bug(
    "a-key-is-not-escaped",
    "no key can end its field or its line",
    NOTE,
    "key.replace(/[^!#$&-~]/g,",
    "key.replace(/[^!-$&-~]/g,",
  ),
  bug(
    "a-note-has-two-spellings",
    "a verifier refuses a text that it would not write",
    NOTE,
    "noteText(note) !== text",
    "false",
  ),
  bug("a-receipt-carries-any-value", "each value belongs to an entry", STATEMENT, "!unused.delete(hash)", "false"),
  bug(
    "a-saved-proof-covers-the-prefix",
    "a saved answer proves nothing about the keys that it hides",
    STATEMENT,
    "hidesBefore && first ? first.key : whole.from",
    "whole.from",
  ),
  bug(
    "absence-outside-the-ranges",
    "a receipt says nothing about keys outside its ranges",
    { ...VERIFY, file: "client/proofs/verified-receipt.ts" },
    "!inRanges(ranges, wanted)",
    "false",
  ),
  bug(
    "equal-times-contradict",
    "true notes never contradict each other",
    CONTRADICTION,
    "low.timeMs > high.timeMs",
    "low.timeMs >= high.timeMs",
  ),
  bug(
    "a-rollback-gives-no-evidence",
    "the higher revision never has the earlier time",
    CONTRADICTION,
    "low.revision < high.revision && low.timeMs > high.timeMs",
    "false",
  ),
  bug(
    "a-dissenter-without-a-quorum",
    "only a quorum's note makes dissenters",
    CONTRADICTION,
    "weak && !alsoWeak ?",
    "weak ?",
  ),
  bug(
    "culprits-by-id",
    "a culprit has signed both notes with one key",
    CONTRADICTION,
    "isAmong(b.signers, member)",
    "b.signers.some(({ id }) => id === member.id)",
  ),
];
