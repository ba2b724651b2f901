/**
 * Signs and sends the administrators' statements about clients and settings (protocol section 2, "Rights"). Replicas
 * execute a statement only if its number is higher than that of earlier ones, so each call first asks for the highest.
 */

import { pause, withAnySignal } from "../client/base/cancelling.ts";
import {
  type ClientList,
  type ClientRights,
  clientRightsOf,
  nameStep,
  revocationStep,
} from "../client/base/client-rights.ts";
import { grantBody } from "../client/base/grant-arguments.ts";
import type { CallOptions, HistoryLimits, Key } from "../client/base/kv-types.ts";
import { CALL, checkOptions, type Known } from "../client/base/options.ts";
import type { Clock } from "../client/base/ports.ts";
import { levelTooLow, unexpected } from "../client/base/results.ts";
import { refuseStars } from "../client/base/stars.ts";
import type { Session } from "../client/session/session.ts";
import { latin1 } from "../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../protocol/base/errors.ts";
import { FOUNDING_LEVEL } from "../protocol/base/levels.ts";
import { CLIENTS_MAX, HISTORY_LIMITS, UPGRADE_VALID_MS } from "../protocol/base/limits.ts";
import type { Identity } from "../protocol/crypto/identity.ts";
import type { Step } from "../protocol/governance/proposal.ts";
import { encodeStep, STATEMENTS } from "../protocol/governance/statements.ts";
import type { KnownAddresses } from "../protocol/membership/address-list.ts";
import { type SignedStatement, type Statement, signStatement } from "../protocol/ordering/administration.ts";
import { decodeListingPage, type Listing } from "../protocol/ordering/grants.ts";
import { moveFault } from "../protocol/ordering/move.ts";
import { type AdminSession, type AdminSessionOptions, openAdminSession } from "./members/admin-session.ts";
import { areAdministrators, nextNumber, requireAdministrators, submitStatement } from "./members/statements.ts";
import { type AdministratorKey, isIdentity, signWith } from "./signers/signer.ts";

/** A statement is valid for the call's timeout plus this long, in cluster time. */
const VALID_MS = 60_000;
/** Added for signers, which may wait for a person. */
const SIGNING_MS = 10 * 60_000;
const ATTEMPTS_MAX = 8;
/** How often `moveLeader` polls for the new leader. */
const POLL_MS = 5;
/** Higher than every client's id. Listing from here returns only the highest statement number. */
const LAST_ID = latin1(new Uint8Array(32).fill(0xff));

/** The rights of a client. An empty prefix matches every key. */
export interface GrantOptions extends CallOptions {
  /** The client's 64 bytes of public keys, as `kv id` prints them. */
  readonly keys: Uint8Array;
  /** The prefixes that the client may read. By default none. */
  readonly read?: readonly Key[] | undefined;
  /** The prefixes that the client may write. By default none. */
  readonly write?: readonly Key[] | undefined;
  /** When the rights expire, in milliseconds since 1970 in the cluster's time. By default never. */
  readonly expiresMs?: number | undefined;
}

const GRANT: Known<GrantOptions> = { ...CALL, keys: true, read: true, write: true, expiresMs: true };

/** The result of `moveLeader`. */
export interface LeaderMove {
  /** The leader before the call; null if the replicas had not reported one. */
  readonly previous: number | null;
  readonly leader: number;
}

export interface AdministrationOptions extends AdminSessionOptions {
  /** At least `administratorThreshold` keys. */
  readonly administrators: readonly AdministratorKey[];
  /** The key that connects; by default the first administrator that is not a signer. */
  readonly identity?: Identity | undefined;
}

/**
 * A connection that uses administrators' keys to grant rights and change settings. Open it with
 * `connectAdministration`.
 */
export class Administration implements AsyncDisposable {
  readonly #options: AdministrationOptions;
  readonly #session: Session;
  readonly #timeoutMs: number;
  readonly #clock: Clock;
  readonly #hasSigner: boolean;
  readonly #closing = new AbortController();
  /** The LIST that asks for the highest number. It is reused, to save signatures. */
  #probe: SignedStatement | undefined;

  private constructor(options: AdministrationOptions, { session, clock, timeoutMs }: AdminSession) {
    this.#options = options;
    this.#session = session;
    this.#timeoutMs = timeoutMs;
    this.#clock = clock;
    this.#hasSigner = !options.administrators.every(isIdentity);
  }

