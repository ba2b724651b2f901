/**
 * Holds the large messages for one connection until the peer has acknowledged them (protocol section 2, "Flow
 * control").
 *
 * Invariants
 * 1. No message is queued while an equal one is queued or in flight.
 * 2. Each lane is first in, first out, and the lanes alternate piece by piece.
 * 3. Only the PROPOSE of a decided instance is ever dropped. The peer gets that batch from a log.
 */
import { keepable, latin1, sameBytes } from "../../../protocol/base/bytes.ts";
import type { BulkType } from "../../../protocol/ordering/progress.ts";
import { LANES, type Lane, type PieceHeader } from "./pieces.ts";
import { PIECE_BYTES_MIN, SendWindow } from "./send-window.ts";

/** Messages are keyed by this many bytes from each end, which cover their identifying fields. */
const KEY_BYTES = 128;
/** What a message takes besides its payload: its key, its entry and its buffer's objects. */
const ENTRY_BYTES = 640;
/** If a PROPOSE is queued for this long, the peer cannot keep up with the writes. */
const STALE_US = 10_000_000;
/** Undecided proposals: the running instance's, and an early one. */
const UNDECIDED_MAX = 2;

interface Queued {
  readonly key: string;
  readonly payload: Uint8Array;
  readonly type: BulkType;
  readonly queuedUs: number;
  sentBytes: number;
}

export interface Piece extends PieceHeader {
  readonly bytes: Uint8Array;
}

export class BulkQueue {
  readonly #window = new SendWindow();
  readonly #lanes: readonly [Queued[], Queued[]] = [[], []];
  readonly #byKey = new Map<string, Queued>();
  readonly #inFlight: { readonly bytes: number; readonly completes: Queued | null }[] = [];
  #nextLane: Lane = 0;
  /** Bytes of proposals (lane 0) that may still be sent; null if unlimited. */
  #quotaBytes: number | null = null;
  #proposals = 0;
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** The memory that the messages take, which for short ones is several times `bytes`. */
  get heldBytes(): number {
    return this.#bytes + this.#byKey.size * ENTRY_BYTES;
  }

  get windowBytes(): number {
    return this.#window.bytes;
  }

  /** When the pace allows the next piece; null if nothing waits for it. */
  dueUs(nowUs: number): number | null {
    const { dueUs } = this.#window;
    return dueUs > nowUs && (this.#head(0) || this.#head(1)) ? dueUs : null;
  }

  add(type: BulkType, payload: Uint8Array, nowUs: number): void {
    const key = latin1(payload.subarray(0, KEY_BYTES)) + latin1(payload.subarray(-KEY_BYTES));
    const known = this.#byKey.get(key);
    if (known && sameBytes(known.payload, payload)) return;
    // A short message shares a larger buffer, which a peer that acknowledges nothing would keep alive uncounted.
    const queued: Queued = { key, payload: keepable(payload), type, queuedUs: nowUs, sentBytes: 0 };
    this.#byKey.set(key, queued);
    this.#lanes[LANES[type]].push(queued);
    this.#bytes += payload.length;
    if (type === "PROPOSE") this.#proposals++;
  }

  throttle(bytes: number | null): void {
    this.#quotaBytes = bytes === null ? null : (this.#quotaBytes ?? 0) + bytes;
  }

  /** The next piece to send, or null if the queue is empty or the window is full. */
  next(nowUs: number): Piece | null {
    const room = this.#window.room(nowUs);
    if (room === 0) return null;
    this.#dropStale(nowUs);
    const lane = this.#head(this.#nextLane) ? this.#nextLane : other(this.#nextLane);
    const queued = this.#head(lane);
    if (!queued) return null;
    this.#nextLane = other(lane);
    const { payload, sentBytes } = queued;
    const quotaBytes = lane === 0 ? this.#quotaBytes : null;
    const most = sentBytes === 0 && this.#window.takesWhole(payload.length, nowUs) ? payload.length : room;
    const bytes = payload.subarray(sentBytes, sentBytes + (quotaBytes === null ? most : PIECE_BYTES_MIN));
    if (quotaBytes !== null) this.#quotaBytes = quotaBytes - bytes.length;
    queued.sentBytes += bytes.length;
    const isLast = queued.sentBytes === payload.length;
    if (isLast) this.#shift(lane);
    this.#inFlight.push({ bytes: bytes.length, completes: isLast ? queued : null });
    this.#window.sent(bytes.length, nowUs);
    return { type: queued.type, size: payload.length, bytes };
  }

  /** Returns false if fewer than `count` pieces are in flight. */
  acknowledged(count: number, nowUs: number): boolean {
    if (count > this.#inFlight.length) return false;
    for (const { bytes, completes } of this.#inFlight.splice(0, count)) {
      this.#window.acknowledged(nowUs);
      this.#bytes -= bytes;
      if (completes) this.#byKey.delete(completes.key);
    }
    return true;
  }

  #head(lane: Lane): Queued | undefined {
    return lane === 0 && (this.#quotaBytes ?? 1) <= 0 ? undefined : this.#lanes[lane][0];
  }

  #dropStale(nowUs: number): void {
    while (this.#proposals > UNDECIDED_MAX) {
      const [first] = this.#lanes[0];
      if (first?.type !== "PROPOSE" || first.sentBytes > 0 || nowUs - first.queuedUs < STALE_US) return;
      this.#shift(0);
      this.#bytes -= first.payload.length;
      this.#byKey.delete(first.key);
    }
  }

  #shift(lane: Lane): void {
    if (this.#lanes[lane].shift()?.type === "PROPOSE") this.#proposals--;
  }
}

function other(lane: Lane): Lane {
  return lane === 0 ? 1 : 0;
}
