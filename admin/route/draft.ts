/** A change that is built and reviewed, and the checks and signatures that need no connection (protocol section 11). */

import { QuorateError } from "../../protocol/base/errors.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import {
  excessOf,
  PROPOSAL_VALID_MS,
  PROPOSAL_VALID_MS_MAX,
  type Proposal,
  type Step,
  statementsOf,
} from "../../protocol/governance/proposal.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { countersign, type SignedStatement, statementBytes } from "../../protocol/ordering/administration.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { ApproveOptions, ProposeOptions } from "../ballots/proposal-info.ts";
import { nextNumber, requireAdministrators } from "../members/statements.ts";
import { type Review, requireApprovable, reviewOf } from "../review/review.ts";
import { type AdministratorKey, signWith } from "../signers/signer.ts";
import { type ProposedChange, stepsOf } from "./steps.ts";

export interface Draft {
  readonly proposal: Proposal;
  readonly review: Review;
  /** The view in force at the review. */
  readonly view: View;
}

export interface ConsentOptions extends Pick<ApproveOptions, "force" | "confirm"> {
  /** Called before the checks, so that a refused review is shown too. */
  readonly show?: ((draft: Draft) => void) | undefined;
}

/** Whether the change concerns no seat, name or data, so that it can be built and reviewed without reading them. */
export function isRoutine(change: ProposedChange): boolean {
  if (change.type === "grant") return change.name === undefined;
  return ["revoke", "limitClients", "limitHistory", "moveLeader"].includes(change.type);
}

/** `highest` is the highest statement number that is used up. @throws QuorateError INVALID_ARGUMENT */
export function proposalOf(
  steps: readonly Step[],
  { nowMs, highest }: { readonly nowMs: number; readonly highest: number },
  { note = "", validMs = PROPOSAL_VALID_MS }: Pick<ProposeOptions, "note" | "validMs">,
): Proposal {
  const number = nextNumber(Math.floor(nowMs), highest);
  const proposal = { number, notAfterMs: Math.floor(nowMs) + Math.floor(validMs), note, dropsOldClients: false, steps };
  const fault =
    validMs >= 1 && validMs <= PROPOSAL_VALID_MS_MAX
      ? excessOf(proposal)
      : "a proposal must be valid for at least a millisecond and at most 30 days";
  if (fault !== null) throw new QuorateError("INVALID_ARGUMENT", fault);
  return proposal;
}

/** The draft of a change that `isRoutine`, from the views alone. */
export function routineDraft(
  crypto: Crypto,
  change: ProposedChange,
  known: { readonly chain: ViewChain; readonly nowMs: number; readonly highest: number },
  options: Pick<ProposeOptions, "validMs">,
): Draft {
  const context = { ...known, crypto, view: known.chain.newest, level: LEVEL_NEWEST, names: new Map(), pending: [] };
  const proposal = proposalOf(stepsOf(crypto, change, { ...context, isOpen: false }), known, options);
  return { proposal, review: reviewOf(proposal, context), view: context.view };
}

/**
 * Precedes every signature. `check` runs after the review has passed, and before the user is asked.
 * @throws QuorateError REFUSED, ABORTED
 */
export async function consent(draft: Draft, options: ConsentOptions, check?: () => Promise<void>): Promise<void> {
  options.show?.(draft);
  requireApprovable(draft.review, options);
  await check?.();
  if ((await options.confirm?.(draft.review)) === false)
    throw new QuorateError("ABORTED", "confirm() returned false, so nothing was approved");
}

/**
 * Adds the signatures of `keys` to every step or, if a signer is declined, to none. Those of `earlier` stay if they are
 * valid. @throws QuorateError NOT_ADMINISTRATOR, SIGNER_FAILED, ABORTED
 */
export async function signSteps(
  crypto: Crypto,
  { proposal, view }: Pick<Draft, "proposal" | "view">,
  by: {
    readonly keys: readonly AdministratorKey[];
    readonly earlier?: readonly SignedStatement[] | undefined;
    readonly signal?: AbortSignal | undefined;
  },
): Promise<SignedStatement[]> {
  requireAdministrators(view, by.keys, { least: 1 });
  const signed: SignedStatement[] = [];
  for (const [at, statement] of statementsOf(proposal).entries()) {
    const bytes = statementBytes(view.cluster, statement);
    const given = { signatures: by.earlier?.[at]?.signatures ?? [], known: view.administrators };
    const signatures = await signWith(
      crypto,
      by.keys,
      (administrators) => countersign(crypto, bytes, { ...given, administrators }),
      { later: proposal.steps.length - at - 1, signal: by.signal },
    );
    signed.push({ ...statement, signatures });
  }
  return signed;
}

/** The proposal whose steps these are. @throws QuorateError CONFIG_INVALID if there is none */
export function proposalIn(statements: readonly SignedStatement[], name: string): Proposal {
  const { number = 0, notAfterMs = 0 } = statements[0] ?? {};
  const steps = statements.map(({ type, body }) => ({ type, body }));
  const proposal = { number, notAfterMs, note: "", dropsOldClients: false, steps };
  const isOne = statements.every((each, at) => each.number === number + at && each.notAfterMs === notAfterMs);
  if (isOne && excessOf(proposal) === null) return proposal;
  throw new QuorateError("CONFIG_INVALID", `${name} is damaged: its steps are not those of one change`, { name });
}

/** How many administrators have signed every step. */
export function countSigners(statements: readonly SignedStatement[]): number {
  return Math.min(...statements.map(({ signatures }) => signatures.length));
}
