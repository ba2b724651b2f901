/** How a proposal and the pending ones affect each other (protocol section 11, "What an approver sees"). */

import { SINCE } from "../../../protocol/base/levels.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { type Proposal, statementsOf } from "../../../protocol/governance/proposal.ts";
import { subjectOf } from "../../../protocol/governance/record.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import type { Finding } from "./finding.ts";
import { administers } from "./parties.ts";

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
  readonly level: number | null;
  /** The view before the proposal; `later` has the views that the proposal creates. */
  readonly before: View;
  readonly later: readonly View[];
}

export const SHORT_ID_DIGITS = 12;

export function proposalText({ id, isVoid }: PendingProposal): string {
  return `the ${isVoid ? "void" : "pending"} proposal ${id.slice(0, SHORT_ID_DIGITS)}`;
}

export function rivalries(crypto: Crypto, { proposal, others, level, before, later }: Contest): Finding[] {
  const global = level !== null && level < SINCE.statementRecord;
  const own = numbered(crypto, proposal);
  return others.flatMap((other) => {
    const rival = numbered(crypto, other.proposal);
    const pairs = own.flatMap((mine) => rival.map((theirs) => ({ mine, theirs })));
    const voids = pairs.some(
      ({ mine, theirs }) => (global || mine.subject === theirs.subject) && theirs.number <= mine.number,
    );
    const undoes = pairs.some(({ mine, theirs }) => mine.subject === theirs.subject && theirs.number > mine.number);
    const which = proposalText(other);
    const found: Finding[] = [];
    if (changesView(proposal) && changesView(other.proposal)) {
      found.push({ code: "VOIDS", text: `it voids ${which}, which also changes the view` });
    } else if (voids) {
      const why = global
        ? "below level 6, a change voids all earlier ones"
        : "that proposal is an earlier change to the same subject";
      found.push({ code: "VOIDS", text: `it voids ${which}, unless that proposal is finished first: ${why}` });
    }
    if (undoes)
      found.push({ code: "UNDONE_BY", text: `${which} is a later change to the same subject, and could undo it` });
    if (!isApproved(other, before) && later.some((view) => isApproved(other, view))) {
      found.push({
        code: "COMPLETES",
        text: `afterwards ${which} has enough approvals, and anyone can ${other.isVoid ? "send its remaining steps" : "finish it"}`,
      });
    }
    return found.filter(({ code }) => code !== "VOIDS" || !other.isVoid);
  });
}

/** The steps that consume a statement number: all but invitations and membership changes. */
function numbered(crypto: Crypto, proposal: Proposal): { subject: string; number: number }[] {
  return statementsOf(proposal)
    .filter(({ type }) => type !== "invite" && type !== "reconfigure")
    .map((statement) => ({ subject: subjectOf(crypto, statement), number: statement.number }));
}

function changesView({ steps }: Proposal): boolean {
  return steps.some(({ type }) => type === "reconfigure");
}

function isApproved({ approvers }: PendingProposal, view: View): boolean {
  return approvers.filter((key) => administers(view, key)).length >= view.administratorThreshold;
}
