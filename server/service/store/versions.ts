/**
 * Finds and reads the versions of keys. A version up to the revision `founded` is in the entry `k` + key, a later one
 * in the entry of its change (entries.ts). A key's newest version is also in memory, except for its value and stamp.
 */
import { QuorateError } from "../../../protocol/base/errors.ts";
import type { Stamp } from "../../../protocol/store/stamp.ts";
import type { ServiceState } from "../contract.ts";
import type { ChangeLog } from "./change-log.ts";
import { COMPARED_BYTES_PER_SEARCH, type KeyCount, type Scan, type StoredChange, type Version } from "./contract.ts";
import type { CountedEntries } from "./counted-entries.ts";
import { type Content, changeName, KEY_SPACE, readBase, readChange, readStamp } from "./entries.ts";
import type { KeyTable } from "./key-table.ts";

const MOD_REVISION_AT = 8;

export class Versions {
  /** The last revision written before level 2. Null until the first write from level 2 on. */
  founded: number | null = null;
  readonly #state: ServiceState;
  readonly #entries: CountedEntries;
  readonly #keys: KeyTable;
  readonly #log: ChangeLog;

  constructor(parts: { state: ServiceState; entries: CountedEntries; keys: KeyTable; log: ChangeLog }) {
    this.#state = parts.state;
    this.#entries = parts.entries;
    this.#keys = parts.keys;
    this.#log = parts.log;
  }

  /** Null if the key did not exist at this revision. */
  at(key: string, slot: number, revision: number): Version | null {
    const modRevision = this.#newestRevision(slot);
    if (modRevision <= revision) return this.#newest(key, slot, modRevision);
    const change = this.#log.find(this.#keys.changes.get(slot), revision);
    if (change !== 0) return this.change(change).version;
    const base = this.#keys.baseRevisions.get(slot);
    return base === 0 || base > revision ? null : this.#stored(key, base, this.#keys.baseIndexes.get(slot));
  }

  /** See `StoreHistory.count`. A null `at` is the newest revision. */
  count(range: Scan, { at, keysMax }: { readonly at: number | null; readonly keysMax: number }): KeyCount {
    const counted: Required<KeyCount> = { scanned: 0, count: 0, next: null, searched: 0 };
    const visit = (key: string, slot: number): boolean => {
      if (counted.scanned === keysMax) {
        counted.next = key;
        return false;
      }
      counted.scanned += 1;
      // A live key has existed ever since its creation, so most keys need no lookup in the log.
      const isOld = at === null || (this.#keys.versions.get(slot) > 0 && this.#keys.createRevisions.get(slot) <= at);
      if (at !== null) counted.searched += Number(!isOld) + key.length / COMPARED_BYTES_PER_SEARCH;
      if (isOld || this.at(key, slot, at) !== null) counted.count += 1;
      return true;
    };
    if (at === null) this.#keys.visit(range, visit);
    else this.#keys.visitWithDeleted(range, visit);
    return counted;
  }

  /** See `StoreHistory.visit`. `newest` is the store's revision. */
  visit(range: Scan, newest: number, visit: (key: string, version: Version) => boolean): void {
    this.#keys.visit(range, (key, slot) => {
      const version = this.at(key, slot, newest);
      return version === null || visit(key, version);
    });
  }

  /** `at` is a position in the log. */
  change(at: number): StoredChange {
    const key = this.#keys.key(this.#log.slot(at));
    const revision = this.#log.revision(at);
    return changeOf(key, this.#stored(key, revision, this.#log.index(at)), this.#log.deletes(at));
  }

  *changesOf(key: string, { below, compacted }: { below: number; compacted: number }): Generator<StoredChange> {
    const slot = this.#keys.slot(key);
    if (slot === undefined) return;
    let at = this.#log.find(this.#keys.changes.get(slot), below - 1);
    while (at !== 0 && this.#log.revision(at) > compacted) {
      yield this.change(at);
      at = this.#log.find(at, this.#log.revision(at) - 1);
    }
    const oldest = this.at(key, slot, compacted);
    if (oldest && oldest.modRevision < below) yield changeOf(key, oldest);
  }

  /** The time in this revision's stamp or, if its changes were removed, in the next revision's. */
  timeOf(revision: number): number | null {
    const at = this.#log.firstAbove(revision - 1);
    if (at === this.#log.end || this.#log.revision(at) > revision + 1) return null;
    return this.change(at).stamp?.()?.timeMs ?? null;
  }

  nameOf(key: string, revision: number, index: number): string {
    return this.#liesUnderKey(revision) ? KEY_SPACE + key : changeName(revision, index);
  }

  #liesUnderKey(revision: number): boolean {
    return this.founded === null || revision <= this.founded;
  }

  #newest(key: string, slot: number, modRevision: number): Version | null {
    const keys = this.#keys;
    const version = keys.versions.get(slot);
    if (version === 0) return null;
    const createRevision = keys.createRevisions.get(slot);
    const lease = keys.leases.size === 0 ? "" : (keys.leases.get(slot) ?? "");
    const found: NewestVersion = {
      createRevision,
      modRevision,
      version,
      lease,
      value: valueOfNewest,
      stamp: stampOfNewest,
      content: null,
      versions: this,
      key,
      slot,
    };
    return found;
  }

  contentOf({ key, slot, modRevision }: NewestVersion): Content {
    return this.#read(key, modRevision, this.#newestIndex(slot), "get");
  }

  /** Call before a change replaces the key's newest version, and after a deletion has. */
  release(key: string, slot: number): void {
    const revision = this.#newestRevision(slot);
    if (revision !== 0) this.#state.named?.release?.(this.nameOf(key, revision, this.#newestIndex(slot)));
  }

  /** 0 for a new key. */
  #newestRevision(slot: number): number {
    const newest = this.#keys.changes.get(slot);
    return newest === 0 ? this.#keys.baseRevisions.get(slot) : this.#log.revision(newest);
  }

  #newestIndex(slot: number): number {
    const newest = this.#keys.changes.get(slot);
    return newest === 0 ? this.#keys.baseIndexes.get(slot) : this.#log.index(newest);
  }

  #stored(key: string, revision: number, index: number): Version {
    return new StoredVersion(revision, () => this.#read(key, revision, index, "getOlder"));
  }

  /** @throws QuorateError STORAGE_DAMAGED if the entry is missing or older than expected */
  #read(key: string, revision: number, index: number, how: "get" | "getOlder"): Content {
    if (!this.#liesUnderKey(revision)) {
      const stored = this.#entries[how](changeName(revision, index));
      if (stored) return readChange(stored, revision);
      throw damaged("nothing", key, revision);
    }
    const stored = this.#state.get(key);
    if (!stored) throw damaged("nothing", key, revision);
    if (modRevisionIn(stored) !== revision) throw damaged("an older value", key, revision);
    return readBase(stored);
  }
}

