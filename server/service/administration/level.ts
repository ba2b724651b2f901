/**
 * The level in force (protocol section 9). Above level 0 it is stored in the entry `mlevel` (u32).
 *
 * Invariants:
 * 1. The level is read before any entry is loaded, because the meaning of the other entries depends on it.
 * 2. An UPGRADE raises the level by one, from the next instance on.
 * 3. The level never falls.
 */

import { Malformed, QuorateError } from "../../../protocol/base/errors.ts";
import { decodeU32, encodeU32 } from "../../../protocol/base/layout.ts";
import { FOUNDING_LEVEL, LEVEL_ENTRY, levelUnknown } from "../../../protocol/base/levels.ts";
import { type AdministrationResult, administrationRefused } from "../../../protocol/ordering/administration.ts";
import type { StoredState } from "../contract.ts";
import type { ReplicatedState } from "../state.ts";

export class Level {
  readonly newest: number;
  #inForce: number;
  #next: number;
  #dirty = false;

  /** @throws QuorateError LEVEL_UNKNOWN, STORAGE_DAMAGED */
  constructor(stored: StoredState, newest: number) {
    this.newest = newest;
    this.#inForce = storedLevel(stored);
    this.#next = this.#inForce;
    if (this.#inForce > newest) throw levelUnknown(this.#inForce, newest);
  }

  /** The level of the instance being executed or, between instances, of the next one. */
  get inForce(): number {
    return this.#inForce;
  }

  /** Must be called before the UPGRADE's batch is executed. @throws QuorateError LEVEL_UNKNOWN */
  requireKnown(upgrade: number): void {
    if (upgrade > this.newest) throw levelUnknown(upgrade, this.newest);
  }

  raise(level: number): AdministrationResult {
    if (level !== this.#inForce + 1) {
      return administrationRefused("REFUSED", `level ${this.#inForce} is in force, and an UPGRADE raises it by one`);
    }
    this.#next = level;
    this.#dirty = true;
    return { type: "executed" };
  }

  endBatch(): void {
    this.#inForce = this.#next;
  }

  /** @throws Malformed if this is not the level that the constructor has read */
  load(value: Uint8Array): void {
    if (decodeLevel(value) !== this.#inForce) throw new Malformed("STORED_LEVEL");
  }

  writeChanges(state: ReplicatedState): void {
    if (!this.#dirty) return;
    state.set(LEVEL_ENTRY, encodeU32(this.#inForce));
    this.#dirty = false;
  }
}

/** @throws QuorateError STORAGE_DAMAGED if the stored bytes are not a valid level */
export function storedLevel(stored: StoredState): number {
  const value = stored.get(LEVEL_ENTRY);
  if (value === undefined) return FOUNDING_LEVEL;
  try {
    return decodeLevel(value);
  } catch (cause) {
    if (!(cause instanceof Malformed)) throw cause;
    const message = "the stored state contains an invalid cluster level; rebuild it from the journal or from peers";
    throw new QuorateError("STORAGE_DAMAGED", message, { store: "state" }, cause);
  }
}

/** @throws Malformed */
function decodeLevel(value: Uint8Array): number {
  const level = decodeU32(value);
  if (level === FOUNDING_LEVEL) throw new Malformed("STORED_LEVEL");
  return level;
}
