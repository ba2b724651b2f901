/**
 * Makes the answers to watches (docs/internals/store.md, "Watches"). The class `Report` is such an answer. An answer contains all changes that
 * match a filter in an interval of revisions. These changes come from the history, which has the old changes of the store. The bytes of an
 * answer depend only on the filter, the interval and these changes. So all replicas send the same bytes for the same filter and interval.
 * Watches with equal filters and intervals share one answer.
 *
 * Invariants
 *  1. An answer contains whole revisions: it never ends in the middle of one.
 *  2. A revision is added to an answer only while the answer is smaller than `REPORT_BYTES` and `REPORT_CHANGES`. The size of one
 *     revision is limited, too, so each answer fits into one frame.
 *  3. An answer with more than `WATCH_CHANGES_MAX` changes has only one revision.
 */
import { bytesOf, type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { DELETED_KEYS_MAX, EARLIER_LIMITS, RANGE_BYTES_MAX, WATCH_CHANGES_MAX } from "../../../protocol/base/limits.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { encodeResults } from "../../../protocol/store/commands.ts";
import { hasLargeValue } from "../../../protocol/store/large-values.ts";
import { encodeStoreResult, type WireChange } from "../../../protocol/store/store-commands.ts";
import type { StoredChange, StoreHistory } from "../../service/store/contract.ts";
import { type Filter, wants } from "./filter.ts";

/** When an answer has this many bytes or changes, no other revision is added to it. */
const REPORT_BYTES = RANGE_BYTES_MAX;
const REPORT_CHANGES = WATCH_CHANGES_MAX - DELETED_KEYS_MAX - EARLIER_LIMITS.txnParts;
/**
 * After this many changes were examined, no other revision is added to an answer. Changes that do not match the filter are also counted.
 */
const LOOKED_AT_MAX = 1_000;
/** The greatest number of bytes of the answers that are kept, to send them to other watches, too. */
const KEPT_BYTES_MAX = 8 * 1024 * 1024;

/**
 * The progress of a watch. The client of the watch has got all changes up to the revision `told`. The revisions after `told` and up to
 * `clean` contain no change that matches the watch.
 */
export interface Cursor {
  readonly told: number;
  readonly clean: number;
}

export class Report {
  readonly after: number;
  readonly upTo: number;
  /** The number of changes in the answer. */
  readonly size: number;
  /** True if clients of the released packages cannot decode one of the values. */
  readonly hasLargeValue: boolean;
  readonly #crypto: Crypto;
  /** The changes, until they are encoded. As objects they take several times as much memory as in the encoded answer. */
  #changes: readonly WireChange[];
  #answer: { readonly result: Uint8Array; readonly resultDigest: Digest } | null = null;

  constructor(
    crypto: Crypto,
    { after, upTo, changes }: { after: number; upTo: number; changes: readonly WireChange[] },
  ) {
    this.#crypto = crypto;
    this.after = after;
    this.upTo = upTo;
    this.size = changes.length;
    this.hasLargeValue = changes.some(hasLargeValue);
    this.#changes = changes;
  }

  /** The encoded answer and its digest. The answer is encoded only when it is needed, because an answer without changes is rarely sent. */
  get answer(): { readonly result: Uint8Array; readonly resultDigest: Digest } {
    if (this.#answer === null) {
      const { after, upTo } = this;
      const result = encodeResults([encodeStoreResult({ type: "changes", after, upTo, changes: [...this.#changes] })]);
      this.#changes = [];
      this.#answer = { result, resultDigest: this.#crypto.sha256(result) };
    }
    return this.#answer;
  }
}

export class Reports {
  /** How many changes were examined so far, for all answers together. */
  lookedAt = 0;
  readonly #crypto: Crypto;
  readonly #kept = new Map<string, Report>();
  #keptBytes = 0;
  #revision = 0;

  constructor(crypto: Crypto) {
    this.#crypto = crypto;
  }

  /** Forgets all kept answers if the store has a new revision, because they do not contain the newest changes. */
  keepFor(revision: number): void {
    if (revision !== this.#revision) this.#forget();
    this.#revision = revision;
  }

  #forget(): void {
    this.#kept.clear();
    this.#keptBytes = 0;
  }

  /**
   * Returns the next answer for a watch. The answer contains the changes after the revision `told`, as many as are allowed in one answer.
   * Up to the revision `clean` no change matches the watch, so reading begins there. The store must still have the changes after `clean`.
   */
  next(history: StoreHistory, filter: Filter, { told, clean }: Cursor): Report {
    const name = `${filter.name}${told}.${clean}`;
    const kept = this.#kept.get(name);
    if (kept) return kept;
    const { upTo, changes, bytes } = this.#read(history, filter, clean);
    const report = new Report(this.#crypto, { after: told, upTo, changes });
    if (this.#keptBytes + bytes > KEPT_BYTES_MAX) this.#forget();
    this.#kept.set(name, report);
    this.#keptBytes += bytes;
    return report;
  }

  #read(history: StoreHistory, filter: Filter, after: number) {
    const changes: WireChange[] = [];
    let bytes = 0;
    let lookedAt = 0;
    let revision = after;
    /** How many changes the answer has from the revisions before `revision`. */
    let earlier = 0;
    for (const change of history.changes(after)) {
      if (change.revision !== revision) {
        const full = bytes >= REPORT_BYTES || changes.length >= REPORT_CHANGES || lookedAt >= LOOKED_AT_MAX;
        if (full) return { upTo: revision, changes, bytes };
        revision = change.revision;
        earlier = changes.length;
      }
      lookedAt++;
      this.lookedAt++;
      if (!wants(filter, change)) continue;
      const wire = wireOf(change, filter.keysOnly);
      // `bytes` includes the value even with `keysOnly`, because the store has to read the value.
      bytes += wire.key.length + (change.version?.value().length ?? 0);
      changes.push(wire);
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
