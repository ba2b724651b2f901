/**
 * Sends the steps of an approved proposal (protocol section 11). It keeps nothing between runs, and the cluster
 * executes no step twice. So anyone can run it again after a crash, and several parties can run it at once.
 *
 * Guarantees:
 * 1. Steps are sent in their order, each after the one before it is done, and none once any step is void.
 * 2. A step has only signatures of the administrators of the view in which it runs.
 * 3. An error counts only if the step is still not done, because another party may have executed it.
 */

import { aborted, pause } from "../../client/base/cancelling.ts";
import type { WaitOptions } from "../../client/session/session.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { statementsOf } from "../../protocol/governance/proposal.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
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
import { type Member, memberOf, type View } from "../../protocol/ordering/view.ts";
import { readiness } from "../members/readiness.ts";
import { STATUS, statusIn, warningsBefore } from "../reads/absence.ts";
import { administers } from "../review/parties.ts";
import { DONE, firstOf, isOpen, stateOf, withInvitations, withViewChanges } from "./progress.ts";
import type { FinishOptions, StepInfo } from "./proposal-info.ts";
import { progressOf, type Sources } from "./survey.ts";
import type { Tally } from "./tally.ts";

const POLL_MS = 100;

export interface FinishParts extends Sources {
  readonly submit: (signed: SignedStatement, wait: WaitOptions) => Promise<unknown>;
}

export class Finisher {
  readonly #parts: FinishParts;
  readonly #tally: Tally;
  readonly #statements: readonly Statement[];
  readonly #options: FinishOptions;
  readonly #wait: WaitOptions;
  #steps: readonly StepInfo[];

  /** `steps` is the last known state of each step. */
  constructor(parts: FinishParts, tally: Tally, steps: readonly StepInfo[], options: FinishOptions & WaitOptions) {
    this.#parts = parts;
    this.#tally = tally;
    this.#statements = statementsOf(tally.proposal);
    this.#steps = steps;
    this.#options = options;
    this.#wait = { timeoutMs: options.timeoutMs, signal: options.signal };
  }

