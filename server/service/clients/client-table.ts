/**
 * The replicated client table, which ensures exactly-once execution (protocol section 3). It *judges* each ordered
 * request: the request is either executed or answered from the table. It depends only on the decided batches.
 *
 * Invariants:
 * 1. An executed or cancelled request is remembered until its session is removed or the session's *base* passes it. The
 *    base is the lowest sequence number whose reply the client still needs.
 * 2. A removed session never reopens. A new session's number must exceed the client's *watermark*, which covers its
 *    removed sessions, and the *floor*, which covers the sessions of all forgotten clients.
 * 3. `ClientTableLimits` bounds the records and bytes of each client.
 * 4. From level 1 on, a full table evicts the least recently used client instead of refusing a new one
 *    (former-clients.ts).
 * 5. From level 6 on, a client can *end* a session, and ended sessions are evicted first. Ending does not remove the
 *    session, because that would raise the watermark above live sessions that have not written yet.
 *
 * Details that the protocol leaves open:
 * - In a known session, `ackedBelow` raises the base before the request is judged, even if it is then refused.
 *   Otherwise a client with a full window would get WINDOW_FULL forever. This is safe, because only the client can send
 *   `ackedBelow`. The base lags behind the client's own by at most one window.
 * - A new session stays open even if its first request gets WINDOW_FULL or DEADLINE.
 * - Any request in a known session, even a duplicate, counts as a *use* of the client.
 */

