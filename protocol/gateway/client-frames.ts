/**
 * The frames between a client and the gateway of a replica. They use one WebSocket, and each binary message has one frame (protocol
 * sections 2 and 3):
 *
 * gateway HELLO -> client AUTH -> gateway WELCOME -> client REQUEST* / gateway REPLY*
 *
 * At any time after HELLO, even before it is authenticated, a client may ask for view links with FETCH_LINKS (section 7). The answer is
 * LINKS. The client can verify each view link without trusting the gateway.
 *
 * The MAC of a reply is computed over the bytes of the reply's header.
 */

import { allocate, type Digest, EMPTY } from "../base/bytes.ts";
import { decoded, Malformed, type Rejection } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { ENVELOPE_BYTES_MAX, REQUEST_BYTES_MAX, WIRE_VERSION } from "../base/limits.ts";
import type { Crypto, MacKey } from "../crypto/contract.ts";
import { equalMacs } from "../crypto/contract.ts";
import { PUBLIC_KEYS_BYTES } from "../crypto/identity.ts";
import { AUTHENTICATOR_BYTES, REQUEST_KINDS, type RequestKind, SIGNATURE_BYTES } from "../ordering/request.ts";
import { writeTag } from "../ordering/view.ts";
import {
  FETCH_LINKS,
  type FetchLinks,
  LINKS,
  type Links,
  readFetchLinks,
  readLinks,
  type Signal,
  type SignalAnswer,
} from "./capabilities.ts";

export const NONCE_BYTES = 32;
const MAC_BYTES = 32;

const HELLO = 1;
const WELCOME = 2;
const REPLY = 3;
const COLLECTED_REPLY = 5;
const AUTH = 17;
const REQUEST = 18;

/** The WebSocket close codes. They say why a gateway closed a connection. */
export const CLOSE_CODES = {
  BAD_FRAME: 4400,
  UNAUTHENTICATED: 4401,
  NOT_A_CLIENT: 4403,
  TOO_SLOW: 4408,
  SUPERSEDED: 4409,
  TOO_MANY_CONNECTIONS: 4429,
  /**
   * The client sent far more requests than its share, and did not stop when replicas refused them. It can connect again after some time.
   */
  FLOOD: 4430,
  GOING_AWAY: 1001,
} as const;

/**
 * The statuses of a reply. `BUSY` and the statuses after it in this list are only advice from one replica. Only one kind of advice can end
 * an ordered request: REFUSED, if a quorum gives the same reason. The encoding of a status is its position in this list. So add new
 * statuses only at the end.
 */
export const REPLY_STATUSES = [
  "OK",
  "SEQUENCE_CONFLICT",
  "DEADLINE",
  "WINDOW_FULL",
  "ACKED",
  "CANCELLED",
  /** The result of this reply is a number in eight bytes. The number of the client's next session must be higher than this number. */
  "SESSION_EXPIRED",
  "BUSY",
  "MUST_SIGN",
  "NEWER_VIEW",
  /** The result of this reply is a code that says why the request was refused, in UTF-8. */
  "REFUSED",
  /** Only for unordered requests: this replica must not answer reads at the moment, or the command is not a read. */
  "NOT_READY",
] as const;
/**
 * The status of a reply. "OK": the commands were executed. All others say why there is no result: "SEQUENCE_CONFLICT", "DEADLINE",
 * "WINDOW_FULL", "ACKED", "CANCELLED", "SESSION_EXPIRED", "BUSY", "MUST_SIGN", "NEWER_VIEW", "REFUSED" or "NOT_READY".
 */
export type ReplyStatus = (typeof REPLY_STATUSES)[number];

/**
 * The part of the result that a reply contains: "digest" is only the digest of the result, and "full" is the whole result. "gone" means
 * that the request was executed, but the replica does not keep the result any more.
 */
export const REPLY_BODIES = ["digest", "full", "gone"] as const;
export type ReplyBody = (typeof REPLY_BODIES)[number];

export interface Hello {
  readonly type: "HELLO";
  readonly cluster: Digest;
  readonly replica: number;
  readonly view: number;
  readonly nonce: Uint8Array;
}

export interface Auth {
  readonly type: "AUTH";
  readonly keys: Uint8Array;
  readonly session: number;
  /** The whole HMAC over `authStatement`, not cut to 16 bytes. Its key has the purpose `connect` (`Purpose` in identity.ts). */
  readonly mac: Digest;
  /** An Ed25519 signature on `authStatement`, or null. With a signature, an administrator can connect without being an allowed client. */
  readonly signature: Uint8Array | null;
}

