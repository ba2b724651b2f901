/** The store's *index*: the in-memory metadata of all key versions. The values are in the entries. */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { ChangeLog } from "./change-log.ts";
import { type Authorship, type BaseHeader, type ChangeHeader, readBaseAuthorship } from "./entries.ts";
import { KeyTable } from "./key-table.ts";
import { Usage } from "./usage.ts";

/** The writer and value size of a key's newest version. An unstamped version has no writer. */
export interface Author {
  readonly writer: Digest | null;
  readonly valueBytes: number;
}

export interface ChangePlace {
  readonly slot: number;
  readonly revision: number;
  readonly index: number;
  readonly bytes: number;
}

export class KeyIndex {
  readonly keys = new KeyTable();
  readonly log = new ChangeLog();
  readonly usage = new Usage();
  size = 0;
  /** The total size of the versions that precede the change log, and (next field) of each key's newest version. */
  baseBytes = 0;
  currentBytes = 0;

  /** Records a change in memory as the newest one of its key. */
  record(place: ChangePlace, header: ChangeHeader & Authorship): void {
    const { keys } = this;
    const { slot, revision, index, bytes } = place;
    const { createRevision, version, lease } = header;
    const writer = this.usage.numberOf(header.writer);
    const existed = keys.versions.get(slot) > 0;
    this.usage.countChange(writer, 1, bytes, existed ? 0 : header.key.length, version === 0);
    this.setAuthor(slot, header.key, version === 0 ? 0 : writer, header.valueBytes);
    const previous = keys.changes.get(slot);
    if (existed) this.currentBytes -= previous === 0 ? keys.baseBytes.get(slot) : this.log.entryBytes(previous);
    if (version > 0) this.currentBytes += bytes;
    if (version === 0) keys.retire(slot);
    else if (!existed && previous !== 0) keys.revive(slot);
    this.size += Number(version > 0) - Number(existed);
    const change = this.log.append({ slot, revision, index, previous, bytes, deletes: version === 0, writer });
    keys.setNewest(slot, createRevision, version, change);
    if (lease !== "") keys.leases.set(slot, lease);
    else if (keys.leases.size > 0) keys.leases.delete(slot);
  }

  /** Adds the key of a stored `k` entry. */
  loadBase(
    key: string,
    { createRevision, modRevision, version, lease }: Required<BaseHeader>,
    entry: Uint8Array,
  ): void {
    const { keys } = this;
    const slot = keys.load(key);
    keys.createRevisions.set(slot, createRevision);
    keys.baseRevisions.set(slot, modRevision);
    keys.versions.set(slot, version);
    if (lease !== "") keys.leases.set(slot, lease);
    const { writer, valueBytes } = readBaseAuthorship(entry);
    this.setAuthor(slot, key, this.usage.numberOf(writer), valueBytes);
    this.currentBytes += this.setBase(slot, key.length + entry.length);
    this.size += 1;
  }

  /** `writer` is a writer number from `usage`. It and `valueBytes` are 0 for a missing key. */
  setAuthor(slot: number, { length: keyBytes }: string, writer: number, valueBytes: number): void {
    const { keys, usage } = this;
    const formerWriter = keys.writers.get(slot);
    const formerBytes = keys.valueBytes.get(slot);
    if (writer === formerWriter && valueBytes === formerBytes) return;
    // Add before subtracting, so that a writer that replaces its only version keeps its number.
    usage.countKey(writer, 1, keyBytes, valueBytes);
    usage.countKey(formerWriter, -1, keyBytes, formerBytes);
    keys.writers.set(slot, writer);
    keys.valueBytes.set(slot, valueBytes);
  }

  /** Null if the key does not exist. */
  authorOf(key: string): Author | null {
    const { keys } = this;
    const slot = keys.slot(key);
    if (slot === undefined || keys.versions.get(slot) === 0) return null;
    return { writer: this.usage.idOf(keys.writers.get(slot)), valueBytes: keys.valueBytes.get(slot) };
  }

  /** Computes the usage of a restored index. @throws Malformed */
  countRestored(): void {
    const { keys, log, usage } = this;
    for (const [slot, key] of keys.names.entries())
      usage.countKey(keys.writers.get(slot), 1, key.length, keys.valueBytes.get(slot));
    for (let at = log.start; at < log.end; at++) this.#countChange(at, 1);
    usage.restored();
  }

  /** Moves the oldest change from the log to the key table, as its key's base version. A deletion clears the base. */
  rebase(): void {
    const { keys, log } = this;
    const at = log.start;
    const slot = log.slot(at);
    const deletes = log.deletes(at);
    this.#countChange(at, -1);
    keys.baseRevisions.set(slot, deletes ? 0 : log.revision(at));
    keys.baseIndexes.set(slot, deletes ? 0 : log.index(at));
    this.setBase(slot, deletes ? 0 : log.entryBytes(at));
    log.drop();
    if (keys.changes.get(slot) !== at) return;
    if (deletes) keys.remove(slot);
    else keys.changes.set(slot, 0);
  }

  #countChange(at: number, sign: 1 | -1): void {
    const { log } = this;
    this.usage.countChange(log.writer(at), sign, log.entryBytes(at), this.createdKeyBytes(at), log.deletes(at));
  }

  /** The length of the key if the change at this position created it, and otherwise 0. */
  createdKeyBytes(at: number): number {
    const { keys, log } = this;
    const slot = log.slot(at);
    const previous = log.previous(at);
    const creates = previous === 0 ? keys.baseRevisions.get(slot) === 0 : log.deletes(previous);
    return creates ? keys.key(slot).length : 0;
  }

  /** Sets the size of a key's base version, and returns the growth. */
  setBase(slot: number, bytes: number): number {
    const grown = bytes - this.keys.baseBytes.get(slot);
    this.keys.baseBytes.set(slot, bytes);
    this.baseBytes += grown;
    return grown;
  }
}
