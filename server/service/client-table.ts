/**
 * The replicated client table. It records which sequences were executed or cancelled, and which ones the client does not need any more, so
 * that every request is executed exactly once (protocol section 3, "Clients, sessions, exactly once"). Before an ordered request is
 * executed, the table *judges* it: the table decides whether the request must be executed, or which answer it gets. The table is
 * deterministic: it depends only on the decided batches.
 *
 * Invariants:
 * 1. An executed or cancelled sequence is remembered until its session is removed, or until the session's *base* is higher than the
 *    sequence. The base is the lowest sequence whose reply the client still needs.
 * 2. A removed session never opens again, because the number of a new session must be higher than two bounds, the watermark and the floor.
 *    The *watermark* of a client is at least the highest number of its removed sessions. The *floor* is at least the highest session number
 *    of all clients that the table has forgotten.
 * 3. `ClientTableLimits` limits how many records and how many bytes are kept for each client.
 * 4. From level 1 on, no client is refused because the table is full. Instead, the client that was unused for the longest time *gives way*:
 *    it loses its place in the table (former-clients.ts).
 * 5. From level 6 on, a client can *end* a session. Wherever the table needs room, what has ended goes before anything else. The end itself
 *    removes no session: that would raise the watermark above living sessions that have not written yet.
 *
 * Details that the protocol's text leaves open:
 * - **In a session that is in the table, the `ackedBelow` of a request raises the base before the request is judged**, even if the request
 *   is then refused. Otherwise a client whose 1,024 sequences are all executed could never raise the base, because the request with the new
 *   ackedBelow would be WINDOW_FULL. This is safe, because only the client can send `ackedBelow`, and a correct client has all replies
 *   below this value. The base in this table can be lower than the client's own base, because the client tells the table its base only with
 *   its next request. The difference is at most one window.
 * - A new session stays open even if its first request ends with WINDOW_FULL or DEADLINE.
 * - The *last execution* of a session is the last instance in which the session was opened, or in which one of its sequences was executed
 *   or cancelled.
 * - A client counts as *used* each time one of its requests is judged in a session that is in the table, even if the request is a
 *   duplicate.
 */
