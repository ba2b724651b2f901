/**
 * Serves the ranges that the store can page (`isPlainRange`), which may be hundreds of megabytes. Every page and count
 * is a separate read. A response with a limit also counts the rest of the range; the count is cached for the client's
 * next page at the same revision.
 */

import { GcTrigger } from "../../platform/gc-trigger.ts";
import { latin1 } from "../../protocol/base/bytes.ts";
import { evictOldest } from "../../protocol/base/eviction.ts";
import { decodeStoreResult } from "../../protocol/store/store-commands.ts";
import type { Call } from "./calls.ts";
import { encodeEntries, type WithEncodedEntries } from "./encoded-entries.ts";
import { type Bounds, boundsOf, only } from "./key-range.ts";
import type { RangeRequest, RangeResponse } from "./messages.ts";
import { AtRevision, pageCommand } from "./moment.ts";
import { readRevisionOf } from "./numbers.ts";
import { limitOf } from "./operations.ts";
import { as, type Store } from "./store.ts";
import { together } from "./together.ts";

/** Cache size: one count for each paginated list in progress. */
const COUNTS_MAX = 1_024;

interface Answer {
  readonly revision: number;
  readonly fields: Omit<RangeResponse, "header"> & WithEncodedEntries;
}

export class PlainRanges {
  readonly #store: Store;
  readonly #garbage = new GcTrigger();
  /** Quorum-confirmed counts by `nameOf`, oldest first. */
  readonly #counts = new Map<string, number>();

  constructor(store: Store) {
    this.#store = store;
  }

  /** @throws EtcdError, QuorateError */
  async read(request: RangeRequest, call: Pick<Call, "signal">): Promise<Answer> {
    const { serializable, keys_only: keysOnly } = request;
    const asked = readRevisionOf(request.revision);
    const bounds = boundsOf(request);
    const wanted = { bounds, limit: limitOf(request), reverse: false, keysOnly };
    const known = this.#counts.get(nameOf(bounds, asked));
    const page = pageCommand(wanted, asked);
    const counts = known === undefined && wanted.limit < Number.POSITIVE_INFINITY;
    const command = counts ? together(page, { type: "count", ...bounds, revision: asked }) : page;
    const result = await this.#store.read(command, { serializable });
    const results = result.type === "txn" ? result.results.map(decodeStoreResult) : [result];
    const first = as("pageAt", results[0]);
    const { revision } = first;
    // Access `call.signal` only if more pages follow, because the first access allocates it.
    const signal = first.next === null ? undefined : call.signal;
    const state = new AtRevision(this.#store, revision, { serializable, signal });
    const encodedEntries: Uint8Array[] = [];
    let length = 0;
    let last = first;
    for await (last of state.pages(wanted, first)) {
      const encoded = encodeEntries(last.entries);
      if (encoded.length > 0) encodedEntries.push(encoded);
      this.#garbage.read(encoded.length);
      length += last.entries.length;
    }
    const count = last.next === null ? length : (known ?? (await state.count(bounds, as("counted", results[1]))));
    const more = count > length;
    const lastKey = last.entries.at(-1)?.key;
    if (more && lastKey && !serializable)
      this.#keep(nameOf({ from: only(lastKey).to, to: bounds.to }, revision), count - length);
    return { revision, fields: { kvs: [], encodedEntries, more, count } };
  }

  #keep(name: string, count: number): void {
    this.#counts.set(name, count);
    evictOldest(this.#counts, COUNTS_MAX);
  }
}

function nameOf({ from, to }: Bounds, revision: number): string {
  return `${revision} ${from.length} ${latin1(from)}${to === null ? "" : ` ${latin1(to)}`}`;
}
