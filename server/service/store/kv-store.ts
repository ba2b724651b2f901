/**
 * The multi-version store (docs/internals/store.md, "History"). Keys and revisions are in memory; values are read from
 * the replicated state.
 *
 * Below level 2, a key has one entry, `k` + key, which each write replaces. From level 2 on, each change gets its own
 * entry, named by its revision: nothing is overwritten, and earlier entries are not converted.
 *
 * Invariants from level 2 on
 * 1. The store keeps all changes above `#removed`, and each key's newest version up to `#removed`, unless it is a
 *    deletion.
 * 2. `#removed` <= `compacted` <= `#wanted` <= `revision`. The revision is that of the newest change, or `compacted` if
 *    that is higher. Below level 6 it is never higher, so the newest change is never removed.
 * 3. Memory and entries depend only on the history. A restart does not change them.
 *
 * A `Version` or an iterator is valid until the next change of the store.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert, Malformed, QuorateError } from "../../../protocol/base/errors.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import type { UsageSurvey } from "../../../protocol/governance/usage-read.ts";
import { DEFAULT_RETENTION, type Retention } from "../../../protocol/ordering/settings.ts";
import { STAMP_BYTES, STORE_WRITER } from "../../../protocol/store/stamp.ts";
import type { NamedEntries, ServiceState } from "../contract.ts";
import { handedOut } from "../service-space.ts";
import { numberName, SINCE_ENTRY } from "../state.ts";
import type { ServiceSpaceUse } from "../store-extension.ts";
import { Ages } from "./ages.ts";
import type {
  ChangeListener,
  HistoryState,
  KeptHistory,
  KeyCount,
  Scan,
  Store,
  StoredChange,
  StoreHistory,
  StoreWrite,
  Version,
} from "./contract.ts";
import { CountedEntries } from "./counted-entries.ts";
import {
  AGE_SPACE,
  type Authorship,
  BASE_HEADER_BYTES,
  CHANGE_SPACE,
  type ChangeHeader,
  changeName,
  isStampedBase,
  isStampedChange,
  KEY_SPACE,
  numberIn,
  parseChangeName,
  readBase,
  readBaseHeader,
  readChange,
  readChangeHeader,
  readSummary,
  SUMMARY_SPACE,
  writeBase,
  writeChange,
  writeDeletion,
  writeSummary,
} from "./entries.ts";
import { type Author, type ChangePlace, KeyIndex } from "./key-index.ts";
import { keptMsByLimits, limitsExceeded, protectedMs, REMOVED_AGE_MS_MIN, retainedMs } from "./retention.ts";
import { SavedIndex } from "./saved-index.ts";
import { Stamps } from "./stamps.ts";
import { surveyUsage } from "./usage-survey.ts";
import { changeIn, Versions } from "./versions.ts";

/** Below level 2, this entry holds the revision of the store. A client's key is never empty. */
const REVISION_KEY = "";
/** A batch removes about this many old changes at most, plus two for each new change. */
const STEPS_MIN = 1_000;
/** The maximum size of a change's entry, excluding key and value. */
const CHANGE_HEADER_BYTES_MAX = 64 + STAMP_BYTES;

const ENTRY_DISK_BYTES = 32;

export class KvStore implements Store, StoreHistory {
  listener: ChangeListener | null = null;
  readonly saved: SavedIndex;
  readonly #state: ServiceState;
  readonly #level: () => number;
  readonly #written: (key: string) => void;
  readonly #protectsHistory: () => boolean;
  readonly #shortensHistory: () => boolean;
  readonly #entries: CountedEntries;
  readonly #ages: Ages;
  readonly #stamps: Stamps;
  readonly #index = new KeyIndex();
  readonly #keys = this.#index.keys;
  readonly #log = this.#index.log;
  readonly usage = this.#index.usage;
  readonly #versions: Versions;
  readonly #scratch = new Writer(1024);
  readonly #revisionBytes = new Writer(8);
  #retention = DEFAULT_RETENTION;
  #revision = 0;
  #compacted = 0;
  /** The requested compaction revision. It takes effect once it is `REMOVED_AGE_MS_MIN` old. */
  #wanted = 0;
  /** Changes up to this revision are removed (invariant 1). */
  #removed = 0;
  /** The name of the summary's entry (entries.ts), or null if there is none yet. */
  #summary: string | null = null;
  /** The summary must be written at the end of the batch, even if no key has changed. */
  #dirty = false;
  /** The revision and the end of the log after the last batch. `endBatch` uses them to find the new changes. */
  #lastRevision = 0;
  #lastEnd = 1;
  #lastBytes = 0;
  #compactions = 0;
  #compacting = false;