import { bytesOf, type Digest, EMPTY, utf8 } from "../../protocol/base/bytes.ts";
import { assert, Malformed } from "../../protocol/base/errors.ts";
import { HARDENING_LEVEL, REPAIRS_LEVEL } from "../../protocol/base/levels.ts";
import {
  CACHED_REPLIES_BYTES_MAX,
  CACHED_REPLY_BYTES_MAX,
  CLIENT_IDLE_MS_MAX,
  CLIENT_RECORDS_MAX,
  CLIENT_REPLIES_BYTES_MAX,
  FORMER_CLIENTS_MAX,
  LIGHT_RECORDS_MAX,
  LIGHT_REPLIES_BYTES_MAX,
  RECORDS_MAX,
  REGULAR_AFTER_MS,
  REGULAR_CLIENTS_MAX,
  REGULAR_IDLE_MS_MAX,
  REPLIES_BYTES_MAX,
  SESSION_AHEAD_FULL_MS_MAX,
  SESSION_AHEAD_MS_MAX,
  SESSION_WINDOW,
  SESSIONS_MAX,
} from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { REPLY_STATUSES, type ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import { decodeResolve, type Request, type ResolveTarget, SESSION_END } from "../../protocol/ordering/request.ts";
import { encodeResolution, type Resolution } from "../../protocol/store/commands.ts";
import {
  type Answer,
  type BatchPlace,
  type Client,
  type Executed,
  newClient,
  newExecuted,
  newSession,
  numberKey,
  type Session,
} from "./client-records.ts";
import { ClientStore, type ClientStoreLimits } from "./client-store.ts";
import type { ReplicatedState } from "./state.ts";

/** The limits of the client table. They must be the same on every replica of a cluster. */
export interface ClientTableLimits extends ClientStoreLimits {
  /**
   * The greatest number of clients in the table. At level 0, a new client is REFUSED when the table is full. From level 1 on, another
   * client loses its place instead.
   */
  readonly maxClients: number;
  /** The greatest number of sessions that one client may have in the table. */
  readonly sessionsMax: number;
  /** A sequence can be executed only if it is lower than the base of its session plus this number. */
  readonly sessionWindow: number;
  /** How far the number of a new session may be ahead of agreed time, in milliseconds. Session numbers are times in microseconds. */
  readonly sessionAheadMsMax: number;
  /**
   * From level 1 on, this limit replaces `sessionAheadMsMax` while the table is full. The limit is smaller, because a session whose number
   * is ahead of agreed time must be remembered until agreed time has reached this number.
   */
  readonly sessionAheadFullMsMax: number;
  /** A client is removed when it was unused for more than this many milliseconds of agreed time. */
  readonly clientIdleMsMax: number;
  /** A result with more bytes than this is not cached. */
  readonly cachedReplyBytesMax: number;
  /** Greatest number of bytes of cached results per client. */
  readonly cachedRepliesBytesMax: number;
  /**
   * From level 1 on, `clientRepliesBytesMax` limits the bytes of each client's cached results. `clientRecordsMax` limits each client's
   * sessions and executed sequences, counted together.
   */
  readonly clientRepliesBytesMax: number;
  readonly clientRecordsMax: number;
  /**
   * From level 1 on, `repliesBytesMax` limits the bytes of cached results of all clients together. `recordsMax` limits the number of their
   * sessions and executed sequences. For each client that the table may contain, the limits of a light client (`ClientStoreLimits`) are
   * added to these two limits.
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

/**
 * At the start of a batch, at most this many clients lose their place in the table. This happens if there are too many clients, or if all
 * clients together have too many records or cached bytes.
 */
const GIVING_WAY_MAX = 1_000;

/** The reasons for a REFUSED answer. The result of the answer contains the reason. */
export type RefusalReason =
  | "SESSION_AHEAD"
  | "CLIENTS_FULL"
  | "CLUSTER_MISMATCH"
  | "INVALID_ARGUMENT"
  | "NOT_PERMITTED";

/**
 * The decision of the client table about a request. Either the request already has an answer, or it must be executed in the given session.
 */
export type Judgement =
  | { readonly execute: true; readonly session: Session }
  | { readonly execute: false; readonly answer: Answer };

type Opened = { readonly session: Session } | { readonly answer: Answer };

/** The number that stands for the status OK in the encoded answer to a RESOLVE. */
const OK = REPLY_STATUSES.indexOf("OK");
const NO_REQUEST = "\0".repeat(32) as Digest;

export interface ClientTableOptions {
  readonly crypto: Crypto;
  readonly limits: Omit<ClientTableLimits, "maxClients">;
  /** The greatest number of clients. Administrators may change it (settings.ts). */
  readonly maxClients: () => number;
  /** The level in force (protocol/base/levels.ts). */
  readonly level: () => number;
}

export class ClientTable {
  readonly #crypto: Crypto;
  readonly #limits: ClientTableOptions["limits"];
  readonly #maxClients: () => number;
  readonly #level: () => number;
  readonly #emptyDigest: Digest;
  readonly #store: ClientStore;

  constructor({ crypto, limits, maxClients, level }: ClientTableOptions) {
    this.#crypto = crypto;
    this.#limits = limits;
    this.#maxClients = maxClients;
    this.#level = level;
    this.#emptyDigest = crypto.sha256(EMPTY);
    this.#store = new ClientStore(limits);
  }

  /** Number of clients in the table. */
  get size(): number {
    return this.#store.clients.size;
  }

  /** Loads one stored entry. The caller must load all entries, in key order, before it calls anything else. @throws Malformed */
  load(key: string, value: Uint8Array): void {
    this.#store.load(key, value);
  }

  /** Returns true if this stored entry was deleted before and must not be loaded: see `ClientStore.isStray`. @throws Malformed */
  isStray(key: string): boolean {
    return this.#store.isStray(key);
  }

  /** Writes all changes since the last call into the state. So they become part of the next group that is written to disk. */
  writeChanges(state: ReplicatedState): void {
    this.#store.writeChanges(state);
  }

  /** Removes idle clients at the start of a batch, before any request of the batch is judged. */
  beginBatch(timestampMs: number): void {
    this.#store.dropIdle(timestampMs, this.#limits.clientIdleMsMax);
    if (!this.#givesWay) return;
    this.#store.dropIdleFormer(timestampMs);
    const most = this.#maxClients();
    while (this.#hasTooManyRecords(most) && this.#store.evictEnded());
    for (let count = 0; count < GIVING_WAY_MAX; count++) {
      if (this.size > most) this.#store.giveWay(timestampMs);
      else if (this.#hasTooMuch(most)) this.#store.heavyGivesWay(timestampMs);
      else return;
    }
  }

  /**
   * Returns true if all clients together have too many records or cached bytes. `most` is the greatest number of clients in the table. The
   * limits leave enough room for so many light clients (`ClientStoreLimits`), so a light client never loses its place for this reason.
   */
  #hasTooMuch(most: number): boolean {
    const { repliesBytesMax, lightRepliesBytesMax } = this.#limits;
    return this.#hasTooManyRecords(most) || this.#store.cachedBytes > repliesBytesMax + lightRepliesBytesMax * most;
  }

  #hasTooManyRecords(most: number): boolean {
    return this.#store.records > this.#limits.recordsMax + this.#limits.lightRecordsMax * most;
  }

  /** True from level 1 on: if the table is full, a new client gets the place of another client. At level 0, the new client is refused. */
  get #givesWay(): boolean {
    return this.#level() >= REPAIRS_LEVEL;
  }

  /**
   * Decides whether an ordered request must be executed, or which answer it gets. If it must be executed, the caller executes it and then
   * calls `record`.
   */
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

  /**
   * Records the result of a request after its execution, and returns the answer. Call this only if `judge` said that the request must be
   * executed.
   */
  record(session: Session, request: Request, place: BatchPlace, result: Uint8Array): Answer {
    const { sequence, digest } = request;
    const { instance, index } = place;
    const resultDigest = this.#crypto.sha256(result);
    const cached = result.length > this.#limits.cachedReplyBytesMax ? null : result;
    const status = "OK";
    const fields = { sequence, status, digest, resultDigest, result: cached, instance, index } as const;
    this.#store.add(newExecuted(session, fields));
    const { cachedRepliesBytesMax, clientRepliesBytesMax } = this.#limits;
    this.#store.dropReplies(session.client, this.#givesWay ? clientRepliesBytesMax : cachedRepliesBytesMax);
    this.#shrink(session);
    return { status, instance, resultDigest, result };
  }

  /**
   * From level 1 on: if a client has too many sessions and sequences, removes the sessions that the client used least recently. Never
   * removes the session `used`.
   */
  #shrink(used: Session): void {
    const { client } = used;
    if (!this.#givesWay) return;
    while (client.sessions.size > 1 && client.sessions.size + client.sequences > this.#limits.clientRecordsMax) {
      this.#store.evict(longestUnused(client, used));
    }
  }

  /**
   * Executes a RESOLVE. A client sends a RESOLVE to ask what happened to an earlier request, the `target`. If the target was not executed,
   * it is cancelled permanently. The session and sequence of the RESOLVE itself only identify its reply: no session is opened and no
   * sequence is used for it. Executing the RESOLVE again changes nothing. If the session of the RESOLVE is in the table, the `ackedBelow`
   * of the RESOLVE raises the base of this session.
   *
   * - If the target was executed or cancelled before, the answer says so. If the target's sequence is below the base, the answer is
   *   `unknown`, because the client has said that it does not need this sequence any more.
   * - If the target was not executed and is less than two windows above the base, it is cancelled. Only sequences in the first window can
   *   be executed, but the base in this table may be up to one window below the client's own base. So two windows cover every sequence that
   *   a correct client can have sent. If the target is higher, the answer is `unknown`: to remember any number of cancelled sequences would
   *   need unlimited memory.
   * - If the target's session was never seen, the session is opened to record the cancellation. So the target stays cancelled, even if it
   *   arrives later. The session must fulfil the same rules as any new session. If the session was removed or has expired, the answer is
   *   `unknown`.
   * - The target `SESSION_END` ends the session of the RESOLVE, if it is in the table. The answer is `unknown`.
   */
  resolve(request: Request, place: BatchPlace): Answer {
    const target = readTarget(request);
    const ends = target?.sequence === SESSION_END;
    if (target === null || (ends && (target.session !== request.session || this.#level() < HARDENING_LEVEL))) {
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
    return this.#resolution(this.#resolveIn(opened.session, target.sequence, place), place);
  }

  /**
   * Returns the answer to an ordered request that can no longer be executed: it was executed or cancelled before, its sequence is below the
   * base, or its session has expired. Returns null if the request must be ordered. Once this function has returned an answer to a request,
   * each later call returns an answer, too. But that answer sometimes contains less, for example because the cached result was removed.
   * Changes nothing.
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

  /** Removes a client whose rights were revoked. The client's old sessions can never be opened again. */
  forget(id: Digest, { timestampMs }: BatchPlace): void {
    const client = this.#store.clients.get(id);
    if (client && this.#givesWay) this.#store.retire(client, timestampMs, false);
    else if (client) this.#store.drop(client);
    else this.#store.endFormer(id, timestampMs);
  }

  /** Returns an answer with these bytes as its result. Used for requests that the client table does not judge. */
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
    if (this.#givesWay) this.#store.dated(client, timestampMs);
    this.#store.used(client, timestampMs);
  }

  /** Returns the session with this number, and opens it if it does not exist. If it may not be opened, returns an answer that says why. */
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
    if (full && !this.#givesWay) return { answer: this.refusal("CLIENTS_FULL", instance) };
    // First take the returning client out of the list of former clients, and then let another client become a former client. Otherwise the
    // returning client could be forgotten to make room for the other one.
    const session = this.#store.returning(id, number) ?? newSession(known ?? newClient(id), number);
    if (full) this.#store.giveWay(timestampMs);
    this.#store.open(session, place);
    const { sessionsMax } = this.#limits;
    if (session.client.sessions.size > sessionsMax) this.#store.evict(longestUnused(session.client, session));
    return { session };
  }

  /**
   * Returns the highest session number that may be opened now. Session numbers are times. While the table of clients or the list of former
   * clients is full, a session number may be only slightly ahead of agreed time, or of the client's earlier sessions. The reason: a client
   * that loses its place must be remembered until agreed time has reached the number of its newest session.
   */
  #newestAllowed(timestampMs: number, watermark: number): number {
    const { sessionAheadMsMax, sessionAheadFullMsMax } = this.#limits;
    const most = (timestampMs + sessionAheadMsMax) * 1000;
    if (!this.#givesWay || (this.size < this.#maxClients() && !this.#store.formersFull)) return most;
    return Math.min(most, Math.max(timestampMs * 1000, watermark) + sessionAheadFullMsMax * 1000);
  }

  /**
   * If the client has lost its place in the table and may continue this session, returns the next sequence that the client may use.
   * Otherwise returns null.
   */
  #nextOfFormer(id: Digest, session: number): number | null {
    const former = this.#store.former(id);
    return former && former.next > 0 && former.watermark === session ? former.next : null;
  }

  /** Returns the highest session number that this client cannot open any more. The client can open only sessions with higher numbers. */
  #expiredBelow(client: { readonly watermark: number } | undefined): number {
    return Math.max(client?.watermark ?? 0, this.#store.floor);
  }

  /**
   * Returns the answer to a request whose sequence was already executed or cancelled. If the sequence was executed with another request,
   * the answer is SEQUENCE_CONFLICT.
   */
  #again(earlier: Executed, request: Request, instance: number): Answer {
    if (earlier.status === "CANCELLED" || earlier.digest === request.digest) return earlier;
    return this.#answer("SEQUENCE_CONFLICT", instance, EMPTY);
  }

  #final(status: ReplyStatus, instance: number): Judgement {
    return { execute: false, answer: this.#answer(status, instance, EMPTY) };
  }

  #sessionExpired(watermark: number, instance: number): Answer {
    return this.#answer("SESSION_EXPIRED", instance, bytesOf(numberKey(watermark)));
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

/**
 * Returns the session that the client has not used for the longest time, but never the session `opened`. If two sessions were last used in
 * the same instance, returns the session with the lower number.
 */
function longestUnused(client: Client, opened: Session): Session {
  let oldest: Session | null = null;
  for (const session of client.sessions.values()) {
    if (session === opened) continue;
    const older =
      oldest === null ||
      session.lastInstance < oldest.lastInstance ||
      (session.lastInstance === oldest.lastInstance && session.number < oldest.number);
    if (older) oldest = session;
  }
  assert(oldest, "a client with too many sessions has one to evict");
  return oldest;
}

/** Returns the target of a RESOLVE, or null if the request contains no valid target. */
function readTarget(request: Request): ResolveTarget | null {
  const command = request.commands[0];
  if (command === undefined) return null;
  try {
    const target = decodeResolve(command);
    return target.session === 0 ? null : target;
  } catch (error) {
    if (error instanceof Malformed) return null;
    throw error;
  }
}
