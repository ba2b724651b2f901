/**
 * The stamp that the store's next changes get, and the entry `msince` (protocol section 12, "Stamps").
 *
 *   msince -> u53 revision, u53 time
 *
 * Invariant: after each batch from level 6 on, the newest revision has a stamped change in the log, or `msince` names
 * it.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import { STAMP_BYTES, STORE_WRITER } from "../../../protocol/store/stamp.ts";
import { SINCE_ENTRY } from "../state.ts";
import type { CountedEntries } from "./counted-entries.ts";
import { writeStamp } from "./entries.ts";

export interface RevisionTime {
  readonly revision: number;
  readonly timeMs: number;
}

export class Stamps {
  readonly #entries: CountedEntries;
  readonly #encoded = new Writer(STAMP_BYTES);
  #bytes: Uint8Array | null = null;
  #timeMs = 0;
  #writer = STORE_WRITER;
  #since: RevisionTime | null = null;

  constructor(entries: CountedEntries) {
    this.#entries = entries;
  }

  use(timeMs: number, writer: Digest): void {
    if (timeMs === this.#timeMs && writer === this.#writer) return;
    this.#timeMs = timeMs;
    this.#writer = writer;
    this.#bytes = null;
  }

  get timeMs(): number {
    return this.#timeMs;
  }

  get writer(): Digest {
    return this.#writer;
  }

  /** Encoded once for all changes of a request. Valid until the next `use`. */
  get bytes(): Uint8Array {
    this.#bytes ??= writeStamp(this.#encoded.reset(), this.#timeMs, this.#writer).view();
    return this.#bytes;
  }

  /** Null before the first batch at level 6. */
  get since(): RevisionTime | null {
    return this.#since;
  }

  /** Records the time of a revision that has no stamped change in the log. */
  date(since: RevisionTime): void {
    const value = new Writer(16).u53(since.revision).u53(since.timeMs).view();
    if (this.#since === null) this.#entries.add(SINCE_ENTRY, value);
    else this.#entries.replace(SINCE_ENTRY, value);
    this.#since = since;
  }

  /** @throws Malformed */
  load(value: Uint8Array): void {
    const reader = new Reader(value);
    this.#since = { revision: reader.u53(), timeMs: reader.u53() };
    reader.end();
  }
}