  /**
   * @internal
   * @throws QuorateError CONFIG_INVALID, NOT_ADMINISTRATOR (a key does not belong to an administrator of this cluster),
   *   and the errors of `connect`
   */
  static async open(options: AdministrationOptions): Promise<Administration> {
    const { administrators, identity = administrators.find(isIdentity) } = options;
    const opened = await openAdminSession(options, identity, {
      suffices: (view) => administrators.every(isIdentity) && areAdministrators(view, administrators),
      requireKeys: (view, cause) => requireAdministrators(view, administrators, { least: 1, cause }),
    });
    return new Administration(options, opened);
  }

  /**
   * Grants rights to a client, replacing its previous rights.
   * @throws QuorateError INVALID_ARGUMENT, REFUSED (`maxClients` clients have rights already), NOT_ADMINISTRATOR, BUSY
   * (another statement came first), DEADLINE, UNKNOWN_OUTCOME, QUORUM_UNAVAILABLE
   */
  async grant(options: GrantOptions): Promise<void> {
    checkOptions("grant", options, GRANT);
    refuseStars([options.read, options.write]);
    await this.order(grantStep(options), options);
  }

  /**
   * Revokes all of a client's rights, even if the cluster file lists the client.
   * @throws the errors of `grant`
   */
  async revoke(id: string, options: CallOptions = {}): Promise<void> {
    checkOptions("revoke", options, CALL);
    await this.order(revocationStep(id), options);
  }

  /**
   * Permanently raises the level by one (docs/operating/upgrading.md). Members that do not support the new level stop.
   * If too few support it, the statement expires after 30 s.
   * @throws QuorateError REFUSED (`level` is not the current level plus 1), and the errors of `grant`
   */
  async upgrade(level: number, options: CallOptions = {}): Promise<void> {
    checkOptions("upgrade", options, CALL);
    await this.order(encodeStep("upgrade", level), options);
  }

  /**
   * Sets the maximum number of clients whose sessions the replicas remember. If only listed clients may use the
   * cluster, it also limits the number of clients with rights.
   * @throws the errors of `grant`; REFUSED also if the cluster is at level 0
   */
  async limitClients(maxClients: number, options: CallOptions = {}): Promise<void> {
    checkOptions("limitClients", options, CALL);
    await this.order(limitStep(maxClients), options);
  }

  /**
   * Changes how much history the store keeps. The three limits replace the earlier ones. The store deletes its oldest
   * changes as soon as the history exceeds one of them, and they can no longer be read. `Kv.historyState` returns the
   * limits in force.
   * @throws QuorateError LEVEL_TOO_LOW, and the errors of `grant`
   * @example
   * ```ts
   * await administration.limitHistory({ seconds: 86_400, changes: 5_000_000, bytes: 4 * 1024 ** 3 });
   * ```
   */
  async limitHistory(limits: HistoryLimits, options: CallOptions = {}): Promise<void> {
    checkOptions("limitHistory", options, CALL);
    await this.order(historyStep(limits), options);
  }

  /**
   * @internal Updates the history limits by read-modify-write, and retries if another statement intervenes. From level
   *   6, it does not
   * detect a proposal with a lower number that finishes concurrently, and overwrites it.
   */
  async changeHistory(next: () => Promise<HistoryLimits>): Promise<HistoryLimits> {
    for (let attempt = 1; ; attempt++) {
      const number = await this.#highest({}, 1);
      const limits = await next();
      try {
        await this.#submit(await this.#sign({ ...historyStep(limits), number: number + 1 }, {}), {});
        return limits;
      } catch (error) {
        if (!(error instanceof QuorateError && error.code === "BUSY") || attempt === ATTEMPTS_MAX) throw error;
      }
    }
  }

  /**
   * Names a member's or an administrator's signing key, or a client's id; each is 64 hexadecimal digits. A name is
   * `party` or `party/label`, each of 1 to 32 characters from `a-z`, `0-9` and `-`. An empty name deletes it.
   * @throws QuorateError LEVEL_TOO_LOW, and the errors of `grant`; REFUSED if there are 100,000 names already
   * @example
   * ```ts
   * await administration.name(clientId, "bob/app");
   * ```
   */
  async name(key: string, name: string, options: CallOptions = {}): Promise<void> {
    checkOptions("name", options, CALL);
    await this.order(nameStep({ key, name }), options);
  }

