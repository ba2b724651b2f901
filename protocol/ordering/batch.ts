/**
 * Batches, their digests and the history digest (protocol section 1). A batch has the requests exactly as they were
 * received. Its first four bytes determine how its digest is computed.
 *
 * Invariants:
 * 1. The digest of a batch depends only on its bytes, not on the level or on anything else that a replica knows.
 * 2. No other bytes have the digest of a well-formed batch, not even bytes that are not a batch.
 * 3. A batch with a RECONFIGURE begins with "QBT1", so that clients of every release read it in a view link. Only one
 *    with an attached READY may begin with "QBT5".
 */

import type { Digest } from "../base/bytes.ts";
import { decoded, isRejection, Malformed } from "../base/errors.ts";
import { Reader, readU32, Writer } from "../base/layout.ts";
import { BATCH_BYTES_MAX, BATCH_REQUESTS_MAX, BATCH_STATEMENTS_MAX, REQUEST_BYTES_MAX } from "../base/limits.ts";
import type { VerifyingCrypto } from "../crypto/contract.ts";
import { attachesReady, reconfigures, upgradeIn } from "./administration.ts";
import { packIfCrowded } from "./packed-request.ts";
import { decodeRequest, type Request } from "./request.ts";
import { TaggedWriter } from "./view.ts";

const MAGIC = 0x5142_5431; // "QBT1"
/** "QBT2": a batch with an UPGRADE. The format is frozen, so that an older release can report which level it lacks. */
const UPGRADE_MAGIC = 0x5142_5432;
/** "QBT3", from level 5 on: the digest is that of the outline (`batchDigestOf`). */
const OUTLINED_MAGIC = 0x5142_5433;
/** "QBT4", from level 6 on: like "QBT3", with the elapsed time (u32) after the timestamp. */
const TIMED_MAGIC = 0x5142_5434;
/**
 * "QBT5", from level 6 on: a RECONFIGURE with an attached READY. This prefix proves the level to a verifier that sees
 * only the view link.
 */
const ATTACHED_MAGIC = 0x5142_5435;
/** "QBT!": the prefix with which malformed "QBT3" and "QBT4" bytes are hashed. No batch may begin with it. */
const BROKEN_MAGIC = 0x5142_5421;
/** Requests of at least this size are replaced by their digest in the outline. Smaller ones are cheap to rehash. */
const OUTLINED_BYTES_MIN = 512;
/** For a batch without an elapsed time, the difference of timestamps is used, up to this limit. */
export const UNSTATED_MS_MAX = 1_000;
/** Size of a batch without requests or an elapsed time. */
export const BATCH_HEADER_BYTES = 24;
const TIMESTAMP_AT = 12;
export const BATCH_REQUEST_HEADER_BYTES = 4;

export interface Batch {
  readonly instance: number;
  /**
   * Milliseconds since 1970, never less than the previous batch's timestamp. Once the batch is decided, this is the
   * agreed time.
   */
  readonly timestampMs: number;
  readonly requests: readonly Request[];
  /** The new level, if the batch has an UPGRADE. */
  readonly upgrade?: number | undefined;
  /** The batch begins with "QBT3" or "QBT4". */
  readonly outlined?: boolean | undefined;
  /** The cluster's running time since the previous batch. Only in "QBT4". */
  readonly elapsedMs?: number | undefined;
  /** The batch begins with "QBT5". */
  readonly attaches?: boolean | undefined;
}

/** The batch's elapsed time, or else the capped difference from `lastMs`, the previous batch's timestamp. */
export function elapsedMsOf(batch: Pick<Batch, "timestampMs" | "elapsedMs">, lastMs: number): number {
  return batch.elapsedMs ?? Math.min(batch.timestampMs - lastMs, UNSTATED_MS_MAX);
}

const writer = new Writer(64 * 1024);

