/**
 * Limits the watched ranges at a replica (docs/internals/store.md, "Watches"). A client may not hold more ranges than remain free, so it
 * gets at most half of them.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { WATCH_RANGES_TOTAL_MAX } from "../../../protocol/base/limits.ts";
import type { StoreCommandOf } from "../../../protocol/store/store-commands.ts";

/** Every this many bytes of range keys count as one additional range, to limit memory. */
const KEY_BYTES_PER_RANGE = 1_024;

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
    return (this.#byClient.get(client) ?? 0) + size <= WATCH_RANGES_TOTAL_MAX - this.#used - size;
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
