/**
 * The replicated state, in the form in which the execution of batches reads and writes it (protocol section 6). Changes are
 * collected in memory and written to disk later, in groups of whole instances. A read always finds the newest value. It looks first at the
 * changes that are still being collected, then at the groups that are not yet synced to disk, and then at the disk.
 *
 * Keys are latin1 strings. The first character is the name space.
 */
import { assert } from "../../protocol/base/errors.ts";
import type { NamedEntries, ServiceState, StoredState } from "./contract.ts";
import { Arena, ValueCache } from "./value-cache.ts";

/** The name space of the service's entries. */
export const SERVICE_SPACE = "k";
/** The name spaces of further entries of the key-value service, one letter each. These entries exist from level 2 on (store/entries.ts). */
const STORE_SPACES = "lotv";
/** The name space of the records of clients and their sessions. */
export const CLIENT_SPACE = "c";
/** The name space of the records of executed sequences, with their cached replies. */
export const SEQUENCE_SPACE = "q";
/** The name space of the clients' rights. */
export const GRANT_SPACE = "g";
/** The name space of single values, such as the floor of the client table, the view and the level. */
export const META_SPACE = "m";

const VALUE_CACHE_BYTES_MAX = 32 * 1024 * 1024;

/** The new values by key. Null means that the key is deleted. */
export type Changes = ReadonlyMap<string, Uint8Array | null>;

export class ReplicatedState {
  readonly #stored: StoredState;
  readonly #cache: ValueCache;
  /** The changes since the last call of `takeGroup`. */
  #current = new Map<string, Uint8Array | null>();
  /** The groups that were taken but are not yet synced to disk, oldest first. */
  readonly #inFlight: Map<string, Uint8Array | null>[] = [];
  readonly #arena = new Arena();

  /** The greatest size of the cache in this class, in bytes. The service may have a cache of its own with the same size. */
  readonly cacheBytesMax: number;

  constructor(stored: StoredState, cacheBytesMax = VALUE_CACHE_BYTES_MAX) {
    this.#stored = stored;
    this.cacheBytesMax = cacheBytesMax;
    this.#cache = new ValueCache(cacheBytesMax);
  }

  get(key: string): Uint8Array | undefined {
    const changed = this.#current.get(key);
    if (changed !== undefined) return changed ?? undefined;
    for (let index = this.#inFlight.length - 1; index >= 0; index--) {
      const flying = this.#inFlight[index]?.get(key);
      if (flying !== undefined) return flying ?? undefined;
    }
    const cached = this.#cache.get(key);
    if (cached) return cached;
    const stored = this.#stored.get(key);
    if (stored) this.#cache.set(key, stored);
    return stored;
  }

  /** Sets the value of a key. Copies `value`, so the caller may reuse its buffer. */
  set(key: string, value: Uint8Array): void {
    this.#current.set(key, this.#arena.copy(value));
  }

  delete(key: string): void {
    this.#current.set(key, null);
  }

  /** Returns all changes since the last call. The caller writes these changes to disk as one group. The group may be empty. */
  takeGroup(): Changes {
    const group = this.#current;
    this.#current = new Map();
    this.#inFlight.push(group);
    return group;
  }

  /** Call this when the oldest group has been synced to disk. After this call, the values of this group are read from the disk. */
  groupDurable(): void {
    const group = this.#inFlight.shift();
    assert(group, "a group became durable that was not taken");
    if (this.#cache.isEmpty) return;
    for (const [key, value] of group) {
      // Only values of the service are cached, because only the service reads single keys. The client table is completely in memory.
      if (!key.startsWith(SERVICE_SPACE) && !isStoreEntry(key)) continue;
      if (value) this.#cache.refresh(key, value);
      else this.#cache.delete(key);
    }
  }
}

/** Returns true if this full name belongs to one of the name spaces that the key-value service uses from level 2 on. */
export function isStoreEntry(name: string): boolean {
  return name !== "" && STORE_SPACES.includes(name.charAt(0));
}

/** Gives a service access to its own name space of the replicated state. */
export class ServiceSpace implements ServiceState {
  readonly #state: ReplicatedState;

  constructor(state: ReplicatedState) {
    this.#state = state;
  }

  get cacheBytesMax(): number {
    return this.#state.cacheBytesMax;
  }

  get named(): NamedEntries {
    return this.#state;
  }

  get(key: string): Uint8Array | undefined {
    return this.#state.get(SERVICE_SPACE + key);
  }

  set(key: string, value: Uint8Array): void {
    this.#state.set(SERVICE_SPACE + key, value);
  }

  delete(key: string): void {
    this.#state.delete(SERVICE_SPACE + key);
  }
}
