/** Reads what the cluster knows about proposals, and assembles it for display (protocol section 11). */

import type { WaitOptions } from "../../client/base/cancelling.ts";
import { timeText } from "../../client/base/text.ts";
import type { Session } from "../../client/session/session.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import { type Ballot, isVote } from "../../protocol/governance/ballot.ts";
import { type Proposal, proposalId, type Step, statementsOf } from "../../protocol/governance/proposal.ts";
import { type Proposer, proposerWith } from "../../protocol/governance/proposers.ts";
import { administers } from "../../protocol/ordering/view.ts";
import { type AbsenceSources, warningsBefore } from "../reads/absence.ts";
import { asUnknown, readPresent } from "../reads/read-present.ts";
import type { GovernanceReads, Outcome } from "../reads/reads.ts";
import type { Present } from "../review/present.ts";
import { type Finding, type ReviewContext, reviewOf } from "../review/review.ts";
import { type Advice, withAdvice } from "./advice.ts";
import type { BallotBox } from "./ballot-box.ts";
import { readDoom } from "./doomed-steps.ts";
import { executableSteps, isOpen, needsRights, rightsInForce, stateOf, stepInfosOf } from "./progress.ts";
import type { ProposalInfo, StepInfo, Voter } from "./proposal-info.ts";
import type { Tallies, Tally } from "./tally.ts";

const READ_TIMEOUT_MS = 10_000;

export interface Sources extends AbsenceSources {
  readonly session: Pick<Session, "chain" | "clusterMs">;
  readonly box: Pick<BallotBox, "read">;
  readonly reads: GovernanceReads;
  readonly tallies: Tallies;
}

interface Progress {
  readonly level: number;
  readonly highest: number;
  readonly steps: StepInfo[][];
}

/** The state of each step of these proposals. Also advances the session to the current view. */
export async function progressOf(
  sources: Sources,
  proposals: readonly Proposal[],
  wait: WaitOptions,
): Promise<Progress> {
  const first = await outcomesOf(sources, proposals, wait);
  const limited = { ...wait, timeoutMs: Math.min(wait.timeoutMs, READ_TIMEOUT_MS) };
  const doom = await readDoom(sources, { proposals, ...first }, limited).catch(asUnknown);
  if (doom === null) return first;
  // A step that was executed meanwhile has outdated its own conditions.
  const progress = await outcomesOf(sources, proposals, wait);
  return { ...progress, steps: progress.steps.map(doom) };
}

async function outcomesOf(
  { reads, session }: Sources,
  proposals: readonly Proposal[],
  wait: WaitOptions,
): Promise<Progress> {
  const statements = proposals.flatMap(statementsOf);
  const { level, highest, statements: all } = await reads.outcomes(statements, wait);
  const needed = statements.some((statement, index) => needsRights(statement, all[index] as Outcome));
  const names = needed ? await reads.names(wait) : null;
  const rights = names && rightsInForce(await reads.access(wait, names), names);
  let from = 0;
  const steps = proposals.map((proposal) => {
    const outcomes = all.slice(from, from + proposal.steps.length);
    from += outcomes.length;
    return stepInfosOf(proposal, { chain: session.chain, level, outcomes, rights });
  });
  return { level, highest, steps };
}

/** A snapshot of all proposals. Ballots are counted by the session's newest view. */
export class Survey {
  readonly #sources: Sources;
  readonly #ballots: readonly Ballot[];
  readonly #steps: ReadonlyMap<string, readonly StepInfo[]>;
  readonly #proposers: readonly Proposer[];
  readonly names: ReadonlyMap<string, string>;
  readonly level: number;
  /** The highest number of an executed statement. */
  readonly highest: number;
  /** Oldest first. */
  readonly tallies: readonly Tally[];
  /** The state that the last inspected steps would replace. Null if reading it failed. */
  present: Present | null | undefined;
  /** Warnings about absent members, for the last inspected steps. */
  absence: readonly Finding[] = [];

  private constructor(
    sources: Sources,
    found: Pick<Survey, "names" | "level" | "highest" | "tallies"> & {
      ballots: readonly Ballot[];
      proposers: readonly Proposer[];
      steps: ReadonlyMap<string, readonly StepInfo[]>;
    },
  ) {
    this.#sources = sources;
    this.#ballots = found.ballots;
    this.#steps = found.steps;
    this.#proposers = found.proposers;
    this.names = found.names;
    this.level = found.level;
    this.highest = found.highest;
    this.tallies = found.tallies;
  }

  static async take(sources: Sources, wait: WaitOptions): Promise<Survey> {
    // Read the names first, because that also brings the view up to date.
    const names = await sources.reads.names(wait);
    const ballots = await sources.box.read(wait);
    const tallies = sources.tallies.all(sources.session.chain.newest, ballots);
    // Only so many comparisons are judged, and mere submissions must not use them up.
    const judged = tallies.toSorted((a, b) => Math.sign(b.approvals.length) - Math.sign(a.approvals.length));
    const proposals = judged.map(({ proposal }) => proposal);
    const hasClients = ballots.some((ballot) => !isVote(ballot));
    const [progress, proposers] = await Promise.all([
      progressOf(sources, proposals, wait),
      hasClients ? sources.reads.proposers(wait) : [],
    ]);
    const steps = new Map(judged.map(({ id }, index) => [id, progress.steps[index] ?? []]));
    return new Survey(sources, { names, ballots, tallies, proposers, ...progress, steps });
  }

