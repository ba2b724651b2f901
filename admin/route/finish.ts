/**
 * Sends the steps of an approved change (protocol section 11). It keeps nothing between runs, and the cluster executes
 * no step twice. So anyone can run it again after a crash, and several parties can run it at once.
 *
 * Guarantees:
 * 1. Steps are sent in their order, each after the one before it is done, and none once any step is void.
 * 2. A step has only signatures of the administrators of the view in which it runs.
 * 3. An error counts only if the step is still not done, because another party may have executed it.
 * 4. Without `force`, no step is sent that would stop the cluster, by the members' reports just before it.
 */

import { aborted, pause, type WaitOptions } from "../../client/base/cancelling.ts";
import { levelTooLow } from "../../client/base/results.ts";
import { followToNewest } from "../../client/session/newest-view.ts";
import type { Session } from "../../client/session/session.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { decoded, hasCode, invalidArgument, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { NAMED_KEY_BYTES } from "../../protocol/governance/names.ts";
import { type Step, statementsOf } from "../../protocol/governance/proposal.ts";
import { encodeStep, STATEMENTS } from "../../protocol/governance/statements.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import { changedView, REFUSALS } from "../../protocol/membership/next-view.ts";
import {
  awaitsReady,
  type Change,
  completeReconfiguration,
  decodeReconfiguration,
  type Ready,
  withReady,
} from "../../protocol/membership/reconfiguration.ts";
import {
  decodeUpgrade,
  encodeSignedStatement,
  type SignedStatement,
  type Statement,
} from "../../protocol/ordering/administration.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { ReportedStatus } from "../../protocol/status.ts";
import { DONE, firstOf, isOpen, remaining, stateOf, withInvitations, withViewChanges } from "../ballots/progress.ts";
import type { FinishOptions, StepInfo } from "../ballots/proposal-info.ts";
import { progressOf, type Sources } from "../ballots/survey.ts";
import type { Approved } from "../ballots/tally.ts";
import { type AskMember, readiness } from "../members/readiness.ts";
import { requireNoLead } from "../members/time-ahead.ts";
import { hasLostNextKey, statusOf, warningsBefore } from "../reads/absence.ts";
import { asUnknown } from "../reads/read-present.ts";
import { type Finding, isRisk } from "../review/finding.ts";
import { seatKeysOf } from "../review/parties.ts";
import { reconfigurationsIn } from "../review/plan.ts";
import { requireApprovable } from "../review/review.ts";

const POLL_MS = 100;

export interface FinishParts extends Sources {
  readonly submit: (signed: SignedStatement, wait: WaitOptions) => Promise<unknown>;
  readonly session: Sources["session"] & Pick<Session, "submit">;
  /** `kv` also tries the admin port, which is all that a replica has while it fetches the state. */
  readonly anyPort?:
    | (NonNullable<Sources["anyPort"]> & { ask: AskMember; progress(at: Member): Promise<string | null> })
    | undefined;
}

/** Checks the members' releases if `level` is not null. @throws the errors of `requireEverybody` */
export async function requireReleases(
  parts: FinishParts,
  level: number | null,
  { without }: FinishOptions,
): Promise<void> {
  if (level !== null)
    await requireEverybody((member) => statusOf(parts, member), reachedView(parts.known()), { level, without });
}

/** @throws QuorateError REFUSED if a step needs a READY, and the cluster's time is too far ahead for one */
export async function requireReadyTime(parts: FinishParts, steps: readonly Step[]): Promise<void> {
  // In crash mode, two members follow the earlier of their clocks, and may report a lead that no other machine sees.
  const seesLead = parts.session.clusterMs > parts.clock.wallMs();
  if (seesLead && reconfigurationsIn(steps).some(({ change }) => awaitsReady(change)))
    await requireNoLead((member) => statusOf(parts, member), reachedView(parts.known()));
}

/** Whether the steps only change the view and give names, which can be repeated. */
export const givesSeat = (steps: readonly Pick<Statement, "type">[]): boolean =>
  steps.every(({ type }) => ["invite", "reconfigure", "name"].includes(type));

export class Finisher {
  readonly #parts: FinishParts;
  readonly #approved: Approved;
  readonly #statements: readonly Statement[];
  readonly #options: FinishOptions;
  readonly #wait: WaitOptions;
  #steps: readonly StepInfo[];
  #areReleasesChecked = false;

