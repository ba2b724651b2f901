/**
 * Builds watch reports from the history (docs/internals/store.md, "Watches"): all changes that match a filter
 * in an interval of revisions. Their bytes depend on nothing else, so all replicas send the same, and watches with
 * equal filters and intervals share one report.
 *
 * Invariants
 * 1. A report contains whole revisions.
 * 2. A revision is added only while the report is below `REPORT_BYTES` and `REPORT_CHANGES`. A revision is bounded too,
 *    so each report fits into one frame.
 * 3. A report with more than `WATCH_CHANGES_MAX` changes has only one revision.
 */
import { bytesOf, type Digest, EMPTY, keepable } from "../../../protocol/base/bytes.ts";
import { DELETED_KEYS_MAX, EARLIER_LIMITS, RANGE_BYTES_MAX, WATCH_CHANGES_MAX } from "../../../protocol/base/limits.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { encodeResults } from "../../../protocol/store/commands.ts";
import { NO_STAMP, STAMP_BYTES, wireStamp } from "../../../protocol/store/stamp.ts";
import {
  encodeStoreResult,
  type StampedChange,
  type StoreResult,
  type WireChange,
} from "../../../protocol/store/store-commands.ts";
import type { StoredChange, StoreHistory } from "../../service/store/contract.ts";
import { type Filter, wants } from "./filter.ts";
import { SORTED_WEIGHT_MAX, SortedChanges, weightOf } from "./sorted-changes.ts";

const REPORT_BYTES = RANGE_BYTES_MAX;
const REPORT_CHANGES = WATCH_CHANGES_MAX - DELETED_KEYS_MAX - EARLIER_LIMITS.txnParts;
/** A report ends at the next revision once this many changes were examined. */
const SCANNED_MAX = 1_000;
/** Maximum size of the reports cached for other watches. */
const KEPT_BYTES_MAX = 8 * 1024 * 1024;
/** What a cached report counts besides its encoding: its objects, and a share of the pooled buffer that it pins. */
const KEPT_REPORT_BYTES = 2_048;
const WASTE_MAX = 2 * SORTED_WEIGHT_MAX;

/** A watch's progress: changes up to revision `told` were sent, and no later change up to revision `clean` matches. */
export interface Cursor {
  readonly told: number;
  readonly clean: number;
}

export class Report {
  readonly after: number;
  readonly upTo: number;
  readonly size: number;
  readonly #crypto: Crypto;
  readonly #stamps: boolean;
  /** Dropped once they are encoded, because objects take several times the memory. */
  #changes: readonly WireChange[];
  #answer: { readonly result: Uint8Array; readonly resultDigest: Digest } | null = null;

  constructor(
    crypto: Crypto,
    { after, upTo, changes, stamps }: { after: number; upTo: number; changes: readonly WireChange[]; stamps: boolean },
  ) {
    this.#crypto = crypto;
    this.#stamps = stamps;
    this.after = after;
    this.upTo = upTo;
    this.size = changes.length;
    this.#changes = changes;
  }

  /** Encoded lazily, because a report without changes is rarely sent. */
  get answer(): { readonly result: Uint8Array; readonly resultDigest: Digest } {
    if (this.#answer === null) {
      const { after, upTo } = this;
      const changes = [...this.#changes];
      const report: StoreResult = this.#stamps
        ? { type: "stampedChanges", after, upTo, changes: changes as StampedChange[] }
        : { type: "changes", after, upTo, changes };
      const encoded = encodeResults([encodeStoreResult(report)]);
      // An idle store caches such reports for long, and each could pin a pooled buffer of its own.
      const result = this.size === 0 ? keepable(encoded) : encoded;
      this.#changes = [];
      this.#answer = { result, resultDigest: this.#crypto.sha256(result) };
    }
    return this.#answer;
  }
}

export class Reports {
  /** Counts the examined changes by `weightOf`, and each KiB that was read but is not sent. */
  work = 0;
  readonly #crypto: Crypto;
  readonly #kept = new Map<string, Report>();
  #keptBytes = 0;
  #revision = 0;
  #sorted: SortedChanges | null = null;
  #usesSorted = false;
  /** The last scan of the history, and the work in vain of consecutive scans that overlapped. */
  #scan = { after: 0, upTo: 0 };
  #waste = { after: Number.POSITIVE_INFINITY, work: 0 };

  constructor(crypto: Crypto) {
    this.#crypto = crypto;
  }

  /**
   * Call before each round. Cached reports are dropped when the revision changes, because they lack the new changes.
   */
  keepFor(revision: number): void {
    if (revision !== this.#revision) {
      this.#forget();
      this.#waste = { after: Number.POSITIVE_INFINITY, work: 0 };
    }
    this.#revision = revision;
    if (!this.#usesSorted) this.#sorted = null;
    this.#usesSorted = false;
  }

  clear(): void {
    this.#forget();
    this.#sorted = null;
  }

  #forget(): void {
    this.#kept.clear();
    this.#keptBytes = 0;
  }