  constructor({ state, level, written, protectsHistory = () => false, shortensHistory = () => false }: KvStoreOptions) {
    this.#shortensHistory = shortensHistory;
    this.#protectsHistory = protectsHistory;
    this.#state = state;
    this.#level = level;
    this.#written = written;
    this.#entries = new CountedEntries(state);
    this.#ages = new Ages(this.#entries);
    this.#stamps = new Stamps(this.#entries);
    this.#versions = new Versions({ state, entries: this.#entries, keys: this.#keys, log: this.#log });
    this.saved = new SavedIndex(this.#index, this.#entries, {
      revisions: () => ({ revision: this.#revision, founded: this.#versions.founded ?? 0, removed: this.#removed }),
      restore: ({ revision, founded }) => {
        this.#revision = revision;
        this.#versions.founded = founded;
        this.listener?.missed?.();
      },
    });
  }

  get revision(): number {
    return this.#revision;
  }

  get compacted(): number {
    return this.#versions.founded === null ? this.#revision : this.#compacted;
  }

  get size(): number {
    return this.#index.size;
  }

  get heldBytes(): number {
    return this.#keys.heldBytes + this.usage.heldBytes;
  }

  get space(): ServiceSpaceUse {
    const entries = Math.max(this.#entries.count, this.#index.size);
    return {
      storedBytes: this.#index.baseBytes + this.#log.bytes + entries * ENTRY_DISK_BYTES,
      entries,
      currentBytes: this.#index.currentBytes + this.#index.size * ENTRY_DISK_BYTES,
      compactions: this.#compactions,
    };
  }

  /** Whether the key is in memory. A deleted key stays there while an older version is readable. */
  holds(key: string): boolean {
    return this.#keys.slot(key) !== undefined;
  }

  intern(key: string): string {
    return this.#keys.intern(key);
  }

  authorOf(key: string): Author | null {
    return this.#index.authorOf(key);
  }

  keysOf(client: Digest): number {
    return this.usage.ofClient(client)?.keys ?? 0;
  }

  find(key: string, at = this.#revision): Version | null {
    this.#requireKept(at);
    const slot = this.#keys.slot(key);
    return slot === undefined ? null : this.#versions.at(key, slot, at);
  }

  *scan(range: Scan, at = this.#revision): Generator<readonly [key: string, version: Version]> {
    for (const [key, version] of this.scanAll(range, at)) if (version) yield [key, version];
  }

  *scanAll(range: Scan, at = this.#revision): Generator<readonly [key: string, version: Version | null]> {
    this.#requireKept(at);
    const keys = at === this.#revision ? this.#keys.range(range) : this.#keys.rangeWithDeleted(range);
    for (const [key, slot] of keys) yield [key, this.#versions.at(key, slot, at)];
  }

  visit(range: Scan, visit: (key: string, version: Version) => boolean): void {
    this.#versions.visit(range, this.#revision, visit);
  }

  count(range: Scan, { at = this.#revision, keysMax }: { at: number | undefined; keysMax: number }): KeyCount {
    this.#requireKept(at);
    return this.#versions.count(range, { at: at === this.#revision ? null : at, keysMax });
  }

  *changes(after: number): Generator<StoredChange> {
    this.#requireKept(after);
    const { end } = this.#log;
    for (let at = this.#log.firstAbove(after); at < end; at++) yield this.#versions.change(at);
  }

  changeAt(after: number, offset: number): StoredChange {
    this.#requireKept(after);
    return this.#versions.change(this.#log.firstAbove(after) + offset);
  }

  changesOf(key: string, below: number): Iterable<StoredChange> {
    return this.#versions.changesOf(key, { below, compacted: this.compacted });
  }

  timeOf(revision: number): number | null {
    const { since } = this.#stamps;
    return since?.revision === revision ? since.timeMs : this.#versions.timeOf(revision);
  }

  /** Sets the stamp for subsequent changes. */
  stampWith(timeMs: number, writer: Digest): void {
    this.#stamps.use(timeMs, writer);
  }

  get kept(): KeptHistory {
    return { changes: this.#log.size, bytes: this.#log.bytes, most: this.#retention };
  }

  /** The retention limits that the history exceeds only because recent changes may not be removed. */
  exceededLimits(nowMs: number): Pick<Retention, "changes" | "bytes"> | null {
    const retention = this.#retention;
    if (this.#log.size <= retention.changes && this.#log.bytes <= retention.bytes) return null;
    const unprotected = this.#ages.before(nowMs - protectedMs(retention), this.#lastRevision);
    return limitsExceeded(this.#log, Math.max(unprotected, this.#compacted), { retention, level: this.#level() });
  }

  survey(holderOf: (client: Digest) => string): UsageSurvey {
    return surveyUsage(this.#index, this.#ages, holderOf, this.#level());
  }

  state(): HistoryState {
    const { seconds, changes, bytes } = this.#retention;
    return { revision: this.#revision, oldest: this.compacted, seconds, changes, bytes };
  }

  commit(writes: readonly StoreWrite[]): number {
    if (writes.length === 0) return this.#revision;
    const revision = this.#revision + 1;
    if (this.#level() < SINCE.store) {
      this.#state.set(REVISION_KEY, this.#revisionBytes.reset().u53(revision).view());
      for (const write of writes) this.#replace(revision, write);
    } else {
      this.#found();
      let index = 0;
      for (const write of writes) this.#append(revision, index++, write);
    }
    this.#revision = revision;
    return revision;
  }

  /**
   * Schedules removal of the history before `revision`, once that is `REMOVED_AGE_MS_MIN` old, unless a higher revision
   * is already scheduled. Returns the oldest revision that will remain readable.
   */
  compact(revision: number): number {
    assert(revision <= this.#revision, "only what has happened can be forgotten");
    const wanted = Math.max(this.#wanted, this.compacted);
    if (revision <= this.compacted) this.#compactions++;
    if (revision <= wanted) return wanted;
    this.#wanted = revision;
    this.#dirty = true;
    return revision;
  }

  /**
   * Raises the revision to at least `revision`, and discards earlier history at once. Returns the oldest revision that
   * can be read.
   */
  raiseRevision(revision: number): number {
    this.#found();
    this.#dirty = true;
    if (revision > this.#revision) this.#stamps.date({ revision, timeMs: this.#stamps.timeMs });
    this.#revision = Math.max(this.#revision, revision);
    this.#raise(revision);
    return this.#compacted;
  }

  /**
   * See `Service.wakeMs`. Old changes are removed only at the end of a batch, so an idle store must request one, for
   * example when writes are refused for lack of memory.
   */
  get wakeMs(): number | null {
    const log = this.#log;
    const wantedMs = this.#wanted > this.#compacted ? this.#ages.passedMs(this.#wanted) + REMOVED_AGE_MS_MIN : null;
    if (log.size === 0) return wantedMs;
    const oldest = log.revision(log.start);
    const keptMs = this.#keptMs(oldest);
    // Below level 6, an idle store requests a batch only to carry out a compaction.
    if (this.#level() < SINCE.idleCompaction && oldest > this.#compacted) return wantedMs;
    if (keptMs === null) return wantedMs;
    return keptMs === 0 ? 0 : Math.min(this.#ages.passedMs(oldest) + keptMs, wantedMs ?? Number.MAX_SAFE_INTEGER);
  }

  /** Takes effect at the end of the batch. */
  retain(retention: Retention): void {
    this.#retention = retention;
  }

  get leasedKeys(): number {
    return this.#keys.leases.size;
  }

  /**
   * The entries of leases and of the compaction mark. `set` requires a new name and `delete` an existing one, or the
   * summary's count will be wrong.
   */
  readonly named: NamedEntries = {
    get: (name) => this.#entries.get(name),
    set: (name, value) => {
      this.#found();
      this.#entries.add(name, value);
      this.#dirty = true;
    },
    delete: (name) => {
      this.#entries.remove(name);
      this.#dirty = true;
    },
  };

  beginBatch(timeMs: number): void {
    if (this.#stamps.since !== null || this.#level() < SINCE.stamps) return;
    this.#found();
    this.#stamps.date({ revision: this.#revision, timeMs });
    this.#dirty = true;
  }

  /** Must be called after all other changes of the batch. */
  endBatch({ instance, timestampMs }: { readonly instance: number; readonly timestampMs: number }): void {
    if (this.#versions.founded === null) return;
    const changes = this.#log.end - this.#lastEnd;
    if (changes > 0) this.#ages.note(timestampMs, this.#lastRevision);
    this.#removeOld(timestampMs, 2 * changes + STEPS_MIN);
    if (changes > 0 || this.#dirty) this.#writeSummary(instance);
    this.#endLast();
  }

  /** Loads an entry written before level 2. @throws Malformed */
  load(key: string, value: Uint8Array): void {
    if (this.#level() >= SINCE.store) this.#entries.include(KEY_SPACE + key);
    if (key === REVISION_KEY) {
      const reader = new Reader(value);
      this.#revision = reader.u53();
      reader.end();
      return;
    }
    if (isStampedBase(value)) this.#requireStamps();
    const header = readBaseHeader(value);
    if (header.lease !== "" && this.#level() < SINCE.store) throw new Malformed("STORED_VERSION");
    this.#index.loadBase(key, header, value);
    this.#tellBase(key, header.modRevision, value);
  }

  /** Loads an entry of the name spaces that level 2 adds. @throws Malformed */
  loadNamed(name: string, value: Uint8Array): void {
    this.#versions.founded ??= this.#revision;
    if (name.startsWith(SUMMARY_SPACE)) {
      this.#loadSummary(name, value);
      return;
    }
    this.#entries.include(name);
    if (name.startsWith(CHANGE_SPACE)) this.#loadChange(name, value);
    else if (name.startsWith(AGE_SPACE)) this.#ages.load(name, value);
    else if (name === SINCE_ENTRY) {
      this.#requireStamps();
      this.#stamps.load(value);
    }
  }

  /** Builds the key trees now. Without a summary, the first lookup would have to. */
  finishLoad(): void {
    this.#keys.settle();
  }

  /**
   * Must be called before each batch.
   * @throws QuorateError STORAGE_DAMAGED if the summary, the last entry, was not loaded
   */
  requireWhole(): void {
    if (this.#versions.founded === null || this.#summary !== null) return;
    throw new QuorateError("STORAGE_DAMAGED", "the stored state lacks the summary of the store", { store: "state" });
  }

  #requireStamps(): void {
    if (this.#level() < SINCE.stamps) throw new Malformed("STORED_STAMP");
  }

  /** @throws Malformed */
  #loadChange(name: string, value: Uint8Array): void {
    const { revision, index } = parseChangeName(name);
    if (revision < this.#revision || revision === this.#versions.founded) throw new Malformed("STORED_REVISION");
    if (isStampedChange(value)) this.#requireStamps();
    const content = readChangeHeader(value, revision);
    const slot = this.#keys.load(content.key);
    if (content.version === 0 && this.#keys.versions.get(slot) === 0) throw new Malformed("STORED_DELETION");
    this.#record({ slot, revision, index, bytes: value.length }, content);
    this.#revision = revision;
    this.#tell(content.key, slot, revision, value);
  }

  /** Checks that no entry is missing, and turns the changes up to `removed` into base versions. @throws Malformed */
  #loadSummary(name: string, value: Uint8Array): void {
    numberIn(name);
    const { wanted, compacted, removed, entries, nameSum } = readSummary(value);
    if (this.#summary !== null) throw new Malformed("STORED_SUMMARY");
    this.#removeSinceSaved(removed);
    if (entries !== this.#entries.count || nameSum !== this.#entries.sum) throw new Malformed("STORED_ENTRIES");
    if (this.#level() >= SINCE.raisedRevisions) this.#revision = Math.max(this.#revision, compacted);
    const founded = this.#versions.founded ?? 0;
    const isOrdered = founded <= removed && removed <= compacted && compacted <= wanted && wanted <= this.#revision;
    if (!isOrdered || (this.#stamps.since?.revision ?? 0) > this.#revision) throw new Malformed("STORED_SUMMARY");
    const log = this.#log;
    while (log.size > 0 && log.revision(log.start) <= removed) {
      const replaces = this.#keys.baseRevisions.get(log.slot(log.start)) !== 0;
      if (replaces || log.deletes(log.start)) throw new Malformed("STORED_VERSION");
      this.#index.rebase();
    }
    this.#summary = name;
    this.#wanted = wanted;
    this.#compacted = compacted;
    this.#removed = removed;
    // Settling the keys would sort them all, which the verification of a snapshot does not need.
    this.#markLast();
  }

  /**
   * Replays on a restored index the removals made since it was saved. Their entries are already gone.
   * @throws Malformed
   */
  #removeSinceSaved(removed: number): void {
    const { revision } = this.saved;
    if (revision === null) return;
    // The saved index is too old: a later deletion may already have been removed from the history.
    if (removed > revision) throw new Malformed("STORED_REVISION");
    const counted = { remove: (name: string) => this.#entries.exclude(name) };
    for (const end = this.#log.firstAbove(removed); this.#log.start < end;) this.#removeReplaced(counted);
  }

  #endLast(): void {
    this.#keys.settle();
    this.#markLast();
  }

  #markLast(): void {
    this.#lastRevision = this.#revision;
    this.#lastEnd = this.#log.end;
    this.#lastBytes = this.#log.bytes;
  }

  #requireKept(at: number): void {
    assert(at >= this.compacted && at <= this.#revision, "only kept revisions are read");
  }

  /** Writes a key by overwriting its entry, as levels below 2 do. */
  #replace(revision: number, { key, value }: StoreWrite): void {
    const keys = this.#keys;
    const known = keys.slot(key);
    this.#written(key);
    if (value === null) {
      assert(known !== undefined, "a deletion names a key that exists");
      this.#index.currentBytes += this.#index.setBase(known, 0);
      this.#index.setAuthor(known, key, 0, 0);
      keys.remove(known);
      this.#index.size -= 1;
      this.#state.delete(key);
      if (this.listener?.wants(key)) this.listener.changed({ key, revision, version: null });
      return;
    }
    const slot = known ?? keys.add(key);
    const version = keys.versions.get(slot) + 1;
    const createRevision = version === 1 ? revision : keys.createRevisions.get(slot);
    if (version === 1) {
      this.#index.size += 1;
      keys.createRevisions.set(slot, revision);
    }
    keys.versions.set(slot, version);
    keys.baseRevisions.set(slot, revision);
    this.#index.setAuthor(slot, key, 0, value.length);
    this.#index.currentBytes += this.#index.setBase(slot, key.length + BASE_HEADER_BYTES + value.length);
    const writer = this.#scratch.reset(BASE_HEADER_BYTES + value.length);
    const entry = writeBase(writer, { createRevision, modRevision: revision, version }, value).view();
    this.#state.set(key, entry);
    this.#tellBase(key, revision, entry);
  }

  /** Runs before each write from level 2 on. The first call counts the earlier entries for the summary. */
  #found(): void {
    if (this.#versions.founded !== null) return;
    this.#versions.founded = this.#revision;
    this.#wanted = this.#revision;
    this.#compacted = this.#revision;
    this.#removed = this.#revision;
    this.#endLast();
    // If startup was at level 2 or later, `load` has already counted the entries.
    if (this.#entries.count > 0) return;
    if (this.#state.get(REVISION_KEY)) this.#entries.include(KEY_SPACE + REVISION_KEY);
    for (const [key] of this.#keys.range({ from: "", to: null, reverse: false }))
      this.#entries.include(KEY_SPACE + key);
  }

  #append(revision: number, index: number, { key, value, lease }: StoreWrite): void {
    const slot = this.#keys.slot(key) ?? this.#keys.add(key);
    const version = this.#keys.versions.get(slot);
    const writer = this.#scratch.reset(key.length + (value?.length ?? 0) + CHANGE_HEADER_BYTES_MAX);
    const stamp = this.#level() >= SINCE.stamps ? this.#stamps.bytes : null;
    const author = stamp ? this.#stamps.writer : STORE_WRITER;
    let header: ChangeHeader & Authorship;
    if (value === null) {
      assert(version > 0, "a deletion names a key that exists");
      header = { key, createRevision: 0, version: 0, lease: "", writer: author, valueBytes: 0 };
      writeDeletion(writer, key, stamp);
    } else {
      const createRevision = version === 0 ? revision : this.#keys.createRevisions.get(slot);
      header = { key, createRevision, version: version + 1, lease, writer: author, valueBytes: value.length };
      writeChange(writer, revision, header, value, stamp);
    }
    const entry = writer.view();
    this.#entries.add(changeName(revision, index), entry);
    this.#record({ slot, revision, index, bytes: writer.length }, header);
    this.#written(key);
    this.#tell(key, slot, revision, entry);
  }

  /** Only a key's newest value stays in memory. */
  #record(place: ChangePlace, header: ChangeHeader & Authorship): void {
    this.#versions.release(header.key, place.slot);
    this.#index.record(place, header);
    if (header.version === 0) this.#versions.release(header.key, place.slot);
  }

  /** Passes the key table's own string, so that the listener can retain it at no memory cost. */
  #tell(key: string, slot: number, revision: number, entry: Uint8Array): void {
    if (!this.listener?.wants(key)) return;
    const content = readChange(handedOut(this.#state, entry), revision);
    this.listener.changed(changeIn(this.#keys.key(slot), revision, content));
  }

  #tellBase(key: string, revision: number, entry: Uint8Array): void {
    if (this.listener?.wants(key))
      this.listener.changed(changeIn(key, revision, readBase(handedOut(this.#state, entry))));
  }

  /**
   * Removes whole revisions, the oldest first, and stops after about `stepsMax` changes unless the history still grows
   * above its size limit.
   */
  #removeOld(timestampMs: number, stepsMax: number): void {
    const madeBefore = (ageMs: number): number => this.#ages.before(timestampMs - ageMs, this.#revision);
    const grown = madeBefore(REMOVED_AGE_MS_MIN);
    if (this.#compacted < this.#wanted && this.#wanted <= grown) this.#compacting = true;
    this.#raise(Math.min(this.#wanted, grown));
    let last = { keptMs: 0, upTo: this.#revision };
    const log = this.#log;
    const end = log.start + stepsMax;
    const targetBytes =
      this.#level() < SINCE.historyCleanup
        ? Infinity
        : Math.max(this.#retention.bytes, 2 * this.#lastBytes - log.bytes);
    while (log.size > 0 && (log.start < end || log.bytes > targetBytes)) {
      const revision = log.revision(log.start);
      const keptMs = this.#keptMs(revision);
      if (keptMs === null) break;
      if (keptMs !== last.keptMs) last = { keptMs, upTo: keptMs === 0 ? this.#revision : madeBefore(keptMs) };
      if (revision > last.upTo) break;
      const timeMs = revision === this.#revision ? this.timeOf(revision) : null;
      if (timeMs !== null) this.#stamps.date({ revision, timeMs });
      while (log.size > 0 && log.revision(log.start) === revision) this.#removeReplaced();
      this.#removed = revision;
      this.#dirty = true;
    }
    this.#raise(this.#removed);
    this.#ages.forget(this.#removed, this.#level());
    if (!this.#compacting || (log.size > 0 && log.start >= end && log.revision(log.start) <= this.#compacted)) return;
    this.#compacting = false;
    this.#compactions++;
  }

  /** How long the log's oldest revision is kept. Null if it cannot be removed. */
  #keptMs(oldest: number): number | null {
    const level = this.#level();
    const isNewest = oldest === this.#revision;
    if (isNewest && level < SINCE.idleCompaction) return null;
    if (oldest <= this.#compacted) return 0;
    if (isNewest) return retainedMs(this.#retention);
    const keptMs = keptMsByLimits(this.#log, this.#retention, level);
    const recentMs = protectedMs(this.#retention);
    if (keptMs > recentMs) return this.#shortensHistory() ? recentMs : keptMs;
    return this.#protectsHistory() ? recentMs : keptMs;
  }

  #raise(revision: number): void {
    if (revision <= this.#compacted) return;
    this.#compacted = revision;
    this.#wanted = Math.max(this.#wanted, revision);
    this.#dirty = true;
  }

  /**
   * Removes the entry of the version that the oldest change replaced, and the change's own entry if it is a deletion.
   */
  #removeReplaced(entries: Pick<CountedEntries, "remove"> = this.#entries): void {
    const log = this.#log;
    const slot = log.slot(log.start);
    const replaced = this.#keys.baseRevisions.get(slot);
    if (replaced !== 0) {
      const index = this.#keys.baseIndexes.get(slot);
      entries.remove(this.#versions.nameOf(this.#keys.key(slot), replaced, index));
    }
    if (log.deletes(log.start)) entries.remove(changeName(log.revision(log.start), log.index(log.start)));
    this.#index.rebase();
  }

  #writeSummary(instance: number): void {
    const name = SUMMARY_SPACE + numberName(instance);
    const { count: entries, sum: nameSum } = this.#entries;
    const summary = { wanted: this.#wanted, compacted: this.#compacted, removed: this.#removed, entries, nameSum };
    this.#entries.replaceSummary(this.#summary, name, writeSummary(new Writer(64), summary).view());
    this.#summary = name;
    this.#dirty = false;
  }
}

/** What the store needs from the service that owns it. */
interface KvStoreOptions {
  readonly state: ServiceState;
  readonly level: () => number;
  readonly written: (key: string) => void;
  /** Whether recent changes are kept even if the history exceeds its limits. */
  readonly protectsHistory?: () => boolean;
  /** Whether a party is near its bounds, so that only recent changes are kept. */
  readonly shortensHistory?: () => boolean;
}
