/**
 * Reads a note's content from the store (protocol section 12, "Signing notes"). The result depends only on the history,
 * as long as that is kept, and the work is bounded.
 */
import { countBefore } from "../../protocol/base/binary-search.ts";
import { ENTRY_COST, KEY_COST, READ_BYTES_PER_COST } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { NOTE_BYTES_MAX, NOTE_ENTRIES_MAX, type NotedPut, type NoteEntry } from "../../protocol/proofs/note.ts";
import { type Decline, NOTE_SCANNED_MAX, NOTE_VALUE_BYTES_MAX } from "../../protocol/proofs/sign.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";
import type { StoredChange, StoreHistory, Version } from "../service/store/contract.ts";

/** The entries of a note, and the value of each put among them. */
export interface Listed<E extends NoteEntry> {
  readonly entries: E[];
  readonly values: Uint8Array[];
}

/** Collects the content of one note. All revisions must be from `history.compacted` to `history.revision`. */
export class Facts {
  readonly #history: StoreHistory;
  readonly #crypto: Pick<Crypto, "sha256">;
  #scanned = 0;
  #entries = 0;
  #keyBytes = 0;
  #valueBytes = 0;
  /** The size of the entries that were read only for their time. */
  #openedBytes = 0;
  /** Long keys are slow to compare: each 256 bytes count like four more examined keys. */
  #keySteps = 0;

  constructor(history: StoreHistory, crypto: Pick<Crypto, "sha256">) {
    this.#history = history;
    this.#crypto = crypto;
  }

  /** The cost of the work so far, in `REQUEST_COST` units. A value is read, and then hashed. */
  get cost(): number {
    const bytes = 2 * this.#valueBytes + this.#openedBytes;
    return (this.#scanned + 4 * this.#keySteps) * KEY_COST + this.#entries * ENTRY_COST + bytes / READ_BYTES_PER_COST;
  }

  /**
   * Returns the timestamp for a note about `revision`: `askedMs` if the revision was current at that time, or, if
   * `askedMs` is null, the earliest known time at which it was current. For the newest revision, the caller must check
   * that agreed time has reached the result.
   */
  timeOf(revision: number, askedMs: number | null): number | Decline {
    const untilMs = this.#replacedMs(revision);
    if (untilMs === null) return "BEFORE_STAMPS";
    // If compaction removed the revision's timestamp, use that of the next change, when the revision was still current.
    const sinceMs = this.#madeMs(revision) ?? (Number.isFinite(untilMs) ? untilMs : null);
    if (sinceMs === null) return "BEFORE_STAMPS";
    const timeMs = askedMs ?? sinceMs;
    if (timeMs < sinceMs) return revision === this.#history.compacted ? "COMPACTED" : "WRONG_TIME";
    return timeMs > untilMs ? "WRONG_TIME" : timeMs;
  }

  #madeMs(revision: number): number | null {
    return this.#history.timeOf?.(revision) ?? null;
  }

  /**
   * When the revision was superseded, from the next change's stamp. `timeOf` is not used: for the last revision before
   * level 6 it is too late.
   */
  #replacedMs(revision: number): number | null {
    if (revision === this.#history.revision) return Number.POSITIVE_INFINITY;
    const [next] = this.#history.changes(revision);
    // Count the value twice, as an estimate for the second entry that is read to find the revision's own time.
    this.#openedBytes += 2 * (next?.version?.value().length ?? 0);
    return next?.stamp?.()?.timeMs ?? null;
  }

  keys(ranges: readonly KeyRange[], revision: number): Listed<NotedPut> | "NOTE_TOO_LARGE" {
    const listed: Listed<NotedPut> = { entries: [], values: [] };
    for (const range of ranges) {
      for (const [key, version] of this.#history.scanAll({ reverse: false, ...range }, revision)) {
        this.#scanned++;
        if (version) listed.entries.push(this.#put(key, version, listed.values));
        if (this.#isTooLarge) return "NOTE_TOO_LARGE";
      }
    }
    return listed;
  }

  /** If one transaction puts and then deletes a key, only the deletion is listed. */
  changes(
    ranges: readonly KeyRange[],
    { after, revision }: { readonly after: number; readonly revision: number },
  ): Listed<NoteEntry> | "NOTE_TOO_LARGE" {
    const last = new Map<string, StoredChange>();
    for (const change of this.#history.changes(after)) {
      if (change.revision > revision) break;
      this.#scanned++;
      this.#keySteps += change.key.length >>> 8;
      // The ranges are ascending and disjoint. Trying each would take seconds for long keys.
      const range = ranges[countBefore(ranges, ({ from }) => from <= change.key) - 1];
      if (range && (range.to === null || change.key < range.to)) last.set(`${change.revision} ${change.key}`, change);
      if (last.size > NOTE_ENTRIES_MAX || this.#isTooLarge) return "NOTE_TOO_LARGE";
    }
    const listed: Listed<NoteEntry> = { entries: [], values: [] };
    for (const change of [...last.values()].sort(inOrderOfNote)) {
      const { key, version } = change;
      listed.entries.push(version ? this.#put(key, version, listed.values) : this.#deletion(change));
      if (this.#isTooLarge) return "NOTE_TOO_LARGE";
    }
    return listed;
  }

  get #isTooLarge(): boolean {
    if (this.#scanned > NOTE_SCANNED_MAX || this.#entries > NOTE_ENTRIES_MAX) return true;
    return this.#keyBytes > NOTE_BYTES_MAX || this.#valueBytes > NOTE_VALUE_BYTES_MAX;
  }

  #put(key: string, found: Version, values: Uint8Array[]): NotedPut {
    const value = found.value();
    values.push(value);
    this.#entries++;
    this.#keyBytes += key.length;
    this.#valueBytes += value.length;
    const { modRevision, createRevision, version } = found;
    const { timeMs = 0, writer = null } = found.stamp?.() ?? {};
    const valueHash = this.#crypto.sha256(value);
    return { type: "put", key, modRevision, timeMs, writer, createRevision, version, valueHash };
  }

  #deletion(change: StoredChange): NoteEntry {
    this.#entries++;
    this.#keyBytes += change.key.length;
    const { timeMs = 0, writer = null } = change.stamp?.() ?? {};
    return { type: "delete", key: change.key, modRevision: change.revision, timeMs, writer };
  }
}

function inOrderOfNote(a: StoredChange, b: StoredChange): number {
  return a.revision - b.revision || (a.key < b.key ? -1 : 1);
}
