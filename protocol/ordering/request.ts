/**
 * Requests and their envelopes (protocol sections 2 and 3). The client encodes a request once, and replicas pass on the
 * same bytes. The *envelope* accompanies the request and authenticates its sender. It is neither in batches nor in the
 * request's digest.
 */
import { type Digest, latin1Slice } from "../base/bytes.ts";
import { Malformed } from "../base/errors.ts";
import { Reader, readWhole, Writer } from "../base/layout.ts";
import { REPLICAS_MAX, REQUEST_BYTES_MAX, REQUEST_COMMANDS_MAX } from "../base/limits.ts";
import { RecentDigest } from "../base/recent-digest.ts";
import type { VerifyingCrypto } from "../crypto/contract.ts";
import { PUBLIC_KEYS_BYTES } from "../crypto/identity.ts";
import { TaggedWriter } from "./view.ts";

/** Size of a truncated HMAC. */
export const AUTHENTICATOR_BYTES = 16;
export const SIGNATURE_BYTES = 64;

const MAGIC = 0x5152_5131; // "QRQ1"

export const REQUEST_KINDS = ["unordered", "ordered", "resolve", "administer"] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

/**
 * The `ackedBelow` value that marks a local read. The digest covers it, so the answer cannot pass for that of a
 * linearizable read. Earlier releases ignore it.
 */
export const LOCAL_READ = 1;
/**
 * The `ackedBelow` value of a linearizable read whose results may end with a date (protocol section 3, "Dated reads").
 * Earlier releases ignore it.
 */
export const DATED_READ = 2;

export interface RequestFields {
  readonly cluster: Digest;
  readonly client: Digest;
  readonly session: number;
  readonly sequence: number;
  /**
   * The client has finished all lower sequence numbers, so their replies may be dropped. At most `sequence`; 0,
   * `LOCAL_READ` or `DATED_READ` in an unordered request.
   */
  readonly ackedBelow: number;
  readonly kind: RequestKind;
  /** The deadline in agreed time, in milliseconds since 1970, or 0 for none. */
  readonly deadlineMs: number;
  /**
   * Opaque to all but the service. A `resolve` has exactly one (`encodeResolve`), as does an `administer` (a signed
   * statement).
   */
  readonly commands: readonly Uint8Array[];
}

/** A decoded request with its original bytes. `key` is the encoded client, session and sequence, for maps. */
export interface Request extends RequestFields {
  readonly bytes: Uint8Array;
  readonly digest: Digest;
  readonly key: string;
}

const writer = new Writer(4096);
/** Size of a request without commands. */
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

const recentCluster = new RecentDigest();
const recentClient = new RecentDigest();

/** Checks the format, the ranges and `ackedBelow <= sequence`. `known` saves computing the digest. @throws Malformed */
export function decodeRequest(crypto: VerifyingCrypto, bytes: Uint8Array, known: Digest | null = null): Request {
  if (bytes.length > REQUEST_BYTES_MAX) throw new Malformed("REQUEST_TOO_LARGE");
  const reader = new Reader(bytes);
  if (reader.u32() !== MAGIC) throw new Malformed("REQUEST_MAGIC");
  reader.skip(NAME_AT - CLUSTER_AT);
  const cluster = recentCluster.read(bytes, CLUSTER_AT);
  const client = recentClient.read(bytes, CLIENT_AT);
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
  const commands = readCommands(reader, count);
  const digest = known ?? crypto.sha256(bytes);
  const key = requestKey(bytes);
  return { cluster, client, session, sequence, ackedBelow, kind, deadlineMs, commands, bytes, digest, key };
}

function readCommands(reader: Reader, count: number): Uint8Array[] {
  // Each command has a length, so a false count cannot reserve much.
  const commands = new Array<Uint8Array>(Math.min(count, reader.left >>> 2));
  for (let index = 0; index < count; index++) commands[index] = reader.bytes(REQUEST_BYTES_MAX);
  reader.end();
  return commands;
}

/** The commands in bytes that `decodeRequest` has accepted. */
export function decodeCommands(bytes: Uint8Array): Uint8Array[] {
  const reader = new Reader(bytes);
  reader.skip(HEADER_BYTES - 4);
  return readCommands(reader, reader.u32());
}

