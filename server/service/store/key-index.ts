/** The store's *index*: all that memory holds about the versions of keys. Their values are in the entries. */
import { ChangeLog } from "./change-log.ts";
import type { ChangeHeader } from "./entries.ts";
import { KeyTable } from "./key-table.ts";

export class KeyIndex {
  readonly keys = new KeyTable();
  readonly log = new ChangeLog();
  /** The number of keys that exist. */
  size = 0;
  /** The sizes of all versions that are not in the log, and of all newest versions. */
  baseBytes = 0;
  currentBytes = 0;

  /** Records a change in memory as the newest one of its key. */
  record(
    place: { readonly slot: number; readonly revision: number; readonly index: number; readonly bytes: number },
    { createRevision, version, lease }: ChangeHeader,
  ): void {
    const { keys } = this;
    const { slot, revision, index, bytes } = place;
    const previous = keys.changes.get(slot);
    const existed = keys.versions.get(slot) > 0;
    if (existed) this.currentBytes -= previous === 0 ? keys.baseBytes.get(slot) : this.log.entryBytes(previous);
    if (version > 0) this.currentBytes += bytes;
    if (version === 0) keys.retire(slot);
    else if (!existed && previous !== 0) keys.revive(slot);
    this.size += Number(version > 0) - Number(existed);
    keys.changes.set(slot, this.log.append({ slot, revision, index, previous, bytes, deletes: version === 0 }));
    keys.createRevisions.set(slot, createRevision);
    keys.versions.set(slot, version);
    if (lease !== "") keys.leases.set(slot, lease);
    else if (keys.leases.size > 0) keys.leases.delete(slot);
  }

  /**
   * Moves the oldest change from the log to the key table, as the oldest version of its key. A deletion leaves no such
   * version.
   */
  rebase(): void {
    const { keys, log } = this;
    const at = log.start;
    const slot = log.slot(at);
    const deletes = log.deletes(at);
    keys.baseRevisions.set(slot, deletes ? 0 : log.revision(at));
    keys.baseIndexes.set(slot, deletes ? 0 : log.index(at));
    this.setBase(slot, deletes ? 0 : log.entryBytes(at));
    log.drop();
    if (keys.changes.get(slot) !== at) return;
    if (deletes) keys.remove(slot);
    else keys.changes.set(slot, 0);
  }

  /** Records the size of a key's version outside the log, and returns its growth. */
  setBase(slot: number, bytes: number): number {
    const grown = bytes - this.keys.baseBytes.get(slot);
    this.keys.baseBytes.set(slot, bytes);
    this.baseBytes += grown;
    return grown;
  }
}