export function encodeBatch(batch: {
  instance: number;
  timestampMs: number;
  requests: readonly Uint8Array[];
  /** The only request is an UPGRADE. */
  upgrades?: boolean;
  /** The only request is a RECONFIGURE with an attached READY. */
  attaches?: boolean | undefined;
  /** Writes "QBT3", unless the batch `upgrades` or `attaches`. */
  outlined?: boolean | undefined;
  /** If set, "QBT3" becomes "QBT4". Other formats ignore this field. */
  elapsedMs?: number | undefined;
}): Uint8Array {
  const outlinedMagic = batch.elapsedMs === undefined ? OUTLINED_MAGIC : TIMED_MAGIC;
  const plainMagic = batch.outlined ? outlinedMagic : MAGIC;
  const magic = batch.upgrades ? UPGRADE_MAGIC : batch.attaches ? ATTACHED_MAGIC : plainMagic;
  let bytes = BATCH_HEADER_BYTES + (magic === TIMED_MAGIC ? 4 : 0);
  for (const request of batch.requests) bytes += BATCH_REQUEST_HEADER_BYTES + request.length;
  writer.reset(bytes).u32(magic).u53(batch.instance).u53(batch.timestampMs);
  if (magic === TIMED_MAGIC) writer.u32(batch.elapsedMs ?? 0);
  writer.u32(batch.requests.length);
  for (const request of batch.requests) writer.bytes(request);
  return writer.finish();
}

export function holdsUpgrade(bytes: Uint8Array): boolean {
  return magicOf(bytes) === UPGRADE_MAGIC;
}

/** Whether the batch may end its view. False for malformed bytes. */
export function holdsReconfiguration(crypto: VerifyingCrypto, bytes: Uint8Array): boolean {
  const batch = isOutlined(bytes) ? null : decoded(() => decodeBatch(crypto, bytes));
  return batch !== null && !isRejection(batch) && batch.requests.some(reconfigures);
}

/** True for "QBT3" and "QBT4" batches, in which large requests are hashed only once. */
export function isOutlined(bytes: Uint8Array): boolean {
  const magic = magicOf(bytes);
  return magic === OUTLINED_MAGIC || magic === TIMED_MAGIC;
}

/** Reads the timestamp from the header; 0 if the header is incomplete. */
export function timestampIn(bytes: Uint8Array): number {
  return bytes.length < BATCH_HEADER_BYTES
    ? 0
    : readU32(bytes, TIMESTAMP_AT) * 2 ** 32 + readU32(bytes, TIMESTAMP_AT + 4);
}

function magicOf(bytes: Uint8Array): number | null {
  return bytes.length >= 4 ? readU32(bytes, 0) : null;
}

/**
 * A RECONFIGURE must stand alone, so that the next view begins with the next instance and view links stay small. "QBT2"
 * must have one UPGRADE and nothing else; in any other batch an UPGRADE has no effect. `parse` lets the caller reuse
 * decoded requests.
 * @throws Malformed
 */
export function decodeBatch(
  crypto: VerifyingCrypto,
  bytes: Uint8Array,
  parse: (request: Uint8Array, index: number) => Request = (request) => decodeRequest(crypto, request),
): Batch {
  if (bytes.length > BATCH_BYTES_MAX) throw new Malformed("BATCH_TOO_LARGE");
  const reader = new Reader(bytes);
  const magic = reader.u32();
  const outlined = isOutlined(bytes);
  const known = outlined || magic === MAGIC || magic === UPGRADE_MAGIC || magic === ATTACHED_MAGIC;
  if (!known) throw new Malformed("BATCH_MAGIC");
  const instance = reader.u53();
  const timestampMs = reader.u53();
  const elapsedMs = magic === TIMED_MAGIC ? reader.u32() : undefined;
  const count = reader.u32();
  if (count > BATCH_REQUESTS_MAX) throw new Malformed("BATCH_REQUESTS");
  const requests: Request[] = [];
  const keys = new Set<string>();
  let statements = 0;
  let commands = 0;
  for (let index = 0; index < count; index++) {
    const request = parse(reader.bytes(REQUEST_BYTES_MAX), index);
    if (request.kind === "unordered") throw new Malformed("BATCH_UNORDERED");
    if (request.kind === "administer" && ++statements > BATCH_STATEMENTS_MAX) throw new Malformed("BATCH_STATEMENTS");
    if (keys.add(request.key).size === index) throw new Malformed("BATCH_DUPLICATE");
    if (count > 1 && reconfigures(request)) throw new Malformed("BATCH_RECONFIGURE");
    if (outlined && reconfigures(request)) throw new Malformed("BATCH_RECONFIGURE");
    commands += request.commands.length;
    packIfCrowded(request, commands);
    requests.push(request);
  }
  reader.end();
  if (magic === MAGIC) return { instance, timestampMs, requests };
  if (magic === OUTLINED_MAGIC) return { instance, timestampMs, requests, outlined };
  if (magic === TIMED_MAGIC) return { instance, timestampMs, requests, outlined, elapsedMs };
  const request = requests[0];
  if (magic === ATTACHED_MAGIC) {
    if (!request || !attachesReady(request)) throw new Malformed("BATCH_RECONFIGURE");
    return { instance, timestampMs, requests, attaches: true };
  }
  const upgrade = request && requests.length === 1 ? upgradeIn(request) : null;
  if (upgrade === null) throw new Malformed("BATCH_UPGRADE");
  return { instance, timestampMs, requests, upgrade: upgrade.level };
}

