/**
 * Limits the watched ranges at a replica (docs/internals/store.md, "Watches"). A client with more ranges than one
 * connection can have must leave as many free as it holds, and at least `RESERVE`. So it takes more than 16 other
 * clients to refuse one that has fewer.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { WATCH_RANGES_MAX, WATCH_RANGES_TOTAL_MAX } from "../../../protocol/base/limits.ts";
import type { StoreCommandOf } from "../../../protocol/store/store-commands.ts";

/** Every this many bytes of range keys count as one additional range, to limit memory. */
const KEY_BYTES_PER_RANGE = 1_024;
const RESERVE = 16 * WATCH_RANGES_MAX;

/** A watch's size, counted in ranges. At least 1, because a watch without ranges also needs memory. */
export function sizeOf({ ranges }: Pick<StoreCommandOf<"watch">, "ranges">): number {
  let size = 0;
  for (const { from, to } of ranges) size += 1 + Math.floor((from.length + (to?.length ?? 0)) / KEY_BYTES_PER_RANGE);
  return Math.max(1, size);
}

export class WatchLimit {
  readonly #byClient = new Map<Digest, number>();
  #used = 0;

  allows(client: Digest, size: number): boolean {
    const own = (this.#byClient.get(client) ?? 0) + size;
    const free = WATCH_RANGES_TOTAL_MAX - this.#used - size;
    return free >= (own > WATCH_RANGES_MAX ? Math.max(own, RESERVE) : 0);
  }

  take(client: Digest, size: number): void {
    this.#used += size;
    const own = (this.#byClient.get(client) ?? 0) + size;
    if (own === 0) this.#byClient.delete(client);
    else this.#byClient.set(client, own);
  }

  release(client: Digest, size: number): void {
    this.take(client, -size);
  }
}