  /** Builds the next report, with as many changes as fit. The history must still have all changes after `clean`. */
  next(history: StoreHistory, filter: Filter, { told, clean }: Cursor): Report {
    const name = `${filter.name}${told}.${clean}`;
    const kept = this.#kept.get(name);
    if (kept) return kept;
    const { upTo, changes } = this.#lookUp(history, filter, clean) ?? this.#scanHistory(history, filter, clean);
    const report = new Report(this.#crypto, { after: told, upTo, changes, stamps: filter.stamps });
    const bytes = KEPT_REPORT_BYTES + (report.size > 0 ? report.answer.result.length : 0);
    if (this.#keptBytes + bytes > KEPT_BYTES_MAX) this.#forget();
    this.#kept.set(name, report);
    this.#keptBytes += bytes;
    return report;
  }

  /** Null if the sorted changes cannot answer this. */
  #lookUp(history: StoreHistory, filter: Filter, after: number): Collected | null {
    const sorted = this.#sorted;
    if (!sorted || sorted.after < history.compacted || after < sorted.after || after >= sorted.upTo) return null;
    this.#usesSorted = true;
    this.work += filter.ranges.length;
    const offsets = sorted.find(filter.ranges, after);
    if (!offsets) return null;
    this.work += offsets.length;
    return this.#collect(changesAt(history, sorted.after, offsets), filter, { after, upTo: sorted.upTo });
  }

  /** Sorts the changes once repeated scans have wasted more time than that takes. */
  #scanHistory(history: StoreHistory, filter: Filter, after: number): Collected {
    const collected = this.#collect(history.changes(after), filter, { after, upTo: history.revision });
    const { upTo, unwanted } = collected;
    const [waste, sorted] = [this.#waste, this.#sorted];
    const isSorted =
      sorted !== null && sorted.after >= history.compacted && sorted.after <= after && after < sorted.upTo;
    if (!isSorted && after < this.#scan.upTo && this.#scan.after < upTo) {
      waste.after = Math.min(waste.after, after, this.#scan.after);
      waste.work += unwanted;
    }
    this.#scan = { after, upTo };
    if (waste.work >= WASTE_MAX && history.changeAt) {
      this.#sorted = new SortedChanges(history, Math.max(waste.after, history.compacted));
      this.#usesSorted = true;
      this.#waste = { after: Number.POSITIVE_INFINITY, work: 0 };
      this.work += SORTED_WEIGHT_MAX;
    }
    return collected;
  }

  /** `candidates` must include all changes of the interval that the filter wants. */
  #collect(
    candidates: Iterable<StoredChange>,
    filter: Filter,
    { after, upTo }: { readonly after: number; readonly upTo: number },
  ): Collected {
    const changes: WireChange[] = [];
    let bytes = 0;
    let scanned = 0;
    let unwanted = 0;
    let revision = after;
    /** How many of the collected changes belong to revisions before the current one. */
    let earlier = 0;
    for (const change of candidates) {
      if (change.revision !== revision) {
        const full = bytes >= REPORT_BYTES || changes.length >= REPORT_CHANGES || scanned >= SCANNED_MAX;
        if (full) return { upTo: revision, changes, unwanted };
        revision = change.revision;
        earlier = changes.length;
      }
      scanned++;
      this.work += weightOf(change.key);
      if (!wants(filter, change)) {
        unwanted += weightOf(change.key);
        continue;
      }
      const wire = wireOf(change, filter.keysOnly);
      // The value counts even with `keysOnly`, because the store has to read it.
      const valueBytes = change.version?.value().length ?? 0;
      bytes += wire.key.length + valueBytes;
      if (filter.keysOnly) this.work += valueBytes >>> 10;
      const carriesStamp = filter.stamps && changes.length === earlier;
      if (carriesStamp) bytes += STAMP_BYTES;
      changes.push(filter.stamps ? Object.assign(wire, carriesStamp ? wireStamp(change.stamp?.()) : NO_STAMP) : wire);
      if (changes.length <= WATCH_CHANGES_MAX || earlier === 0) continue;
      return { upTo: revision - 1, changes: changes.slice(0, earlier), unwanted };
    }
    return { upTo, changes, unwanted };
  }
}

interface Collected {
  readonly upTo: number;
  readonly changes: WireChange[];
  /** The work spent on changes that did not match. */
  readonly unwanted: number;
}

function* changesAt(history: StoreHistory, after: number, offsets: Uint32Array): Generator<StoredChange> {
  for (const offset of offsets) yield history.changeAt?.(after, offset) as StoredChange;
}

function wireOf({ key, revision, version }: StoredChange, keysOnly: boolean): WireChange {
  return {
    key: bytesOf(key),
    revision,
    value: version === null || keysOnly ? null : version.value(),
    createRevision: version?.createRevision ?? 0,
    version: version?.version ?? 0,
    lease: version === null ? EMPTY : bytesOf(version.lease),
  };
}