export interface RequestFrame {
  readonly type: "REQUEST";
  readonly envelope: Uint8Array;
  readonly request: Uint8Array;
}

export interface ReplyFields {
  readonly replica: number;
  readonly view: number;
  readonly session: number;
  readonly sequence: number;
  readonly kind: RequestKind;
  readonly requestDigest: Digest;
  readonly status: ReplyStatus;
  /**
   * For an ordered request: the instance in which it was executed. For an unordered request: the revision of the store. For advice (see
   * `REPLY_STATUSES`): 0.
   */
  readonly position: number;
  readonly resultDigest: Digest;
}

export interface Reply extends ReplyFields {
  readonly type: "REPLY";
  readonly body: ReplyBody;
  /** The result of the request if `body` is "full", and otherwise empty. The receiver compares its digest with `resultDigest`. */
  readonly result: Uint8Array;
  /** The bytes of the header after the id of the replica. */
  readonly header: Uint8Array;
  readonly mac: string;
}

/**
 * The replies of several replicas, which the leader sends in one frame. Their headers are the same except for the id of the replica. Each
 * reply has the MAC of its own replica.
 */
export interface CollectedReply {
  readonly type: "COLLECTED_REPLY";
  /** The leader's own reply. Only this reply has the result. The others have only the digest of the result. */
  readonly own: Reply;
  readonly others: readonly Reply[];
}

export interface Welcome {
  readonly type: "WELCOME";
}

export type GatewayFrame = Hello | Welcome | Reply | CollectedReply | Links | SignalAnswer;
export type ClientFrame = Auth | RequestFrame | FetchLinks | Signal;

const FRAME_TYPES = { [HELLO]: "HELLO", [WELCOME]: "WELCOME", [LINKS]: "LINKS", [AUTH]: "AUTH" } as const;

/** Returns the type of a frame if it is HELLO, WELCOME, LINKS or AUTH, and null for all other types. It looks only at the first byte. */
export function frameTypeOf(frame: Uint8Array): "HELLO" | "WELCOME" | "LINKS" | "AUTH" | null {
  const number = frame[0] as keyof typeof FRAME_TYPES;
  return FRAME_TYPES[number] ?? null;
}

const writer = new Writer(1024);

export function encodeHello(hello: Omit<Hello, "type">): Uint8Array {
  writer.reset().u8(HELLO).u8(WIRE_VERSION).rawLatin1(hello.cluster).u32(hello.replica).u32(hello.view);
  return writer.raw(hello.nonce).finish();
}

export function encodeWelcome(): Uint8Array {
  return writer.reset().u8(WELCOME).finish();
}

export function encodeAuth(auth: Omit<Auth, "type">): Uint8Array {
  writer.reset().u8(AUTH).u8(WIRE_VERSION).raw(auth.keys).u53(auth.session).rawLatin1(auth.mac);
  return writer.raw(auth.signature ?? EMPTY).finish();
}

/**
 * Returns the bytes over which a client computes the MAC of its AUTH. These bytes name the client and the replica. They also contain the
 * gateway's nonce, so that nobody can use an old AUTH again. An AUTH inside an encrypted handshake has another tag. So an attacker on the
 * network cannot put the AUTH of a client that does not encrypt into a handshake of their own.
 */
export function authStatement(fields: {
  cluster: Digest;
  replica: number;
  nonce: Uint8Array;
  client: Digest;
  session: number;
  encrypted: boolean;
}): Uint8Array {
  const tag = fields.encrypted ? "quorate/connect-encrypted/1" : "quorate/connect/1";
  writeTag(writer.reset(), tag, fields.cluster).u32(fields.replica).raw(fields.nonce);
  return writer.rawLatin1(fields.client).u53(fields.session).finish();
}

export function encodeRequestFrame(envelope: Uint8Array, request: Uint8Array): Uint8Array {
  const start = writer.reset().u8(REQUEST).bytes(envelope).view();
  const frame = allocate(start.length + request.length);
  frame.set(start);
  frame.set(request, start.length);
  return frame;
}

function writeHeader(out: Writer, reply: ReplyFields): void {
  out.u32(reply.replica).u32(reply.view).u53(reply.session).u53(reply.sequence);
  out.u8(REQUEST_KINDS.indexOf(reply.kind)).rawLatin1(reply.requestDigest).u8(REPLY_STATUSES.indexOf(reply.status));
  out.u53(reply.position).rawLatin1(reply.resultDigest);
}
const REPLICA_BYTES = 4;
const HEADER_BYTES = REPLICA_BYTES + 4 + 8 + 8 + 1 + 32 + 1 + 8 + 32;

