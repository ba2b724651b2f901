/**
 * Changes the membership (protocol section 7). A signed change names the current view and the resulting one. It is
 * complete when the client has verified the view link to the new view, so the outcome is known even if the cluster's
 * answer is lost.
 *
 * Guarantees:
 * 1. No change is sent that breaks a rule for views (protocol/membership/next-view.ts).
 * 2. The cluster never executes the same change twice.
 */

import { unexpected } from "../client/base/results.ts";
import { followToNewest } from "../client/session/newest-view.ts";
import type { Session } from "../client/session/session.ts";
import { QuorateError } from "../protocol/base/errors.ts";
import { requireValidHost } from "../protocol/config/host-name.ts";
import type { Identity } from "../protocol/crypto/identity.ts";
import type { Step } from "../protocol/governance/proposal.ts";
import { encodeStep } from "../protocol/governance/statements.ts";
import type { KnownAddresses } from "../protocol/membership/address-list.ts";
import { changedView, REFUSALS } from "../protocol/membership/next-view.ts";
import { type Change, completeReconfiguration, readyOf } from "../protocol/membership/reconfiguration.ts";
import {
  countersign,
  type SignedStatement,
  signStatement,
  statementBytes,
} from "../protocol/ordering/administration.ts";
import type { View } from "../protocol/ordering/view.ts";
import { type AdminSession, type AdminSessionOptions, openAdminSession } from "./members/admin-session.ts";
import { nextNumber, requireAdministrators, submitStatement } from "./members/statements.ts";
import { type AdministratorKey, isIdentity, signWith } from "./signers/signer.ts";

const FOLLOW_PAUSE_MS = 100;

export interface ViewAdministrationOptions extends AdminSessionOptions {
  /** At least `administratorThreshold` keys, unless `partial`. */
  readonly administrators: readonly AdministratorKey[];
  /** The key that connects. */
  readonly identity: Identity;
  /** How long a signed change is valid, in the cluster's time. */
  readonly validMs: number;
  /** Other administrators sign the same change elsewhere (`countersigned`). */
  readonly partial?: boolean;
}

export class ViewAdministration {
  readonly #options: ViewAdministrationOptions & AdminSession;
  readonly #session: Session;
  #number = 0;

  private constructor(options: ViewAdministrationOptions & AdminSession) {
    this.#options = options;
    this.#session = options.session;
  }

  /** @throws QuorateError NOT_ADMINISTRATOR, and the errors of `connect` */
  static async open(options: ViewAdministrationOptions): Promise<ViewAdministration> {
    const { administrators, partial } = options;
    const opened = await openAdminSession(options, options.identity, {
      requireKeys: (view, cause) =>
        requireAdministrators(view, administrators, { ...(partial ? { least: 1 } : {}), cause }),
    });
    return new ViewAdministration({ ...options, ...opened });
  }

  /** The view as of the last quorum answer. */
  get view(): View {
    return this.#session.chain.newest;
  }

  get hasSigner(): boolean {
    return !this.#options.administrators.every(isIdentity);
  }

  get known(): KnownAddresses {
    return this.#session.known;
  }

  /** Returns the current view, or the newest known one if no quorum answers in time. */
  async follow(timeoutMs: number): Promise<View> {
    try {
      await followToNewest(this.#session, timeoutMs);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
    }
    return this.view;
  }

  /** @throws QuorateError REFUSED if the change is not possible */
  #nextView(change: Change): View {
    requireValidHost(change);
    const made = this.#changedView(change);
    if ("view" in made) return made.view;
    const { refused } = made;
    throw new QuorateError("REFUSED", `the change is refused: ${REFUSALS[refused]} (${refused})`, { reason: refused });
  }

  #changedView(change: Change): ReturnType<typeof changedView> {
    return changedView(this.#options.crypto, this.view, { change, instance: readyOf(change)?.instance ?? 0 });
  }

  accepts(change: Change): boolean {
    return "view" in this.#changedView(change);
  }

  /** @throws QuorateError REFUSED */
  stepOf(change: Change): Step {
    const resulting = this.#nextView(change).digest;
    return encodeStep("reconfigure", { expected: this.view.digest, resulting, change });
  }

  /** Numbers rise in the order of the calls. `later` counts the steps that the caller will sign next. */
  sign(step: Step, later = 0): Promise<SignedStatement> {
    const { crypto, administrators, validMs } = this.#options;
    const nowMs = this.#session.clusterMs;
    this.#number = nextNumber(nowMs, this.#number);
    const statement = { ...step, number: this.#number, notAfterMs: Math.ceil(nowMs + validMs) };
    return signWith(crypto, administrators, (by) => signStatement(this.view.cluster, statement, by), { later });
  }

  /** `highest` is the highest number that the cluster has executed, if it is known. */
  async signAll(steps: readonly Step[], highest = 0): Promise<SignedStatement[]> {
    this.#number = Math.max(this.#number, highest);
    const signed: SignedStatement[] = [];
    for (const [at, step] of steps.entries()) signed.push(await this.sign(step, steps.length - at - 1));
    return signed;
  }

  countersigned(signed: SignedStatement): Promise<SignedStatement> {
    const { crypto } = this.#options;
    return signWith(crypto, this.#options.administrators, (administrators) => {
      const by = { signatures: signed.signatures, known: this.view.administrators, administrators };
      return { ...signed, signatures: countersign(crypto, statementBytes(this.view.cluster, signed), by) };
    });
  }

  /**
   * Orders a statement that enough administrators have signed. Returns the resulting view, once a quorum of it answers.
   * @throws QuorateError REFUSED (`detail.reason` is a `RefusalCode`), NOT_ADMINISTRATOR, BUSY (another change came
   * first), UNKNOWN_OUTCOME, QUORUM_UNAVAILABLE, or the reason why the cluster refuses a grant or a revocation
   */
  async order(signed: SignedStatement): Promise<View> {
    if (signed.type === "reconfigure") return await this.#reconfigure(signed);
    await this.#order(signed);
    return this.view;
  }

  async #reconfigure(signed: SignedStatement): Promise<View> {
    const next = this.#nextView(completeReconfiguration(signed).change);
    try {
      await this.#order(signed);
    } catch (error) {
      // The change may have been made despite the error.
      if (!(await this.#reached(next, error instanceof QuorateError && error.code === "UNKNOWN_OUTCOME"))) throw error;
      return next;
    }
    if (await this.#reached(next, true)) return next;
    const message = "the change was executed, but no quorum of the new view is responding yet; see kv view show";
    throw new QuorateError("QUORUM_UNAVAILABLE", message, { outcome: "executed" });
  }

  close(): Promise<unknown> {
    return this.#session.close();
  }

  async #order(signed: SignedStatement): Promise<void> {
    const result = await submitStatement(this.#session, signed, { timeoutMs: this.#options.timeoutMs });
    if (result.type !== "executed") throw unexpected("a list of clients");
  }

  /** Whether the chain of views reaches `next`. With `retry`, it polls until the timeout. */
  async #reached(next: View, retry: boolean): Promise<boolean> {
    const { clock, timeoutMs } = this.#options;
    const end = clock.monotonicMs() + timeoutMs;
    for (;;) {
      const left = end - clock.monotonicMs();
      if (left > 0) await this.follow(left);
      const { chain } = this.#session;
      if (chain.newest.id >= next.id) return chain.of(next.id)?.digest === next.digest;
      if (!retry || left <= 0) return false;
      await new Promise<void>((resolve) => void clock.after(FOLLOW_PAUSE_MS, resolve));
    }
  }
}
