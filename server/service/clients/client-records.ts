/**
 * The records of the client table and their stored form (protocol sections 3 and 6; the rules are in client-table.ts).
 * Each client, session and sequence has its own entry, so only changed records are written.
 *
 *   c client                    -> watermark u53, lastMs u53 and, from level 1 on, sinceMs u53 and u8 regular (absent: 0)
 *   c client session            -> base (a sequence bound), lastInstance u53
 *   q client session sequence   -> form u8, request digest, result digest, instance u53, index u32, result
 *
 * `client` has 32 bytes, and numbers in keys have 8 bytes, big-endian. So keys sort by client, session and sequence.
 */
import { type Digest, EMPTY, keepable, latin1Part } from "../../../protocol/base/bytes.ts";
import { assert, Malformed } from "../../../protocol/base/errors.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import type { ReplyStatus } from "../../../protocol/gateway/client-frames.ts";
import { CLIENT_SPACE, numberName, SEQUENCE_SPACE } from "../state.ts";

/** `result` is null if the request was executed but its result is no longer kept. */
export interface Answer {
  readonly status: ReplyStatus;
  /**
   * The instance that first executed or judged the request. `ClientTable.lookup` may return the last executed instance.
   */
  readonly instance: number;
  readonly resultDigest: Digest;
  readonly result: Uint8Array | null;
}

export interface BatchPlace {
  readonly instance: number;
  readonly timestampMs: number;
  /** The position of the request in its batch. It orders the records of one instance by age. */
  readonly index: number;
  /** The batch is marked as an upgrade, and contains only an UPGRADE. */
  readonly upgrades: boolean;
}

/** Tracks whether a record must be written to disk or deleted from it. */
export interface Tracked {
  /** Changed since the state was last written to disk. */
  dirty: boolean;
  /** The key is on disk, so removing the record must delete it there. */
  stored: boolean;
  /** False once the record was removed from the client table. */
  live: boolean;
}

/** An executed or cancelled sequence number, and the `Answer` for duplicates of its request. */
export interface Executed extends Tracked, Answer {
  readonly session: Session;
  readonly sequence: number;
  readonly status: "OK" | "CANCELLED";
  /** The request's digest; 32 zero bytes for a cancelled sequence. */
  readonly digest: Digest;
  readonly index: number;
  result: Uint8Array | null;
  /** The neighbours in the client's list of cached replies. */
  older: Executed | null;
  newer: Executed | null;
}

/**
 * The `lastInstance` of a session that its client has ended. No instance is lower, so such a session is evicted first.
 */
export const ENDED = 0;

export interface Session extends Tracked {
  readonly client: Client;
  readonly number: number;
  /** Client id and session number, as keys contain them. */
  readonly name: string;
  /**
   * The client has acknowledged all sequence numbers below this: the highest `ackedBelow` of its ordered requests, at
   * least 1.
   */
  base: number;
  /** The last instance that opened the session or executed or cancelled one of its sequences, or `ENDED`. */
  lastInstance: number;
  readonly executed: Map<number, Executed>;
}

export interface Client extends Tracked {
  readonly id: Digest;
  /** The highest number of a removed session. */
  watermark: number;
  /** The agreed time of the last use. */
  lastMs: number;
  /** The agreed time at which the client entered the table, or 0 if unknown, as always at level 0. */
  sinceMs: number;
  /** Whether this is a long-standing client, which is remembered longer after eviction (former-clients.ts). */
  regular: boolean;
  readonly sessions: Map<number, Session>;
  /** How many of these sessions have ended. If all have, the client is *finished*. */
  ended: number;
  /** The number of executed and cancelled requests in all sessions. */
  sequences: number;
  /** The cached replies form a linked list from `oldest` to `newest`. */
  cachedBytes: number;
  oldest: Executed | null;
  newest: Executed | null;
}

const FRESH = { dirty: false, stored: false, live: true };
const FROM_DISK = { dirty: false, stored: true, live: true };
const NUMBER_CHARACTERS = 8;
const CLIENT_CHARACTERS = 32;

export function newClient(id: Digest, life: Tracked = FRESH): Client {
  const records = {
    sessions: new Map<number, Session>(),
    ended: 0,
    sequences: 0,
    cachedBytes: 0,
    oldest: null,
    newest: null,
  };
  const { dirty, stored, live } = life;
  return { id, watermark: 0, lastMs: 0, sinceMs: 0, regular: false, ...records, dirty, stored, live };
}

export function newSession(client: Client, number: number, life: Tracked = FRESH): Session {
  const name = client.id + numberName(number);
  const { dirty, stored, live } = life;
  return { client, number, name, base: 1, lastInstance: 0, executed: new Map(), dirty, stored, live };
}

export function newExecuted(
  session: Session,
  fields: Pick<Executed, "sequence" | "status" | "digest" | "resultDigest" | "result" | "instance" | "index">,
  life: Tracked = FRESH,
): Executed {
  const { sequence, status, digest, resultDigest, result, instance, index } = fields;
  const { dirty, stored, live } = life;
  return {
    session,
    sequence,
    status,
    digest,
    resultDigest,
    result: result && keepable(result),
    instance,
    index,
    older: null,
    newer: null,
    dirty,
    stored,
    live,
  };
}

/** The least recently used session other than `opened`. The lower number breaks a tie. */
export function longestUnused(client: Client, opened: Session | null): Session {
  let oldest: Session | null = null;
  for (const session of client.sessions.values()) {
    if (session === opened) continue;
    if (oldest === null || compareUse(session, oldest) < 0) oldest = session;
  }
  assert(oldest, "a client with too many sessions has one to evict");
  return oldest;
}

