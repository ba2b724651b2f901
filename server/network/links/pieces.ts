/**
 * The records with which a link carries large messages in pieces (protocol section 2, "Flow control"). They travel like
 * messages, and begin with a byte that no message starts with.
 * - `0xff | message number | size u32`: the next record is a piece of such a message of this size.
 * - `0xff | 0 | count u32`: this many more pieces have arrived.
 */
import { allocate } from "../../../protocol/base/bytes.ts";
import { readU32, Writer } from "../../../protocol/base/layout.ts";
import { MESSAGE_NUMBERS } from "../../../protocol/ordering/messages.ts";
import { type BulkType, PACED_BATCH_BYTES_MIN, type Progress } from "../../../protocol/ordering/progress.ts";
import { MESSAGE_BYTES_MAX } from "./frames.ts";

/** Proposed batches have their own lane, so that a state transfer does not delay them. */
export type Lane = 0 | 1;

export const LANES: Readonly<Record<BulkType, Lane>> = {
  PROPOSE: 0,
  SYNC: 0,
  BATCH: 0,
  FORWARD: 1,
  HISTORY: 1,
  MANIFEST: 1,
  CHUNK: 1,
};
const TYPES = new Map((Object.keys(LANES) as BulkType[]).map((type) => [MESSAGE_NUMBERS[type], type]));
/**
 * Minimum size for flow control, by lane; smaller messages are sent immediately. Lane 1's is lower because its messages
 * can come by the hundred. FORWARDs come by the thousand, and have no minimum.
 */
const BULK_BYTES_MIN = [PACED_BATCH_BYTES_MIN, 1024] as const;

const MARK = 0xff;
const ACKNOWLEDGEMENT = 0;
const RECORD_BYTES = 6;

export interface PieceHeader {
  readonly type: BulkType;
  readonly size: number;
}

export type LinkRecord = PieceHeader | { readonly type: "acknowledgement"; readonly count: number };

/** Null for a message that is sent at once. A message is a short CBOR array that begins with its number. */
export function bulkTypeOf(payload: Uint8Array): BulkType | null {
  const type = TYPES.get(payload[1] ?? 0);
  const isBulk = type && (type === "FORWARD" || payload.length >= BULK_BYTES_MIN[LANES[type]]);
  return isBulk && payload.length <= MESSAGE_BYTES_MAX ? type : null;
}

export function isRecord(payload: Uint8Array): boolean {
  return payload[0] === MARK;
}

export function encodeRecord(record: LinkRecord): Uint8Array {
  const [kind, value] =
    "size" in record ? [MESSAGE_NUMBERS[record.type], record.size] : [ACKNOWLEDGEMENT, record.count];
  return new Writer(RECORD_BYTES).u8(MARK).u8(kind).u32(value).finish();
}

export function decodeRecord(payload: Uint8Array): LinkRecord | null {
  if (payload.length !== RECORD_BYTES) return null;
  const [, kind = 0] = payload;
  const value = readU32(payload, 2);
  if (kind === ACKNOWLEDGEMENT) return { type: "acknowledgement", count: value };
  const type = TYPES.get(kind);
  return type && value <= MESSAGE_BYTES_MAX ? { type, size: value } : null;
}

/** Joins the pieces of one lane. */
export class Assembly {
  #partial: { readonly message: Uint8Array; filled: number } | null = null;

  /** Returns the message once it is complete, or null if the piece does not fit. */
  add({ type, size }: PieceHeader, piece: Uint8Array): Uint8Array | Progress | null {
    if (this.#partial === null) {
      if (piece.length === size) return piece;
      this.#partial = { message: allocate(size), filled: 0 };
    }
    const partial = this.#partial;
    if (size !== partial.message.length || piece.length === 0 || partial.filled + piece.length > size) return null;
    partial.message.set(piece, partial.filled);
    partial.filled += piece.length;
    if (partial.filled < size) return { type, bytes: piece.length };
    this.#partial = null;
    return partial.message;
  }
}
