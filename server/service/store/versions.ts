/**
 * Finds and reads the versions of keys. A version up to the revision `founded` is in the entry `k` + key, a later one
 * in the entry of its change (entries.ts). Of a key's newest version, all but the value is also in memory.
 */
import { QuorateError } from "../../../protocol/base/errors.ts";
import { Reader } from "../../../protocol/base/layout.ts";
import type { ServiceState } from "../contract.ts";
import type { ChangeLog } from "./change-log.ts";
import type { StoredChange, Version } from "./contract.ts";
import type { CountedEntries } from "./counted-entries.ts";
import { type ChangeContent, changeName, KEY_SPACE, readChange } from "./entries.ts";
import type { KeyTable } from "./key-table.ts";

const HEADER_BYTES = 24;
const MOD_REVISION_AT = 8;

type Content = Omit<ChangeContent, "key">;

export class Versions {
  /** The last revision from below level 2. Null until the first write from level 2 on. */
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
    const newest = this.#keys.changes.get(slot);
    const modRevision = newest === 0 ? this.#keys.baseRevisions.get(slot) : this.#log.revision(newest);
    if (modRevision <= revision) return this.#newest(key, slot, modRevision);
    const change = this.#log.find(newest, revision);
    if (change !== 0) return this.change(change).version;
    const base = this.#keys.baseRevisions.get(slot);
    return base === 0 || base > revision ? null : this.#stored(key, base, this.#keys.baseIndexes.get(slot));
  }

  /** `at` is a position in the log. */
  change(at: number): StoredChange {
    const key = this.#keys.key(this.#log.slot(at));
    const revision = this.#log.revision(at);
    const version = this.#log.deletes(at) ? null : this.#stored(key, revision, this.#log.index(at));
    return { key, revision, version };
  }

  /** The name of the entry that holds this version. */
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
      versions: this,
      key,
      slot,
    };
    return found;
  }

  /** Of the key's newest version. */
  valueOf(key: string, slot: number, modRevision: number): Uint8Array {
    const newest = this.#keys.changes.get(slot);
    const index = newest === 0 ? this.#keys.baseIndexes.get(slot) : this.#log.index(newest);
    return this.#read(key, modRevision, index).value;
  }

  #stored(key: string, revision: number, index: number): Version {
    return new StoredVersion(revision, () => this.#read(key, revision, index));
  }

  /** @throws QuorateError STORAGE_DAMAGED if the entry is missing or older than expected */
  #read(key: string, revision: number, index: number): Content {
    if (!this.#liesUnderKey(revision)) {
      const stored = this.#entries.get(changeName(revision, index));
      if (stored) return readChange(stored, revision);
      throw damaged("nothing", key, revision);
    }
    const stored = this.#state.get(key);
    if (!stored) throw damaged("nothing", key, revision);
    if (modRevisionIn(stored) !== revision) throw damaged("an older value", key, revision);
    return {
      get createRevision() {
        return new Reader(stored).u53();
      },
      get version() {
        return new Reader(stored.subarray(MOD_REVISION_AT + 8)).u53();
      },
      lease: "",
      value: stored.subarray(HEADER_BYTES),
    };
  }
}

function damaged(what: string, key: string, modRevision: number): QuorateError {
  const message = `the state store has ${what} for a key that was written later`;
  return new QuorateError("STORAGE_DAMAGED", message, { store: "state", key, modRevision });
}

/** Of an entry from below level 2. Every read of a value comes here, so it uses no `Reader`. */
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
}

function valueOfNewest(this: NewestVersion): Uint8Array {
  return this.versions.valueOf(this.key, this.slot, this.modRevision);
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

  get #stored(): Content {
    this.#content ??= this.#read();
    return this.#content;
  }
}