function damaged(what: string, key: string, modRevision: number): QuorateError {
  const message = `the state store has ${what} for a key that was written later`;
  return new QuorateError("STORAGE_DAMAGED", message, { store: "state", key, modRevision });
}

/** Avoids a `Reader` for speed, because every read of a value from before level 2 calls this. */
function modRevisionIn(stored: Uint8Array): number {
  let revision = 0;
  for (let at = MOD_REVISION_AT; at < MOD_REVISION_AT + 8; at++) revision = revision * 256 + (stored[at] ?? 0);
  return revision;
}

/** A plain object for speed, because every write creates one. */
interface NewestVersion extends Version {
  readonly versions: Versions;
  readonly key: string;
  readonly slot: number;
  /** Value and stamp share one read. */
  content: Content | null;
}

function valueOfNewest(this: NewestVersion): Uint8Array {
  this.content ??= this.versions.contentOf(this);
  return this.content.value;
}

function stampOfNewest(this: NewestVersion): Stamp | null {
  this.content ??= this.versions.contentOf(this);
  return readStamp(this.content);
}

/** `stored` reads the change's entry, which exists for deletions too. */
interface LoggedChange extends StoredChange {
  readonly stored: Version;
}

function changeOf(key: string, stored: Version, deletes = false): StoredChange {
  const version = deletes ? null : stored;
  const change: LoggedChange = { key, revision: stored.modRevision, version, stamp: stampOfChange, stored };
  return change;
}

function stampOfChange(this: LoggedChange): Stamp | null {
  return this.stored.stamp?.() ?? null;
}

/** The change in an entry that is already in memory. */
export function changeIn(key: string, revision: number, content: Content): StoredChange {
  return changeOf(key, new StoredVersion(revision, () => content), content.version === 0);
}

/** An older version. Its entry is read lazily, for any property but `modRevision`. */
class StoredVersion implements Version {
  readonly isOlder = true;
  readonly modRevision: number;
  readonly #read: () => Content;
  #content: Content | null = null;

  constructor(modRevision: number, read: () => Content) {
    this.modRevision = modRevision;
    this.#read = read;
  }

  get createRevision(): number {
    return this.#stored.createRevision;
  }

  get version(): number {
    return this.#stored.version;
  }

  get lease(): string {
    return this.#stored.lease;
  }

  value(): Uint8Array {
    return this.#stored.value;
  }

  stamp(): Stamp | null {
    return readStamp(this.#stored);
  }

  get #stored(): Content {
    this.#content ??= this.#read();
    return this.#content;
  }
}