  /** Finds a proposal and verifies all its signatures. @throws QuorateError INVALID_ARGUMENT */
  find(digits: string): Tally {
    return this.#sources.tallies.find(this.#sources.session.chain.newest, this.#ballots, digits);
  }

  /**
   * Reads what these steps would replace, and which members are running. Unless `required`, the read is skipped if it
   * is slow. `brief` reads only which members are running. Steps without a number are new.
   */
  async look(
    steps: readonly (Step & { readonly number?: number })[],
    wait: WaitOptions,
    { required = false, brief = false } = {},
  ): Promise<void> {
    this.absence = await warningsBefore(this.#sources, steps);
    if (brief) return;
    const timeoutMs = required ? wait.timeoutMs : Math.min(wait.timeoutMs, READ_TIMEOUT_MS);
    const { clusterMs } = this.#sources.session;
    const ageMs = Math.max(0, ...steps.map(({ number = Infinity }) => clusterMs - number / 1_000));
    this.present = await readPresent(
      this.#sources,
      { steps, level: this.level, names: this.names, ageMs },
      { ...wait, timeoutMs },
    ).catch((error: unknown) => {
      if (required) throw error;
      // A client that proposes may not read the others' rights. It approves nothing, so an overview is enough.
      return hasCode(error, "NOT_PERMITTED") ? undefined : asUnknown(error);
    });
  }

  stepsOf({ id }: Tally): readonly StepInfo[] {
    return this.#steps.get(id) ?? [];
  }

  /** Undefined if the proposal has no posted ballots. */
  statesOf(proposal: Proposal): readonly StepInfo[] | undefined {
    const { crypto, session } = this.#sources;
    return this.#steps.get(proposalId(crypto, session.chain.newest.cluster, proposal));
  }

  /** `rivals: false` skips the slow comparison with all other proposals. */
  reviewContext({ rivals } = { rivals: true }): ReviewContext {
    const { crypto, session } = this.#sources;
    // Nobody has signed the steps of a mere submission, so a client cannot add risks to other proposals.
    const pending = (rivals ? this.tallies : [])
      .filter(({ approvals }) => approvals.length > 0)
      .filter((tally) => executableSteps(tally.proposal, this.stepsOf(tally), session.clusterMs).length > 0)
      .map((tally) => ({
        id: hex(tally.id),
        proposal: tally.proposal,
        approvers: tally.approvals.map(({ administrator }) => administrator),
        isVoid: !isOpen(this.stateOf(tally)),
        done: this.stepsOf(tally).map(({ state }) => state === "done"),
      }));
    const { names, level, present, absence } = this;
    const { chain, clusterMs: nowMs } = session;
    return { crypto, chain, names, nowMs, level, pending, present, absence };
  }

  stateOf(tally: Tally, steps = this.stepsOf(tally)): Pick<ProposalInfo, "state" | "reason"> {
    const { chain, clusterMs: nowMs } = this.#sources.session;
    const approved = this.#voters(tally.approvals).length >= chain.newest.administratorThreshold;
    return stateOf(tally.proposal, { steps, approved, nowMs });
  }

  infoOf(tally: Tally, { steps = this.stepsOf(tally), rivals = true } = {}): ProposalInfo {
    const state = this.stateOf(tally, steps);
    const context = this.reviewContext({ rivals: rivals && isOpen(state) });
    const done = steps.map(({ state }) => state === "done");
    const review = reviewOf(tally.proposal, { ...context, done, isOverview: this.present === undefined });
    const advice = this.adviceOn(tally);
    const left = executableSteps(tally.proposal, steps, context.nowMs);
    const text = `until ${timeText(review.notAfterMs)}, these steps can still be executed by anyone who collects enough signatures, including those already given: ${left.join(", ")}`;
    const warnings = left.length > 0 ? [{ code: "STILL_EXECUTABLE", text }] : [];
    return {
      id: hex(tally.id),
      ...state,
      approvals: this.#voters(tally.approvals),
      ...advice,
      client: tally.submissions.map((ballot) => this.#signerOf(ballot))[0] ?? null,
      needed: this.#sources.session.chain.newest.administratorThreshold,
      steps,
      // Other findings matter only while the proposal is open.
      review: isOpen(state)
        ? withAdvice(review, advice)
        : { ...review, refusals: [], risks: [], warnings, effects: [], mainEffects: [], keysToConfirm: [] },
    };
  }

  adviceOn({ rejections, withdrawals }: Tally): Advice {
    return { rejections: this.#voters(rejections), withdrawals: withdrawals.map((ballot) => this.#signerOf(ballot)) };
  }

  /** A client's name belongs to its id, and not to the key that signs. */
  #signerOf({ administrator, castMs, vote }: Ballot): Voter {
    const isClient = vote === "submit" || !administers(this.#sources.session.chain.newest, administrator);
    const key = hex((isClient ? proposerWith(this.#proposers, administrator)?.id : null) ?? administrator);
    return { key, name: this.names.get(key) ?? null, castMs };
  }

  #voters(ballots: readonly Ballot[]): Voter[] {
    return ballots
      .filter(({ administrator }) => administers(this.#sources.session.chain.newest, administrator))
      .map((ballot) => this.#signerOf(ballot));
  }
}
