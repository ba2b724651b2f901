/**
 * The frames between a client and a gateway, one in each binary message of a WebSocket (protocol sections 2 and 3):
 *
 * gateway HELLO -> client AUTH -> gateway WELCOME -> client REQUEST* / gateway REPLY*
 *
 * At any time after HELLO, a client may send the frames of capabilities.ts. After WELCOME it may send SEALED and the
 * frames of large-requests.ts, if the gateway has their capability. Decoded byte strings share the memory of their
 * frame.
 */

import { allocate, concat, type Digest, EMPTY } from "../base/bytes.ts";
import { decoded, Malformed, type Rejection } from "../base/errors.ts";
import { Reader, Writer, writeU32 } from "../base/layout.ts";
import { ENVELOPE_BYTES_MAX, REQUEST_BYTES_MAX, SEALED_REQUEST_BYTES_MAX, WIRE_VERSION } from "../base/limits.ts";
import type { Crypto, MacKey } from "../crypto/contract.ts";
import { equalMacs } from "../crypto/contract.ts";
import { PUBLIC_KEYS_BYTES } from "../crypto/identity.ts";
import { AUTHENTICATOR_BYTES, REQUEST_KINDS, type RequestKind, SIGNATURE_BYTES } from "../ordering/request.ts";
import { TaggedWriter, writeTag } from "../ordering/view.ts";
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
import {
  GRANT,
  type Grant,
  PART,
  PART_ACK,
  type Part,
  PROGRESS,
  REPEAT,
  REQUEST_STATE,
  type Repeat,
  type RequestProgress,
  type RequestState,
  readGrant,
  readPart,
  readProgress,
  readRepeat,
  readRequestState,
  readUpload,
  UPLOAD,
  type Upload,
} from "./large-requests.ts";

export const NONCE_BYTES = 32;
const MAC_BYTES = 32;

const HELLO = 1;
const WELCOME = 2;
const REPLY = 3;
const COLLECTED_REPLY = 5;
const SEALED_ANSWER = 7;
const AUTH = 17;
const REQUEST = 18;
const SEALED = 21;

/** Why a gateway closed a WebSocket. */
export const CLOSE_CODES = {
  BAD_FRAME: 4400,
  UNAUTHENTICATED: 4401,
  NOT_A_CLIENT: 4403,
  TOO_SLOW: 4408,
  SUPERSEDED: 4409,
  TOO_MANY_CONNECTIONS: 4429,
  /** The client sent far more than its share, and did not stop when it was refused. It may reconnect later. */
  FLOOD: 4430,
  GOING_AWAY: 1001,
} as const;

/** The close reason sent with NOT_A_CLIENT when a connected client is revoked. */
export const REVOKED_REASON = "REVOKED";
/** The close reason sent with NOT_A_CLIENT to a key whose rights have expired. */
export const EXPIRED_REASON = "EXPIRED";

/**
 * Encoded by index, so only append. Statuses from `BUSY` on are advisory: they come from one replica and do not end an
 * ordered request, unless a quorum sends REFUSED with the same reason.
 */
export const REPLY_STATUSES = [
  "OK",
  "SEQUENCE_CONFLICT",
  "DEADLINE",
  "WINDOW_FULL",
  "ACKED",
  "CANCELLED",
  /** The result is a u53. The number of the client's next session must be higher. */
  "SESSION_EXPIRED",
  "BUSY",
  "MUST_SIGN",
  "NEWER_VIEW",
  /** The result is the code of the reason, in UTF-8. */
  "REFUSED",
  /** Only for unordered requests: the replica must not answer reads now, or the command is not a read. */
  "NOT_READY",
] as const;
/**
 * The status of a reply. "OK": the commands were executed. All others say why there is no result: "SEQUENCE_CONFLICT",
 * "DEADLINE", "WINDOW_FULL", "ACKED", "CANCELLED", "SESSION_EXPIRED", "BUSY", "MUST_SIGN", "NEWER_VIEW", "REFUSED" or
 * "NOT_READY".
 */
export type ReplyStatus = (typeof REPLY_STATUSES)[number];

/**
 * How much of the result a reply contains. "gone": the request was executed, but the replica no longer has its result.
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
  /** The untruncated HMAC over `authStatement`, with the key of the purpose `connect`. */
  readonly mac: Digest;
  /** A signature over `authStatement`. With it, an administrator can connect without being an allowed client. */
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
   * The instance of an ordered request, the store's revision for an unordered one, and 0 for an advisory status such as
   * BUSY.
   */
  readonly position: number;
  readonly resultDigest: Digest;
}

export interface Reply extends ReplyFields {
  readonly type: "REPLY";
  readonly body: ReplyBody;
  /** Empty unless `body` is "full". */
  readonly result: Uint8Array;
  /** The bytes of the header after the id of the replica. */
  readonly header: Uint8Array;
  readonly mac: string;
}

/**
 * The replies of several replicas, which the leader sends in one frame. They differ only in the replica and its MAC.
 */
export interface CollectedReply {
  readonly type: "COLLECTED_REPLY";
  /** The leader's reply, the only one with the result. */
  readonly own: Reply;
  readonly others: readonly Reply[];
}

export interface Welcome {
  readonly type: "WELCOME";
}

/** Carries a message of sealed-request.ts. The answer repeats `id`. */
export interface SealedFrame {
  readonly type: "SEALED";
  readonly id: number;
  readonly message: Uint8Array;
}