/** The size of a REPLY without its result. */
const REPLY_BYTES_MIN = 1 + HEADER_BYTES + AUTHENTICATOR_BYTES + 1;

const macInput = new Writer(256);

/** Begins the bytes over which the MAC of a reply is computed. The header of the reply must follow. */
function macInputFor(ids: { cluster: Digest; client: Digest }): Writer {
  return writeTag(macInput.reset(), "quorate/reply/1", ids.cluster).rawLatin1(ids.client);
}

function replyMac(crypto: Crypto, key: MacKey, input: Writer): string {
  return crypto.mac(key, input.view()).slice(0, AUTHENTICATOR_BYTES);
}

const headerWriter = new Writer(HEADER_BYTES);

/** Encodes a reply with its MAC, which is cut to 16 bytes. The key of the MAC has the purpose `replica-to-client` (identity.ts). */
export function encodeReply(
  crypto: Crypto,
  key: MacKey,
  ids: { cluster: Digest; client: Digest },
  reply: ReplyFields & { body: ReplyBody; result: Uint8Array },
): Uint8Array {
  writeHeader(headerWriter.reset(), reply);
  const header = headerWriter.view();
  const mac = replyMac(crypto, key, macInputFor(ids).raw(header));
  writer.reset(reply.body === "full" ? REPLY_BYTES_MIN + reply.result.length : 0);
  writer.u8(REPLY).raw(header).rawLatin1(mac).u8(REPLY_BODIES.indexOf(reply.body));
  if (reply.body === "full") writer.raw(reply.result);
  return writer.finish();
}

/** Returns the MAC of a reply that the leader will send in a COLLECTED_REPLY. */
export function macOfReply(
  crypto: Crypto,
  key: MacKey,
  ids: { cluster: Digest; client: Digest },
  reply: ReplyFields,
): string {
  const input = macInputFor(ids);
  writeHeader(input, reply);
  return replyMac(crypto, key, input);
}

/** Encodes a COLLECTED_REPLY. `mac` is the MAC of the leader, and `others` has the MACs of other replicas. */
export function encodeCollectedReply(
  reply: ReplyFields & { body: ReplyBody; result: Uint8Array },
  mac: string,
  others: readonly { readonly replica: number; readonly mac: Uint8Array }[],
): Uint8Array {
  writer.reset().u8(COLLECTED_REPLY);
  writeHeader(writer, reply);
  writer.rawLatin1(mac).u8(others.length);
  for (const other of others) writer.u32(other.replica).raw(other.mac);
  writer.u8(REPLY_BODIES.indexOf(reply.body));
  if (reply.body === "full") writer.raw(reply.result);
  return writer.finish();
}

/**
 * Returns true if the replica that the header names made the MAC of the header. The MAC is computed without `body` and `result`, so the
 * caller must compare the result with `resultDigest`.
 */
export function verifyReply(
  crypto: Crypto,
  key: MacKey,
  ids: { cluster: Digest; client: Digest },
  reply: Reply,
): boolean {
  return equalMacs(reply.mac, replyMac(crypto, key, macInputFor(ids).u32(reply.replica).raw(reply.header)));
}

const NO_REQUEST = "\0".repeat(32) as Digest;

type ExpiryReport = Pick<ReplyFields, "requestDigest" | "status" | "position">;

/**
 * The report that a replica sends before each SESSION_EXPIRED (section 3, "Expired sessions"): since this connection was opened, it has
 * executed no request of the session with a sequence above `executedUpTo`, which is 0 if it has executed none.
 *
 * A report is a reply that belongs to no request, so released clients drop it. The SDK of level 5 takes silence for the proof that nothing
 * was executed, unless a reply with another status than SESSION_EXPIRED came. So a report of an execution has the status ACKED.
 */
export function expiryReport(executedUpTo: number): ExpiryReport {
  return { requestDigest: NO_REQUEST, status: executedUpTo > 0 ? "ACKED" : "SESSION_EXPIRED", position: executedUpTo };
}

export function isExpiryReport({ requestDigest }: ExpiryReport): boolean {
  return requestDigest === NO_REQUEST;
}

function member<T>(values: readonly T[], index: number): T {
  const value = values[index];
  if (value === undefined) throw new Malformed("FRAME_ENUM");
  return value;
}

