/** The real state store in a temporary directory. It begins as a copy of a scene's state, and can return to that. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hex } from "../../../protocol/base/bytes.ts";
import { LEVEL_ENTRY } from "../../../protocol/base/levels.ts";
import type { Position } from "../../../protocol/base/position.ts";
import type { StateSnapshot, Storage } from "../../../storage/base/contract.ts";
import { openStorage, prepareDirectory } from "../../../storage/directory/on-disk.ts";
import { FOUNDED } from "../generator/cast.ts";
import type { Disk, MemoryDisk } from "./memory-disk.ts";

type Changes = ReadonlyMap<string, Uint8Array | null>;

/** A short name, with its place in a Set. */
const NAME_BYTES = 100;

export class LevelDisk implements Disk {
  /** What all disks of this process have loaded. */
  static readonly loaded = { entries: 0, bytes: 0 };
  applied: Position;
  /** The names written since the last `rewind`. */
  readonly written = new Set<string>();
  readonly #origin: MemoryDisk;
  readonly #storage: Storage;
  readonly #directory: string;

  private constructor(origin: MemoryDisk, storage: Storage, directory: string) {
    this.applied = origin.applied;
    this.#origin = origin;
    this.#storage = storage;
    this.#directory = directory;
  }

  static async copyOf(origin: MemoryDisk): Promise<LevelDisk> {
    const directory = mkdtempSync(join(tmpdir(), "quorate-fuzz-"));
    await prepareDirectory({ directory, clusterId: hex(FOUNDED.id) });
    const founding = { cluster: FOUNDED.id, replica: 0, genesis: FOUNDED.genesis };
    const disk = new LevelDisk(origin, await openStorage({ directory, founding }), directory);
    // The level decides the format of later writes.
    await disk.#store(new Map([[LEVEL_ENTRY, origin.get(LEVEL_ENTRY) ?? null]]));
    await disk.#store(origin.entries);
    await disk.#storage.flush();
    return disk;
  }

  /** The store's own instance only counts the writes, because it cannot go back. */
  #store(changes: Changes): Promise<void> {
    const { state } = this.#storage;
    return state.write({ changes, applied: { ...state.applied, instance: state.applied.instance + 1 } });
  }

  /** Roughly the heap that `written` takes. */
  get heldBytes(): number {
    return NAME_BYTES * this.written.size;
  }

  get(name: string): Uint8Array | undefined {
    const value = this.#storage.state.get(name);
    LevelDisk.loaded.entries++;
    LevelDisk.loaded.bytes += value?.length ?? 0;
    return value;
  }

  async write({ changes, applied }: { changes: Changes; applied: Position }): Promise<void> {
    for (const name of changes.keys()) this.written.add(name);
    await this.#store(changes);
    this.applied = applied;
  }

  async rewind(): Promise<void> {
    const names = [...this.written];
    if (names.length > 0) await this.#store(new Map(names.map((name) => [name, this.#origin.get(name) ?? null])));
    this.written.clear();
    this.applied = this.#origin.applied;
  }

  remove(names: readonly string[]): Promise<void> {
    return this.#storage.state.remove(names);
  }

  snapshot(): Promise<StateSnapshot> {
    return this.written.size === 0 ? this.#origin.snapshot() : this.#storage.state.snapshot();
  }

  indexParts(): ReturnType<Disk["indexParts"]> {
    return this.#storage.state.indexParts();
  }

  writeIndex(changes: Parameters<Disk["writeIndex"]>[0]): Promise<void> {
    return this.#storage.state.writeIndex(changes);
  }

  async discard(): Promise<void> {
    await this.#storage.close();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
