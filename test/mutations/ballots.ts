/** Planted bugs in keeping, reading and counting ballots, and in finishing (protocol section 11, "Proposals and ballots"). */
import type { Mutation } from "./mutation.ts";

const BALLOT = "protocol/governance/ballot.ts";
const STORE = "server/governance/ballot-store.ts";
const BOX = "client/governance/ballot-box.ts";
const TALLY = "client/governance/tally.ts";
const FINISH = "client/governance/finish.ts";

function bug(name: string, rule: string, test: string, [file, find, replace]: [string, string, string]): Mutation {
  const tests = [`test/unit/governance/${test}.test.ts`];
  return { name, rule: `11: ${rule}`, changes: [{ file, find, replace }], suite: "unit", tests };
}

export const BALLOT_BUGS: readonly Mutation[] = [
  bug("one-quota-for-all", "each administrator has its own quota", "ballot-box", [
    BALLOT,
    "const owner = latin1(head.administrator);",
    'const owner = "";',
  ]),
  bug("a-rejection-replaces-an-approval", "nothing replaces an approval", "ballot-store", [
    BALLOT,
    '(next.vote === "approve" && held.vote === "reject")',
    "next.vote !== held.vote",
  ]),
  bug("old-ballots-push-out-newer-ones", "the oldest approvals go first, by their signed time", "ballot-store", [
    BALLOT,
    "b.castMs - a.castMs",
    "a.castMs - b.castMs",
  ]),
  bug("a-ballot-for-another-proposal-counts", "an approval has the proposal that its id names", "ballot-box", [
    BALLOT,
    " && proposalId(crypto, cluster, proposal) === ballot.id",
    "",
  ]),
  bug("a-forged-ballot-is-kept", "a replica verifies the head of a ballot", "ballot-store", [
    STORE,
    'if (!isGenuine(crypto, cluster, ballot)) return "forged";',
    "",
  ]),
  bug("an-unwritten-ballot-is-confirmed", "a ballot is confirmed once it is synced", "ballot-store", [
    STORE,
    'return "disk";',
    'return "kept";',
  ]),
  bug("ballots-read-from-one-replica", "posting and reading need a quorum", "ballot-box", [
    BOX,
    "const view = this.#options.view();",
    "const view = { ...this.#options.view(), quorum: 1 };",
  ]),
  bug("ballots-need-every-member-at-f-0", "ballots need no more members than ordering does", "finish", [
    BOX,
    "const view = this.#options.view();",
    "const view = { ...this.#options.view(), quorum: this.#options.view().reachable };",
  ]),
  bug("a-liars-ballot-fails-an-import", "a ballot above its quota does not fail an import", "ballot-box", [
    BOX,
    "wait.timeoutMs, carried);",
    "wait.timeoutMs);",
  ]),
  bug("a-small-ballot-makes-a-large-read", "a post reads no more than it carries", "ballot-store", [
    STORE,
    " && held.sizeBytes <= ballot.sizeBytes",
    "",
  ]),
  bug("a-member-counts-without-delivering", "a member counts once it has delivered what it listed", "ballot-box", [
    BOX,
    "reading.listed.delete(member);\n        return sent;",
    "return null;",
  ]),
  bug("a-reader-trusts-the-heads", "a reader verifies every head", "ballot-box", [
    BOX,
    "return genuine.has(name);",
    "return true;",
  ]),
  bug("ballots-not-posted-back", "a reader posts to each member what it lacks", "ballot-box", [
    BOX,
    "if (leftMs <= 0) return;",
    "if (leftMs > 0) return;",
  ]),
  bug("an-approval-without-signed-steps-counts", "an approval signs every step", "ballot-box", [
    TALLY,
    "(enough ? this.verified(view, own) : claimed)",
    "claimed",
  ]),
  bug("an-administrator-counts-twice", "each administrator counts once", "ballot-box", [
    TALLY,
    " && !voted.has(voter)",
    "",
  ]),
  bug("former-administrators-signature-sent", "a step has only signatures of present administrators", "finish", [
    TALLY,
    "administers(view, ballot.administrator) && this.isSound(ballot)",
    "this.isSound(ballot)",
  ]),
  bug("steps-sent-beside-a-void-one", "nothing is sent once a step is void", "finish", [
    FINISH,
    "if (this.#isDone()) return this.#steps;",
    "if (index < 0) return this.#steps;",
  ]),
  bug("a-step-of-another-finisher-fails", "an error counts only if the step is still not done", "finish", [
    FINISH,
    'if (this.#steps[index]?.state !== "waiting") return;',
    "",
  ]),
  bug("upgrade-sent-without-a-quorum-that-knows-it", "an UPGRADE is sent only if Q members know its level", "finish", [
    FINISH,
    'if (signed.type === "upgrade") await this.#requireQuorumFor(signed);',
    "",
  ]),
  bug("a-proposal-file-is-trusted", "the ballots of a file are verified", "proposal-file", [
    "client/governance/proposal-file.ts",
    " || !isGenuine(crypto, cluster, ballot)",
    "",
  ]),
];
