/** Planted bugs in the signing of notes, and in the collecting of their signatures (protocol section 12, "Signing notes"). */
import type { Mutation } from "./mutation.ts";

const NOTARY = "server/proofs/notary.ts";
const FACTS = "server/proofs/facts.ts";
const COLLECT = "client/proofs/collect.ts";
const DECLINES = "client/proofs/declines.ts";
const POLLS = "client/requests/polls.ts";
const AT_REPLICA = "test/unit/proofs/notary.test.ts";
const AT_CLIENT = "test/unit/client/proofs/receipts.test.ts";
const IN_KV = "test/unit/cli/commands/receipt.test.ts";

const TEST_OF: Readonly<Record<string, string>> = { server: AT_REPLICA, client: AT_CLIENT, cli: IN_KV };

function bug(name: string, rule: string, [file, find, replace]: readonly [string, string, string]): Mutation {
  const tests = [TEST_OF[file.slice(0, file.indexOf("/"))] as string];
  return { name, rule: `12: ${rule}`, changes: [{ file, find, replace }], suite: "unit", tests };
}

export const SIGNING_BUGS: readonly Mutation[] = [
  bug("note-without-upper-bound", "T is not after time(R+1)", [
    FACTS,
    'timeMs > untilMs ? "WRONG_TIME" : timeMs',
    "timeMs",
  ]),
  bug("note-without-lower-bound", "T is not before time(R)", [FACTS, "if (timeMs < sinceMs)", "if (timeMs < 0)"]),
  bug("note-after-agreed-time", "T is not after agreed time", [
    NOTARY,
    'timeMs > executor.applied.timestampMs ? "NOT_READY" : null',
    "null",
  ]),
  bug("note-from-the-future", "T is at most 10 s ahead of the clock", [
    NOTARY,
    " + NOTE_AHEAD_MS_MAX)",
    " + Number.MAX_VALUE)",
  ]),
  bug("note-dated-by-the-upgrade", "only a stamp says when a revision was replaced", [
    FACTS,
    "next?.stamp?.()?.timeMs ?? null",
    "this.#madeMs(revision + 1)",
  ]),
  bug("head-without-rights", "a head needs the right to read its prefix", [
    NOTARY,
    "this.#obstacle(client, question)",
    'this.#obstacle(client, question.kind === "tree" ? { ...question, ranges: [] } : question)',
  ]),
  bug("note-with-rights-to-one-range", "a note needs the right to read every range", [
    NOTARY,
    "reads: ranges,",
    "reads: ranges.slice(0, 1),",
  ]),
  bug("unsettled-state-signs", "a replica that answers no reads signs nothing", [
    NOTARY,
    'if (!this.#replica.answersReads) return "NOT_READY";',
    "",
  ]),
  bug("note-of-an-ended-view", "a replica signs nothing in a view whose end it has executed", [
    NOTARY,
    "executor.view.id !== cluster.view.id || ",
    "",
  ]),
  bug("note-of-another-history", "a replica that has set a history aside signs nothing", [
    NOTARY,
    " || keepsOtherHistory()",
    "",
  ]),
  bug("note-hashes-without-limit", "the values of a note are bounded", [
    FACTS,
    " || this.#valueBytes > NOTE_VALUE_BYTES_MAX",
    "",
  ]),
  bug("notes-cost-nothing", "a note is paid for like a read", [
    "server/requests/intake.ts",
    "signed?.cost ?? (",
    "(signed && 0) ?? (",
  ]),
  bug("unverified-note-signature-counts", "a signature is verified before it counts", [
    COLLECT,
    'if (!crypto.verify(heard.member.signKey, text, signature)) return "INVALID";',
    "",
  ]),
  bug("signatures-of-different-notes-add-up", "a quorum signs one text", [
    COLLECT,
    "heard.signed?.text === signed.text",
    "heard.signed",
  ]),
  bug("values-of-a-note-unchecked", "values are checked against their hashes", [
    COLLECT,
    "crypto.sha256(value) === puts[at]?.valueHash",
    "value",
  ]),
  bug("one-refusal-ends-a-receipt", "a refusal needs a correct member", [DECLINES, "n - quorum + 1", "n - quorum"]),
  bug("lagging-member-ends-a-receipt", "a refusal that may pass needs a quorum", [
    DECLINES,
    "PASSING.has(reason) ? quorum : ",
    "",
  ]),
  bug("answers-to-sign-without-limit", "a member is heard once for each request", [POLLS, "owed.replies--;", ""]),
  bug("receipt-ignores-the-new-view", "in a new view the collection begins again", [
    "client/session/session.ts",
    "this.#polls.viewChanged();",
    "",
  ]),
  bug("receipt-of-another-clients-change", "a transaction without changes has no receipt of changes", [
    "cli/receipt/subjects.ts",
    "{ asked: keys(namedIn(txn, committed)), changed: false }",
    "{ asked: changes(namedIn(txn, committed)), changed: false }",
  ]),
];
