/** Planted bugs in what an approver sees and refuses (protocol section 11, "What an approver sees"). */
import type { Mutation } from "./mutation.ts";

const REVIEW = "client/governance/review.ts";
const REVIEW_TEST = "test/unit/client/governance/review.test.ts";
const COMMANDS_TEST = "test/unit/cli/commands/proposal.test.ts";

function bug(
  name: string,
  rule: string,
  [file, find, replace]: [string, string, string],
  test = REVIEW_TEST,
): Mutation {
  return { name, rule: `11: ${rule}`, changes: [{ file, find, replace }], suite: "unit", tests: [test] };
}

export const REVIEW_BUGS: readonly Mutation[] = [
  bug("text-not-from-the-signed-bytes", "the title comes from the steps, not from the note", [
    REVIEW,
    "title: titleOf(",
    "title: note || titleOf(",
  ]),
  bug("signed-key-not-shown", "every signed field is shown, with whole keys", [
    "client/governance/describe.ts",
    'field("box key", hex(boxKey))',
    'field("box key", hex(boxKey).slice(0, 16))',
  ]),
  bug("note-not-escaped", "a note cannot pose as other lines", [REVIEW, ": quoted(note)", ": note"]),
  bug("future-number-approved", "a number is at most 10 minutes ahead", [
    REVIEW,
    "madeMs > nowMs + PROPOSAL_AHEAD_MS_MAX",
    "false",
  ]),
  bug("long-validity-approved", "a proposal is valid for at most 30 days", [
    REVIEW,
    "notAfterMs - madeMs > PROPOSAL_VALID_MS_MAX",
    "false",
  ]),
  bug("invitation-for-another-replica-approved", "an invitation is for the replica that joins", [
    REVIEW,
    "!joining.some((member) => sameBytes(member, body))",
    "joining.length === 0",
  ]),
  bug("view-digest-not-computed-again", "the approver computes the resulting view", [
    "client/governance/describe.ts",
    "plan.next.digest === resulting",
    "true",
  ]),
  bug("old-clients-dropped-unseen", "a join that released clients cannot follow says so", [
    REVIEW,
    "!attaches || chartered || proposal.dropsOldClients",
    "true",
  ]),
  bug("power-judged-only-at-the-end", "the parties' shares count in each view on the way", [
    REVIEW,
    "course.later.length > 0 ? course.later : [course.view]",
    "[course.view]",
  ]),
  bug(
    "removal-at-f-0-unseen",
    "a removal after f has fallen to 0 needs force",
    [REVIEW, "unguardedRemovals(before.view, course.later)", "unguardedRemovals(before.view, [])"],
    "test/unit/client/governance/steps.test.ts",
  ),
  bug("risk-approved-without-force", "a second key of a party needs force", [REVIEW, "!risk || options.force", "true"]),
  bug(
    "short-id-approved-unseen",
    "an approval without a question needs the whole id",
    ["cli/proposal/voting.ts", "options.yes && id.length !== 64", "false"],
    COMMANDS_TEST,
  ),
  bug(
    "offline-approval-not-reviewed",
    "kv sign refuses what the review refuses",
    ["cli/proposal/file.ts", "  requireApprovable(review, options);\n", ""],
    COMMANDS_TEST,
  ),
];
