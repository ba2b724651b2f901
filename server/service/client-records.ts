/**
 * The records that the client table keeps per client, session and executed sequence, and their stored form (protocol section 3 and
 * section 6, "The state root"). Each client, session and sequence has its own key, so only changed records are written again. This
 * module only defines the records. The rules are in `client-table.ts`, which also explains *base* and *watermark*.
 *
 *   c client                    -> watermark u53, lastMs u53 and, from level 1 on, sinceMs u53 and u8 regular (absent: 0)
 *   c client session            -> base u53, lastInstance u53
 *   q client session sequence   -> form u8, request digest, result digest, instance u53, index u32, result
 *
 * `client` has 32 bytes, and numbers in keys have 8 bytes, big-endian. So keys sort by client, session and sequence.
 */
import { type Digest, EMPTY, latin1Part } from "../../protocol/base/bytes.ts";
import { Malformed } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import type { ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import { CLIENT_SPACE, SEQUENCE_SPACE } from "./state.ts";

/** The answer to a request. `result` is null if the request was executed, but its result is not stored any more. */
export interface Answer {
  readonly status: ReplyStatus;
  /**
   * The instance in which the request was first executed. If the request was not executed, this is the instance in which the table judged
   * it. In an answer from `ClientTable.lookup`, it can also be the last executed instance.
   */
  readonly instance: number;
  readonly resultDigest: Digest;
  readonly result: Uint8Array | null;
}

/** The place of a request in the decided batches, and the properties of its batch. */
export interface BatchPlace {
  readonly instance: number;
  readonly timestampMs: number;
  /** The position of the request in its batch. Of two records with the same instance, the record with the lower position is older. */
  readonly index: number;
  /** True if the batch is marked as an upgrade. Such a batch contains only an UPGRADE. */
  readonly upgrades: boolean;
}

/** Says whether a record of the client table must still be written to disk. */
export interface Tracked {
  /** True if the record has changed since the last group. The changes of a group are written to disk together. */
  dirty: boolean;
  /**
   * True if the record's key is perhaps on disk, because an earlier group contains the key. If so, the key must be deleted from the disk
   * when the record is removed.
   */
  stored: boolean;
  /** True while the record is in the table. */
  live: boolean;
}

/** The record of a sequence that was executed, or cancelled permanently. It is also the `Answer` to a repeated request. */
export interface Executed extends Tracked, Answer {
  readonly session: Session;
  readonly sequence: number;
  readonly status: "OK" | "CANCELLED";
  /** Digest of the request; 32 zero bytes for a cancelled sequence. */
  readonly digest: Digest;
  readonly index: number;
  result: Uint8Array | null;
  /** The next older reply and the next newer reply in the client's list of cached replies. */
  older: Executed | null;
  newer: Executed | null;
}

/** The `lastInstance` of a session that its client has finished. No instance is lower, so such a session is evicted first. */
export const ENDED = 0;

export interface Session extends Tracked {
  readonly client: Client;
  readonly number: number;
  /** The client's id and the session's number, in the form that keys contain. */
  readonly name: string;
  /**
   * The highest `ackedBelow` of all judged requests of this session, at least 1. The client does not need the replies to lower sequences
   * any more.
   */
  base: number;
  /** The last instance in which the session was opened, or in which one of its sequences was executed or cancelled. Or `ENDED`. */
  lastInstance: number;
  readonly executed: Map<number, Executed>;
}

export interface Client extends Tracked {
  readonly id: Digest;
  /** The highest number of all sessions that were removed from this client. */
  watermark: number;
  /** The agreed time of the batch with the client's last request in a session that is in the table. */
  lastMs: number;
  /** The agreed time of the batch in which the client entered the table, or 0 if this time is not known. At level 0, it is never known. */
  sinceMs: number;
  /**
   * True if this is a *regular* client, which has used the cluster for a long time. A regular client is remembered for longer after it has
   * lost its place in the table to another client (former-clients.ts).
   */
  regular: boolean;
  readonly sessions: Map<number, Session>;
  /** How many of these sessions have ended. If all have, the client is *finished*. */
  ended: number;
  /** The number of executed and cancelled sequences in all sessions of the client. */
  sequences: number;
  /** The total size of the client's cached replies. These replies form a linked list from `oldest` to `newest`. */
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
  const name = client.id + numberKey(number);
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
    result,
    instance,
    index,
    older: null,
    newer: null,
    dirty,
    stored,
    live,
  };
}

