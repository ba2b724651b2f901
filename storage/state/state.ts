/**
 * The state store (protocol section 6): the replicated entries, written in atomic synced groups of whole instances, and
 * local records: a few notes, and the saved index.
 *
 * Invariants:
 * 1. `applied` is written atomically with its changes.
 * 2. Every group writes a numbered *group record* and deletes that of the previous group, so there is exactly one.
 *    Finding two shows that LevelDB lost a group.
 * 3. Every value has a digest of key and value, which every read checks.
 * 4. The write with the first level above 0 raises the format number. So releases without levels refuse the store.
 * 5. The write with level 5 raises it again. From then on entries have a CRC-32 instead of the digest, and large ones
 *    are in value files. The group record always has a digest, so that every release can read the format number.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { assert, decoded, isRejection } from "../../protocol/base/errors.ts";
import { LEVEL_ENTRY } from "../../protocol/base/levels.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Certificate } from "../../protocol/ordering/messages.ts";
import {
  type ByteSnapshot,
  type ByteStore,
  type Change,
  damaged,
  type Entry,
  type FileValue,
  failed,
  NO_KEYS,
  numberOf,
  type StoreName,
} from "../base/byte-store.ts";
import type { StateSnapshot, StateStore } from "../base/contract.ts";
import { WriteQueue } from "../base/write-queue.ts";
import { WrittenRanges } from "../base/written-ranges.ts";
import {
  decodeApplied,
  encodeApplied,
  encodeInstallNote,
  entryKey,
  formatAt,
  formatOf,
  groupKey,
  INSTALL_KEY,
  type InstallNote,
  indexKey,
  nameIn,
  noteKey,
  orDamagedState,
  RANGE,
  readInstallNote,
  readNamed,
  reusedEntryKey,
  STATE_FORMAT_FILES,
  seal,
  sealed,
  sealedWithCrc,
  unseal,
} from "./records.ts";

interface Group {
  readonly changes: ReadonlyMap<string, Uint8Array | null>;
  readonly applied: Position;
}

/** `batch` is called only when all earlier writes are done. */
interface Write {
  batch(): Iterable<Change>;
  written(): void;
}

interface Parts {
  readonly store: ByteStore;
  readonly crypto: Crypto;
  readonly name: StoreName;
  readonly group: number;
  readonly applied: Position;
  readonly notes: Map<string, Uint8Array>;
  readonly installNote: InstallNote | null;
  readonly format: number;
}

/** Null without a group record. @throws QuorateError STORAGE_DAMAGED, STORAGE_FORMAT, STORAGE_FAILED */
export async function readGroups(
  store: ByteStore,
  crypto: Crypto,
  name: StoreName,
): Promise<{ group: number; applied: Position } | null> {
  const found: { group: number; applied: Position }[] = [];
  for await (const chunk of store.chunks({ ...RANGE.groups, entriesMax: 2 })) {
    for (const [key, stored] of chunk) {
      const decode = () => ({ group: numberOf(key), applied: decodeApplied(unseal(crypto, key, stored)) });
      found.push(orDamagedState(name, "the applied record", decode));
    }
  }
  const [only, second] = found;
  if (second)
    throw damaged(name, "an earlier write is missing, although a later one is present", {
      instance: second.applied.instance,
    });
  return only ?? null;
}

/** Whether the snapshot contains this group's record, and therefore all earlier writes. */
async function holdsGroup(snapshot: ByteSnapshot, group: number): Promise<boolean> {
  for await (const chunk of snapshot.chunks(RANGE.groups)) {
    if (chunk.some(([key]) => numberOf(key) === group)) return true;
  }
  return false;
}

export class StoredState implements StateStore {
  readonly #store: ByteStore;
  readonly #crypto: Crypto;
  readonly #name: StoreName;
  readonly #queue: WriteQueue<Write>;
  readonly #notes: Map<string, Uint8Array>;
  readonly #ranges = new WrittenRanges();
  #group: number;
  #applied: Position;
  #queued: number;
  #inFlight = 0;
  #installNote: InstallNote | null;
  #format: number;

