/**
 * Changes the membership (protocol section 7). A signed change names the current view and the resulting one. It is
 * complete when the client has verified the view link to the new view, so the outcome is known even if the cluster's
 * answer is lost.
 *
 * Guarantees:
 * 1. No change is sent that breaks a rule for views (protocol/membership/next-view.ts).
 * 2. The cluster never executes the same change twice.
 */

import { QuorateError } from "../../protocol/base/errors.ts";
import { requireValidHost } from "../../protocol/config/host-name.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { KnownAddresses } from "../../protocol/membership/address-list.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { changedView, REFUSALS } from "../../protocol/membership/next-view.ts";
import {
  type Change,
  completeReconfiguration,
  encodeInvitation,
  encodeReconfiguration,
  readyOf,
} from "../../protocol/membership/reconfiguration.ts";
import {
  countersigned,
  encodeSignedStatement,
  type SignedStatement,
  type SigningAdministrator,
  type StatementType,
  signStatement,
  statementBytes,
} from "../../protocol/ordering/administration.ts";
import type { Member, View } from "../../protocol/ordering/view.ts";
import type { Clock, Transport } from "../base/ports.ts";
import { unexpected } from "../base/results.ts";
import { storedViews, type ViewStore } from "../connections/view-follower.ts";
import type { SessionNumbers } from "../requests/session-opening.ts";
import { followToNewest } from "../session/newest-view.ts";
import { Session } from "../session/session.ts";
import { requireAdministrators, signersOf, submitStatement } from "./statements.ts";

const FOLLOW_PAUSE_MS = 100;

export interface ViewAdministrationOptions {
  readonly cluster: Cluster;
  /** At least `administratorThreshold` keys, unless `partial`. The client connects with the first. */
  readonly administrators: readonly [Identity, ...Identity[]];
  readonly crypto: Crypto;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly numbers: SessionNumbers;
  readonly store: ViewStore | null;
  /** For each step. */
  readonly timeoutMs: number;
  /** How long a signed change is valid, in the cluster's time. */
  readonly validMs: number;
  /** Other administrators sign the same change elsewhere (`countersigned`). */
  readonly partial?: boolean;
}

export class ViewAdministration {
  readonly #options: ViewAdministrationOptions;
  readonly #session: Session;

  private constructor(options: ViewAdministrationOptions, session: Session) {
    this.#options = options;
    this.#session = session;
  }

  /**
   * Connects, and follows the chain to the current view. @throws QuorateError NOT_ADMINISTRATOR, and the errors of
   * `connect`
   */
  static async open(options: ViewAdministrationOptions): Promise<ViewAdministration> {
    const { cluster, crypto, administrators, store, timeoutMs } = options;
    const known = await storedViews(crypto, cluster.view, store);
    const [identity] = administrators;
    const session = new Session({ ...options, identity, ...known, signed: cluster.signedRequests, administers: true });
    const administration = new ViewAdministration(options, session);
    try {
      await session.ready({ timeoutMs });
      await followToNewest(session, timeoutMs);
      administration.#checkAdministrators();
      return administration;
    } catch (error) {
      await session.close();
      // Replicas refuse a former administrator's connection before it can ask for the current view. Name the real
      // reason, if it is known.
      if (error instanceof QuorateError && error.code === "REFUSED") administration.#checkAdministrators(error);
      throw error;
    }
  }

