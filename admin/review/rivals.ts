/** How a proposal and the pending ones affect each other (protocol section 11, "What an approver sees"). */

import { timeText } from "../../client/base/text.ts";
import { READY_OUTLIVES_MS } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { shownName } from "../../protocol/governance/names.ts";
import { type Proposal, statementsOf } from "../../protocol/governance/proposal.ts";
import { subjectOf } from "../../protocol/governance/record.ts";
import type { Reconfiguration } from "../../protocol/membership/reconfiguration.ts";
import { administers, type View } from "../../protocol/ordering/view.ts";
import { type Finding, STILL_COMPLETABLE } from "./finding.ts";
import { reconfigurationsIn } from "./plan.ts";

export interface PendingProposal {
  /** The proposal's id, in hex. */
  readonly id: string;
  readonly proposal: Proposal;
  readonly approvers: readonly Uint8Array[];
  /** True if it cannot be finished, although some of its steps can still run. */
  readonly isVoid?: boolean;
  /** For each step, whether it is done. It then never runs again, even if a later change has undone it. */
  readonly done?: readonly boolean[];
}

interface Contest {
  readonly proposal: Proposal;
  readonly others: readonly PendingProposal[];
  /** The view before the proposal; `later` has the views that the proposal creates. */
  readonly before: View;
  readonly later: readonly View[];
}

export const SHORT_ID_DIGITS = 12;

export function proposalText({ id, isVoid }: PendingProposal): string {
  return `the ${isVoid ? "void" : "pending"} proposal ${id.slice(0, SHORT_ID_DIGITS)}`;
}

export function rivalries(crypto: Crypto, { proposal, others, before, later }: Contest): Finding[] {
  const own = numbered(crypto, proposal);
  return others.flatMap((other) => {
    const rival = numbered(crypto, other.proposal);
    const pairs = own.flatMap((mine) => rival.map((theirs) => ({ mine, theirs })));
    const voids = pairs.some(({ mine, theirs }) => mine.subject === theirs.subject && theirs.number <= mine.number);
    const undoes = pairs.some(({ mine, theirs }) => mine.subject === theirs.subject && theirs.number > mine.number);
    const which = proposalText(other);
    const found: Finding[] = [];
    const sharesChanges = hasSameChanges(proposal, other);
    if (sharesChanges) {
      const text = `${which} makes the same change of the view, so it is not voided: its other steps can still be approved and executed`;
      found.push({ code: "SAME_CHANGE", text });
    }
    if (changesView(proposal) && changesView(other.proposal) && !sharesChanges) {
      found.push(
        { code: "VOIDS", text: `it voids ${which}, which also changes the view` },
        ...outlivingKeys(other, before),
      );
    } else if (voids) {
      const why = "that proposal is an earlier change to the same subject";
      found.push({ code: "VOIDS", text: `it voids ${which}, unless that proposal is finished first: ${why}` });
    }
    if (undoes) {
      const until = `until ${timeText(other.proposal.notAfterMs)}, even if it is void by then`;
      found.push({
        code: "UNDONE_BY",
        text: `${which} is a later change to the same subject, and could undo it ${until}`,
      });
    }
    if (!isApproved(other, before) && later.some((view) => isApproved(other, view))) {
      found.push({
        code: "COMPLETES",
        text: `afterwards ${which} has enough approvals, and anyone can ${other.isVoid ? "send its remaining steps" : "finish it"}`,
      });
    }
    return found.filter(({ code }) => code !== "VOIDS" || !other.isVoid);
  });
}

/**
 * A change that replaces another one voids it only when it is made. Until then, the keys that the other one names must
 * not be given up (protocol section 11, "Abandoned proposals").
 */
function outlivingKeys(other: PendingProposal, view: View): Finding[] {
  const changes = listOpenChanges(other);
  if (changes[0]?.expected !== view.digest) return [];
  const named = changes.flatMap(({ change }) => {
    if ("member" in change) return `the new replica ${change.member.id}`;
    if (change.type === "rotateKey") return `the new key ${shownName(null, change.signKey)} of replica ${change.id}`;
    const joining = change.type === "administrators" ? change.keys.filter((key) => !administers(view, key)) : [];
    return joining.map((key) => `the new administrator key ${shownName(null, key)}`);
  });
  const text = withheldText(proposalText(other), { notAfterMs: other.proposal.notAfterMs, named: named.join(", ") });
  return named.length === 0 ? [] : [{ code: STILL_COMPLETABLE, text }];
}

export function withheldText(which: string, { notAfterMs, named }: { notAfterMs: number; named: string }): string {
  return `a withheld approval can complete ${which} until ${timeText(notAfterMs)}, unless another change of the view is made first; until then keep ${named}, because a seat whose key or replica is lost counts as faulty; at the newest level, a replica that has been stopped for ${READY_OUTLIVES_MS / 60_000} minutes, and that kv view show does not list then, can no longer join`;
}

/** The steps that consume a statement number: all but invitations and membership changes. */
function numbered(crypto: Crypto, proposal: Proposal): { subject: string; number: number }[] {
  return statementsOf(proposal)
    .filter(({ type }) => type !== "invite" && type !== "reconfigure")
    .map((statement) => ({ subject: subjectOf(crypto, statement), number: statement.number }));
}

function listOpenChanges({ proposal, done }: PendingProposal): Reconfiguration[] {
  return reconfigurationsIn(proposal.steps.filter((_, at) => !done?.[at]));
}

/** Whether both create the same views, as far as the shorter one goes. A step counts as done whoever made its view. */
function hasSameChanges({ steps }: Proposal, other: PendingProposal): boolean {
  const [own, theirs] = [reconfigurationsIn(steps), listOpenChanges(other)];
  const common = own.slice(0, theirs.length);
  return common.length > 0 && common.every(({ resulting }, at) => resulting === theirs[at]?.resulting);
}

function changesView({ steps }: Proposal): boolean {
  return steps.some(({ type }) => type === "reconfigure");
}

function isApproved({ approvers }: PendingProposal, view: View): boolean {
  return approvers.filter((key) => administers(view, key)).length >= view.administratorThreshold;
}