  /** `steps` is the last known state of each step. */
  constructor(
    parts: FinishParts,
    approved: Approved,
    steps: readonly StepInfo[],
    options: FinishOptions & WaitOptions,
  ) {
    this.#parts = parts;
    this.#approved = approved;
    this.#statements = statementsOf(approved.proposal);
    this.#steps = steps;
    this.#options = options;
    this.#wait = { timeoutMs: options.timeoutMs, signal: options.signal };
  }

  /**
   * Resolves when all steps are done.
   * @throws QuorateError, with `step`, `stepsDone` and any `proposal` in its detail
   */
  async run(): Promise<readonly StepInfo[]> {
    for (let isFirst = true; ; isFirst = false) {
      const index = this.#next();
      try {
        if (this.#isDone()) return this.#steps;
        // Before the first step, so that a change is not left half done for as long as the time is ahead.
        if (isFirst) await requireReadyTime(this.#parts, remaining(this.#approved.proposal, this.#steps));
        await this.#carryOut(index);
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        const { id } = this.#approved;
        const stepsDone = this.#steps.filter(({ state }) => state === "done").length;
        const detail = { ...error.detail, ...(id && { proposal: id }), step: Math.max(0, index), stepsDone };
        throw new QuorateError(error.code, error.message, detail, error);
      }
    }
  }

  /**
   * The name of a seat precedes a party's rights, which depend on it. Nobody can finish a change without ballots later,
   * so there it even precedes the seat.
   */
  #next(): number {
    const seats = seatKeysOf(this.#view);
    const isEarly = this.#approved.id === null && givesSeat(this.#statements);
    const first = firstOf(this.#approved.proposal, this.#steps, "waiting");
    const namesSeat = ({ type, body }: Statement, at: number): boolean =>
      type === "name" &&
      this.#steps[at]?.state === "waiting" &&
      (isEarly || seats.includes(hex(body.subarray(0, NAMED_KEY_BYTES))));
    const givesRights = ["grant", "revoke"].includes(this.#statements[first]?.type ?? "");
    const name = isEarly || givesRights ? this.#statements.findIndex(namesSeat) : -1;
    return name >= 0 ? name : first;
  }

  get #view(): View {
    return this.#parts.session.chain.newest;
  }

  /** @throws QuorateError REFUSED if the proposal can never finish */
  #isDone(): boolean {
    const nowMs = this.#parts.session.clusterMs;
    const state = stateOf(this.#approved.proposal, { steps: this.#steps, approved: true, nowMs });
    if (state.state === "done" || isOpen(state)) return state.state === "done";
    throw closed(state);
  }

  async #carryOut(index: number): Promise<void> {
    const signed = this.#signed(index);
    const { length } = this.#statements;
    const isSingle =
      this.#approved.id === null && this.#statements.filter(({ type }) => type !== "invite").length === 1;
    try {
      await this.#send(index, signed);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code === "ABORTED") throw error;
      // Only the sender has this signature, so the cluster's answer is final unless the outcome is unknown.
      const isOwn = this.#approved.id === null;
      const isFinal = isSingle && signed.type !== "reconfigure" && error.code !== "UNKNOWN_OUTCOME";
      if (signed.type === "reconfigure" && error.code === "UNKNOWN_OUTCOME") await this.#follow(signed);
      // This read fails if the step removed our key. The view link then shows the outcome.
      if (!isFinal) await this.#refreshSteps().catch(() => undefined);
      const state = this.#steps[index]?.state;
      if (state === "done" || (state !== "waiting" && !isOwn)) return;
      const title = isSingle ? "" : `step ${index + 1} of ${length}: `;
      throw new QuorateError(error.code, title + error.message, error.detail, error);
    }
    this.#note(index, { reports: this.#approved.id !== null });
    if (signed.type !== "reconfigure") return;
    if (!(await this.#follow(signed))) {
      const message = "the change was executed, but no quorum of the new view is responding yet; see kv view show";
      throw new QuorateError("QUORUM_UNAVAILABLE", message, { outcome: "executed" });
    }
    if (this.#steps.some(({ state }) => state === "waiting")) await this.#refreshSteps();
  }

  async #send(index: number, signed: SignedStatement): Promise<void> {
    // The releases may have changed since the approvals.
    if (signed.type === "upgrade" && !this.#areReleasesChecked) {
      const last = this.#statements.findLast(({ type }) => type === "upgrade") ?? signed;
      const level = decoded(() => decodeUpgrade(last.body));
      await requireReleases(this.#parts, isRejection(level) ? null : level, this.#options);
      this.#areReleasesChecked = true;
    }
    const complete = signed.type === "reconfigure" ? await this.#completed(index, signed) : signed;
    if (signed.type === "reconfigure" || signed.type === "move") {
      const first = signed.type === "move" ? signed : encodeStep("reconfigure", completeReconfiguration(complete));
      const found = await warningsBefore(this.#parts, [first, ...this.#statements.slice(index + 1)], { signed: true });
      this.#options.onFindings?.(found);
      this.#requireAccepted(found.filter(isRisk));
    }
    await this.#parts.submit(complete, this.#wait).catch((error: unknown) => {
      // The signatures suffice, so the cluster does not know this type of statement yet.
      const { level } = STATEMENTS[signed.type];
      const isUnknown = hasCode(error, "NOT_ADMINISTRATOR") && level > 0;
      throw isUnknown && this.#approved.signed(this.#view, index) ? levelTooLow(level) : error;
    });
  }

  /**
   * `force` was given for what the review showed, not for a member that has stopped since.
   * @throws QuorateError REFUSED
   */
  #requireAccepted(risks: readonly Finding[]): void {
    const { shown, force } = this.#options;
    const unseen = force && risks.find(({ code }) => shown?.every((each) => each.code !== code));
    if (unseen)
      throw new QuorateError("REFUSED", `${unseen.text}; the review did not show this, so nothing more was sent`, {
        reason: unseen.code,
      });
    requireApprovable({ refusals: [], risks }, { force });
  }

  /** @throws QuorateError REFUSED */
  #signed(index: number): SignedStatement {
    const signed = this.#approved.signed(this.#view, index);
    if (signed) return signed;
    const [have, need] = [this.#approved.count(this.#view), this.#view.administratorThreshold];
    const message = `the change has ${have} of the ${need} approvals that it needs; ask other administrators to approve it`;
    throw new QuorateError("REFUSED", message, { reason: "PENDING", have, need });
  }

  /** Waits for the joining replica's READY and attaches it, if the change needs one. */
  async #completed(index: number, signed: SignedStatement): Promise<SignedStatement> {
    const { crypto, clock, known, members, anyPort } = this.#parts;
    const { expected, change } = decodeReconfiguration(signed.body);
    const view = this.#view;
    const requireView = (): void => {
      if (this.#view.digest === expected) return;
      throw new QuorateError("REFUSED", REFUSALS.OTHER_VIEW, { reason: "OTHER_VIEW" });
    };
    requireView();
    const member = awaitsReady(change) ? joinerOf(view, change) : undefined;
    if (!member) return signed;
    const invite = this.#statements.findLastIndex(({ type }, at) => at < index && type === "invite");
    const invitation = invite >= 0 && !memberOf(view, member.id) ? encodeSignedStatement(this.#signed(invite)) : null;
    const ready = await readiness({
      clock,
      ask: anyPort?.ask ?? ((at, request) => members.ask(at, request)),
      howFar: anyPort?.progress,
      readJoining: async () => {
        // A brief quorum outage is no reason to abandon a long wait.
        const level = await this.#refreshSteps().catch(() => 0);
        requireView();
        this.#isDone();
        const reached = reachedView(known());
        const at = memberOf(reached, member.id) ?? member;
        if (change.type === "rotateKey" && (await hasLostNextKey(this.#parts, reached, change))) {
          const message = `replica ${member.id} no longer has the new key; restore it, or start again with kv init --rotate-key`;
          throw new QuorateError("REFUSED", message, { reason: "NEXT_KEY_LOST" });
        }
        await requireReadyTime(this.#parts, [signed]);
        const status = await statusOf(this.#parts, at);
        requireLevelOf(status, level);
        return { view: reached, member, at, invitation, timeAheadMs: status?.timeAheadMs };
      },
      accepts: (ready: Ready) =>
        "view" in changedView(crypto, view, { change: { ...change, ready } as Change, instance: ready.instance }),
      waitMs: this.#options.waitMs,
      signal: this.#wait.signal,
      onProgress: (text, detail) => this.#report(index, text, detail),
    });
    return withReady(signed, ready);
  }

  /** Whether the view that this change ends was left in time. Its link proves that, even if the answer was lost. */
  async #follow({ body }: Statement): Promise<boolean> {
    const { clock, session } = this.#parts;
    const { timeoutMs, signal } = this.#wait;
    const { expected } = decodeReconfiguration(body);
    const endMs = clock.monotonicMs() + timeoutMs;
    for (let leftMs = timeoutMs; leftMs > 0; leftMs = endMs - clock.monotonicMs()) {
      await followToNewest(session, leftMs).catch(asUnknown);
      if (this.#view.digest !== expected) return true;
      await pause(clock, POLL_MS, signal);
      if (signal?.aborted) throw aborted(signal);
    }
    return false;
  }

  /** Returns the level in force. Done steps stay done, because the cluster can forget them. */
  async #refreshSteps(): Promise<number> {
    try {
      const {
        level,
        steps: [steps = []],
      } = await progressOf(this.#parts, [this.#approved.proposal], this.#wait);
      this.#steps = steps.map((step, index) => (this.#steps[index]?.state === "done" ? DONE : step));
      return level;
    } finally {
      this.#steps = withViewChanges(this.#statements, this.#steps, this.#parts.session.chain);
    }
  }

  #note(done: number, { reports }: { readonly reports: boolean }): void {
    this.#steps = withInvitations(this.#statements, this.#steps.with(done, DONE));
    // An invitation is sent as part of the join that follows it.
    const finished = this.#statements[done - 1]?.type === "invite" ? [done - 1, done] : [done];
    for (const at of reports ? finished : []) this.#report(at, `step ${at + 1} of ${this.#statements.length} is done`);
  }

  #report(step: number, text: string, detail: string | null = null): void {
    this.#options.onProgress?.({ step, text, detail });
  }
}

/** The member after the change, if the change needs its READY. */
function joinerOf(view: View, change: Change): Member | undefined {
  if ("member" in change) return change.member;
  if (change.type !== "rotateKey") return undefined;
  const member = memberOf(view, change.id);
  return member && { ...member, signKey: change.signKey, boxKey: change.boxKey };
}

export function closed({ state, reason }: ReturnType<typeof stateOf>): QuorateError {
  const what = state === "expired" ? "can no longer be executed" : `is ${state}`;
  const message =
    reason === null
      ? `the proposal ${what}`
      : `the proposal ${what}: ${reason}; create a new proposal for any changes that you still need`;
  return new QuorateError("REFUSED", message, { reason: state.toUpperCase() });
}

/** Null if the member does not answer. */
type StatusOf = (member: Member) => Promise<ReportedStatus | null>;

/**
 * Checks that the members' releases support a level. Their reports suggest that a change can succeed, but prove
 * nothing. A level cannot be lowered, and an UPGRADE that too few members support delays all requests for 30 s
 * (protocol section 9).
 * @throws QuorateError LEVEL_UNKNOWN; QUORUM_UNAVAILABLE if a member does not answer; INVALID_ARGUMENT
 */
async function requireEverybody(
  statusOf: StatusOf,
  view: View,
  { level, without = [] }: { readonly level: number; readonly without?: readonly ReplicaId[] | undefined },
): Promise<void> {
  const stranger = without.find((id) => !memberOf(view, id));
  if (stranger !== undefined) throw invalidArgument(`--without ${stranger}: this replica is not a member`);
  if (new Set(without).size > view.f)
    throw invalidArgument(`--without names ${without.length} replicas, but at most ${view.f} may be missing (f)`);
  const asked = view.members.filter(({ id }) => !without.includes(id));
  const statuses = await Promise.all(asked.map(statusOf));
  const idsOf = (wanted: (status: ReportedStatus | null) => boolean): ReplicaId[] =>
    asked.filter((_, at) => wanted(statuses[at] ?? null)).map(({ id }) => id);
  const old = idsOf((status) => status !== null && status.levelNewest < level);
  if (old.length > 0) {
    const named = old.length === 1 ? `replica ${old[0]} runs` : `replicas ${old.join(", ")} run`;
    const message = `${named} a release that does not support level ${level}; install the new one there first`;
    throw new QuorateError("LEVEL_UNKNOWN", message, { level, replicas: old });
  }
  const silent = idsOf((status) => status === null);
  if (silent.length === 0) return;
  const todo = "start it, or use --without if it will be restarted with the new release";
  const message = `replica ${silent.join(", ")} is not responding (kv status shows why), so it is not known which level it supports; ${todo}`;
  throw new QuorateError("QUORUM_UNAVAILABLE", message, { replicas: silent });
}

/** @throws QuorateError LEVEL_UNKNOWN if the joiner's release could not execute batches at the level in force */
function requireLevelOf(joiner: ReportedStatus | null, level: number): void {
  const newest = joiner?.levelNewest ?? level;
  if (newest >= level) return;
  const knows = `replica ${joiner?.replica} runs a release that supports levels up to ${newest}`;
  const message = `${knows}, and this cluster is at level ${level}; install the release of the other replicas there`;
  throw new QuorateError("LEVEL_UNKNOWN", message, { level, newest });
}