  /** The view that the cluster had when a quorum last answered this client. */
  get view(): View {
    return this.#session.chain.newest;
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
  preview(change: Change, instance: number): View {
    requireValidHost(change);
    const made = changedView(this.#options.crypto, this.view, { change, instance });
    if ("view" in made) return made.view;
    const { refused } = made;
    throw new QuorateError("REFUSED", `the change is refused: ${REFUSALS[refused]} (${refused})`, { reason: refused });
  }

  accepts(change: Change, instance: number): boolean {
    return "view" in changedView(this.#options.crypto, this.view, { change, instance });
  }

  /** Members that get this invitation let `member` fetch the state. */
  invitation(member: Member): Uint8Array {
    return encodeSignedStatement(this.#sign("invite", encodeInvitation(member)));
  }

  /**
   * `instance` is that of the READY in the change, or 0 without one. Resolves when a quorum of the new view answers.
   * @throws QuorateError REFUSED (`detail.reason` is a `RefusalCode`), NOT_ADMINISTRATOR, BUSY (another change came
   * first), UNKNOWN_OUTCOME, QUORUM_UNAVAILABLE
   */
  reconfigure(change: Change, instance: number): Promise<View> {
    return this.#make(this.signed(change, instance), this.preview(change, instance));
  }

  /** Signs the change without sending it. @throws QuorateError REFUSED */
  signed(change: Change, instance: number): SignedStatement {
    const next = this.preview(change, instance);
    const body = encodeReconfiguration({ expected: this.view.digest, resulting: next.digest, change });
    return this.#sign("reconfigure", body);
  }

  signedStep({ type, body }: Pick<SignedStatement, "type" | "body">): SignedStatement {
    return this.#sign(type, body);
  }

  countersigned(signed: SignedStatement): SignedStatement {
    const { cluster, crypto } = this.#options;
    const { signatures } = signed;
    const by = { signatures, known: this.view.administrators, administrators: this.#signers };
    return { ...signed, signatures: countersigned(crypto, statementBytes(cluster.id, signed), by) };
  }

  /**
   * Orders a statement that enough administrators have signed.
   * @throws QuorateError: the errors of `reconfigure`, or the reason why the cluster refuses a grant or a revocation
   */
  async order(signed: SignedStatement): Promise<void> {
    if (signed.type !== "reconfigure") return await this.#order(signed);
    const { change } = completeReconfiguration(signed);
    await this.#make(signed, this.preview(change, readyOf(change)?.instance ?? 0));
  }

  async #make(signed: SignedStatement, next: View): Promise<View> {
    try {
      await this.#order(signed);
    } catch (error) {
      // The cluster may have made the change in spite of the error.
      if (!(await this.#reached(next, error instanceof QuorateError && error.code === "UNKNOWN_OUTCOME"))) throw error;
      return next;
    }
    if (await this.#reached(next, true)) return next;
    const message = "the change was executed, but no quorum of the new view answers yet; see kv view show";
    throw new QuorateError("QUORUM_UNAVAILABLE", message, { outcome: "executed" });
  }

  close(): Promise<unknown> {
    return this.#session.close();
  }

  get #signers(): readonly SigningAdministrator[] {
    return signersOf(this.#options.crypto, this.#options.administrators);
  }

  #sign(type: StatementType, body: Uint8Array): SignedStatement {
    const { cluster, validMs } = this.#options;
    const now = this.#session.clusterMs;
    const statement = { type, number: Math.floor(now * 1_000), notAfterMs: Math.ceil(now + validMs), body };
    return signStatement(cluster.id, statement, this.#signers);
  }

  async #order(signed: SignedStatement): Promise<void> {
    const result = await submitStatement(this.#session, signed, { timeoutMs: this.#options.timeoutMs });
    if (result.type !== "executed") throw unexpected("a list of clients");
  }

  /** Whether the chain of views reaches `next`. Only a `patient` caller tries again until the time-out. */
  async #reached(next: View, patient: boolean): Promise<boolean> {
    const { clock, timeoutMs } = this.#options;
    const end = clock.monotonicMs() + timeoutMs;
    for (;;) {
      const left = end - clock.monotonicMs();
      if (left > 0) await this.follow(left);
      const { chain } = this.#session;
      if (chain.newest.id >= next.id) return chain.of(next.id)?.digest === next.digest;
      if (!patient || left <= 0) return false;
      await new Promise<void>((resolve) => void clock.after(FOLLOW_PAUSE_MS, resolve));
    }
  }

  /** @throws QuorateError NOT_ADMINISTRATOR */
  #checkAdministrators(cause?: unknown): void {
    const { administrators, partial } = this.#options;
    requireAdministrators(this.view, administrators, { ...(partial ? { least: 1 } : {}), cause });
  }
}
