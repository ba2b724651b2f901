/**
 * Computes a proposal's progress (protocol section 11). The cluster keeps no state for proposals, so progress is
 * derived from each step's outcome. All functions are pure.
 */

import type { ClientList } from "../../client/base/client-rights.ts";
import { quoted, timeText } from "../../client/base/text.ts";
import { hex, latin1 } from "../../protocol/base/bytes.ts";
import { assertNever, decoded, isRejection } from "../../protocol/base/errors.ts";
import { partyRevocationIn, splitGrant } from "../../protocol/governance/party-access.ts";
import { type Proposal, type Step, statementsOf } from "../../protocol/governance/proposal.ts";
import { decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { decodeUpgrade, type Statement } from "../../protocol/ordering/administration.ts";
import { encodeGrant } from "../../protocol/ordering/grants.ts";
import type { Outcome } from "../reads/reads.ts";
import { partyOfKey } from "../review/parties.ts";
import type { ProposalInfo, StepInfo } from "./proposal-info.ts";

export const WAITING: StepInfo = { state: "waiting", reason: null };
export const DONE: StepInfo = { state: "done", reason: null };

export interface Facts {
  readonly chain: ViewChain;
  readonly level: number;
  /** One outcome per step. */
  readonly outcomes: readonly Outcome[];
  /** May be null unless a step `needsRights`. */
  readonly rights: Rights | null;
}

export interface Rights {
  /** The party of each client that is not revoked, by its id in hex. */
  readonly clients: ReadonlyMap<string, string | null>;
  /** The encoded grants of those clients, as latin1 strings. */
  readonly grants: ReadonlySet<string>;
}

/** Null if every client has all rights. */
export function rightsInForce({ open, clients }: ClientList, names: ReadonlyMap<string, string>): Rights | null {
  if (open) return null;
  const present = clients.filter(({ state }) => state !== "revoked");
  const grants = present.flatMap(({ keys, read, write, expiresMs }) =>
    keys ? [encodeGrant({ keys, expiresMs: expiresMs ?? 0, read: read.map(latin1), write: write.map(latin1) })] : [],
  );
  return {
    clients: new Map(present.map(({ id }) => [id, partyOfKey(names, id)])),
    grants: new Set(grants.map(latin1)),
  };
}

export function stepInfosOf({ steps }: Proposal, facts: Facts): StepInfo[] {
  return withInvitations(
    steps,
    steps.map((step, index) => stepInfoOf(step, facts.outcomes[index] as Outcome, facts)),
  );
}

/** Gives each invitation the state of the next membership change. */
export function withInvitations(steps: readonly Step[], infos: readonly StepInfo[]): StepInfo[] {
  return infos.map((info, index) => {
    if (steps[index]?.type !== "invite") return info;
    const prepared = steps.findIndex(({ type }, at) => at > index && type === "reconfigure");
    return infos[prepared] ?? voided("no membership change follows this invitation");
  });
}

/** Updates the membership steps from the view links, which need no quorum and no right to read. */
export function withViewChanges(steps: readonly Step[], infos: readonly StepInfo[], chain: ViewChain): StepInfo[] {
  const updated = infos.map((info, index) => {
    const step = steps[index];
    return info.state === "waiting" && step?.type === "reconfigure" ? viewChangeInfo(step, chain) : info;
  });
  return withInvitations(steps, updated);
}

function stepInfoOf(step: Step, outcome: Outcome, facts: Facts): StepInfo {
  if (step.type === "reconfigure") return viewChangeInfo(step, facts.chain);
  const level = step.type === "upgrade" ? decoded(() => decodeUpgrade(step.body)) : null;
  if (typeof level === "number" && level <= facts.level) return DONE;
  // A step that is already in effect is done, so that an already revoked client does not block its party's removal.
  if (facts.rights && needsRights(step, outcome) && isInForce(step, facts.rights)) return DONE;
  switch (outcome.state) {
    case "open":
      return WAITING;
    case "executed":
      return DONE;
    case "refused":
      return voided(`the cluster refused it: ${quoted(outcome.message)}`);
    case "overtaken":
      return voided(LATER_CHANGE);
    case "forgotten":
      if (level !== null) return voided(LATER_CHANGE);
      return {
        state: "superseded",
        reason: "a later change has been executed, and the cluster keeps no record of earlier ones",
      };
    default:
      return assertNever(outcome);
  }
}

const LATER_CHANGE = "a later change to the same subject was executed first";

/** The state of a membership step. It is also done if another proposal produced the same view. */
function viewChangeInfo({ body }: Step, chain: ViewChain): StepInfo {
  const signed = decoded(() => decodeReconfiguration(body));
  if (isRejection(signed)) return voided("it is not a membership change");
  for (let id = 0; id < chain.newest.id; id++) {
    if (chain.of(id)?.digest !== signed.expected) continue;
    return chain.of(id + 1)?.digest === signed.resulting
      ? DONE
      : voided(`another change to view ${id} was executed first`);
  }
  return WAITING;
}

/** A GRANT or REVOKE that will not be executed counts as done while its effect is in place. */
export function needsRights({ type }: Step, { state }: Outcome): boolean {
  return (type === "grant" || type === "revoke") && state !== "open" && state !== "executed";
}

function isInForce({ type, body }: Step, rights: Rights): boolean {
  const whole = partyRevocationIn({ type, body });
  if (whole) return [...rights.clients].every(([id, party]) => party !== whole.party || id === hex(whole.except ?? ""));
  return type === "revoke" ? !rights.clients.has(hex(body)) : rights.grants.has(latin1(splitGrant(body).grant));
}

export function voided(reason: string): StepInfo {
  return { state: "void", reason };
}

export function stateOf(
  proposal: Proposal,
  {
    steps,
    approved,
    nowMs,
  }: { readonly steps: readonly StepInfo[]; readonly approved: boolean; readonly nowMs: number },
): Pick<ProposalInfo, "state" | "reason"> {
  const done = steps.filter(({ state }) => state === "done").length;
  if (done === steps.length) return { state: "done", reason: null };
  const sofar = done === 0 ? "" : `; ${done} of its ${steps.length} steps ${done === 1 ? "is" : "are"} done`;
  const why = (index: number, reason = steps[index]?.reason): string =>
    `${steps.length > 1 ? `step ${index + 1}: ` : ""}${reason}${sofar}`;
  const voidAt = firstOf(proposal, steps, "void");
  if (voidAt >= 0) return { state: "void", reason: why(voidAt) };
  const supersededAt = firstOf(proposal, steps, "superseded");
  if (supersededAt >= 0 && approved) return { state: "superseded", reason: why(supersededAt) };
  if (supersededAt >= 0) return { state: "void", reason: why(supersededAt, LATER_CHANGE) };
  if (proposal.notAfterMs < nowMs)
    return { state: "expired", reason: `it expired at ${timeText(proposal.notAfterMs)}${sofar}` };
  return { state: done > 0 ? "partly-done" : approved ? "approved" : "pending", reason: null };
}

/** The index of the first step in this state, preferring steps other than invitations; or -1. */
export function firstOf({ steps }: Proposal, infos: readonly StepInfo[], state: StepInfo["state"]): number {
  const at = infos.findIndex((info, index) => info.state === state && steps[index]?.type !== "invite");
  return at >= 0 ? at : infos.findIndex((info) => info.state === state);
}

export function isOpen({ state }: Pick<ProposalInfo, "state">): boolean {
  return state === "pending" || state === "approved" || state === "partly-done";
}

/** The numbers of the steps that replicas would still execute, from 1. Each membership change needs those before it. */
export function executableSteps(proposal: Proposal, infos: readonly StepInfo[], nowMs: number): number[] {
  const { steps, notAfterMs } = proposal;
  const isCut = steps.some(({ type }, at) => type === "reconfigure" && infos[at]?.state === "void");
  return steps.flatMap(({ type }, at) =>
    nowMs <= notAfterMs && infos[at]?.state === "waiting" && !(isCut && type === "reconfigure") ? [at + 1] : [],
  );
}

export function remaining(proposal: Proposal, infos: readonly StepInfo[]): Statement[] {
  return statementsOf(proposal).filter((_, at) => infos[at]?.state !== "done");
}