import { bytesOf, type Digest, EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import {
  BATCH_REQUESTS_MAX,
  CACHED_REPLIES_BYTES_MAX,
  CACHED_REPLY_BYTES_MAX,
  CLIENT_IDLE_MS_MAX,
  CLIENT_RECORDS_MAX,
  CLIENT_REPLIES_BYTES_MAX,
  FORMER_CLIENTS_MAX,
  LARGE_RESULT_BYTES,
  LIGHT_RECORDS_MAX,
  LIGHT_REPLIES_BYTES_MAX,
  LOW_MEMORY_RECORDS_MAX,
  RECORDS_MAX,
  REGULAR_AFTER_MS,
  REGULAR_CLIENTS_MAX,
  REGULAR_IDLE_MS_MAX,
  REPLIES_BYTES_MAX,
  SESSION_AHEAD_FULL_MS_MAX,
  SESSION_AHEAD_MS_MAX,
  SESSION_WINDOW,
  SESSIONS_MAX,
} from "../../../protocol/base/limits.ts";
import { recall } from "../../../protocol/base/memo.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { REPLY_STATUSES, type ReplyStatus } from "../../../protocol/gateway/client-frames.ts";
import { decodeResolve, type Request, type ResolveTarget, SESSION_END } from "../../../protocol/ordering/request.ts";
import { encodeResolution, type Resolution } from "../../../protocol/store/commands.ts";
import { numberName } from "../state.ts";
import {
  type Answer,
  type BatchPlace,
  type Client,
  ENDED,
  type Executed,
  longestUnused,
  newClient,
  newExecuted,
  newSession,
  type Session,
} from "./client-records.ts";
import { ClientStore, type ClientStoreLimits } from "./client-store.ts";
import { type BoundedParties, boundSessions } from "./party-sessions.ts";

/** These limits must be the same on every replica. */
export interface ClientTableLimits extends ClientStoreLimits {
  /** At level 0 a full table refuses a new client. From level 1 on it evicts another. */
  readonly maxClients: number;
  readonly sessionsMax: number;
  /** Only sequence numbers below base + `sessionWindow` are executed. */
  readonly sessionWindow: number;
  /** How far a new session's number, a time in microseconds, may be ahead of agreed time. */
  readonly sessionAheadMsMax: number;
  /** The stricter limit that applies while the table is full, from level 1 on (`#newestAllowed`). */
  readonly sessionAheadFullMsMax: number;
  /** A client is removed after being idle for this long, in agreed time. */
  readonly clientIdleMsMax: number;
  /** A larger result is not cached. */
  readonly cachedReplyBytesMax: number;
  /** Reply cache size per client, at level 0. */
  readonly cachedRepliesBytesMax: number;
  /**
   * Limits per client, from level 1 on: the bytes of cached results, and the *records* (sessions and executed
   * requests).
   */
  readonly clientRepliesBytesMax: number;
  readonly clientRecordsMax: number;
  /**
   * Limits for all clients together. Each is raised by `maxClients` times the corresponding limit for a light client.
   */
  readonly repliesBytesMax: number;
  readonly recordsMax: number;
}

export const CLIENT_TABLE_LIMITS: Omit<ClientTableLimits, "maxClients"> = {
  sessionsMax: SESSIONS_MAX,
  sessionWindow: SESSION_WINDOW,
  sessionAheadMsMax: SESSION_AHEAD_MS_MAX,
  sessionAheadFullMsMax: SESSION_AHEAD_FULL_MS_MAX,
  clientIdleMsMax: CLIENT_IDLE_MS_MAX,
  cachedReplyBytesMax: CACHED_REPLY_BYTES_MAX,
  cachedRepliesBytesMax: CACHED_REPLIES_BYTES_MAX,
  clientRepliesBytesMax: CLIENT_REPLIES_BYTES_MAX,
  clientRecordsMax: CLIENT_RECORDS_MAX,
  repliesBytesMax: REPLIES_BYTES_MAX,
  recordsMax: RECORDS_MAX,
  lightRecordsMax: LIGHT_RECORDS_MAX,
  lightRepliesBytesMax: LIGHT_REPLIES_BYTES_MAX,
  formerClientsMax: FORMER_CLIENTS_MAX,
  regularClientsMax: REGULAR_CLIENTS_MAX,
  regularAfterMs: REGULAR_AFTER_MS,
  regularIdleMsMax: REGULAR_IDLE_MS_MAX,
};

/** The maximum number of evictions at the start of a batch. */
const EVICTED_MAX = 1_000;
/** The step by which each batch approaches the limit for low memory. A request adds at most two records. */
const SHRINKING_RECORDS = 3 * BATCH_REQUESTS_MAX;

/**
 * The limits for all clients together. They leave room for light clients, so only heavy ones are evicted to meet them.
 */
interface Totals {
  readonly records: number;
  readonly bytes: number;
}

/** The result of a REFUSED answer. */
export type RefusalReason =
  "SESSION_AHEAD" | "CLIENTS_FULL" | "CLUSTER_MISMATCH" | "INVALID_ARGUMENT" | "NOT_PERMITTED";

export type Judgement =
  { readonly execute: true; readonly session: Session } | { readonly execute: false; readonly answer: Answer };

type Opened = { readonly session: Session } | { readonly answer: Answer };

/** The code for status OK, as encoded in the response to a RESOLVE. */
const OK = REPLY_STATUSES.indexOf("OK");
const NO_REQUEST = "\0".repeat(32) as Digest;

export interface ClientTableOptions {
  readonly crypto: Crypto;
  readonly limits: Omit<ClientTableLimits, "maxClients">;
  readonly maxClients: () => number;
  readonly level: () => number;
}

export class ClientTable {
  readonly #crypto: Crypto;
  readonly #limits: ClientTableOptions["limits"];
  readonly #maxClients: () => number;
  readonly #level: () => number;
  readonly #emptyDigest: Digest;
  readonly #store: ClientStore;
  /** Cached, because lookups are not metered and must not hash a large result again. */
  readonly #resolutionDigests = new WeakMap<Executed, Digest>();

  constructor({ crypto, limits, maxClients, level }: ClientTableOptions) {
    this.#crypto = crypto;
    this.#limits = limits;
    this.#maxClients = maxClients;
    this.#level = level;
    this.#emptyDigest = crypto.sha256(EMPTY);
    this.#store = new ClientStore(limits);
  }

  get size(): number {
    return this.#store.clients.size;
  }

  /** Stays true when the clients are dropped, because that raises the floor. */
  get isUsed(): boolean {
    return this.size > 0 || this.#store.floor > 0;
  }

  /** All entries must be loaded, in key order, before any other call. */
  get stored(): Pick<ClientStore, "load" | "isStray" | "writeChanges" | "heldBytes"> {
    return this.#store;
  }

  /** Removes idle clients, and evicts clients while a limit is exceeded. `isMemoryLow` must be replicated state. */
  beginBatch(timestampMs: number, isMemoryLow = false): void {
    this.#store.dropIdle(timestampMs, this.#limits.clientIdleMsMax);
    if (!this.#evictsClients) return;
    this.#store.dropIdleFormer(timestampMs);
    const most = this.#maxClients();
    const totals = { records: this.#recordsMax(most, isMemoryLow), bytes: this.#repliesBytesMax(most) };
    while (this.#store.records > totals.records && this.#store.evictEnded());
    let left = EVICTED_MAX;
    for (; left > 0 && this.size > most; left--) this.#store.evictClient(timestampMs);
    if (this.#level() < SINCE.accountShares) {
      for (; left > 0 && this.#exceeds(totals); left--) this.#store.evictHeavyClient(timestampMs);
    } else if (this.#exceeds(totals)) {
      for (const client of this.#aboveShare(totals).slice(0, left)) {
        if (this.#exceeds(totals)) this.#store.retire(client, timestampMs, true);
      }
    }
  }

  /**
   * The clients with more than an equal share of a total limit, least recently used first. The others together are
   * within the limits.
   */
  #aboveShare(totals: Totals): Client[] {
    const [records, bytes] = [totals.records / this.size, totals.bytes / this.size];
    return [...this.#store.clients.values()]
      .filter(({ sessions, sequences, cachedBytes }) => sessions.size + sequences > records || cachedBytes > bytes)
      .sort((a, b) => a.lastMs - b.lastMs || (a.id < b.id ? -1 : 1));
  }

  endBatch(parties: BoundedParties, timestampMs: number): void {
    if (this.#level() >= SINCE.partyBounds) boundSessions(this.#store, parties, timestampMs);
  }

  #exceeds({ records, bytes }: Totals): boolean {
    return this.#store.records > records || this.#store.cachedBytes > bytes;
  }

  /** A full table takes 100 MB of heap, which is more than a small heap has left once it refuses new keys. */
  #recordsMax(most: number, isMemoryLow: boolean): number {
    const { recordsMax, lightRecordsMax } = this.#limits;
    const usual = recordsMax + lightRecordsMax * most;
    if (!isMemoryLow || this.#level() < SINCE.lowMemoryRecords) return usual;
    const low = LOW_MEMORY_RECORDS_MAX + lightRecordsMax * this.size;
    return Math.min(usual, Math.max(low, this.#store.records - SHRINKING_RECORDS));
  }

  #repliesBytesMax(most: number): number {
    return this.#limits.repliesBytesMax + this.#limits.lightRepliesBytesMax * most;
  }

  get #evictsClients(): boolean {
    return this.#level() >= SINCE.clientEviction;
  }

  /** If the request is to be executed, the caller must then pass its result to `record`. */
  judge(request: Request, place: BatchPlace): Judgement {
    const opened = this.#sessionFor(request.client, request.session, place);
    if ("answer" in opened) return { execute: false, answer: opened.answer };
    const { session } = opened;
    this.#used(session.client, place);
    this.#store.raiseBase(session, request.ackedBelow);
    const { instance } = place;
    if (request.sequence < session.base) return this.#final("ACKED", instance);
    const earlier = session.executed.get(request.sequence);
    if (earlier) return { execute: false, answer: this.#again(earlier, request, instance) };
    if (request.sequence >= session.base + this.#limits.sessionWindow) return this.#final("WINDOW_FULL", instance);
    if (pastDeadline(request, place)) return this.#final("DEADLINE", instance);
    return { execute: true, session };
  }

  record(session: Session, request: Request, place: BatchPlace, result: Uint8Array): Answer {
    const { sequence, digest } = request;
    const { instance, index } = place;
    const resultDigest = this.#crypto.sha256(result);
    const cached = result.length > this.#limits.cachedReplyBytesMax ? null : result;
    const status = "OK";
    const fields = { sequence, status, digest, resultDigest, result: cached, instance, index } as const;
    this.#store.add(newExecuted(session, fields));
    const { cachedRepliesBytesMax, clientRepliesBytesMax } = this.#limits;
    this.#store.dropReplies(session.client, this.#evictsClients ? clientRepliesBytesMax : cachedRepliesBytesMax);
    this.#shrink(session);
    return { status, instance, resultDigest, result };
  }

  /** Evicts the least recently used sessions of a client with too many records, but never `used`. */
  #shrink(used: Session): void {
    const { client } = used;
    if (!this.#evictsClients) return;
    while (client.sessions.size > 1 && client.sessions.size + client.sequences > this.#limits.clientRecordsMax) {
      this.#store.evictSession(longestUnused(client, used));
    }
  }

  /**
   * Executes a RESOLVE, which asks for the outcome of an earlier request (the target), and cancels it permanently if it
   * was not executed. It is idempotent, and uses no session or sequence number of its own. Its `ackedBelow` counts if
   * its session is known.
   * - An executed or cancelled target is reported as such. An acknowledged one (below the base) is `unknown`.
   * - Any other target less than two windows above the base is cancelled. The base may lag by one window, so this
   *   covers every request of a correct client. A higher target is `unknown`, to bound memory.
   * - An unseen session is opened by the usual rules, so that a late target stays cancelled. A removed or expired
   *   session gives `unknown`.
   * - The target `SESSION_END` ends the RESOLVE's session, if it is known. The answer is `unknown`.
   * - A cached result above `resultBytesMax` gives `executed`.
   */
  resolve(request: Request, place: BatchPlace, resultBytesMax = Number.POSITIVE_INFINITY): Answer {
    const target = readTarget(request);
    const ends = target?.sequence === SESSION_END;
    if (target === null || (ends && (target.session !== request.session || this.#level() < SINCE.sessionEnd))) {
      return this.refusal("INVALID_ARGUMENT", place.instance);
    }
    if (pastDeadline(request, place)) return this.#answer("DEADLINE", place.instance, EMPTY);
    const own = this.#store.session(request.client, request.session);
    if (own) {
      this.#used(own.client, place);
      this.#store.raiseBase(own, request.ackedBelow);
      if (ends) this.#store.end(own);
    }
    if (ends) return this.#resolution({ type: "unknown" }, place);
    const live = this.#store.session(request.client, target.session);
    const base = live?.base ?? this.#nextOfFormer(request.client, target.session) ?? 1;
    if (target.sequence >= base + 2 * this.#limits.sessionWindow) return this.#resolution({ type: "unknown" }, place);
    const opened = live ? { session: live } : this.#sessionFor(request.client, target.session, place);
    if ("answer" in opened) {
      return opened.answer.status === "SESSION_EXPIRED" ? this.#resolution({ type: "unknown" }, place) : opened.answer;
    }
    this.#used(opened.session.client, place);
    const resolution = this.#resolveIn(opened.session, target.sequence, place);
    const fits = resolution.type !== "replied" || resolution.results.length <= resultBytesMax;
    return this.#resolution(fits ? resolution : { type: "executed" }, place);
  }

  /**
   * The answer to a request that can no longer be executed, or null if it must be ordered. The answer is final, though
   * its cached result may be dropped. Read-only.
   */
  lookup(request: Request, instance: number): Answer | null {
    const client = this.#store.clients.get(request.client);
    const session = client?.sessions.get(request.session);
    if (!session) {
      const next = this.#nextOfFormer(request.client, request.session);
      if (next !== null) return request.sequence < next ? this.#answer("ACKED", instance, EMPTY) : null;
      const expired = this.#expiredBelow(client ?? this.#store.former(request.client));
      return request.session <= expired ? this.#sessionExpired(expired, instance) : null;
    }
    if (request.sequence < session.base) return this.#answer("ACKED", instance, EMPTY);
    const earlier = session.executed.get(request.sequence);
    return earlier ? this.#again(earlier, request, instance) : null;
  }

  /** The answer to a RESOLVE whose target has a large cached result; otherwise null. Changes nothing. */
  lookupResolution(request: Request, instance: number): Answer | null {
    const target = this.#level() >= SINCE.replayLookups ? readTarget(request) : null;
    const earlier = target && this.#store.session(request.client, target.session)?.executed.get(target.sequence);
    if (!earlier?.result || earlier.result.length <= LARGE_RESULT_BYTES) return null;
    const result = new Uint8Array(encodeResolution({ type: "replied", status: OK, results: earlier.result }));
    const resultDigest = recall(this.#resolutionDigests, earlier, () => this.#crypto.sha256(result));
    return { status: "OK", instance, resultDigest, result };
  }

  /** Whether the request ends a session that is not open, and so changes nothing. No client waits for its answer. */
  endsClosedSession(request: Request): boolean {
    if (request.kind !== "resolve" || readTarget(request)?.sequence !== SESSION_END) return false;
    return (this.#store.session(request.client, request.session)?.lastInstance ?? ENDED) === ENDED;
  }

  /** Removes a revoked client. Its sessions never open again. */
  forget(id: Digest, { timestampMs }: BatchPlace): void {
    const client = this.#store.clients.get(id);
    if (client && this.#evictsClients) this.#store.retire(client, timestampMs, false);
    else if (client) this.#store.drop(client);
    else this.#store.endFormer(id, timestampMs);
  }

  answerOf(result: Uint8Array, instance: number): Answer {
    return this.#answer("OK", instance, result);
  }

  refusal(reason: RefusalReason, instance: number): Answer {
    return this.#answer("REFUSED", instance, utf8(reason));
  }

  #resolveIn(session: Session, sequence: number, place: BatchPlace): Resolution {
    const earlier = session.executed.get(sequence);
    if (earlier?.status === "CANCELLED") return { type: "cancelled" };
    if (earlier?.result) return { type: "replied", status: OK, results: earlier.result };
    if (earlier) return { type: "executed" };
    if (sequence < session.base) return { type: "unknown" };
    const { instance, index } = place;
    const resultDigest = this.#emptyDigest;
    const fields = { sequence, status: "CANCELLED", digest: NO_REQUEST, resultDigest, result: EMPTY } as const;
    this.#store.add(newExecuted(session, { ...fields, instance, index }));
    this.#shrink(session);
    return { type: "cancelled" };
  }

  #used(client: Client, { timestampMs }: BatchPlace): void {
    if (this.#evictsClients) this.#store.dated(client, timestampMs);
    this.#store.used(client, timestampMs);
  }

  /** Finds or opens the session, or returns the reason why it may not be opened. */
  #sessionFor(id: Digest, number: number, place: BatchPlace): Opened {
    const known = this.#store.clients.get(id);
    const live = known?.sessions.get(number);
    if (live) return { session: live };
    const { instance, timestampMs } = place;
    const former = this.#store.former(id);
    if (this.#nextOfFormer(id, number) === null) {
      const expired = this.#expiredBelow(known ?? former);
      if (number <= expired) return { answer: this.#sessionExpired(expired, instance) };
      if (number > this.#newestAllowed(timestampMs, (known ?? former)?.watermark ?? 0)) {
        return { answer: this.refusal("SESSION_AHEAD", instance) };
      }
    }
    const full = !known && this.size >= this.#maxClients();
    if (full && !this.#evictsClients) return { answer: this.refusal("CLIENTS_FULL", instance) };
    // Remove the returning client from the former clients first, or the eviction below could push it out.
    const session = this.#store.returning(id, number) ?? newSession(known ?? newClient(id), number);
    if (full) this.#store.evictClient(timestampMs);
    this.#store.open(session, place);
    const { sessionsMax } = this.#limits;
    if (session.client.sessions.size > sessionsMax) this.#store.evictSession(longestUnused(session.client, session));
    return { session };
  }

  /**
   * The highest session number that may be opened now. An evicted client must be remembered until agreed time reaches
   * its newest session number, so the limit is stricter while the table or the list of former clients is full.
   */
  #newestAllowed(timestampMs: number, watermark: number): number {
    const { sessionAheadMsMax, sessionAheadFullMsMax } = this.#limits;
    const most = (timestampMs + sessionAheadMsMax) * 1000;
    if (!this.#evictsClients || (this.size < this.#maxClients() && !this.#store.formersFull)) return most;
    return Math.min(most, Math.max(timestampMs * 1000, watermark) + sessionAheadFullMsMax * 1000);
  }

  /** The sequence number at which an evicted client may resume this session, or null. */
  #nextOfFormer(id: Digest, session: number): number | null {
    const former = this.#store.former(id);
    return former && former.next > 0 && former.watermark === session ? former.next : null;
  }

  #expiredBelow(client: { readonly watermark: number } | undefined): number {
    return Math.max(client?.watermark ?? 0, this.#store.floor);
  }

  #again(earlier: Executed, request: Request, instance: number): Answer {
    if (earlier.status === "CANCELLED" || earlier.digest === request.digest) return earlier;
    return this.#answer("SEQUENCE_CONFLICT", instance, EMPTY);
  }

  #final(status: ReplyStatus, instance: number): Judgement {
    return { execute: false, answer: this.#answer(status, instance, EMPTY) };
  }

  #sessionExpired(watermark: number, instance: number): Answer {
    return this.#answer("SESSION_EXPIRED", instance, bytesOf(numberName(watermark)));
  }

  #resolution(resolution: Resolution, place: BatchPlace): Answer {
    return this.#answer("OK", place.instance, new Uint8Array(encodeResolution(resolution)));
  }

  #answer(status: ReplyStatus, instance: number, result: Uint8Array): Answer {
    const resultDigest = result.length === 0 ? this.#emptyDigest : this.#crypto.sha256(result);
    return { status, instance, resultDigest, result };
  }
}

function pastDeadline(request: Request, place: BatchPlace): boolean {
  return request.deadlineMs !== 0 && place.timestampMs > request.deadlineMs;
}

function readTarget(request: Request): ResolveTarget | null {
  const command = request.commands[0];
  if (command === undefined) return null;
  const target = decoded(() => decodeResolve(command));
  return isRejection(target) || target.session === 0 ? null : target;
}
