/**
 * The state store (protocol section 6) has the entries of the service, and the number of the last instance that changed them.
 * Entries are written in groups of whole instances. Each group is one atomic synced write. The store also has a few notes, which only this
 * replica uses.
 *
 * Invariants:
 * 1. The instance `applied` is written in the same atomic write as its changes.
 * 2. Every group writes a *group record*, whose key contains the number of the group, and deletes the group record of the previous group.
 *    So the store always has exactly one group record. If LevelDB loses a group between two others, the deletion in this group is lost,
 *    too, and the store has two group records.
 * 3. Every value is stored with a digest over key and value. The digest is checked whenever the value is read.
 * 4. The write with the first level above 0 also raises the format number. Releases without levels then refuse the store. Otherwise these
 *    releases would execute by the rules of level 0.
 * 5. The write with level 5 raises the format number again. From this write on, a CRC-32 takes the place of the digest of an entry, and
 *    large entries are kept in value files. The group record always has a digest, so that every release can read the format number.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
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
  failed,
  numberOf,
  type StoreName,
} from "../base/byte-store.ts";
import type { StateSnapshot, StateStore } from "../base/contract.ts";
import { WriteQueue } from "../base/write-queue.ts";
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

/** One synced write. The function `batch` returns its changes, and is called only when all earlier writes are done. */
interface Write {
  batch(): Iterable<Change>;
  written(): void;
}

/** The parts from which a `StoredState` is made. */
interface Parts {
  readonly store: ByteStore;
  readonly crypto: Crypto;
  /** The name of the store for error messages. */
  readonly name: StoreName;
  readonly group: number;
  readonly applied: Position;
  readonly notes: Map<string, Uint8Array>;
  readonly installNote: InstallNote | null;
  readonly format: number;
}

async function readGroups(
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
  if (second) throw damaged(name, "a group between two others is missing", { instance: second.applied.instance });
  return only ?? null;
}

/**
 * Returns the last instance of the state in a store, or null if the store has no group record.
 * @throws QuorateError STORAGE_DAMAGED, STORAGE_FORMAT, STORAGE_FAILED
 */
export async function standing(store: ByteStore, crypto: Crypto, name: StoreName): Promise<Position | null> {
  return (await readGroups(store, crypto, name))?.applied ?? null;
}

/** Returns true if a snapshot contains this group. A snapshot that contains the newest group also contains all earlier writes. */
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
  #group: number;
  #applied: Position;
  #queued: number;
  /** The number of groups that wait for their write or are being written. */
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

  /**
   * Opens a state store. If it is empty, creates a state at instance 0. @throws QuorateError STORAGE_DAMAGED, STORAGE_FORMAT,
   * STORAGE_FAILED
   */
  static async open(store: ByteStore, options: { crypto: Crypto; genesis: Digest }): Promise<StoredState> {
    const { crypto, genesis } = options;
    const parts = { store, crypto, name: "state" } as const;
    const at = await readGroups(store, crypto, "state");
    if (at) {
      const notes = await readNamed(parts, RANGE.notes);
      const installNote = readInstallNote(store, crypto, "state");
      return new StoredState({ ...parts, ...at, notes, installNote, format: formatOf(store, crypto, "state") });
    }
    for await (const _ of store.chunks({ ...RANGE.contents, entriesMax: 1 })) {
      throw damaged("state", "it holds entries but not where they stand");
    }
    return StoredState.begin(parts, { applied: { instance: 0, digest: genesis, timestampMs: 0 }, changes: [] });
  }

  /** Creates a state at instance `applied` by writing group 0. The store may already have entries. */
  static async begin(
    parts: { store: ByteStore; crypto: Crypto; name: StoreName },
    { applied, changes }: { applied: Position; changes: readonly Change[] },
  ): Promise<StoredState> {
    const key = groupKey(0);
    const format = formatOf(parts.store, parts.crypto, parts.name);
    await parts.store.write([...changes, [key, seal(parts.crypto, key, encodeApplied(applied, format))]]);
    await parts.store.compact(RANGE.groups);
    return new StoredState({ ...parts, group: 0, applied, notes: new Map(), installNote: null, format });
  }

  get applied(): Position {
    return this.#applied;
  }

  get format(): number {
    return this.#format;
  }

  /**
   * Returns the install note, or null if there is none. A state gets this note just before it replaces the current state. The next open
   * adapts the journal to the new state, and then deletes the note.
   */
  get installNote(): InstallNote | null {
    return this.#installNote;
  }

  get(key: string): Uint8Array | undefined {
    const bytes = entryKey(key);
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
    return this.#queue.push({ batch, written: () => undefined });
  }

  snapshot(): Promise<StateSnapshot> {
    assert(this.#inFlight === 0, "a snapshot is taken between groups");
    return this.#snapshotAt(this.#group, this.#applied);
  }

  async #snapshotAt(group: number, applied: Position): Promise<StateSnapshot> {
    const snapshot = await this.#store.snapshot();
    const opened = (chunk: readonly Entry[]) => this.#opened(chunk);
    if (!(await holdsGroup(snapshot, group))) {
      await snapshot.close();
      // LevelDB could not write the newest group to a table, so the snapshot does not have this group. LevelDB does not report this error,
      // but it refuses the next write and then gives the reason. So write the group record once more, only to get this reason.
      await this.#store.write([
        [groupKey(group), seal(this.#crypto, groupKey(group), encodeApplied(applied, this.#format))],
      ]);
      if (!(await this.#store.present())) throw damaged(this.#name, "its files are gone");
      throw failed(this.#name, "could not be copied");
    }
    return {
      applied,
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

  /** Writes a note that this state will replace the current one. It is the last write before the replacement. */
  async writeInstallNote(certificate: Certificate | null): Promise<void> {
    const note = { applied: this.#applied, certificate };
    assert(this.#inFlight === 0, "a state is installed between groups");
    await this.#put(INSTALL_KEY, encodeInstallNote(note, this.#format), () => {
      this.#installNote = note;
    });
    await this.#store.compact({ from: INSTALL_KEY, to: RANGE.contents.to });
  }

  /** Deletes the install note. Call this when the journal was adapted to the installed state. */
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
    return chunk.map(([key, stored]) => [nameIn(key), this.#open(key, stored)] as const);
  }

  #open(key: Uint8Array, stored: Uint8Array): Uint8Array {
    try {
      return unseal(this.#crypto, key, stored);
    } catch (cause) {
      throw damaged(this.#name, "an entry does not match its digest", { key: nameIn(key) }, cause);
    }
  }

  /**
   * Returns the changes of a group, each with its digest. It computes each digest only when the store asks for the next change, so that
   * other work can run in between. The last two changes write a new group record, which says up to which instance the state has been
   * written, and delete the previous group record.
   */
  *#batch({ changes, applied }: Group): Iterable<Change> {
    const level = changes.get(LEVEL_ENTRY);
    if (level) this.#format = formatAt(level);
    const withCrc = this.#format >= STATE_FORMAT_FILES;
    for (const [name, value] of changes) {
      const key = reusedEntryKey(name);
      yield [key, value && (withCrc ? sealedWithCrc(key, value) : sealed(this.#crypto, key, value))];
    }
    const next = groupKey(this.#group + 1);
    yield [next, seal(this.#crypto, next, encodeApplied(applied, this.#format))];
    yield [groupKey(this.#group), null];
  }
}
