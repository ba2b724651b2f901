/**
 * An in-memory index of the journal's instance records, 13 bytes each: size, whether it has a certificate, and the
 * number of its write. So records can be deleted without being read. The instances have no gaps.
 */
import { assert } from "../../protocol/base/errors.ts";

export class HeldRecords {
  #writes = new Float64Array(1024);
  #sizes = new Uint32Array(1024);
  #accepted = new Uint8Array(1024);
  #count = 0;
  #base: number;
  #bytes = 0;

  /** The first record must be for the instance after `base`. */
  constructor(base: number) {
    this.#base = base;
  }

  get first(): number {
    return this.#base + 1;
  }

  /** The last instance with a record, or the base if there is none. */
  get last(): number {
    return this.#base + this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Adds the next instance's record, or replaces an earlier one. */
  set(instance: number, record: { write: number; bytes: number; accepted: boolean }): void {
    const at = instance - this.#base - 1;
    assert(at >= 0 && at <= this.#count, "records held are contiguous");
    if (at === this.#writes.length) this.#grow();
    if (at === this.#count) this.#count++;
    else this.#bytes -= this.#sizes[at] as number;
    this.#bytes += record.bytes;
    this.#writes[at] = record.write;
    this.#sizes[at] = record.bytes;
    this.#accepted[at] = record.accepted ? 1 : 0;
  }

  write(instance: number): number {
    return this.#writes[instance - this.#base - 1] as number;
  }

  /** The highest instance below `below` with a certificate, or 0. */
  newestAccepted(below: number): number {
    const at = this.#accepted.lastIndexOf(1, Math.min(below - 1, this.last) - this.#base - 1);
    return at < 0 || below <= this.first ? 0 : this.#base + 1 + at;
  }

  tailFrom(bytesMax: number): number {
    let at = 0;
    for (let bytes = this.#bytes; bytes > bytesMax; at++) bytes -= this.#sizes[at] as number;
    return this.first + at;
  }

  dropBelow(instance: number): void {
    const dropped = instance - this.first;
    assert(dropped >= 0 && dropped <= this.#count, "only held records are dropped");
    for (let at = 0; at < dropped; at++) this.#bytes -= this.#sizes[at] as number;
    for (const array of [this.#writes, this.#sizes, this.#accepted]) array.copyWithin(0, dropped, this.#count);
    this.#count -= dropped;
    this.#accepted.fill(0, this.#count);
    this.#base = instance - 1;
  }

  /** Whether a record from this write still exists. */
  cameWith(write: number): boolean {
    const at = this.#writes.indexOf(write);
    return at >= 0 && at < this.#count;
  }

  /**
   * Computes the bookkeeping for write `next`, which deletes the records below `instance`. `writesFrom` is the lowest
   * write with a remaining record; `superseded` lists the later writes without one, ascending.
   */
  accountFrom(instance: number, next: number): { writesFrom: number; superseded: number[] } {
    const writes = this.#writes.subarray(instance - this.first, this.#count);
    let writesFrom = next;
    for (const write of writes) if (write < writesFrom) writesFrom = write;
    const present = new Uint8Array(next - writesFrom);
    for (const write of writes) present[write - writesFrom] = 1;
    const superseded: number[] = [];
    for (let at = present.indexOf(0); at >= 0; at = present.indexOf(0, at + 1)) superseded.push(writesFrom + at);
    return { writesFrom, superseded };
  }

  #grow(): void {
    const size = this.#writes.length * 2;
    const grown = <T extends Float64Array | Uint32Array | Uint8Array>(into: T, from: T): T => {
      into.set(from);
      return into;
    };
    this.#writes = grown(new Float64Array(size), this.#writes);
    this.#sizes = grown(new Uint32Array(size), this.#sizes);
    this.#accepted = grown(new Uint8Array(size), this.#accepted);
  }
}