/** Encoded by index. "unreadable": the request was not encrypted for this replica. */
const SEALED_OUTCOMES = ["answered", "busy", "unreadable"] as const;

export interface SealedAnswerFrame {
  readonly type: "SEALED_ANSWER";
  readonly id: number;
  readonly outcome: (typeof SEALED_OUTCOMES)[number];
  /** Empty unless `outcome` is "answered". */
  readonly message: Uint8Array;
}

export type GatewayFrame =
  | Hello
  | Welcome
  | Reply
  | CollectedReply
  | Links
  | SignalAnswer
  | SealedAnswerFrame
  | RequestState
  | Grant
  | RequestProgress
  | { readonly type: "PART_ACK" };
export type ClientFrame = Auth | RequestFrame | FetchLinks | Signal | SealedFrame | Part | Repeat | Upload;

const FRAME_TYPES = { [HELLO]: "HELLO", [WELCOME]: "WELCOME", [LINKS]: "LINKS", [AUTH]: "AUTH" } as const;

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

/** The bytes that an AUTH's MAC covers. The nonce prevents replays. */
export function authStatement(fields: {
  cluster: Digest;
  replica: number;
  nonce: Uint8Array;
  client: Digest;
  session: number;
}): Uint8Array {
  writeTag(writer.reset(), "quorate/connect-encrypted/1", fields.cluster).u32(fields.replica).raw(fields.nonce);
  return writer.rawLatin1(fields.client).u53(fields.session).finish();
}

export function encodeRequestFrame(envelope: Uint8Array, request: Uint8Array): Uint8Array {
  const requestAt = 5 + envelope.length;
  const frame = allocate(requestAt + request.length);
  frame[0] = REQUEST;
  writeU32(frame, 1, envelope.length);
  frame.set(envelope, 5);
  frame.set(request, requestAt);
  return frame;
}

export function encodeSealed({ id, message }: Omit<SealedFrame, "type">): Uint8Array {
  return concat([writer.reset().u8(SEALED).u32(id).view(), message]);
}

export function encodeSealedAnswer({ id, outcome, message }: Omit<SealedAnswerFrame, "type">): Uint8Array {
  return concat([writer.reset().u8(SEALED_ANSWER).u32(id).u8(SEALED_OUTCOMES.indexOf(outcome)).view(), message]);
}

function writeHeader(out: Writer, reply: ReplyFields): void {
  out.u32(reply.replica).u32(reply.view).u53(reply.session).u53(reply.sequence);
  out.u8(REQUEST_KINDS.indexOf(reply.kind)).rawLatin1(reply.requestDigest).u8(REPLY_STATUSES.indexOf(reply.status));
  out.u53(reply.position).rawLatin1(reply.resultDigest);
}
const REPLICA_BYTES = 4;
const HEADER_BYTES = REPLICA_BYTES + 4 + 8 + 8 + 1 + 32 + 1 + 8 + 32;

const REPLY_BYTES_MIN = 1 + HEADER_BYTES + AUTHENTICATOR_BYTES + 1;

const macInput = new TaggedWriter("quorate/reply/1");

/** Starts a reply's MAC input. The caller must append the reply header. */
function macInputFor(ids: { cluster: Digest; client: Digest }): Writer {
  return macInput.begin(ids.cluster, ids.client);
}

function replyMac(crypto: Crypto, key: MacKey, input: Writer): string {
  return crypto.mac(key, input.view()).slice(0, AUTHENTICATOR_BYTES);
}

const headerWriter = new Writer(HEADER_BYTES);

/** `key` has the purpose `replica-to-client`. */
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

/** The MAC for a reply that the leader will send in a COLLECTED_REPLY. */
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

/** The MAC covers only the header, so the caller must compare the result with `resultDigest`. */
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
 * A replica sends this report before each SESSION_EXPIRED (section 3, "Expired sessions"). `executedUpTo` is the
 * session's highest sequence number executed since the connection opened, or 0. The report matches no request, so
 * released clients drop it. If anything was executed, its status is ACKED, because the level 5 SDK assumes that nothing
 * was executed unless it sees a status other than SESSION_EXPIRED.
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

/** Lists each field, because a spread would take several times as long. */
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

export function decodeGatewayFrame(bytes: Uint8Array): GatewayFrame | Rejection {
  return decoded(() => {
    const reader = new Reader(bytes);
    const type = reader.u8();
    if (type === REPLY) return readReply(reader, bytes);
    if (type === COLLECTED_REPLY) return readCollectedReply(reader, bytes);
    if (type === LINKS) return readLinks(reader);
    if (type === SEALED_ANSWER) {
      const [id, outcome] = [reader.u32(), member(SEALED_OUTCOMES, reader.u8())];
      return { type: "SEALED_ANSWER", id, outcome, message: reader.raw(reader.left) };
    }
    if (type === REQUEST_STATE) return readRequestState(reader);
    if (type === GRANT) return readGrant(reader);
    if (type === PROGRESS) return readProgress(reader);
    if (type === WELCOME || type === PART_ACK) {
      reader.end();
      return { type: type === WELCOME ? "WELCOME" : "PART_ACK" };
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
    if (type === PART) return readPart(reader);
    if (type === REPEAT) return readRepeat(reader);
    if (type === UPLOAD) return readUpload(reader);
    if (type === SEALED) {
      const id = reader.u32();
      if (reader.left > SEALED_REQUEST_BYTES_MAX) throw new Malformed("REQUEST_TOO_LARGE");
      return { type: "SEALED", id, message: reader.raw(reader.left) };
    }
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
