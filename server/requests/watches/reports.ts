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
import { bytesOf, type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { DELETED_KEYS_MAX, EARLIER_LIMITS, RANGE_BYTES_MAX, WATCH_CHANGES_MAX } from "../../../protocol/base/limits.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { encodeResults } from "../../../protocol/store/commands.ts";
import { hasLargeValue } from "../../../protocol/store/large-values.ts";
import { NO_STAMP, STAMP_BYTES, wireStamp } from "../../../protocol/store/stamp.ts";
import {
  encodeStoreResult,
  type StampedChange,
  type StoreResult,
  type WireChange,
} from "../../../protocol/store/store-commands.ts";
import type { StoredChange, StoreHistory } from "../../service/store/contract.ts";
import { type Filter, wants } from "./filter.ts";

const REPORT_BYTES = RANGE_BYTES_MAX;
const REPORT_CHANGES = WATCH_CHANGES_MAX - DELETED_KEYS_MAX - EARLIER_LIMITS.txnParts;
/** A report ends at the next revision once this many changes were examined. */
const SCANNED_MAX = 1_000;
/** Maximum size of the reports cached for other watches. */
const KEPT_BYTES_MAX = 8 * 1024 * 1024;

/** A watch's progress: changes up to revision `told` were sent, and no later change up to revision `clean` matches. */
export interface Cursor {
  readonly told: number;
  readonly clean: number;
}

export class Report {
  readonly after: number;
  readonly upTo: number;
  readonly size: number;
  /** True if older clients cannot decode one of the values. */
  readonly hasLargeValue: boolean;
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
    this.hasLargeValue = changes.some(hasLargeValue);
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
      const result = encodeResults([encodeStoreResult(report)]);
      this.#changes = [];
      this.#answer = { result, resultDigest: this.#crypto.sha256(result) };
    }
    return this.#answer;
  }
}

export class Reports {
  scanned = 0;
  readonly #crypto: Crypto;
  readonly #kept = new Map<string, Report>();
  #keptBytes = 0;
  #revision = 0;

  constructor(crypto: Crypto) {
    this.#crypto = crypto;
  }

  /** Empties the cache when the revision changes, because cached reports lack the newest changes. */
  keepFor(revision: number): void {
    if (revision !== this.#revision) this.#forget();
    this.#revision = revision;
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
    const { upTo, changes, bytes } = this.#read(history, filter, clean);
    const report = new Report(this.#crypto, { after: told, upTo, changes, stamps: filter.stamps });
    if (this.#keptBytes + bytes > KEPT_BYTES_MAX) this.#forget();
    this.#kept.set(name, report);
    this.#keptBytes += bytes;
    return report;
  }

  #read(history: StoreHistory, filter: Filter, after: number) {
    const changes: WireChange[] = [];
    let bytes = 0;
    let scanned = 0;
    let revision = after;
    /** How many of the collected changes belong to revisions before the current one. */
    let earlier = 0;
    for (const change of history.changes(after)) {
      if (change.revision !== revision) {
        const full = bytes >= REPORT_BYTES || changes.length >= REPORT_CHANGES || scanned >= SCANNED_MAX;
        if (full) return { upTo: revision, changes, bytes };
        revision = change.revision;
        earlier = changes.length;
      }
      scanned++;
      this.scanned++;
      if (!wants(filter, change)) continue;
      const wire = wireOf(change, filter.keysOnly);
      // The value counts even with `keysOnly`, because the store has to read it.
      bytes += wire.key.length + (change.version?.value().length ?? 0);
      const carriesStamp = filter.stamps && changes.length === earlier;
      if (carriesStamp) bytes += STAMP_BYTES;
      changes.push(filter.stamps ? Object.assign(wire, carriesStamp ? wireStamp(change.stamp?.()) : NO_STAMP) : wire);
      if (changes.length <= WATCH_CHANGES_MAX || earlier === 0) continue;
      return { upTo: revision - 1, changes: changes.slice(0, earlier), bytes };
    }
    return { upTo: history.revision, changes, bytes };
  }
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