/** Returns the number as eight bytes, big-endian, in a latin1 string. Keys contain numbers in this form. */
export function numberKey(value: number): string {
  const high = Math.floor(value / 0x1_0000_0000);
  const low = value >>> 0;
  return String.fromCharCode(
    (high >>> 24) & 255,
    (high >>> 16) & 255,
    (high >>> 8) & 255,
    high & 255,
    (low >>> 24) & 255,
    (low >>> 16) & 255,
    (low >>> 8) & 255,
    low & 255,
  );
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
  return SEQUENCE_SPACE + executed.session.name + numberKey(executed.sequence);
}

/**
 * The first byte in the stored record of a sequence has one of these values. REPLIED: executed, and the result is cached. REPLY_GONE:
 * executed, but the result is not cached. CANCELLED: cancelled.
 */
const REPLIED = 1;
const REPLY_GONE = 2;
const CANCELLED = 3;

const writer = new Writer(1024);

/**
 * Encodes the record of a client. All functions that encode records share one buffer, so the returned bytes are valid
 * only until the next call of any of these functions.
 */
export function clientBytes(client: Client): Uint8Array {
  const { watermark, lastMs, sinceMs, regular } = client;
  writer.reset().u53(watermark).u53(lastMs);
  return (sinceMs > 0 ? writer.u53(sinceMs).u8(regular ? 1 : 0) : writer).view();
}

export function sessionBytes(session: Session): Uint8Array {
  return writer.reset().u53(session.base).u53(session.lastInstance).view();
}

export function executedBytes(executed: Executed): Uint8Array {
  const { status, result } = executed;
  const form = status === "CANCELLED" ? CANCELLED : result ? REPLIED : REPLY_GONE;
  writer.reset().u8(form).rawLatin1(executed.digest).rawLatin1(executed.resultDigest);
  writer.u53(executed.instance).u32(executed.index);
  return writer.raw(result ?? EMPTY).view();
}

/**
 * Reads the client's id from a key of the client name space and, if the key belongs to a session, the session's number. @throws Malformed
 */
export function parseClientKey(key: string): { client: Digest; session: number | null } {
  const ofClient = key.length === 1 + CLIENT_CHARACTERS;
  if (!ofClient && key.length !== 1 + CLIENT_CHARACTERS + NUMBER_CHARACTERS) throw new Malformed("STORED_KEY");
  const client = latin1Part(key, 1, 1 + CLIENT_CHARACTERS) as Digest;
  return { client, session: ofClient ? null : numberAt(key, 1 + CLIENT_CHARACTERS) };
}

/** Reads client, session and sequence from the key of a sequence's record. @throws Malformed if the key is invalid */
export function parseSequenceKey(key: string): { client: Digest; session: number; sequence: number } {
  if (key.length !== 1 + CLIENT_CHARACTERS + 2 * NUMBER_CHARACTERS) throw new Malformed("STORED_KEY");
  const client = latin1Part(key, 1, 1 + CLIENT_CHARACTERS) as Digest;
  const at = 1 + CLIENT_CHARACTERS;
  return { client, session: numberAt(key, at), sequence: numberAt(key, at + NUMBER_CHARACTERS) };
}

/** Decodes the stored record of a client. @throws Malformed if its bytes are invalid */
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

/** Decodes the stored record of a session. @throws Malformed if its bytes are invalid */
export function readSession(client: Client, number: number, value: Uint8Array): Session {
  const reader = new Reader(value);
  const session = newSession(client, number, FROM_DISK);
  session.base = reader.u53();
  session.lastInstance = reader.u53();
  reader.end();
  return session;
}

/** Decodes the stored record of a sequence. @throws Malformed if its bytes are invalid */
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