const outline = new Writer(64 * 1024);

/**
 * The SHA-256 of the bytes, or for "QBT3" and "QBT4" of their *outline*: the same bytes with each large request
 * replaced by its digest (length prefixes are kept). `digestOf` supplies precomputed digests.
 */
export function batchDigestOf(
  crypto: VerifyingCrypto,
  bytes: Uint8Array,
  digestOf: (request: Uint8Array, index: number) => Digest = (request) => crypto.sha256(request),
): Digest {
  if (!isOutlined(bytes)) return crypto.sha256(bytes);
  const large = decoded(() => largeRequests(bytes));
  // Hash malformed bytes with a separate prefix, so that they cannot collide with a valid batch's outline.
  if (isRejection(large))
    return crypto.sha256(outline.reset().u32(BROKEN_MAGIC).rawLatin1(crypto.sha256(bytes)).view());
  if (large.length === 0) return crypto.sha256(bytes);
  outline.reset();
  let copied = 0;
  for (const { index, from, to } of large) {
    outline.raw(bytes.subarray(copied, from)).rawLatin1(digestOf(bytes.subarray(from, to), index));
    copied = to;
  }
  return crypto.sha256(outline.raw(bytes.subarray(copied)).view());
}

/** @throws Malformed if the count and the lengths do not fit the bytes */
function largeRequests(bytes: Uint8Array): { index: number; from: number; to: number }[] {
  const reader = new Reader(bytes);
  reader.skip(magicOf(bytes) === TIMED_MAGIC ? BATCH_HEADER_BYTES : BATCH_HEADER_BYTES - 4);
  const count = reader.u32();
  if (count > BATCH_REQUESTS_MAX) throw new Malformed("BATCH_REQUESTS");
  const large = [];
  for (let index = 0; index < count; index++) {
    const length = reader.u32();
    reader.skip(length);
    if (length >= OUTLINED_BYTES_MIN) large.push({ index, from: reader.at - length, to: reader.at });
  }
  reader.end();
  return large;
}

export interface BatchDigests {
  readonly batch: Digest;
  /** Digests of the large requests, by index in the batch. */
  readonly requests: ReadonlyMap<number, Digest>;
}

/** Also keeps the digests of the large requests, for decoding the batch later. */
export function hashBatch(crypto: VerifyingCrypto, bytes: Uint8Array): BatchDigests {
  const requests = new Map<number, Digest>();
  const batch = batchDigestOf(crypto, bytes, (request, index) => {
    const digest = crypto.sha256(request);
    requests.set(index, digest);
    return digest;
  });
  return { batch, requests };
}

const historyWriter = new TaggedWriter("quorate/history/1");

/** h(i) = SHA-256(tag, cluster, i, h(i-1), digest of the batch). */
export function historyDigest(
  crypto: VerifyingCrypto,
  link: { cluster: Digest; instance: number; previous: Digest; batchDigest: Digest },
): Digest {
  const hashed = historyWriter.begin(link.cluster).u53(link.instance);
  return crypto.sha256(hashed.rawLatin1(link.previous).rawLatin1(link.batchDigest).view());
}
