/**
 * Writes the store's entries from level 2 on, and keeps their count and the sum of the hashes of their names (mod
 * 2^32). Both go into the *summary*, one more entry, by which a start notices an entry that is missing or has
 * reappeared.
 *
 * Invariant: a name is added only if it does not exist, and replaced or removed only if it exists.
 */
import { assert } from "../../../protocol/base/errors.ts";
import type { NamedEntries, ServiceState } from "../contract.ts";

export class CountedEntries {
  readonly #state: ServiceState;
  #count = 0;
  #sum = 0;

  constructor(state: ServiceState) {
    this.#state = state;
  }

  get count(): number {
    return this.#count;
  }

  get sum(): number {
    return this.#sum;
  }

  /** Counts an entry that is already in the state. */
  include(name: string): void {
    this.#count += 1;
    this.#sum = (this.#sum + hashOf(name)) >>> 0;
  }

  get(name: string): Uint8Array | undefined {
    return this.#named.get(name);
  }

  add(name: string, value: Uint8Array): void {
    this.include(name);
    this.#named.set(name, value);
  }

  replace(name: string, value: Uint8Array): void {
    this.#named.set(name, value);
  }

  remove(name: string): void {
    this.#count -= 1;
    this.#sum = (this.#sum - hashOf(name)) >>> 0;
    this.#named.delete(name);
  }

  /** The summary itself is not counted. */
  replaceSummary(former: string | null, name: string, value: Uint8Array): void {
    if (former !== null) this.#named.delete(former);
    this.#named.set(name, value);
  }

  get #named(): NamedEntries {
    const { named } = this.#state;
    assert(named, "a state of level 2 has all name spaces of the store");
    return named;
  }
}

/** FNV-1a. */
function hashOf(name: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193);
  return hash >>> 0;
}