  /**
   * Makes this replica the leader, and resolves once it leads. No request of any client is lost. It leads until it
   * fails or stops, or the members change.
   * @throws QuorateError LEVEL_TOO_LOW, and the errors of `grant`; REFUSED if it is not a member, or leaders rotate;
   *   TIMEOUT
   * if it does not take over, for example because it is down or far behind
   * @example
   * ```ts
   * const { previous } = await administration.moveLeader(2);
   * ```
   */
  async moveLeader(replica: number, options: CallOptions = {}): Promise<LeaderMove> {
    checkOptions("moveLeader", options, CALL);
    return await (await this.prepareMove(replica, options))();
  }

  /** @internal Like `prepare`. */
  async prepareMove(replica: number, options: CallOptions = {}): Promise<() => Promise<LeaderMove>> {
    const step = moveStep(replica);
    await this.#highest(options, 1);
    const fault = moveFault(this.#session.chain.newest, replica);
    if (fault !== null) throw new QuorateError("REFUSED", fault);
    const orders = await this.prepare([step], options);
    return async () => {
      const previous = this.#session.leader;
      for (const order of orders) await order();
      return { previous, leader: await this.#awaitLeader(replica, options) };
    };
  }

  async #awaitLeader(replica: number, options: CallOptions): Promise<number> {
    const { timeoutMs = this.#timeoutMs, signal } = options;
    const untilMs = this.#clock.monotonicMs() + timeoutMs;
    while (this.#session.leader !== replica && this.#clock.monotonicMs() < untilMs) {
      if (signal?.aborted || this.#closing.signal.aborted) break;
      await pause(this.#clock, POLL_MS, signal);
    }
    // Only an ordered request proves that the new leader works.
    await this.#highest(options, 0);
    const { leader } = this.#session;
    if (leader === replica) return leader;
    const now = leader === null ? "" : `, and replica ${leader} leads`;
    const todo = "it must be running and caught up; check kv status, then try again";
    throw new QuorateError("TIMEOUT", `replica ${replica} has not taken over${now}; ${todo}`, { leader });
  }

  /**
   * Lists the founding clients and all clients with a grant, sorted by id.
   * @throws the errors of `grant`
   */
  async list(options: CallOptions = {}): Promise<ClientList> {
    checkOptions("list", options, CALL);
    const clients: ClientRights[] = [];
    let after: string | null = null;
    for (;;) {
      const page: Listing = await this.#page(await this.#sign(listFrom(after), options), options);
      for (const client of page.clients) clients.push(clientRightsOf(client, page.nowMs));
      if (page.next === null) return { open: page.open, clients };
      after = latin1(page.next);
    }
  }

  /** The cluster's time, in milliseconds since 1970, against which `expiresMs` is checked. */
  get nowMs(): number {
    return this.#session.clusterMs;
  }

  /** @internal */
  get known(): KnownAddresses {
    return this.#session.known;
  }

  /** Closes the connection. Pending calls reject with CLOSED, also while they wait for a signer. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#session.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** `later` counts the statements that the caller will sign next. */
  async #highest(options: CallOptions, later: number): Promise<number> {
    if (!this.#hasSigner || !this.#probe || this.#probe.notAfterMs < this.nowMs + VALID_MS)
      this.#probe = await this.#sign(listFrom(LAST_ID), options, later);
    return (await this.#page(this.#probe, options)).number;
  }

  async #page(list: SignedStatement, options: CallOptions): Promise<Listing> {
    const result = await this.#submit(list, options);
    if (result.type !== "listed") throw unexpected(`"${result.type}" to a list`);
    const page = decoded(() => decodeListingPage(result.page));
    if (isRejection(page)) throw unexpected(`an unreadable list (${page.code})`);
    return page;
  }

  /** @internal Signs the step with the next number, and orders it. */
  async order(step: Step, options: CallOptions = {}): Promise<void> {
    for (const signed of await this.#signSteps([step], options)) await this.#order(signed, options);
  }

  /**
   * @internal Returns a function for each step, which orders it. A signer signs all steps now, so that its failure
   *   changes nothing.
   */
  async prepare(steps: readonly Step[], options: CallOptions = {}): Promise<(() => Promise<void>)[]> {
    if (!this.#hasSigner) return steps.map((step) => () => this.order(step, options));
    return (await this.#signSteps(steps, options)).map((signed) => () => this.#order(signed, options));
  }

  async #signSteps(steps: readonly Step[], options: CallOptions): Promise<SignedStatement[]> {
    const highest = await this.#highest(options, steps.length);
    const first = nextNumber(this.nowMs, highest);
    const signed: SignedStatement[] = [];
    for (const [at, step] of steps.entries())
      signed.push(await this.#sign({ ...step, number: first + at }, options, steps.length - at - 1));
    return signed;
  }

  async #order(signed: SignedStatement, options: CallOptions): Promise<void> {
    const result = await this.#submit(signed, options).catch((error: unknown) => {
      throw explainRefusal(signed, error);
    });
    if (result.type !== "executed") throw unexpected(`"${result.type}" to a ${signed.type}`);
  }

  async #sign(statement: Omit<Statement, "notAfterMs">, options: CallOptions, later = 0): Promise<SignedStatement> {
    const { crypto, administrators } = this.#options;
    const { timeoutMs = this.#timeoutMs, signal } = options;
    const view = this.#session.chain.newest;
    if (this.#hasSigner) requireAdministrators(view, administrators);
    const validMs = statement.type === "upgrade" ? UPGRADE_VALID_MS : timeoutMs + VALID_MS;
    const whole = { ...statement, notAfterMs: Math.ceil(this.nowMs + validMs + (this.#hasSigner ? SIGNING_MS : 0)) };
    try {
      return await withAnySignal([signal, this.#closing.signal], (stop) =>
        signWith(crypto, administrators, (by) => signStatement(view.cluster, whole, by), { later, signal: stop }),
      );
    } catch (error) {
      if (!this.#closing.signal.aborted) throw error;
      throw new QuorateError("CLOSED", "the connection was closed", { outcome: "not-executed" }, error);
    }
  }

  /** @throws QuorateError when the statement was not executed */
  #submit(signed: SignedStatement, { timeoutMs = this.#timeoutMs, signal }: CallOptions) {
    return submitStatement(this.#session, signed, { timeoutMs, signal });
  }
}

const listFrom = (after: string | null) => ({ ...encodeStep("list", after), number: 0 });

/** For keys that are known to suffice, NOT_ADMINISTRATOR means that the level is too low. */
export function explainRefusal({ type }: Step, error: unknown): unknown {
  const { level } = STATEMENTS[type];
  if (level === FOUNDING_LEVEL || !(error instanceof QuorateError && error.code === "NOT_ADMINISTRATOR")) return error;
  if (type !== "limit") return levelTooLow(level);
  return new QuorateError(
    "REFUSED",
    `this change needs level ${level}; raise the cluster's level first: kv view upgrade`,
  );
}

/** @throws QuorateError INVALID_ARGUMENT */
export function moveStep(replica: number): Step {
  if (Number.isInteger(replica) && replica >= 0 && replica < 2 ** 32) return encodeStep("move", replica);
  throw new QuorateError("INVALID_ARGUMENT", `${replica} is not a replica id; kv status lists them`);
}

/** @throws QuorateError INVALID_ARGUMENT */
export function grantStep(options: GrantOptions): Step {
  return { type: "grant", body: grantBody(options) };
}

export function limitStep(maxClients: number): Step {
  if (!Number.isInteger(maxClients) || maxClients < 1 || maxClients > CLIENTS_MAX) {
    throw new QuorateError("INVALID_ARGUMENT", `the client limit must be from 1 to ${CLIENTS_MAX}`);
  }
  return encodeStep("limit", maxClients);
}

/** @throws QuorateError INVALID_ARGUMENT */
export function historyStep({ seconds, changes, bytes }: HistoryLimits): Step {
  const limits = { seconds, changes, bytes };
  for (const [name, { min, max }] of Object.entries(HISTORY_LIMITS)) {
    const limit = limits[name as keyof HistoryLimits];
    if (Number.isInteger(limit) && limit >= min && limit <= max) continue;
    throw new QuorateError("INVALID_ARGUMENT", `${name} must be an integer from ${min} to ${max}, not ${limit}`);
  }
  return encodeStep("history", limits);
}
