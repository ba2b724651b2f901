/**
 * The log of the store's changes, in the order in which they were made. Each change has a position, which is one higher than the position
 * of the change before it. Position 0 means "no change". Each change has a link to the previous change of the same key. It also has a
 * second link (a *jump*) to an older change of this key. This change is often much older. With these jumps, a search finds a version in
 * logarithmic time, even if the key has a million versions.
 *
 * This log contains only numbers, at most 26 bytes for each change. Keys and values are in the entries of the replicated state.
 */
import { Column, uint16, uint32 } from "./column.ts";

export interface Change {
  /** The slot (number) of the changed key (key-table.ts). */
  readonly slot: number;
  readonly revision: number;
  /** The index of this change among all changes of the same revision. */
  readonly index: number;
  /** The position of the previous change of the same key, or 0 if there is none. */
  readonly previous: number;
  /** The length of the change's entry in bytes, below 16 MiB. */
  readonly bytes: number;
  readonly deletes: boolean;
}

/** The fields of a change. A revision needs up to 53 bits, so it has two fields. */
const REVISION_LOW = 0;
const REVISION_HIGH = 1;
const SLOT = 2;
/** The distance to the previous change of the same key, or 0 if there was none. */
const PREVIOUS = 3;
/**
 * A change may have a second link, its *jump*, to an older change of the same key. With jumps, a search skips many changes. This field
 * contains the distance to that older change, or 0 if the change has no jump.
 */
const JUMP = 4;
/**
 * From the lowest bit on: the rank of the change's jump (7 bits), whether the change deletes its key (1 bit), and the length of its entry.
 * A jump of rank r goes back by 2^r - 1 changes of the key.
 */
const KIND = 5;
const FIELDS = 6;

const RANK = 0x7f;
const DELETES = 0x80;
const BYTES_SHIFT = 8;

export class ChangeLog {
  readonly #changes = new Column(uint32, FIELDS);
  /** Most indexes are 0, so they take no memory in a column of their own. */
  readonly #indexes = new Column(uint16);
  #start = 1;
  #end = 1;
  #bytesSum = 0;

  /** The position of the oldest change. */
  get start(): number {
    return this.#start;
  }

  /** The position that the next new change will get. */
  get end(): number {
    return this.#end;
  }

  get size(): number {
    return this.#end - this.#start;
  }

  /** The total length of the entries of all changes in the log, in bytes. */
  get bytes(): number {
    return this.#bytesSum;
  }

  append({ slot, revision, index, previous, bytes, deletes }: Change): number {
    const at = this.#end++;
    const changes = this.#changes;
    changes.set(at, revision >>> 0, REVISION_LOW);
    changes.set(at, Math.floor(revision / 0x1_0000_0000), REVISION_HIGH);
    changes.set(at, slot, SLOT);
    this.#indexes.set(at, index);
    this.#bytesSum += bytes;
    let rank = 0;
    if (previous !== 0) {
      const { target, rank: ranked } = this.#jumpFrom(previous);
      rank = ranked;
      changes.set(at, at - previous, PREVIOUS);
      changes.set(at, at - target, JUMP);
    }
    changes.set(at, (bytes << BYTES_SHIFT) | (deletes ? DELETES : 0) | rank, KIND);
    return at;
  }

  revision(at: number): number {
    const low = this.#changes.get(at, REVISION_LOW);
    const high = this.#changes.get(at, REVISION_HIGH);
    return high === 0 ? low : high * 0x1_0000_0000 + low;
  }

  index(at: number): number {
    return this.#indexes.get(at);
  }

  slot(at: number): number {
    return this.#changes.get(at, SLOT);
  }

  entryBytes(at: number): number {
    return this.#changes.get(at, KIND) >>> BYTES_SHIFT;
  }

  deletes(at: number): boolean {
    return (this.#changes.get(at, KIND) & DELETES) !== 0;
  }

  /** Returns the position of the previous change of the same key, or 0 if it is not in the log. */
  previous(at: number): number {
    return this.#back(at, this.#changes.get(at, PREVIOUS));
  }

  /**
   * Returns the position of a key's newest change whose revision is not above `revision`, or 0 if there is none. `newest` is the position
   * of the key's newest change.
   */
  find(newest: number, revision: number): number {
    let at = newest;
    while (at !== 0 && this.revision(at) > revision) {
      const jump = this.#jump(at);
      at = jump !== 0 && this.revision(jump) > revision ? jump : this.previous(at);
    }
    return at;
  }

  /** Returns the position of the first change whose revision is higher than `revision`. */
  firstAbove(revision: number): number {
    let low = this.#start;
    let high = this.#end;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (this.revision(middle) > revision) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** Removes the oldest change. */
  drop(): void {
    this.#bytesSum -= this.entryBytes(this.#start);
    this.#start += 1;
    this.#changes.dropBelow(this.#start);
    this.#indexes.dropBelow(this.#start);
  }

  /**
   * Finds the older change to which the jump of a new change goes. `previous` is the previous change of the same key. The jump of
   * `previous` reaches an older change, which has a jump, too. If these two jumps have the same rank, the new jump goes to the end of the
   * second one, and its rank is one higher. Otherwise the new jump goes to `previous`, and its rank is 1. Example: the jumps of the first
   * changes of a key go back by 1, 1, 3, 1, 1, 3 and 7 changes. So some jumps are very long, and a search needs few steps.
   */
  #jumpFrom(previous: number): { readonly target: number; readonly rank: number } {
    const rank = this.#changes.get(previous, KIND) & RANK;
    const next = this.#jump(previous);
    if (next !== 0 && (this.#changes.get(next, KIND) & RANK) === rank) {
      const target = this.#jump(next);
      if (target !== 0) return { target, rank: rank + 1 };
    }
    return { target: previous, rank: 1 };
  }

  #jump(at: number): number {
    return this.#back(at, this.#changes.get(at, JUMP));
  }

  #back(at: number, distance: number): number {
    return distance === 0 || at - distance < this.#start ? 0 : at - distance;
  }
}
