/**
 * Sends the statements of administrators, for callers that have administrators' keys (protocol section 2, "Rights"). This module
 * signs each statement and sends it on a connection that uses the keys of the first administrator. A quorum of replicas must give the same
 * answer. Each new statement gets a higher number than the newest statement that the cluster has executed, because replicas refuse a
 * statement with a lower number.
 */

import { bytesOf, fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { assertNever, decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { ENCRYPTION_LEVEL, STORE_LEVEL } from "../../protocol/base/levels.ts";
import { CLIENTS_MAX, HISTORY_LIMITS, UPGRADE_VALID_MS } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { isSmallOrder } from "../../protocol/crypto/ed25519.ts";
import { type Identity, PUBLIC_KEYS_BYTES } from "../../protocol/crypto/identity.ts";
import type { KnownAddresses } from "../../protocol/membership/address-list.ts";
import { type ClusterFile, clusterFileSchema, clusterOf, firstIssue } from "../../protocol/membership/cluster.ts";
import { encodeUpgrade, type StatementType, signStatement } from "../../protocol/ordering/administration.ts";
import {
  decodeListingPage,
  encodeGrant,
  encodeListing,
  encodeRevocation,
  type ListedClient,
  type Listing,
} from "../../protocol/ordering/grants.ts";
import { encodeClientEncryption, encodeClientLimit, encodeRetention } from "../../protocol/ordering/settings.ts";
import { canonicalPrefixes } from "../../protocol/store/key-ranges.ts";
import { boundOf } from "../base/arguments.ts";
import { systemClock } from "../base/clock.ts";
import type { CallOptions, HistoryLimits, Key } from "../base/kv-types.ts";
import type { Clock, Transport } from "../base/ports.ts";
import { levelTooLow, unexpected } from "../base/results.ts";
import { storedViews, type ViewStore } from "../connections/view-follower.ts";
import { SessionNumbers } from "../requests/session-opening.ts";
import { followToNewest } from "../session/newest-view.ts";
import { Session } from "../session/session.ts";
import {
  areAdministrators,
  notAdministrators,
  requireAdministrators,
  signersOf,
  submitStatement,
} from "./statements.ts";

/**
 * A statement is valid for the time-out of the call plus this many milliseconds, in the cluster's time. An UPGRADE is valid for
 * `UPGRADE_VALID_MS` instead.
 */
const VALID_MS = 60_000;
const TIMEOUT_MS = 5_000;
const ATTEMPTS_MAX = 8;
/**
 * An id that is higher than every client's id. To learn the number of the newest statement, this module asks for the list of clients from
 * this id on. The answer contains this number and no clients.
 */
const LAST_ID = latin1(new Uint8Array(32).fill(0xff));

/** The rights of a client. An empty prefix stands for every key. */
export interface GrantOptions extends CallOptions {
  /** The client's 64 bytes of public keys, as `kv id` prints them. The client's id is a hash of them. */
  readonly keys: Uint8Array;
  /** The prefixes of the keys that the client may read. By default it may read nothing. */
  readonly read?: readonly Key[] | undefined;
  /** The prefixes of the keys that the client may write. By default it may write nothing. */
  readonly write?: readonly Key[] | undefined;
  /** The time at which the rights expire, in milliseconds since 1970 in the cluster's time. By default the rights do not expire. */
  readonly expiresMs?: number | undefined;
}

/** One client and its rights in the cluster. */
export interface ClientRights {
  /** The client's id: 64 hexadecimal digits. */
  readonly id: string;
  /**
   * `founding`: the cluster file names the client, so the client has all rights. `granted`: an administrator gave the client its rights.
   * `expired`: an administrator gave the client rights, but their time is over. `revoked`: the cluster file names the client, but an
   * administrator has revoked its rights.
   */
  readonly state: "founding" | "granted" | "expired" | "revoked";
  /** The public keys of a client to which an administrator granted rights. Null for other clients. */
  readonly keys: Uint8Array | null;
  /** The prefixes of the keys that the client may read. */
  readonly read: readonly Uint8Array[];
  /** The prefixes of the keys that the client may write. */
  readonly write: readonly Uint8Array[];
  /** The time at which the rights expire, in milliseconds since 1970. Null if the rights do not expire. */
  readonly expiresMs: number | null;
}

/** The clients that a cluster knows. */
export interface ClientList {
  /** True if every client has all rights. Then the list contains no client. */
  readonly open: boolean;
  readonly clients: readonly ClientRights[];
}

export interface AdministrationOptions {
  readonly cluster: ClusterFile;
  /**
   * The administrators' keys. Their number must be at least the cluster's `administratorThreshold`. The client connects with the first of
   * these keys.
   */
  readonly administrators: readonly Identity[];
  readonly crypto: Crypto;
  readonly transport: Transport;
  readonly clock?: Clock | undefined;
  readonly timeoutMs?: number | undefined;
  readonly sessionNumbers?: SessionNumbers | undefined;
  /** Stores the chain of views that this client has verified. */
  readonly views?: ViewStore | undefined;
}

const processNumbers = new SessionNumbers();

/**
 * A connection with the keys of administrators. With it, a program can grant and revoke the rights of clients. `connectAdministration`
 * opens it.
 */
export class Administration implements AsyncDisposable {
  readonly #options: AdministrationOptions;
  readonly #cluster: ReturnType<typeof clusterOf>;
  readonly #session: Session;
  readonly #timeoutMs: number;

  private constructor(
    options: AdministrationOptions,
    cluster: ReturnType<typeof clusterOf>,
    { first, known }: { readonly first: Identity; readonly known: KnownAddresses },
  ) {
    const { crypto, transport, clock = systemClock(), timeoutMs = TIMEOUT_MS } = options;
    this.#options = options;
    this.#cluster = cluster;
    this.#timeoutMs = timeoutMs;
    const numbers = options.sessionNumbers ?? processNumbers;
    this.#session = new Session({
      cluster,
      identity: first,
      crypto,
      transport,
      clock,
      numbers,
      signed: cluster.signedRequests,
      ...known,
      store: options.views ?? null,
      administers: true,
    });
  }

  /**
   * @internal
   * @throws QuorateError CONFIG_INVALID, NOT_ADMINISTRATOR (a key does not belong to an administrator of this cluster), and the errors of
   *   `connect`
   */
  static async open(options: AdministrationOptions): Promise<Administration> {
    const parsed = clusterFileSchema.safeParse(options.cluster);
    if (!parsed.success) throw new QuorateError("CONFIG_INVALID", `the cluster file: ${firstIssue(parsed.error)}`);
    const cluster = clusterOf(options.crypto, parsed.data);
    const [first] = options.administrators;
    if (!first) throw notAdministrators(cluster.view, []);
    const known = await storedViews(options.crypto, cluster.view, options.views ?? null);
    const administration = new Administration(options, cluster, { first, known });
    try {
      await administration.#connect();
    } catch (error) {
      await administration.close();
      throw error;
    }
    return administration;
  }

  /**
   * Connects, and checks that the keys belong to administrators of the current view. If the newest view that this client knows has other
   * administrators, this method first asks the cluster for the current view.
   */
  async #connect(): Promise<void> {
    const timeoutMs = this.#timeoutMs;
    const { administrators } = this.#options;
    const check = (cause?: unknown): void =>
      requireAdministrators(this.#session.chain.newest, administrators, { least: 1, cause });
    try {
      await this.#session.ready({ timeoutMs });
      if (!areAdministrators(this.#session.chain.newest, administrators))
        await followToNewest(this.#session, timeoutMs);
    } catch (error) {
      if (error instanceof QuorateError && error.code === "REFUSED") check(error);
      throw error;
    }
    check();
  }

  /**
   * Gives rights to a client. The new rights replace all rights that the client had.
   * @throws QuorateError INVALID_ARGUMENT, REFUSED (`maxClients` clients have rights already), NOT_ADMINISTRATOR, BUSY (another statement
   *   came first), DEADLINE, UNKNOWN_OUTCOME, QUORUM_UNAVAILABLE
   */
  async grant(options: GrantOptions): Promise<void> {
    await this.#order("grant", grantBody(options), options);
  }

  /** Takes all rights away from a client. This works for clients that the cluster file names, too. @throws the errors of `grant` */
  async revoke(id: string, options: CallOptions = {}): Promise<void> {
    await this.#order("revoke", revocationBody(id), options);
  }

  /**
   * Raises the level. `level` must be the current level plus 1 (docs/operating/upgrading.md). A level cannot be lowered again. Members
   * that do not know the new level stop. If too few members know the new level, the statement becomes invalid after 30 s.
   * @throws QuorateError REFUSED (`level` is not the current level plus 1), and the errors of `grant`
   */
  async upgrade(level: number, options: CallOptions = {}): Promise<void> {
    await this.#order("upgrade", encodeUpgrade(level), options);
  }

  /**
   * Changes how many clients the cluster accepts. The limit applies to the number of clients whose sessions the replicas remember. If only
   * listed clients may use the cluster, the limit also applies to the number of clients with rights.
   * @throws the errors of `grant`; REFUSED also if the cluster is at level 0
   */
  async limitClients(maxClients: number, options: CallOptions = {}): Promise<void> {
    const message = "this change needs level 1; raise the cluster's level first: kv view upgrade";
    const tooLow = new QuorateError("REFUSED", message);
    await this.#orderNewer("limit", { body: limitBody(maxClients), tooLow }, options);
  }

  /**
   * Changes how much history the store keeps. The three limits replace the earlier ones. The store deletes its oldest changes as soon as
   * the history exceeds one of them, and nobody can read these changes again. `Kv.historyState` returns the limits in force.
   * @throws QuorateError LEVEL_TOO_LOW, and the errors of `grant`
   * @example
   * ```ts
   * await administration.limitHistory({ seconds: 86_400, changes: 5_000_000, bytes: 4 * 1024 ** 3 });
   * ```
   */
  async limitHistory(limits: HistoryLimits, options: CallOptions = {}): Promise<void> {
    await this.#orderNewer("history", { body: historyBody(limits), tooLow: levelTooLow(STORE_LEVEL) }, options);
  }

  /**
   * @internal Sets the limits that `next` derives from those in force. The statement gets the very next number, so the cluster refuses it
   * if any other came in between. Then `next` is asked again.
   */
  async changeHistory(next: () => Promise<HistoryLimits>): Promise<HistoryLimits> {
    for (let attempt = 1; ; attempt++) {
      const { number } = await this.#page(LAST_ID, {});
      const limits = await next();
      try {
        await this.#submit("history", { number: number + 1, body: historyBody(limits) }, {});
        return limits;
      } catch (error) {
        if (!(error instanceof QuorateError && error.code === "BUSY") || attempt === ATTEMPTS_MAX) throw error;
      }
    }
  }

  /**
   * Decides whether clients must encrypt their connections. Clients of release 0.1.0 cannot encrypt. If `required` is true, the cluster
   * refuses them from now on. All later releases encrypt in any case.
   * @throws QuorateError LEVEL_TOO_LOW, and the errors of `grant`
   * @example
   * ```ts
   * await administration.requireEncryption(true);
   * ```
   */
  async requireEncryption(required: boolean, options: CallOptions = {}): Promise<void> {
    const body = encodeClientEncryption(required);
    await this.#orderNewer("encryption", { body, tooLow: levelTooLow(ENCRYPTION_LEVEL) }, options);
  }

  /** Lists the founding clients and all clients that have a grant, in the order of their ids. @throws the errors of `grant` */
  async list(options: CallOptions = {}): Promise<ClientList> {
    const clients: ClientRights[] = [];
    let after: string | null = null;
    for (;;) {
      const page: Listing = await this.#page(after, options);
      for (const client of page.clients) clients.push(shown(client, page.nowMs));
      if (page.next === null) return { open: page.open, clients };
      after = latin1(page.next);
    }
  }

  /** The cluster's time, in milliseconds since 1970. The cluster compares the field `expiresMs` of a grant with this time. */
  get nowMs(): number {
    return this.#session.clusterMs;
  }

  /** Closes the connection. */
  async close(): Promise<void> {
    await this.#session.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #page(after: string | null, options: CallOptions): Promise<Listing> {
    const result = await this.#submit("list", { number: 0, body: encodeListing(after) }, options);
    if (result.type !== "listed") throw unexpected(`"${result.type}" to a list`);
    const page = decoded(() => decodeListingPage(result.page));
    if (isRejection(page)) throw unexpected(`an unreadable list (${page.code})`);
    return page;
  }

  /** Orders a statement of a type that exists only from a certain level on. Throws `tooLow` if the cluster is below this level. */
  async #orderNewer(
    type: StatementType,
    { body, tooLow }: { readonly body: Uint8Array; readonly tooLow: QuorateError },
    options: CallOptions,
  ): Promise<void> {
    // First ask for the list of clients. This is a statement, too, but it changes nothing. If the cluster answers it, enough administrators
    // have signed. So if the cluster refuses the next statement with NOT_ADMINISTRATOR, the reason is the level of the cluster.
    await this.#page(LAST_ID, options);
    await this.#order(type, body, options).catch((error: unknown) => {
      throw error instanceof QuorateError && error.code === "NOT_ADMINISTRATOR" ? tooLow : error;
    });
  }

  /** Gives the statement a higher number than the newest statement has, signs the statement, and sends it to the cluster. */
  async #order(type: StatementType, body: Uint8Array, options: CallOptions): Promise<void> {
    const newest = await this.#page(LAST_ID, options);
    const number = Math.max(Math.floor(this.#session.clusterMs * 1000), newest.number + 1);
    const result = await this.#submit(type, { number, body }, options);
    if (result.type !== "executed") throw unexpected(`"${result.type}" to a ${type}`);
  }

  /** @throws QuorateError when the statement was not executed */
  #submit(
    type: StatementType,
    statement: { readonly number: number; readonly body: Uint8Array },
    options: CallOptions,
  ) {
    const { crypto, administrators } = this.#options;
    const { timeoutMs = this.#timeoutMs, signal } = options;
    const validMs = type === "upgrade" ? UPGRADE_VALID_MS : timeoutMs + VALID_MS;
    const notAfterMs = Math.ceil(this.#session.clusterMs + validMs);
    const signed = signStatement(
      this.#cluster.id,
      { type, notAfterMs, ...statement },
      signersOf(crypto, administrators),
    );
    return submitStatement(this.#session, signed, { timeoutMs, signal });
  }
}

/** Returns the body of a "grant" statement. @throws QuorateError INVALID_ARGUMENT */
export function grantBody({ keys, read = [], write = [], expiresMs = 0 }: GrantOptions): Uint8Array {
  if (keys.length !== PUBLIC_KEYS_BYTES) {
    throw new QuorateError("INVALID_ARGUMENT", `a client has ${PUBLIC_KEYS_BYTES} bytes of public keys; see kv id`);
  }
  if (isSmallOrder(keys)) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      "these keys are not safe, because anybody could sign with them; create others with kv client-key",
    );
  }
  const prefixes = (list: readonly Key[]): string[] => canonicalPrefixes(list.map((key) => latin1(boundOf(key))));
  const body = { keys, expiresMs, read: prefixes(read), write: prefixes(write) };
  if (body.read.length + body.write.length === 0) {
    throw new QuorateError("INVALID_ARGUMENT", "a grant names at least one prefix to read or to write");
  }
  return encodeGrant(body);
}

/** Returns the body of a "revoke" statement. @throws QuorateError INVALID_ARGUMENT */
export function revocationBody(id: string): Uint8Array {
  if (!/^[0-9a-f]{64}$/.test(id)) {
    throw new QuorateError("INVALID_ARGUMENT", "a client id has 64 hexadecimal digits; see kv client list");
  }
  return encodeRevocation(latin1(fromHex(id)));
}

/** Returns the body of a "limit" statement. @throws QuorateError INVALID_ARGUMENT */
export function limitBody(maxClients: number): Uint8Array {
  if (!Number.isInteger(maxClients) || maxClients < 1 || maxClients > CLIENTS_MAX) {
    throw new QuorateError("INVALID_ARGUMENT", `there may be from 1 to ${CLIENTS_MAX} clients`);
  }
  return encodeClientLimit(maxClients);
}

/** Returns the body of a "history" statement. @throws QuorateError INVALID_ARGUMENT */
export function historyBody({ seconds, changes, bytes }: HistoryLimits): Uint8Array {
  const limits = { seconds, changes, bytes };
  for (const [name, { min, max }] of Object.entries(HISTORY_LIMITS)) {
    const limit = limits[name as keyof HistoryLimits];
    if (Number.isInteger(limit) && limit >= min && limit <= max) continue;
    throw new QuorateError("INVALID_ARGUMENT", `${name} must be an integer from ${min} to ${max}, not ${limit}`);
  }
  return encodeRetention(limits);
}

function shown(client: ListedClient, nowMs: number): ClientRights {
  const id = hex(client.id);
  switch (client.type) {
    case "founding":
      return { id, state: "founding", keys: null, read: [bytesOf("")], write: [bytesOf("")], expiresMs: null };
    case "revoked":
      return { id, state: "revoked", keys: null, read: [], write: [], expiresMs: null };
    case "granted": {
      const { keys, read, write, expiresMs } = client;
      const state = expiresMs !== 0 && nowMs >= expiresMs ? "expired" : "granted";
      return { id, state, keys, read, write, expiresMs: expiresMs === 0 ? null : expiresMs };
    }
    default:
      return assertNever(client);
  }
}