  private constructor(parts: Parts) {
    const { store, crypto, name, group, applied, notes, installNote, format } = parts;
    this.#store = store;
    this.#crypto = crypto;
    this.#name = name;
    this.#group = group;
    this.#applied = applied;
    this.#queued = applied.instance;
    this.#notes = notes;
    this.#installNote = installNote;
    this.#format = format;
    this.#queue = new WriteQueue({
      store: name,
      bytesMax: 0,
      bytesOf: () => 1,
      write: async ([write]) => {
        if (!write) return;
        await store.write(write.batch());
        write.written();
      },
    });
  }

  /** An empty store gets a state at instance 0. @throws QuorateError STORAGE_DAMAGED, STORAGE_FORMAT, STORAGE_FAILED */
  static async open(store: ByteStore, options: { crypto: Crypto; genesis: Digest }): Promise<StoredState> {
    const { crypto, genesis } = options;
    const parts = { store, crypto, name: "state" } as const;
    const at = await readGroups(store, crypto, "state");
    if (at) {
      const notes = await readNamed(parts, RANGE.notes);
      const installNote = readInstallNote(store, crypto, "state");
      return new StoredState({ ...parts, ...at, notes, installNote, format: formatOf(store, crypto, "state") });
    }
    // Entries without a group record are not an empty state. Starting at instance 0 would execute the log on top of
    // them.
    for await (const _ of store.chunks({ ...RANGE.contents, entriesMax: 1 })) {
      throw damaged("state", "it contains entries but no record of the last applied instance");
    }
    return StoredState.begin(parts, { instance: 0, digest: genesis, timestampMs: 0 });
  }

  /** Writes group 0. The store may already have entries. */
  static async begin(
    parts: { store: ByteStore; crypto: Crypto; name: StoreName },
    applied: Position,
  ): Promise<StoredState> {
    const key = groupKey(0);
    const format = formatOf(parts.store, parts.crypto, parts.name);
    await parts.store.write([[key, seal(parts.crypto, key, encodeApplied(applied, format))]]);
    // Compacting an empty range only flushes the memtable, which moves the record from LevelDB's log into a table.
    await parts.store.compact(NO_KEYS);
    return new StoredState({ ...parts, group: 0, applied, notes: new Map(), installNote: null, format });
  }

  get applied(): Position {
    return this.#applied;
  }

  get format(): number {
    return this.#format;
  }

  get installNote(): InstallNote | null {
    return this.#installNote;
  }

  get(key: string): Uint8Array | undefined {
    const bytes = reusedEntryKey(key);
    const stored = this.#store.get(bytes);
    return stored && this.#open(bytes, stored);
  }

  async *chunks({ from, to }: { from: string; to: string }): AsyncIterable<(readonly [string, Uint8Array])[]> {
    const range = { from: entryKey(from), to: entryKey(to), entriesMax: Number.POSITIVE_INFINITY };
    for await (const chunk of this.#store.chunks(range)) yield this.#opened(chunk);
  }

  write(group: Group): Promise<void> {
    assert(group.applied.instance > this.#queued, "groups of instances are written in order");
    this.#queued = group.applied.instance;
    this.#ranges.mark(group.changes.keys());
    this.#inFlight++;
    const done = () => {
      this.#inFlight--;
    };
    const written = this.#queue.push({
      batch: () => this.#batch(group),
      written: () => {
        this.#group++;
        this.#applied = group.applied;
        done();
      },
    });
    written.catch(done);
    return written;
  }

  remove(keys: readonly string[]): Promise<void> {
    const batch = () => keys.map((key): Change => [entryKey(key), null]);
    // A snapshot may be taken meanwhile, and come before or after the write.
    this.#ranges.mark(keys);
    return this.#queue.push({ batch, written: () => this.#ranges.mark(keys) });
  }

  snapshot(): Promise<StateSnapshot> {
    assert(this.#inFlight === 0, "a snapshot is taken between groups");
    return this.#snapshotAt(this.#group, this.#applied);
  }

  async #snapshotAt(group: number, applied: Position): Promise<StateSnapshot> {
    const writes = { ranges: this.#ranges, epoch: this.#ranges.endEpoch() };
    const snapshot = await this.#store.snapshot();
    const opened = (chunk: readonly Entry[]) => this.#opened(chunk);
    if (!(await holdsGroup(snapshot, group))) {
      await snapshot.close();
      // LevelDB failed to flush the newest group. Rewrite the group record, because only a write reports the cause.
      await this.#store.write([
        [groupKey(group), seal(this.#crypto, groupKey(group), encodeApplied(applied, this.#format))],
      ]);
      if (!(await this.#store.present())) throw damaged(this.#name, "its files are gone");
      throw failed(this.#name, "could not be copied");
    }
    return {
      applied,
      writes,
      async *chunks({ from, to }) {
        for await (const chunk of snapshot.chunks({ from: entryKey(from), to: entryKey(to) })) yield opened(chunk);
      },
      close: () => snapshot.close(),
    };
  }

  note(name: string): Uint8Array | null {
    return this.#notes.get(name) ?? null;
  }

  writeNote(name: string, value: Uint8Array | null): Promise<void> {
    const content = value && Uint8Array.from(value);
    return this.#put(noteKey(name), content, () => {
      if (content) this.#notes.set(name, content);
      else this.#notes.delete(name);
    });
  }

  async *indexParts(): AsyncIterable<readonly [string, Uint8Array | null]> {
    for await (const chunk of this.#store.chunks({ ...RANGE.index, entriesMax: Number.POSITIVE_INFINITY })) {
      for (const [key, stored] of chunk) {
        const part = decoded(() => unseal(this.#crypto, key, stored));
        yield [nameIn(key), isRejection(part) ? null : part];
      }
    }
  }

  writeIndex(changes: readonly (readonly [name: string, part: Uint8Array | null])[]): Promise<void> {
    return this.#queue.push({ batch: () => this.#indexBatch(changes), written: () => undefined });
  }

  /** Writes the install note. This must be the last write before this state replaces the current one. */
  async writeInstallNote(certificate: Certificate | null): Promise<void> {
    const note = { applied: this.#applied, certificate };
    assert(this.#inFlight === 0, "a state is installed between groups");
    await this.#put(INSTALL_KEY, encodeInstallNote(note, this.#format), () => {
      this.#installNote = note;
    });
    await this.#store.compact(NO_KEYS);
  }

  removeInstallNote(): Promise<void> {
    return this.#put(INSTALL_KEY, null, () => {
      this.#installNote = null;
    });
  }

  async close(): Promise<void> {
    await this.#queue.close();
    await this.#store.close();
  }

  #put(key: Uint8Array, content: Uint8Array | null, written: () => void): Promise<void> {
    const change: Change = [key, content && seal(this.#crypto, key, content)];
    return this.#queue.push({ batch: () => [change], written });
  }

  #opened(chunk: readonly Entry[]): (readonly [string, Uint8Array])[] {
    return chunk.map(({ 0: key, 1: stored }) => [nameIn(key), this.#open(key, stored)] as const);
  }

  #open(key: Uint8Array, stored: Uint8Array): Uint8Array {
    try {
      return unseal(this.#crypto, key, stored);
    } catch (cause) {
      throw damaged(this.#name, "an entry does not match its digest", { key: nameIn(key) }, cause);
    }
  }

  #sealed(key: Uint8Array, value: Uint8Array): Uint8Array | FileValue {
    // Releases that accept an older format can read neither CRCs nor value files (invariant 5).
    return this.#format >= STATE_FORMAT_FILES ? sealedWithCrc(key, value) : sealed(this.#crypto, key, value);
  }

  *#indexBatch(changes: readonly (readonly [name: string, part: Uint8Array | null])[]): Iterable<Change> {
    for (const [name, part] of changes) {
      const key = indexKey(name);
      yield [key, part && this.#sealed(key, part)];
    }
  }

  /** Seals changes lazily, so that other work can run in between. The last two changes replace the group record. */
  *#batch({ changes, applied }: Group): Iterable<Change> {
    const level = changes.get(LEVEL_ENTRY);
    // The format rises in the same write as the level, so that no older release opens a state that it would misread.
    if (level) this.#format = formatAt(level);
    for (const [name, value] of changes) {
      const key = reusedEntryKey(name);
      yield [key, value && this.#sealed(key, value)];
    }
    const next = groupKey(this.#group + 1);
    yield [next, seal(this.#crypto, next, encodeApplied(applied, this.#format))];
    yield [groupKey(this.#group), null];
  }
}
