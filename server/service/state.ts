/**
 * The replicated state as execution sees it (protocol section 6). Changes are buffered, and written in *groups* of
 * whole instances. A read looks at the cache, which follows every change, then at the buffer, at the groups that are
 * not yet synced, and at the disk.
 *
 * Keys are latin1 strings whose first character is the name space.
 */
import { assert } from "../../protocol/base/errors.ts";
import { BYTES_PER_COST, CHANGE_COST, ENTRY_COST, LOADED_BYTES_PER_COST } from "../../protocol/base/limits.ts";
import { type MemoTable, recall } from "../../protocol/base/memo.ts";
import { Arena } from "./arena.ts";
import type { NamedEntries, StoredState } from "./contract.ts";
import { ValueCache } from "./value-cache.ts";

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
/** A larger entry is cached only when it is read. Loading it costs little beside sending it. */
const SMALL_ENTRY_BYTES_MAX = 4 * 1024;
/** A start caches no more, because caching prolongs it. Reads add the rest. */
const LOADED_BYTES_MAX = 64 * 1024 * 1024;
/** A larger batch means that writers wait for the processor, and caching their values would cost them a tenth of it. */
const CACHED_BATCH_COMMANDS_MAX = 32;
const VERSION_CODES: readonly number[] = ["k", "l"].map((space) => space.charCodeAt(0));

/** A null value deletes the key. */
export type Changes = ReadonlyMap<string, Uint8Array | null>;

/** Read for each use, because they fall as memory fills. */
export interface CacheLimit {
  /** For entries that were read. The service may use the same amount for a cache of its own. */
  readonly cacheBytesMax?: number | undefined;
  /** For the store's newest small values. Default: `cacheBytesMax`. */
  readonly newestBytesMax?: number | undefined;
}

export class ReplicatedState implements NamedEntries {
  readonly #stored: StoredState;
  readonly #limit: CacheLimit;
  readonly #cache: ValueCache;
  #current = new Map<string, Uint8Array | null>();
  /** Groups taken but not yet synced, oldest first. */
  readonly #inFlight: Map<string, Uint8Array | null>[] = [];
  readonly #arena = new Arena();
  #cachedLeft = Number.POSITIVE_INFINITY;
  #cachesWrites = true;

  /** Accumulates the cost of accesses, in `REQUEST_COST` units, whether cached or not. The caller resets it. */
  accessCost = 0;
  /** Whether the service is the key-value store, whose small versions are cached until it calls `release`. */
  hasStore = false;

  constructor(stored: StoredState, limit: CacheLimit = {}) {
    this.#stored = stored;
    this.#limit = limit;
    const read = (): number => this.cacheBytesMax;
    this.#cache = new ValueCache({ read, newest: () => limit.newestBytesMax ?? read() });
  }

  get cacheBytesMax(): number {
    return this.#limit.cacheBytesMax ?? VALUE_CACHE_BYTES_MAX;
  }

  get cache(): Pick<ValueCache, "newestBytes" | "trim"> {
    return this.#cache;
  }

  get(key: string): Uint8Array | undefined {
    return this.#read(key, this.#anyEntry);
  }

  getOlder(key: string): Uint8Array | undefined {
    return this.#read(key, this.#olderEntry);
  }

  release(key: string): void {
    this.#cache.delete(key);
  }

  /** Call with each entry at a start, before its owner gets it. */
  loaded(key: string, value: Uint8Array): void {
    const cache = this.#cache;
    if (cache.bytes < LOADED_BYTES_MAX && this.#isSmallVersion(key, value) && cache.hasRoom)
      cache.setNewest(key, value);
  }

  #read(key: string, cache: MemoTable<string, Uint8Array | undefined>): Uint8Array | undefined {
    const value = recall(cache, key, this.#load);
    this.accessCost += ENTRY_COST + (value?.length ?? 0) / LOADED_BYTES_PER_COST;
    return value;
  }

  readonly #load = (key: string): Uint8Array | undefined => {
    const changed = this.#current.get(key);
    if (changed !== undefined) return changed ?? undefined;
    for (let index = this.#inFlight.length - 1; index >= 0; index--) {
      const flying = this.#inFlight[index]?.get(key);
      if (flying !== undefined) return flying ?? undefined;
    }
    return this.#stored.get(key);
  };

  readonly #olderEntry: MemoTable<string, Uint8Array> = {
    get: (key) => this.#cache.get(key),
    set: (key, value) => this.#cachedLeft-- > 0 && this.#cache.set(key, value),
  };

  readonly #anyEntry: MemoTable<string, Uint8Array> = {
    get: this.#olderEntry.get,
    set: (key, value) => {
      if (!this.#isSmallVersion(key, value)) this.#olderEntry.set(key, value);
      else if (this.#cache.hasRoom || this.#cachedLeft-- > 0) this.#cache.setNewest(key, value);
    },
  };

  #isSmallVersion(key: string, { length }: Uint8Array): boolean {
    return this.hasStore && key.length + length <= SMALL_ENTRY_BYTES_MAX && VERSION_CODES.includes(key.charCodeAt(0));
  }

  /**
   * Runs one read command. Only its first few disk reads may displace cached entries, so a large range leaves hot ones.
   */
  reading<T>(read: () => T): T {
    this.#cachedLeft = CACHED_PER_READ_MAX;
    try {
      return read();
    } finally {
      this.#cachedLeft = Number.POSITIVE_INFINITY;
    }
  }

  beginBatch(commands: number): void {
    this.#cachesWrites = commands <= CACHED_BATCH_COMMANDS_MAX;
  }

  set(key: string, value: Uint8Array): void {
    this.accessCost += CHANGE_COST + value.length / BYTES_PER_COST;
    // Not the cache's copy, which would keep its whole slab alive while the disk is slow.
    this.#current.set(key, this.#arena.copy(value));
    if (this.#cachesWrites && this.#isSmallVersion(key, value)) this.#cache.setNewest(key, value);
    // Other entries only replace cached ones, because many are written and never read.
    else if (this.#cache.delete(key)) this.#cache.set(key, value);
  }

  delete(key: string): void {
    this.accessCost += CHANGE_COST;
    this.#current.set(key, null);
    this.#cache.delete(key);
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
    this.#cache.trim();
    return group;
  }

  /** The oldest group is synced, so its values are read from the disk from now on. */
  groupDurable(): void {
    assert(this.#inFlight.shift(), "a group became durable that was not taken");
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
