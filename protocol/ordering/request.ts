/**
 * Client requests and their envelopes (protocol sections 2 and 3). The client encodes a request once, and replicas pass on the same
 * bytes. The *envelope* is sent together with the request, and proves which client sent the request. It is not a part of the request:
 * batches do not contain it, and the digest of a request is computed without it.
 */
import { bufferOver, type Digest, latin1Slice } from "../base/bytes.ts";
import { Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { REPLICAS_MAX, REQUEST_BYTES_MAX, REQUEST_COMMANDS_MAX } from "../base/limits.ts";
import type { Crypto } from "../crypto/contract.ts";
import { PUBLIC_KEYS_BYTES } from "../crypto/identity.ts";
import { writeTag } from "./view.ts";

/** The length of one MAC in an `Authenticator`: an HMAC that is cut to 16 bytes. */
export const AUTHENTICATOR_BYTES = 16;
export const SIGNATURE_BYTES = 64;

const MAGIC = 0x5152_5131; // "QRQ1"

export const REQUEST_KINDS = ["unordered", "ordered", "resolve", "administer"] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

/**
 * The `ackedBelow` of a local read. The mark is part of the request's digest, so the answer can never count for a linearizable read.
 * Replicas of earlier releases ignore it.
 */
export const LOCAL_READ = 1;

export interface RequestFields {
  readonly cluster: Digest;
  readonly client: Digest;
  readonly session: number;
  readonly sequence: number;
  /**
   * The client has finished all its requests with a lower sequence, so replicas need not keep the replies to them. This number is at most
   * `sequence`. In an unordered request it is 0, or `LOCAL_READ`.
   */
  readonly ackedBelow: number;
  readonly kind: RequestKind;
  /** The request is not executed if the time of its batch is later than this (milliseconds since 1970). 0 if there is no deadline. */
  readonly deadlineMs: number;
  /**
   * The encoded commands. Only the service can decode them. A `resolve` has exactly one command, which `encodeResolve` makes. An
   * `administer` has exactly one command: a signed statement.
   */
  readonly commands: readonly Uint8Array[];
}

/** A decoded request with its original bytes. `key` has the encoded client, session and sequence, and is used as the key in maps. */
export interface Request extends RequestFields {
  readonly bytes: Uint8Array;
  readonly digest: Digest;
  readonly key: string;
}

const writer = new Writer(4096);
/** The size of a request without commands. */
const HEADER_BYTES = 4 + 32 + 32 + 3 * 8 + 1 + 8 + 4;

export function encodeRequest(request: RequestFields): Uint8Array {
  let bytes = HEADER_BYTES;
  for (const command of request.commands) bytes += 4 + command.length;
  writer.reset(bytes).u32(MAGIC).rawLatin1(request.cluster).rawLatin1(request.client);
  writer.u53(request.session).u53(request.sequence).u53(request.ackedBelow);
  writer.u8(REQUEST_KINDS.indexOf(request.kind)).u53(request.deadlineMs).u32(request.commands.length);
  for (const command of request.commands) writer.bytes(command);
  return writer.finish();
}

/**
 * Decodes a request and checks its format, its ranges and `ackedBelow <= sequence`. Computes the digest, unless the caller passes it as
 * `known`.
 * @throws Malformed
 */
export function decodeRequest(crypto: Crypto, bytes: Uint8Array, known: Digest | null = null): Request {
  if (bytes.length > REQUEST_BYTES_MAX) throw new Malformed("REQUEST_TOO_LARGE");
  const reader = new Reader(bytes);
  if (reader.u32() !== MAGIC) throw new Malformed("REQUEST_MAGIC");
  const cluster = reader.rawLatin1(32) as Digest;
  const client = reader.rawLatin1(32) as Digest;
  const session = reader.u53();
  const sequence = reader.u53();
  const ackedBelow = reader.u53();
  if (session === 0 || sequence === 0) throw new Malformed("REQUEST_NUMBER");
  if (ackedBelow > sequence) throw new Malformed("REQUEST_ACKED");
  const kind = REQUEST_KINDS[reader.u8()];
  if (kind === undefined) throw new Malformed("REQUEST_KIND");
  const deadlineMs = reader.u53();
  const count = reader.u32();
  if (count === 0 || count > REQUEST_COMMANDS_MAX) throw new Malformed("REQUEST_COMMANDS");
  if ((kind === "resolve" || kind === "administer") && count !== 1) throw new Malformed("REQUEST_COMMANDS");
  const commands: Uint8Array[] = [];
  for (let index = 0; index < count; index++) commands.push(reader.bytes(REQUEST_BYTES_MAX));
  reader.end();
  const digest = known ?? crypto.sha256(bytes);
  const key = requestKey(bytes);
  return { cluster, client, session, sequence, ackedBelow, kind, deadlineMs, commands, bytes, digest, key };
}

/** The positions of fields in an encoded request. Session and sequence together are its *name*. */
const CLIENT_AT = 4 + 32;
const NAME_AT = CLIENT_AT + 32;
const NAME_BYTES = 2 * 8;
const KIND_AT = NAME_AT + 3 * 8;

/** Returns `Request.key` without decoding the request. The bytes must be at least as long as a request without commands. */
export function requestKey(bytes: Uint8Array): string {
  return latin1Slice(bufferOver(bytes), CLIENT_AT, NAME_AT + NAME_BYTES);
}

/** The fields that `glance` reads from a request that is not checked yet. */
export interface Glance {
  readonly kind: RequestKind;
  /** The encoded session and sequence. */
  readonly name: Uint8Array;
  /** True if the client says that it has finished all earlier requests of this session: `ackedBelow` is equal to the sequence. */
  readonly lone: boolean;
}

/**
 * Reads only a few fields, without decoding the whole request. These fields are enough for a replica to refuse a request.
 * Returns null if the kind is not valid.
 */
export function glance(bytes: Uint8Array): Glance | null {
  const kind = REQUEST_KINDS[bytes[KIND_AT] ?? REQUEST_KINDS.length];
  if (kind === undefined) return null;
  let lone = true;
  for (let at = KIND_AT - 8; at < KIND_AT && lone; at++) lone = bytes[at] === bytes[at - 8];
  return { kind, name: bytes.subarray(NAME_AT, NAME_AT + NAME_BYTES), lone };
}

/** The earlier request about which a `resolve` asks. */
export interface ResolveTarget {
  readonly session: number;
  readonly sequence: number;
}

export function encodeResolve(target: ResolveTarget): Uint8Array {
  return new Writer(16).u53(target.session).u53(target.sequence).finish();
}

/**
 * A RESOLVE of this sequence in its own session says that the client has finished the session. Below level 6, replicas refuse it and change
 * nothing.
 */
export const SESSION_END = 0;

/** Decodes the command of a `resolve` request. @throws Malformed */
export function decodeResolve(bytes: Uint8Array): ResolveTarget {
  const reader = new Reader(bytes);
  const target = { session: reader.u53(), sequence: reader.u53() };
  reader.end();
  return target;
}

/**
 * Proves which client sent a request. It is either a vector with one MAC for each member, or one signature. A signature comes with one MAC
 * for the receiver. The receiver checks this MAC first, because this takes less time.
 */
export type Authenticator =
  /** `macs` is one latin1 string with 16 characters for each member, in the order of `View.members`. A replica checks only its own MAC. */
  | { readonly type: "vector"; readonly macs: string }
  | { readonly type: "signature"; readonly signature: Uint8Array; readonly mac: string };

export interface Envelope {
  readonly view: number;
  /**
   * The replica that sends a large result in full, while the others send its digest. The value is `EVERYBODY` when the client sends the
   * request again.
   */
  readonly replier: number;
  /**
   * The client's public keys (64 bytes). Null if a quorum has already executed another request of the client, because the replicas then
   * know the keys. But when the client sends a request again, its envelope always has the keys.
   */
  readonly keys: Uint8Array | null;
  readonly authenticator: Authenticator;
}

/** A value of `Envelope.replier`: every replica sends the full result. */
export const EVERYBODY = 0xffff_ffff;

/**
 * A value of `Envelope.replier`: the client sent the request only to the leader. The leader collects the replies of a quorum and sends them
 * to the client (reply-collector.ts).
 */
export const COLLECTOR = 0xffff_fffe;

const FLAG_KEYS = 1;
const FLAG_SIGNED = 2;

const envelopeWriter = new Writer();

export function encodeEnvelope(envelope: Envelope): Uint8Array {
  const { authenticator, keys } = envelope;
  const out = envelopeWriter.reset().u32(envelope.view).u32(envelope.replier);
  out.u8((keys ? FLAG_KEYS : 0) | (authenticator.type === "signature" ? FLAG_SIGNED : 0));
  if (keys) out.raw(keys);
  if (authenticator.type === "signature") return out.raw(authenticator.signature).rawLatin1(authenticator.mac).finish();
  return out
    .u8(authenticator.macs.length / AUTHENTICATOR_BYTES)
    .rawLatin1(authenticator.macs)
    .finish();
}

const FLAGS_AT = 8;

/** Returns true if an envelope asks the leader to collect the replies. Takes the encoded envelope. */
export function asksCollector(envelope: Uint8Array): boolean {
  return envelope[4] === 0xff && envelope[5] === 0xff && envelope[6] === 0xff && envelope[7] === 0xfe;
}

/** Returns true if an envelope says that it has a signature. This function does not check the signature. Takes the encoded envelope. */
export function claimsSignature(envelope: Uint8Array): boolean {
  return ((envelope[FLAGS_AT] ?? 0) & FLAG_SIGNED) !== 0;
}

/** Decodes the envelope of a request. @throws Malformed */
export function decodeEnvelope(bytes: Uint8Array): Envelope {
  const reader = new Reader(bytes);
  const view = reader.u32();
  const replier = reader.u32();
  const flags = reader.u8();
  if (flags > (FLAG_KEYS | FLAG_SIGNED)) throw new Malformed("ENVELOPE_FLAGS");
  const keys = flags & FLAG_KEYS ? reader.raw(PUBLIC_KEYS_BYTES) : null;
  const authenticator = flags & FLAG_SIGNED ? readSignature(reader) : readVector(reader);
  reader.end();
  return { view, replier, keys, authenticator };
}

function readSignature(reader: Reader): Authenticator {
  return { type: "signature", signature: reader.raw(SIGNATURE_BYTES), mac: reader.rawLatin1(AUTHENTICATOR_BYTES) };
}

function readVector(reader: Reader): Authenticator {
  const count = reader.u8();
  if (count === 0 || count > REPLICAS_MAX) throw new Malformed("ENVELOPE_MACS");
  return { type: "vector", macs: reader.rawLatin1(count * AUTHENTICATOR_BYTES) };
}

/** Returns the MAC of the member at this position. The result is shorter than a MAC if `macs` has none for the member. */
export function macAt(macs: string, position: number): string {
  return macs.slice(position * AUTHENTICATOR_BYTES, (position + 1) * AUTHENTICATOR_BYTES);
}

const statement = new Writer(128);

/**
 * Returns the bytes over which a client computes its MACs or its signature for one request. The MACs are cut to 16 bytes, and their keys
 * have the purpose `client-to-replica` (identity.ts). The next call overwrites the returned bytes.
 */
export function requestStatement(cluster: Digest, view: number, digest: Digest): Uint8Array {
  return writeTag(statement.reset(), "quorate/request/1", cluster).u32(view).rawLatin1(digest).view();
}
