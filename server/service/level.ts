/**
 * The level in force, which is part of the replicated state (protocol section 9). Other parts of execution get it from a function
 * `level()`.
 *
 * Invariants:
 * 1. The level is read when an executor is created, before any entry is loaded, because the meaning of the other entries depends on it.
 * 2. An UPGRADE raises the level by one, from the next instance on.
 * 3. The level never falls.
 *
 * The state contains the level in the entry `mlevel` (u32). This entry exists only if the level is above 0.
 */

import { Malformed, QuorateError } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import { FOUNDING_LEVEL, LEVEL_ENTRY, levelUnknown } from "../../protocol/base/levels.ts";
import { type AdministrationResult, administrationRefused } from "../../protocol/ordering/administration.ts";
import type { StoredState } from "./contract.ts";
import type { ReplicatedState } from "./state.ts";

export class Level {
  /** The highest level that this replica can execute. */
  readonly newest: number;
  #inForce: number;
  /** The level that applies from the next instance on. */
  #next: number;
  #dirty = false;

  /**
   * @throws QuorateError LEVEL_UNKNOWN if this replica cannot execute the stored level; STORAGE_DAMAGED if the stored bytes are not a level
   */
  constructor(stored: StoredState, newest: number) {
    this.newest = newest;
    this.#inForce = storedLevel(stored);
    this.#next = this.#inForce;
    if (this.#inForce > newest) throw levelUnknown(this.#inForce, newest);
  }

  /**
   * The level in force. During the execution of an instance, this is the level of that instance. Between two instances, it is the level of
   * the next instance.
   */
  get inForce(): number {
    return this.#inForce;
  }

  /**
   * Checks the new level of an UPGRADE before its batch is executed.
   * @throws QuorateError LEVEL_UNKNOWN if this replica cannot execute the new level. In this case, nothing of the batch may be executed.
   */
  requireKnown(upgrade: number): void {
    if (upgrade > this.newest) throw levelUnknown(upgrade, this.newest);
  }

  /** Carries out an UPGRADE statement. The new level applies from the next instance on. */
  raise(level: number): AdministrationResult {
    if (level !== this.#inForce + 1) {
      return administrationRefused("REFUSED", `level ${this.#inForce} is in force, and an UPGRADE raises it by one`);
    }
    this.#next = level;
    this.#dirty = true;
    return { type: "executed" };
  }

  /**
   * Call this after all requests of an instance were executed. If an UPGRADE in this instance raised the level, the new level applies after
   * this call.
   */
  endBatch(): void {
    this.#inForce = this.#next;
  }

  /**
   * Called when the stored level is loaded, together with all other entries. Checks that it is the level that the constructor has read.
   * @throws Malformed if the two levels differ
   */
  load(value: Uint8Array): void {
    if (decodeLevel(value) !== this.#inForce) throw new Malformed("STORED_LEVEL");
  }

  writeChanges(state: ReplicatedState): void {
    if (!this.#dirty) return;
    state.set(LEVEL_ENTRY, new Writer(4).u32(this.#inForce).view());
    this.#dirty = false;
  }
}

/** Returns the level of a stored state. @throws QuorateError STORAGE_DAMAGED if the stored bytes are not a level */
export function storedLevel(stored: StoredState): number {
  const value = stored.get(LEVEL_ENTRY);
  if (value === undefined) return FOUNDING_LEVEL;
  try {
    return decodeLevel(value);
  } catch (cause) {
    if (!(cause instanceof Malformed)) throw cause;
    const message = "the stored state holds a level that was never written; rebuild it from the journal or from peers";
    throw new QuorateError("STORAGE_DAMAGED", message, { store: "state" }, cause);
  }
}

/** Decodes the stored level. @throws Malformed if the bytes are not a level above 0 */
function decodeLevel(value: Uint8Array): number {
  const reader = new Reader(value);
  const level = reader.u32();
  reader.end();
  if (level === FOUNDING_LEVEL) throw new Malformed("STORED_LEVEL");
  return level;
}