function readFields(reader: Reader): ReplyFields {
  return {
    replica: reader.u32(),
    view: reader.u32(),
    session: reader.u53(),
    sequence: reader.u53(),
    kind: member(REQUEST_KINDS, reader.u8()),
    requestDigest: reader.rawLatin1(32) as Digest,
    status: member(REPLY_STATUSES, reader.u8()),
    position: reader.u53(),
    resultDigest: reader.rawLatin1(32) as Digest,
  };
}

function readBody(reader: Reader): Pick<Reply, "body" | "result"> {
  const body = member(REPLY_BODIES, reader.u8());
  const result = reader.raw(reader.left);
  if (body !== "full" && result.length > 0) throw new Malformed("TRAILING_BYTES");
  return { body, result };
}

/** Returns a reply with these fields. The code lists each field, because the spread syntax (`...`) would take several times as long. */
function replyWith(
  { view, session, sequence, kind, requestDigest, status, position, resultDigest }: ReplyFields,
  { replica, header, mac, body, result }: Pick<Reply, "replica" | "header" | "mac" | "body" | "result">,
): Reply {
  return {
    type: "REPLY",
    replica,
    view,
    session,
    sequence,
    kind,
    requestDigest,
    status,
    position,
    resultDigest,
    body,
    result,
    header,
    mac,
  };
}

function readReply(reader: Reader, bytes: Uint8Array): Reply {
  const start = reader.at + REPLICA_BYTES;
  const fields = readFields(reader);
  const header = bytes.subarray(start, reader.at);
  const mac = reader.rawLatin1(AUTHENTICATOR_BYTES);
  const { body, result } = readBody(reader);
  return replyWith(fields, { replica: fields.replica, header, mac, body, result });
}

function readCollectedReply(reader: Reader, bytes: Uint8Array): CollectedReply {
  const start = reader.at + REPLICA_BYTES;
  const fields = readFields(reader);
  const header = bytes.subarray(start, reader.at);
  const mac = reader.rawLatin1(AUTHENTICATOR_BYTES);
  const others: Reply[] = [];
  for (let left = reader.u8(); left > 0; left--) {
    const replica = reader.u32();
    const proof = reader.rawLatin1(AUTHENTICATOR_BYTES);
    others.push(replyWith(fields, { replica, header, mac: proof, body: "digest", result: EMPTY }));
  }
  const { body, result } = readBody(reader);
  const own = replyWith(fields, { replica: fields.replica, header, mac, body, result });
  return { type: "COLLECTED_REPLY", own, others };
}

/** Decodes a frame that a gateway sent to a client. Byte strings in the result are not copied: they share the memory of `bytes`. */
export function decodeGatewayFrame(bytes: Uint8Array): GatewayFrame | Rejection {
  return decoded(() => {
    const reader = new Reader(bytes);
    const type = reader.u8();
    if (type === REPLY) return readReply(reader, bytes);
    if (type === COLLECTED_REPLY) return readCollectedReply(reader, bytes);
    if (type === LINKS) return readLinks(reader);
    if (type === WELCOME) {
      reader.end();
      return { type: "WELCOME" };
    }
    if (type !== HELLO) throw new Malformed("FRAME_TYPE");
    if (reader.u8() !== WIRE_VERSION) throw new Malformed("WIRE_VERSION");
    const hello: Hello = {
      type: "HELLO",
      cluster: reader.rawLatin1(32) as Digest,
      replica: reader.u32(),
      view: reader.u32(),
      nonce: reader.raw(NONCE_BYTES),
    };
    reader.end();
    return hello;
  });
}

/** Decodes a frame that a client sent to a gateway. Byte strings in the result are not copied: they share the memory of `bytes`. */
export function decodeClientFrame(bytes: Uint8Array): ClientFrame | Rejection {
  return decoded(() => {
    const reader = new Reader(bytes);
    const type = reader.u8();
    if (type === REQUEST) {
      const envelope = reader.bytes(ENVELOPE_BYTES_MAX);
      if (reader.left > REQUEST_BYTES_MAX) throw new Malformed("REQUEST_TOO_LARGE");
      return { type: "REQUEST", envelope, request: reader.raw(reader.left) };
    }
    if (type === FETCH_LINKS) return readFetchLinks(reader);
    if (type !== AUTH) throw new Malformed("FRAME_TYPE");
    if (reader.u8() !== WIRE_VERSION) throw new Malformed("WIRE_VERSION");
    const auth: Auth = {
      type: "AUTH",
      keys: reader.raw(PUBLIC_KEYS_BYTES),
      session: reader.u53(),
      mac: reader.rawLatin1(MAC_BYTES) as Digest,
      signature: reader.left === 0 ? null : reader.raw(SIGNATURE_BYTES),
    };
    reader.end();
    return auth;
  });
}
