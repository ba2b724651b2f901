/**
 * The replicated state as execution sees it (protocol section 6). Changes are buffered, and written in *groups* of
 * whole instances. A read looks at the buffer, then at the groups that are not yet synced, then at the disk.
 *
 * Keys are latin1 strings whose first character is the name space.
 */
import { assert } from "../../protocol/base/errors.ts";
import { BYTES_PER_COST, CHANGE_COST, ENTRY_COST, LOADED_BYTES_PER_COST } from "../../protocol/base/limits.ts";
import { recall } from "../../protocol/base/memo.ts";
import type { ServiceState, StoredState } from "./contract.ts";
import { Arena, ValueCache } from "./value-cache.ts";

export const SERVICE_SPACE = "k";
/** A service's entries whose keys are not latin1, from level 13 on (service-space.ts). */
export const WIDE_SPACE = "w";
/** The name spaces that level 2 adds for the key-value service, one letter each (store/entries.ts). */
const STORE_SPACES = "lotv";
/** Clients and their sessions. */
export const CLIENT_SPACE = "c";
/** Executed requests and their cached replies. */
export const SEQUENCE_SPACE = "q";
export const GRANT_SPACE = "g";
/** The record of administrators' changes, from level 6 on. */
export const RECORD_SPACE = "a";
export const NAME_SPACE = "n";
/** Single values, such as the floor of the client table, the view and the level. */
export const META_SPACE = "m";
/** The key-value service's only entry in `META_SPACE` (store/stamps.ts). */
export const SINCE_ENTRY = "msince";
export const COMPACTION_MARK_ENTRY = "mcompaction";

const VALUE_CACHE_BYTES_MAX = 32 * 1024 * 1024;
const CACHED_PER_READ_MAX = 4;

/** A null value deletes the key. */
export type Changes = ReadonlyMap<string, Uint8Array | null>;

/** Read for each use, because it falls as the heap fills. */
export type CacheLimit = Pick<ServiceState, "cacheBytesMax">;

export class ReplicatedState {
  readonly #stored: StoredState;
  readonly #limit: CacheLimit;
  readonly #cache: ValueCache;
  #current = new Map<string, Uint8Array | null>();
  /** Groups taken but not yet synced, oldest first. */
  readonly #inFlight: Map<string, Uint8Array | null>[] = [];
  readonly #arena = new Arena();
  #cachedLeft = Number.POSITIVE_INFINITY;

  /** Accumulates the cost of accesses, in `REQUEST_COST` units, whether cached or not. The caller resets it. */
  accessCost = 0;

  constructor(stored: StoredState, limit: CacheLimit = {}) {
    this.#stored = stored;
    this.#limit = limit;
    this.#cache = new ValueCache(() => this.cacheBytesMax);
  }

  /** The service may have a second cache of this size. */
  get cacheBytesMax(): number {
    return this.#limit.cacheBytesMax ?? VALUE_CACHE_BYTES_MAX;
  }

  get(key: string): Uint8Array | undefined {
    const value = this.#read(key);
    this.accessCost += ENTRY_COST + (value?.length ?? 0) / LOADED_BYTES_PER_COST;
    return value;
  }

  #read(key: string): Uint8Array | undefined {
    const changed = this.#current.get(key);
    if (changed !== undefined) return changed ?? undefined;
    for (let index = this.#inFlight.length - 1; index >= 0; index--) {
      const flying = this.#inFlight[index]?.get(key);
      if (flying !== undefined) return flying ?? undefined;
    }
    return recall<string, Uint8Array | undefined>(this.#cache, key, this.#load, this.#mayCache);
  }

  readonly #load = (key: string): Uint8Array | undefined => this.#stored.get(key);
  readonly #mayCache = (): boolean => this.#cachedLeft-- > 0;

  /** Runs one read command. Only its first few disk reads are cached, so a large range does not evict hot entries. */
  reading<T>(read: () => T): T {
    this.#cachedLeft = CACHED_PER_READ_MAX;
    try {
      return read();
    } finally {
      this.#cachedLeft = Number.POSITIVE_INFINITY;
    }
  }

  set(key: string, value: Uint8Array): void {
    this.accessCost += CHANGE_COST + value.length / BYTES_PER_COST;
    this.#current.set(key, this.#arena.copy(value));
  }

  delete(key: string): void {
    this.accessCost += CHANGE_COST;
    this.#current.set(key, null);
  }

  /** The size of the next group so far. */
  get bufferedChanges(): number {
    return this.#current.size;
  }

  /** The changes since the last call, perhaps none. The caller writes them as one group. */
  takeGroup(): Changes {
    const group = this.#current;
    this.#current = new Map();
    this.#inFlight.push(group);
    return group;
  }

  /** The oldest group is synced, so its values are read from the disk from now on. */
  groupDurable(): void {
    const group = this.#inFlight.shift();
    assert(group, "a group became durable that was not taken");
    if (this.#cache.isEmpty) return;
    group.forEach((value, key) => {
      if (value) this.#cache.refresh(key, value);
      else this.#cache.delete(key);
    });
  }
}

/** Eight bytes, big-endian, so names sort like their numbers. */
export function numberName(value: number): string {
  const high = Math.floor(value / 0x1_0000_0000);
  const low = value >>> 0;
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
  );
}

export function isStoreEntry(name: string): boolean {
  return (
    (name !== "" && STORE_SPACES.includes(name.charAt(0))) || name === SINCE_ENTRY || name === COMPACTION_MARK_ENTRY
  );
}
