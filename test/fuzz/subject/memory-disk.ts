/** A state store in a Map, with the members that loading and execution need. */
import type { Position } from "../../../protocol/base/position.ts";
import type { StateSnapshot, StateStore } from "../../../storage/base/contract.ts";

export type Disk = Pick<StateStore, "applied" | "get" | "write" | "remove" | "snapshot" | "indexParts" | "writeIndex">;

type Changes = Iterable<readonly [string, Uint8Array | null]>;

const PAGE_ENTRIES = 512;

function change(entries: Map<string, Uint8Array>, changes: Changes): void {
  for (const [name, value] of changes) {
    if (value) entries.set(name, Buffer.from(value));
    else entries.delete(name);
  }
}

export class MemoryDisk implements Disk {
  readonly entries: Map<string, Uint8Array>;
  applied: Position;
  readonly #index = new Map<string, Uint8Array>();
  #sortedNames: string[] | null = null;

  constructor(entries: Map<string, Uint8Array>, applied: Position) {
    this.entries = entries;
    this.applied = applied;
  }

  get bytes(): number {
    let bytes = 0;
    for (const [name, value] of this.entries) bytes += name.length + value.length;
    return bytes;
  }

  copy(): MemoryDisk {
    return new MemoryDisk(new Map(this.entries), this.applied);
  }

  get(name: string): Uint8Array | undefined {
    return this.entries.get(name);
  }

  async write({ changes, applied }: { changes: Changes; applied: Position }): Promise<void> {
    change(this.entries, changes);
    this.applied = applied;
    this.#sortedNames = null;
  }

  remove(names: readonly string[]): Promise<void> {
    return this.write({ changes: names.map((name) => [name, null] as const), applied: this.applied });
  }

  /** Valid until the next write. */
  async snapshot(): Promise<StateSnapshot> {
    this.#sortedNames ??= [...this.entries.keys()].sort();
    const names = this.#sortedNames;
    const { entries, applied } = this;
    async function* chunks({ from, to }: { from: string; to: string }) {
      for (let at = 0; at < names.length; at += PAGE_ENTRIES) {
        const page = names.slice(at, at + PAGE_ENTRIES).filter((name) => name >= from && name < to);
        yield page.map((name) => [name, entries.get(name) as Uint8Array] as const);
      }
    }
    return { applied, chunks, close: async () => {} };
  }

  async *indexParts(): AsyncIterable<readonly [string, Uint8Array]> {
    yield* [...this.#index].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  async writeIndex(changes: Changes): Promise<void> {
    change(this.#index, changes);
  }
}
