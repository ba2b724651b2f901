/** Verifies a receipt without a connection, and reports what it proves. */

import { bytesOf, type Digest, hex, latin1, textOf } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import type { VerifyingCrypto } from "../../protocol/crypto/contract.ts";
import { encodeChain } from "../../protocol/membership/view-chain.ts";
import { inRanges, type NoteEntry } from "../../protocol/proofs/note.ts";
import { parseReceipt, type ReceiptParts } from "../../protocol/proofs/receipt.ts";
import { refusal } from "../../protocol/proofs/refusal.ts";
import { withSavedText } from "../../protocol/proofs/saved-text.ts";
import { statementOf } from "../../protocol/proofs/statement.ts";
import { type CheckedNote, checkNote, type Trust, withQuorum } from "../../protocol/proofs/verify.ts";
import { wireRangeOf } from "../../protocol/store/key-ranges.ts";
import { keyOf, textOfKey } from "../base/arguments.ts";
import { KEY } from "../base/kinds.ts";
import type { VerifyReceiptOptions } from "./trust.ts";

/** What a put and a deletion in a receipt have in common. */
export interface ReceiptChange {
  /** The key as text. Bytes that are not UTF-8 become U+FFFD. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  /** The revision of the change. */
  readonly modRevision: bigint;
  /**
   * The id of the client that made the change, as the replicas attest it. Null without a stamp, or if a lease ended.
   */
  readonly writer: string | null;
  /** The agreed time of the change, in milliseconds since 1970. Null without a stamp. */
  readonly timeMs: number | null;
}

/** A version of a key in a receipt. */
export interface ReceiptPut extends ReceiptChange {
  readonly type: "put";
  readonly createRevision: bigint;
  readonly version: bigint;
  /** The value as text. Null if it is not UTF-8, or if the receipt omits it. */
  readonly value: string | null;
  /** The value, or null if the receipt omits it. Anyone can remove a value from a receipt, but not its hash. */
  readonly valueBytes: Uint8Array | null;
  /** SHA-256 of the value, in hexadecimal digits. */
  readonly valueHash: string;
}

/** The deletion of a key in a receipt of changes. */
export interface ReceiptDelete extends ReceiptChange {
  readonly type: "delete";
}

/** An entry of a receipt. */
export type ReceiptEntry = ReceiptPut | ReceiptDelete;

/** The keys from `from` up to, but not including, `to`. If `to` is null, the range has no end. */
export interface ReceiptRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array | null;
}

/** What a receipt proves. Compare `ranges` and `timeMs` with what you asked for: the holder of a receipt chose them. */
export interface VerifiedReceipt {
  /**
   * "keys": all keys of the ranges. "changes": all changes in them above `after`. "tree": a mirror's answer, read like
   * "keys".
   */
  readonly kind: "keys" | "changes" | "tree";
  /** The genesis digest of the cluster, in hexadecimal digits. */
  readonly cluster: string;
  /** The store revision at `timeMs`. */
  readonly revision: bigint;
  /**
   * The cluster's time, in milliseconds since 1970. `revision` includes every change made before this time, and none
   * made after it.
   */
  readonly timeMs: number;
  /** Null unless the kind is "changes". */
  readonly after: bigint | null;
  /** The key ranges that the receipt covers. */
  readonly ranges: readonly ReceiptRange[];
  /** Keys are sorted in ascending order; changes by revision, then by key. */
  readonly entries: readonly ReceiptEntry[];
  /** The view whose members signed. */
  readonly view: number;
  /** The ids of the replicas that signed: at least a quorum. */
  readonly signers: readonly number[];
  /** The newest view that `views` or the receipt shows. */
  readonly newestView: number;
  /**
   * True if more than f signers still have the same keys in the newest view. It is false only with the option
   * `formerView`.
   */
  readonly current: boolean;
  /** All views up to `newestView`, for the option `views` of later calls. */
  readonly views: Uint8Array;
  /**
   * The key at the revision, or null if it was absent. In a receipt of changes: its last change, or null if it had
   * none.
   * @throws QuorateError INVALID_ARGUMENT for a key outside `ranges`, which the receipt does not cover
   */
  get(key: string | Uint8Array): ReceiptEntry | null;
}

/** @throws QuorateError RECEIPT_INVALID */
export function verifiedReceipt(
  trust: Trust,
  saved: string | Uint8Array,
  { formerView = false }: Pick<VerifyReceiptOptions, "formerView"> = {},
): VerifiedReceipt {
  return withSavedText(saved, (text) => {
    const parts = parseReceipt(text);
    const receipt = receiptOf(trust.crypto, checkNote(trust, parts), parts);
    if (receipt.current || formerView === true) return receipt;
    const why =
      "the receipt relies on keys that the cluster has retired, so anyone who kept those keys could have forged it";
    throw refusal("NOT_CURRENT", `${why}; to accept it, pass formerView: true`);
  });
}

/**
 * @throws QuorateError RECEIPT_INVALID unless a quorum has signed the note, and the values or the proof belong to it
 */
export function receiptOf(crypto: VerifyingCrypto, checked: CheckedNote, parts: ReceiptParts): VerifiedReceipt {
  const { note, signers, chain, current } = withQuorum(crypto, checked);
  const { ranges, entries: noted, values } = statementOf(crypto, note, parts);
  // Decode each value once; several entries may share it.
  const decoded = new Map([...values].map(([hash, bytes]) => [hash, { bytes, text: textOf(bytes) }]));
  const entries = noted.map((entry) => receiptEntry(entry, decoded));
  return asResult<VerifiedReceipt>({
    kind: note.kind,
    cluster: hex(note.genesis),
    revision: BigInt(note.revision),
    timeMs: note.timeMs,
    after: note.kind === "changes" ? BigInt(note.after) : null,
    ranges: ranges.map(wireRangeOf),
    entries,
    view: note.view,
    signers: signers.map(({ id }) => id),
    newestView: chain.newest.id,
    current,
    views: encodeChain(chain),
    get(key) {
      const wanted = latin1(keyOf(KEY(key, "key", "receipt.get") as typeof key));
      if (!inRanges(ranges, wanted)) {
        throw new QuorateError("INVALID_ARGUMENT", "the receipt says nothing about this key: it is outside its ranges");
      }
      return entries[noted.findLastIndex((entry) => entry.key === wanted)] ?? null;
    },
  });
}

interface DecodedValue {
  readonly bytes: Uint8Array;
  readonly text: string | null;
}

function receiptEntry(entry: NoteEntry, values: ReadonlyMap<Digest, DecodedValue>): ReceiptEntry {
  const keyBytes = bytesOf(entry.key);
  const change = {
    key: textOfKey(keyBytes),
    keyBytes,
    modRevision: BigInt(entry.modRevision),
    writer: entry.writer === null ? null : hex(entry.writer),
    timeMs: entry.timeMs === 0 ? null : entry.timeMs,
  };
  if (entry.type === "delete") return asResult({ type: "delete", ...change });
  const value = values.get(entry.valueHash);
  return asResult({
    type: "put",
    ...change,
    createRevision: BigInt(entry.createRevision),
    version: BigInt(entry.version),
    value: value?.text ?? null,
    valueBytes: value?.bytes ?? null,
    valueHash: hex(entry.valueHash),
  });
}
