/**
 * The hashes of a tree, which are those of ICS 23, and the constants of its proofs (docs/reference/receipts.md). Keys,
 * writers and digests are latin1 strings.
 */
import { type Digest, EMPTY, latin1Slice } from "../base/bytes.ts";
import { writeU32 } from "../base/layout.ts";
import { KEY_BYTES_MAX } from "../base/limits.ts";
import type { Crypto } from "../crypto/contract.ts";

export type Hasher = Pick<Crypto, "sha256">;

/** A leaf's data about the newest version of its key. */
export interface LeafRecord {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** When the version was written; 0 if that was not recorded. */
  readonly timeMs: number;
  /** The id of the client that wrote the version; null if that was not recorded. */
  readonly writer: string | null;
  readonly valueHash: Digest;
}

export const HASH_BYTES = 32;
export const RECORD_BYTES = 96;
export const ITEM = { hash: 1, neighbour: 2, entry: 3, join: 4 } as const;
export const PAGE_ENTRIES_MAX = 1000;
/** Maximum tree depth: each key byte takes eight bits plus a presence bit. */
export const DEPTH_MAX = 9 * KEY_BYTES_MAX;

const LEAF = 0;
const NODE = 1;
const NOBODY = "\0".repeat(32);

/** For the short strings of a leaf, a loop is faster than a native call. Returns the end offset. */
export function writeText(target: Uint8Array, at: number, text: string): number {
  for (let index = 0; index < text.length; index++) target[at + index] = text.charCodeAt(index);
  return at + text.length;
}

function writeU64(target: Uint8Array, at: number, value: number): void {
  writeU32(target, at, value / 2 ** 32);
  writeU32(target, at + 4, value);
}

/** Returns the end offset. */
export function writeRecord(target: Uint8Array, at: number, record: LeafRecord): number {
  writeU64(target, at, record.createRevision);
  writeU64(target, at + 8, record.modRevision);
  writeU64(target, at + 16, record.version);
  writeU64(target, at + 24, record.timeMs);
  writeText(target, at + 32, record.writer ?? NOBODY);
  return writeText(target, at + 64, record.valueHash);
}

/** Null if a number is above 2^53 - 1. */
export function readRecord(bytes: Uint8Array): LeafRecord | null {
  const u64 = (at: number): number => bytes.subarray(at, at + 8).reduce((sum, byte) => sum * 256 + byte, 0);
  if (![0, 8, 16, 24].every((at) => Number.isSafeInteger(u64(at)))) return null;
  const writer = latin1Slice(bytes, 32, 64);
  return {
    createRevision: u64(0),
    modRevision: u64(8),
    version: u64(16),
    timeMs: u64(24),
    writer: writer === NOBODY ? null : writer,
    valueHash: latin1Slice(bytes, 64, RECORD_BYTES),
  };
}

const scratch = new Uint8Array(4 + KEY_BYTES_MAX + RECORD_BYTES);
/** Cached subarrays of `scratch` by length, because creating one costs a tenth of a hash. */
const beginnings = new Map<number, Uint8Array>();

function hashScratch(hasher: Hasher, length: number): Digest {
  let part = beginnings.get(length);
  if (part === undefined) {
    part = scratch.subarray(0, length);
    beginnings.set(length, part);
  }
  return hasher.sha256(part);
}

/** The key has at most `KEY_BYTES_MAX` bytes, so the varint of its length has one or two. */
export function leafHash(hasher: Hasher, key: string, record: LeafRecord): Digest {
  let at = 0;
  scratch[at++] = LEAF;
  if (key.length >= 128) scratch[at++] = key.length | 128;
  scratch[at++] = key.length >= 128 ? key.length >> 7 : key.length;
  at = writeText(scratch, at, key);
  scratch[at++] = RECORD_BYTES;
  return hashScratch(hasher, writeRecord(scratch, at, record));
}

export function nodeHash(hasher: Hasher, left: Digest, right: Digest): Digest {
  scratch[0] = NODE;
  return hashScratch(hasher, writeText(scratch, writeText(scratch, 1, left), right));
}

/** Computes `nodeHash` from hashes that are stored as 8 words each, without making strings of them. */
export class NodeHasher {
  readonly #hasher: Hasher;
  /** The hash input: a tag in the last byte of word 0, then the two child hashes. */
  readonly #words = new Int32Array(17);
  readonly #bytes = new Uint8Array(this.#words.buffer, 3).fill(NODE, 0, 1);

  constructor(hasher: Hasher) {
    this.#hasher = hasher;
  }

  setChild(side: number, words: Int32Array, at: number): void {
    for (let index = 0; index < 8; index++) this.#words[1 + 8 * side + index] = words[at + index] ?? 0;
  }

  hash(): Digest {
    return this.#hasher.sha256(this.#bytes);
  }
}

export function emptyRoot(hasher: Hasher): Digest {
  return hasher.sha256(EMPTY);
}