/** Offsets in an encoded request. Session and sequence together are its *name*. */
const CLUSTER_AT = 4;
const CLIENT_AT = CLUSTER_AT + 32;
const NAME_AT = CLIENT_AT + 32;
const NAME_BYTES = 2 * 8;
const KIND_AT = NAME_AT + 3 * 8;

/** Reads `Request.key` without decoding. Needs at least `HEADER_BYTES` bytes. */
export function requestKey(bytes: Uint8Array): string {
  return latin1Slice(bytes, CLIENT_AT, NAME_AT + NAME_BYTES);
}

/** Fields read from a request that has not been validated yet. */
export interface Glance {
  readonly kind: RequestKind;
  /** A hash of the encoded session and sequence. */
  readonly nameHash: number;
  /** True for a session's only unfinished request: `ackedBelow` equals the sequence. */
  readonly lone: boolean;
}

/** Reads just enough to refuse a request cheaply. Null if the kind is not valid. */
export function glance(bytes: Uint8Array): Glance | null {
  const kind = REQUEST_KINDS[bytes[KIND_AT] ?? REQUEST_KINDS.length];
  if (kind === undefined) return null;
  let lone = true;
  for (let at = KIND_AT - 8; at < KIND_AT && lone; at++) lone = bytes[at] === bytes[at - 8];
  return { kind, nameHash: hashName(bytes), lone };
}

/** FNV-1a. */
export function hashName(bytes: Uint8Array, start = NAME_AT, end = NAME_AT + NAME_BYTES): number {
  let hash = 0x811c_9dc5 | 0;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x0100_0193);
  return hash;
}

export interface ResolveTarget {
  readonly session: number;
  readonly sequence: number;
}

export function encodeResolve(target: ResolveTarget): Uint8Array {
  return new Writer(16).u53(target.session).u53(target.sequence).finish();
}

/** The sequence number that a RESOLVE request names to end the sender's session. Refused below level 6. */
export const SESSION_END = 0;

/** @throws Malformed */
export function decodeResolve(bytes: Uint8Array): ResolveTarget {
  return readWhole(bytes, (reader) => ({ session: reader.u53(), sequence: reader.u53() }));
}

/**
 * One MAC for each member, or a signature. A signature comes with a MAC for the receiver, which is cheaper and checked
 * first.
 */
export type Authenticator =
  /** 16 latin1 characters for each member, in the order of `View.members`. A replica checks only its own. */
  | { readonly type: "vector"; readonly macs: string }
  | { readonly type: "signature"; readonly signature: Uint8Array; readonly mac: string };

export interface Envelope {
  readonly view: number;
  /**
   * The replica that sends a large result in full, while the others send its digest. `EVERYBODY` in a retransmission.
   */
  readonly replier: number;
  /**
   * The client's public keys (64 bytes). Null once a quorum has executed one of its requests, except in a
   * retransmission.
   */
  readonly keys: Uint8Array | null;
  readonly authenticator: Authenticator;
}

/** Special `Envelope.replier`: every replica sends the full result. */
export const EVERYBODY = 0xffff_ffff;

/**
 * Special `Envelope.replier`: only the leader received the request, and collects a quorum's replies
 * (reply-collector.ts).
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

export function asksCollector(envelope: Uint8Array): boolean {
  return envelope[4] === 0xff && envelope[5] === 0xff && envelope[6] === 0xff && envelope[7] === 0xfe;
}

/** Reads the envelope's flag, without verifying the signature. */
export function claimsSignature(envelope: Uint8Array): boolean {
  return ((envelope[FLAGS_AT] ?? 0) & FLAG_SIGNED) !== 0;
}

/** @throws Malformed */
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

/** The MAC at this position; truncated if the position is out of range. */
export function macAt(macs: string, position: number): string {
  return macs.slice(position * AUTHENTICATOR_BYTES, (position + 1) * AUTHENTICATOR_BYTES);
}

const statement = new TaggedWriter("quorate/request/1");

/**
 * The bytes that a client's MACs (purpose `client-to-replica`) or its signature cover. The next call overwrites the
 * result.
 */
export function requestStatement(cluster: Digest, view: number, digest: Digest): Uint8Array {
  return statement.begin(cluster).u32(view).rawLatin1(digest).view();
}
