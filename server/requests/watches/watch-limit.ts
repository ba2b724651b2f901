/**
 * Limits the watches at a replica (docs/internals/store.md, "Watches").
 *
 * Invariants
 * 1. A client with more ranges than one connection can have must leave as many free as it holds, and at least
 *    `RESERVE`. So it takes more than 16 other clients to refuse one that has fewer.
 * 2. Watches take only the heap's free room, and beyond that a fixed *allowance*. So they cannot end the replica, and
 *    a client that has filled the room does not lock out the others.
 * 3. They give room back when keys need it, down to their part of the reserve and the allowance. The client with the
 *    most loses first.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { WATCH_RANGES_MAX, WATCH_RANGES_TOTAL_MAX } from "../../../protocol/base/limits.ts";
import type { StoreCommandOf } from "../../../protocol/store/store-commands.ts";
import type { Filter } from "./filter.ts";

/** Every this many bytes of range keys count as one additional range. */
const KEY_BYTES_PER_RANGE = 1_024;
const RESERVE = 16 * WATCH_RANGES_MAX;
/** The objects of a watch, and those of each range apart from its keys. */
const WATCH_HEAP_BYTES = 1_280;
const RANGE_HEAP_BYTES = 256;
/** One client may use this part of the allowance. */
const ALLOWANCE_SHARE = 1 / 4;

export interface WatchSize {
  /** At least 1, because a watch without ranges also needs memory. */
  readonly ranges: number;
  readonly heapBytes: number;
}

/** What a watch has taken, and must give back. */
export interface Charge extends WatchSize {
  readonly client: Digest;
  readonly allowanceBytes: number;
}

export interface HeapRoom {
  /** Negative if the room is exceeded. */
  readonly freeBytes: number;
  /** The part of the room that keys cannot use. */
  readonly reservedBytes: number;
  readonly allowanceBytes: number;
}

export function countRanges(command: Pick<StoreCommandOf<"watch">, "ranges">): number {
  let ranges = 0;
  for (const { from, to } of command.ranges)
    ranges += 1 + Math.floor((from.length + (to?.length ?? 0)) / KEY_BYTES_PER_RANGE);
  return Math.max(1, ranges);
}

/** Counts the joined ranges. The heap deducts these bytes from its measure, so too many would hide keys from it. */
export function heapBytesOf({ ranges }: Pick<Filter, "ranges">): number {
  let bytes = WATCH_HEAP_BYTES;
  for (const { from, to } of ranges) bytes += RANGE_HEAP_BYTES + from.length + (to?.length ?? 0);
  return bytes;
}

class Tally {
  total = 0;
  readonly #byClient = new Map<Digest, number>();

  get largest(): Digest | null {
    let largest: Digest | null = null;
    for (const [client, amount] of this.#byClient) if (largest === null || amount > this.of(largest)) largest = client;
    return largest;
  }

  of(client: Digest): number {
    return this.#byClient.get(client) ?? 0;
  }

  add(client: Digest, amount: number): void {
    this.total += amount;
    const own = this.of(client) + amount;
    if (own === 0) this.#byClient.delete(client);
    else this.#byClient.set(client, own);
  }
}

export class WatchLimit {
  readonly #ranges = new Tally();
  readonly #allowance = new Tally();
  readonly #heapBytes = new Tally();

  get heapBytes(): number {
    return this.#heapBytes.total;
  }

  /** The client that must give up watches now (invariant 3), or null. */
  overdrawn(room?: HeapRoom): Digest | null {
    const owes =
      room !== undefined && room.freeBytes < 0 && this.heapBytes - this.#allowance.total > room.reservedBytes;
    return owes ? this.#heapBytes.largest : null;
  }

  /** Null if the watch does not fit. Without `room`, the heap has no limit. */
  take(client: Digest, { ranges, heapBytes }: WatchSize, room?: HeapRoom): Charge | null {
    const own = this.#ranges.of(client) + ranges;
    const free = WATCH_RANGES_TOTAL_MAX - this.#ranges.total - ranges;
    if (free < (own > WATCH_RANGES_MAX ? Math.max(own, RESERVE) : 0)) return null;
    const isShort = room !== undefined && heapBytes > room.freeBytes;
    if (isShort && !this.#fitsAllowance(client, heapBytes, room)) return null;
    const charge = { client, ranges, heapBytes, allowanceBytes: isShort ? heapBytes : 0 };
    this.#count(charge, 1);
    return charge;
  }

  release(charge: Charge): void {
    this.#count(charge, -1);
  }

  #fitsAllowance(client: Digest, bytes: number, { allowanceBytes }: HeapRoom): boolean {
    const own = this.#allowance.of(client) + bytes;
    return own <= ALLOWANCE_SHARE * allowanceBytes && this.#allowance.total + bytes <= allowanceBytes;
  }

  #count({ client, ranges, heapBytes, allowanceBytes }: Charge, sign: 1 | -1): void {
    this.#ranges.add(client, sign * ranges);
    this.#allowance.add(client, sign * allowanceBytes);
    this.#heapBytes.add(client, sign * heapBytes);
  }
}
