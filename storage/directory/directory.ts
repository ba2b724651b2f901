/**
 * The interface of a data directory, and the functions that replace the current state by the staged one (docs/internals/formats.md, "Installing a
 * state"). If a crash interrupts the replacement, the next open completes or undoes it.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ByteStore } from "../base/byte-store.ts";
import type { KeptHistory } from "../base/kept-history.ts";
import { readInstallNote } from "../state/records.ts";

/** The stores that a directory may have. `removed` is a state that was replaced by another one. */
export type Place = "journal" | "state" | "staging" | "removed";

/** A data directory. Every change is on disk when the promise of the method resolves. */
export interface Directory {
  /**
   * Returns the cluster for which `kv init` created the directory. Returns null if there is no marker file.
   * @throws QuorateError STORAGE_FAILED
   */
  marker(): Promise<{ readonly cluster: Digest } | null>;
  /** Deletes the marker file. */
  removeMarker(): Promise<void>;
  exists(place: Place): Promise<boolean>;
  /** Opens and locks a store. Creates it if it does not exist. @throws QuorateError STORAGE_LOCKED, STORAGE_DAMAGED and others */
  open(place: "journal" | "state" | "staging"): Promise<ByteStore>;
  /** Renames a store, even if it is open. There must be no store with the name `to`. */
  move(from: Place, to: Place): Promise<void>;
  /** Sets a store aside, even if it is open, and returns its new path in the directory. Returns null if there is no such store. */
  setAside(place: "journal" | "state"): Promise<string | null>;
  /**
   * Returns the note which says that this replica has executed other batches than the other replicas. Returns null if there is no such
   * note.
   */
  keptHistory(): Promise<KeptHistory | null>;
  /** Writes the note which says that this replica has executed other batches than the other replicas. */
  keepHistory(kept: KeptHistory): Promise<void>;
  /** Deletes a closed store, if it exists. */
  remove(place: "staging" | "removed"): Promise<void>;
  sizeBytes(what: "staging" | "aside"): Promise<number>;
}

export function isDamage(error: unknown): error is QuorateError {
  return error instanceof QuorateError && error.code === "STORAGE_DAMAGED";
}

/**
 * Replaces the current state by the staged one. Both must be closed, and the staged state must have its install note (`InstallNote` in
 * state-records.ts).
 */
export async function installStaged(directory: Directory): Promise<void> {
  await directory.remove("removed");
  if (await directory.exists("state")) await directory.move("state", "removed");
  await directory.move("staging", "state");
  await directory.remove("removed");
}

/** Completes or undoes a replacement that a crash interrupted. No state may be open. */
export async function resumeInstall(directory: Directory, crypto: Crypto): Promise<void> {
  if ((await directory.exists("staging")) && (await installBegun(directory, crypto))) {
    await installStaged(directory);
  } else if (!(await directory.exists("state")) && (await directory.exists("removed"))) {
    await directory.move("removed", "state");
  }
  await directory.remove("removed");
}

async function installBegun(directory: Directory, crypto: Crypto): Promise<boolean> {
  let store: ByteStore | null = null;
  try {
    store = await directory.open("staging");
    return readInstallNote(store, crypto, "staging") !== null;
  } catch (error) {
    // A damaged staged state is not installed. It stays in the directory until the next transfer begins, which deletes it.
    if (isDamage(error)) return false;
    throw error;
  } finally {
    await store?.close();
  }
}