/** The order in which a client's sessions are evicted. */
export function compareUse(a: Session, b: Session): number {
  return a.lastInstance - b.lastInstance || a.number - b.number;
}

function numberAt(key: string, at: number): number {
  let value = 0;
  for (let index = at; index < at + NUMBER_CHARACTERS; index++) value = value * 256 + key.charCodeAt(index);
  return value;
}

export function clientKey(client: Client): string {
  return CLIENT_SPACE + client.id;
}

export function sessionKey(session: Session): string {
  return CLIENT_SPACE + session.name;
}

export function executedKey(executed: Executed): string {
  return SEQUENCE_SPACE + executed.session.name + numberName(executed.sequence);
}

/** The first byte of a stored sequence. REPLY_GONE: executed, but the result is not cached. */
const REPLIED = 1;
const REPLY_GONE = 2;
const CANCELLED = 3;

/** One above the largest sequence number, for a session that has used them all. */
const SEQUENCE_BOUND_MAX = 2 ** 53;
const U32_VALUES = 2 ** 32;

/**
 * A *sequence bound* is encoded like a u53, but may be `SEQUENCE_BOUND_MAX`. No level is needed for this: older
 * releases compute the same value and halt when they write it, so results cannot diverge.
 */
export function writeSequenceBound(out: Writer, bound: number): Writer {
  return bound === SEQUENCE_BOUND_MAX ? out.u32(bound / U32_VALUES).u32(0) : out.u53(bound);
}

/** @throws Malformed */
export function readSequenceBound(reader: Reader): number {
  const high = reader.u32();
  const low = reader.u32();
  // Fast path: V8 would box the result of the general formula.
  if (high === 0) return low;
  if (high * U32_VALUES > SEQUENCE_BOUND_MAX - low) throw new Malformed("NUMBER_RANGE");
  return high * U32_VALUES + low;
}

const writer = new Writer(1024);

/** All encoders here share one buffer: their bytes are valid only until the next call of any of them. */
export function clientBytes(client: Client): Uint8Array {
  const { watermark, lastMs, sinceMs, regular } = client;
  writer.reset().u53(watermark).u53(lastMs);
  return (sinceMs > 0 ? writer.u53(sinceMs).u8(regular ? 1 : 0) : writer).view();
}

export function sessionBytes(session: Session): Uint8Array {
  return writeSequenceBound(writer.reset(), session.base).u53(session.lastInstance).view();
}

export function executedBytes(executed: Executed): Uint8Array {
  const { status, result } = executed;
  const form = status === "CANCELLED" ? CANCELLED : result ? REPLIED : REPLY_GONE;
  writer.reset().u8(form).rawLatin1(executed.digest).rawLatin1(executed.resultDigest);
  writer.u53(executed.instance).u32(executed.index);
  return writer.raw(result ?? EMPTY).view();
}

/** False for the key of a session. */
export function namesClient(key: string): boolean {
  return key.length === 1 + CLIENT_CHARACTERS;
}

/** `session` is null for the key of a client. @throws Malformed */
export function parseClientKey(key: string): { client: Digest; session: number | null } {
  const ofClient = namesClient(key);
  if (!ofClient && key.length !== 1 + CLIENT_CHARACTERS + NUMBER_CHARACTERS) throw new Malformed("STORED_KEY");
  const client = latin1Part(key, 1, 1 + CLIENT_CHARACTERS) as Digest;
  return { client, session: ofClient ? null : numberAt(key, 1 + CLIENT_CHARACTERS) };
}

/** @throws Malformed */
export function parseSequenceKey(key: string): { client: Digest; session: number; sequence: number } {
  if (key.length !== 1 + CLIENT_CHARACTERS + 2 * NUMBER_CHARACTERS) throw new Malformed("STORED_KEY");
  const client = latin1Part(key, 1, 1 + CLIENT_CHARACTERS) as Digest;
  const at = 1 + CLIENT_CHARACTERS;
  return { client, session: numberAt(key, at), sequence: numberAt(key, at + NUMBER_CHARACTERS) };
}

/** @throws Malformed */
export function readClient(id: Digest, value: Uint8Array): Client {
  const reader = new Reader(value);
  const client = newClient(id, FROM_DISK);
  client.watermark = reader.u53();
  client.lastMs = reader.u53();
  if (reader.left > 0) {
    client.sinceMs = reader.u53();
    client.regular = reader.u8() === 1;
  }
  reader.end();
  return client;
}

/** @throws Malformed */
export function readSession(client: Client, number: number, value: Uint8Array): Session {
  const reader = new Reader(value);
  const session = newSession(client, number, FROM_DISK);
  session.base = readSequenceBound(reader);
  session.lastInstance = reader.u53();
  reader.end();
  return session;
}

/** @throws Malformed */
export function readExecuted(session: Session, sequence: number, value: Uint8Array): Executed {
  const reader = new Reader(value);
  const form = reader.u8();
  if (form !== REPLIED && form !== REPLY_GONE && form !== CANCELLED) throw new Malformed("STORED_FORM");
  const digest = reader.rawLatin1(32) as Digest;
  const resultDigest = reader.rawLatin1(32) as Digest;
  const instance = reader.u53();
  const index = reader.u32();
  const rest = reader.raw(reader.left);
  if (form !== REPLIED && rest.length > 0) throw new Malformed("TRAILING_BYTES");
  const status = form === CANCELLED ? "CANCELLED" : "OK";
  const result = form === REPLY_GONE ? null : form === CANCELLED ? EMPTY : new Uint8Array(rest);
  return newExecuted(session, { sequence, status, digest, resultDigest, result, instance, index }, FROM_DISK);
}
