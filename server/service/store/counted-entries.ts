/**
 * Writes the store's entries from level 2 on, and keeps their count and the sum of the hashes of their names (mod
 * 2^32). Both go into the *summary*, one more entry, which lets startup detect a missing or resurrected entry.
 *
 * Invariant: a name is added only if it does not exist, and replaced or removed only if it exists.
 */
import { assert } from "../../../protocol/base/errors.ts";
import { fnv1a } from "../../../protocol/base/fnv.ts";
import type { NamedEntries, ServiceState } from "../contract.ts";
import { CHANGE_CODE, KEY_SPACE } from "./entries.ts";

const KEY_CODE = KEY_SPACE.charCodeAt(0);

export class CountedEntries {
  /** Tallied separately, because versions are not read when starting from a saved index. */
  readonly versions = { count: 0, sum: 0 };
  readonly #state: ServiceState;
  readonly #others = { count: 0, sum: 0 };

  constructor(state: ServiceState) {
    this.#state = state;
  }

  get count(): number {
    return this.versions.count + this.#others.count;
  }

  get sum(): number {
    return (this.versions.sum + this.#others.sum) >>> 0;
  }

  /** Counts an entry that is already in the state. */
  include(name: string): void {
    this.#tally(name, 1);
  }

  /** Stops counting an entry that is already gone. */
  exclude(name: string): void {
    this.#tally(name, -1);
  }

  get(name: string): Uint8Array | undefined {
    return this.#named.get(name);
  }

  getOlder(name: string): Uint8Array | undefined {
    const named = this.#named;
    return named.getOlder ? named.getOlder(name) : named.get(name);
  }

  add(name: string, value: Uint8Array): void {
    this.include(name);
    this.#named.set(name, value);
  }

  replace(name: string, value: Uint8Array): void {
    this.#named.set(name, value);
  }

  remove(name: string): void {
    this.exclude(name);
    this.#named.delete(name);
  }

  /** The summary itself is not counted. */
  replaceSummary(former: string | null, name: string, value: Uint8Array): void {
    if (former !== null) this.#named.delete(former);
    this.#named.set(name, value);
  }

  #tally(name: string, sign: 1 | -1): void {
    const space = name.charCodeAt(0);
    const tally = space === CHANGE_CODE || space === KEY_CODE ? this.versions : this.#others;
    tally.count += sign;
    tally.sum = (tally.sum + sign * fnv1a(name)) >>> 0;
  }

  get #named(): NamedEntries {
    const { named } = this.#state;
    assert(named, "a state of level 2 has all name spaces of the store");
    return named;
  }
}
