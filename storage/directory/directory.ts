/**
 * The interface of a data directory, and the replacement of its state with the staged one (docs/internals/formats.md,
 * "Staging and installing a state"). After a crash, the next open completes or undoes it.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ByteStore } from "../base/byte-store.ts";
import type { KeptHistory } from "../base/kept-history.ts";
import { readInstallNote } from "../state/records.ts";

/** `removed` is a state that was replaced. */
export type StoreDirectory = "journal" | "state" | "staging" | "removed";

/** Every change is on disk when its promise resolves. */
export interface Directory {
  /** The marker file of `kv init`, or null. @throws QuorateError STORAGE_FAILED */
  marker(): Promise<{ readonly cluster: Digest } | null>;
  removeMarker(): Promise<void>;
  exists(place: StoreDirectory): Promise<boolean>;
  /** Opens or creates a store, and locks it. @throws QuorateError STORAGE_LOCKED, STORAGE_DAMAGED and others */
  open(place: "journal" | "state" | "staging"): Promise<ByteStore>;
  /** The store may be open. `to` must not exist. */
  move(from: StoreDirectory, to: StoreDirectory): Promise<void>;
  /**
   * The store may be open. Returns its new path in the directory, or null if it does not exist.
   * @throws QuorateError STORAGE_LOCKED if another server has opened or replaced a journal that `open` found damaged
   */
  setAside(place: "journal" | "state"): Promise<string | null>;
  /** Reads the note about a diverged history (kept-history.ts). */
  keptHistory(): Promise<KeptHistory | null>;
  keepHistory(kept: KeptHistory): Promise<void>;
  readViews(): Promise<Uint8Array | null>;
  writeViews(chain: Uint8Array): Promise<void>;
  /** Deletes a closed store, if it exists. */
  remove(place: "staging" | "removed"): Promise<void>;
  sizeBytes(what: "staging" | "aside"): Promise<number>;
}

/** Both states must be closed, and the staged one must have its `InstallNote`. */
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
    // A damaged staged state is not installed. The next transfer deletes it.
    if (hasCode(error, "STORAGE_DAMAGED")) return false;
    throw error;
  } finally {
    await store?.close();
  }
}
