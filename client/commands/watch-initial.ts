/**
 * Reads the existing keys for a watch with `initial` (docs/internals/store.md, "Watches"). Invariants:
 * 1. All pages show the revision after which the watch's changes begin, so no write is missed or delivered twice.
 * 2. Only one page is held; the next is read when the caller asks for it.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import { RANGE_ENTRIES_MAX } from "../../protocol/base/limits.ts";
import type { StoreCommandOf, StoreResultOf, WireChange } from "../../protocol/store/store-commands.ts";
import { requireResult } from "../base/results.ts";
import { type Commands, IMMUTABLE, type PagedReadOptions } from "./commands.ts";
import type { WireRange } from "./scope.ts";
import { readStamped } from "./stamps.ts";
import type { WatchOptions } from "./watch-types.ts";

interface Existing {
  readonly range: WireRange;
  readonly revision: number;
  readonly keysOnly: boolean;
  readonly stamps: boolean;
  readonly signal: AbortSignal;
}

/** @throws QuorateError INVALID_ARGUMENT if an option contradicts `initial` */
export function checkInitial({ fromRevision, puts = true }: WatchOptions): void {
  if (fromRevision !== undefined) throw new QuorateError("INVALID_ARGUMENT", "specify either initial or fromRevision");
  if (!puts) throw new QuorateError("INVALID_ARGUMENT", "initial returns the existing keys as puts, but puts is false");
}

/** Yields the last put of each key. Like the rest of a watch, it waits through outages. @throws the signal's reason */
export async function* readExisting(
  commands: Commands,
  { range, revision, keysOnly, stamps, signal }: Existing,
): AsyncGenerator<WireChange, void, undefined> {
  // The store was empty, and a read would take 0 for the newest revision.
  if (revision === 0) return;
  const readPage = (from: Uint8Array): Promise<StoreResultOf<"pageAt">> => {
    const page = { from, to: range.to, limit: RANGE_ENTRIES_MAX, reverse: false, keysOnly };
    const command: StoreCommandOf<"rangeAt"> = { type: "rangeAt", revision, ...page };
    const how: PagedReadOptions = { consistency: "linearizable", [IMMUTABLE]: from !== range.from };
    return readStamped(
      commands,
      { timeoutMs: Number.POSITIVE_INFINITY, stamps, signal, ...how },
      () => command,
      (result) => {
        if (result.type === "compacted") throw compactedMeanwhile(result.oldest);
        return requireResult("pageAt", result);
      },
    );
  };
  for (let from: Uint8Array | null = range.from; from !== null;) {
    const page: StoreResultOf<"pageAt"> = await readPage(from).finally(() => signal.throwIfAborted());
    for (const entry of page.entries) {
      yield { revision: entry.modRevision, ...entry };
      signal.throwIfAborted();
    }
    from = page.next;
  }
}

function compactedMeanwhile(oldest: number): QuorateError {
  const message = "the history was compacted while the watch read the existing keys; discard them, and start it again";
  return new QuorateError("COMPACTED", message, { oldest: BigInt(oldest) });
}