  /** Resolves when all steps are done. @throws QuorateError, with `detail.proposal` and `detail.step` */
  async run(): Promise<readonly StepInfo[]> {
    for (;;) {
      const index = firstOf(this.#tally.proposal, this.#steps, "waiting");
      try {
        if (this.#isDone()) return this.#steps;
        await this.#carryOut(index);
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        const detail = { ...error.detail, proposal: hex(this.#tally.id), step: Math.max(0, index) };
        throw new QuorateError(error.code, error.message, detail, error);
      }
    }
  }

  get #view(): View {
    return this.#parts.session.chain.newest;
  }

  /** @throws QuorateError REFUSED if the proposal can never finish */
  #isDone(): boolean {
    const nowMs = this.#parts.session.clusterMs;
    const state = stateOf(this.#tally.proposal, { steps: this.#steps, approved: true, nowMs });
    if (state.state === "done" || isOpen(state)) return state.state === "done";
    throw closed(state);
  }

  async #carryOut(index: number): Promise<void> {
    const signed = this.#signed(index);
    const title = `step ${index + 1} of ${this.#statements.length}`;
    try {
      await this.#send(index, signed);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code === "ABORTED") throw error;
      // This read fails if the step removed our key. The view link then shows the outcome.
      await this.#refreshSteps().catch(() => undefined);
      if (this.#steps[index]?.state !== "waiting") return;
      throw new QuorateError(error.code, `${title}: ${error.message}`, error.detail, error);
    }
    this.#note(index);
    const more = this.#steps.some(({ state }) => state === "waiting");
    if (more && signed.type === "reconfigure") await this.#leave(decodeReconfiguration(signed.body).expected);
  }

  async #send(index: number, signed: SignedStatement): Promise<void> {
    if (signed.type === "upgrade") await this.#requireQuorumFor(signed);
    const complete = signed.type === "reconfigure" ? await this.#completed(index, signed) : signed;
    const { beforeViewChange } = this.#options;
    if (signed.type === "reconfigure" && beforeViewChange) {
      const steps = [
        encodeStep("reconfigure", completeReconfiguration(complete)),
        ...this.#statements.slice(index + 1),
      ];
      await beforeViewChange(await warningsBefore(this.#parts, steps, { signed: true }));
    }
    await this.#parts.submit(complete, this.#wait);
  }

  /** @throws QuorateError REFUSED */
  #signed(index: number): SignedStatement {
    const view = this.#view;
    const signed = this.#parts.tallies.signed(view, this.#tally, {
      index,
      statement: this.#statements[index] as Statement,
    });
    if (signed) return signed;
    const have = this.#tally.approvals.filter(({ administrator }) => administers(view, administrator)).length;
    const need = view.administratorThreshold;
    const message = `the proposal has ${have} of the ${need} approvals that it needs; ask other administrators to approve it`;
    throw new QuorateError("REFUSED", message, { reason: "PENDING", have, need });
  }

  /** Waits for the joining replica's READY and attaches it, if the change needs one. */
  async #completed(index: number, signed: SignedStatement): Promise<SignedStatement> {
    const { crypto, clock, known } = this.#parts;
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
      ask: (at, request) => this.#parts.members.ask(at, request),
      readJoining: async () => {
        // A brief quorum outage is no reason to abandon a long wait.
        await this.#refreshSteps().catch(() => undefined);
        requireView();
        this.#isDone();
        const reached = reachedView(known());
        return { view: reached, member, at: memberOf(reached, member.id) ?? member, invitation };
      },
      accepts: (ready: Ready) =>
        "view" in changedView(crypto, view, { change: { ...change, ready } as Change, instance: ready.instance }),
      waitMs: this.#options.waitMs,
      signal: this.#wait.signal,
      onProgress: (text) => this.#report(index, text),
    });
    return withReady(signed, ready);
  }

  /**
   * An UPGRADE that too few members support delays all requests for 30 s (protocol section 9), and releases may have
   * changed since the approvals. @throws QuorateError LEVEL_UNKNOWN
   */
  async #requireQuorumFor({ body }: Statement): Promise<void> {
    const level = decoded(() => decodeUpgrade(body));
    if (isRejection(level)) return;
    const { members, quorum } = reachedView(this.#parts.known());
    const knowing = new Set<number>();
    await new Promise<void>((resolve) => {
      const ask = async (member: Member): Promise<void> => {
        const status = statusIn(await this.#parts.members.ask(member, { ...STATUS, timeoutMs: this.#wait.timeoutMs }));
        if ((status?.levelNewest ?? 0) >= level && knowing.add(member.id).size >= quorum) resolve();
      };
      void Promise.all(members.map(ask)).then(() => resolve());
    });
    if (knowing.size >= quorum) return;
    const replicas = members.map(({ id }) => id).filter((id) => !knowing.has(id));
    const message = `${quorum} replicas must support level ${level}, but replica ${replicas.join(", ")} does not report support for it; start the new release there, and finish the proposal again`;
    throw new QuorateError("LEVEL_UNKNOWN", message, { level, replicas });
  }

  /** Waits for the next view, whose administrators must sign the next step. */
  async #leave(ended: string): Promise<void> {
    const { clock } = this.#parts;
    const { timeoutMs, signal } = this.#wait;
    const endMs = clock.monotonicMs() + timeoutMs;
    for (await this.#refreshSteps(); this.#view.digest === ended; await this.#refreshSteps()) {
      if (clock.monotonicMs() >= endMs) {
        const message =
          "the view has changed, but no quorum of the new one is responding yet; finish the proposal again";
        throw new QuorateError("QUORUM_UNAVAILABLE", message);
      }
      await pause(clock, POLL_MS, signal);
      if (signal?.aborted) throw aborted(signal);
    }
  }

  /** Refreshes the steps. Done steps stay done, because below level 6 the cluster forgets them. */
  async #refreshSteps(): Promise<void> {
    try {
      const [steps = []] = (await progressOf(this.#parts, [this.#tally.proposal], this.#wait)).steps;
      this.#steps = steps.map((step, index) => (this.#steps[index]?.state === "done" ? DONE : step));
    } finally {
      this.#steps = withViewChanges(this.#statements, this.#steps, this.#parts.session.chain);
    }
  }

  #note(done: number): void {
    this.#steps = withInvitations(this.#statements, this.#steps.with(done, DONE));
    // An invitation is sent as part of the join that follows it.
    const finished = this.#statements[done - 1]?.type === "invite" ? [done - 1, done] : [done];
    for (const at of finished) this.#report(at, `step ${at + 1} of ${this.#statements.length} is done`);
  }

  #report(step: number, text: string): void {
    this.#options.onProgress?.({ step, text, detail: null });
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
