/**
 * Moves the stores of a stopped replica to another directory, so that the replica fetches everything from the others at its next start
 * (protocol section 4, "Lost journal", and section 6). This module deletes nothing. It moves nothing while a server has the
 * directory open.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { QuorateError } from "../../protocol/base/errors.ts";
import { isLocked, NOT_REPORTED } from "../../server/config.ts";
import { giveToOwnerOf } from "./owner.ts";

const ASIDE = "aside";
const STORES = ["journal", "state", "staging"] as const;

export interface SetAside {
  /** The directory to which the stores were moved. */
  readonly path: string;
  readonly moved: readonly string[];
}

/** Returns the names of the stores that exist in the data directory. */
export function storesIn(dataDir: string): string[] {
  return STORES.filter((store) => existsSync(join(dataDir, store)));
}

/** @throws QuorateError STORAGE_LOCKED */
export async function refuseLocked(dataDir: string): Promise<void> {
  for (const store of storesIn(dataDir)) {
    if (!(await isLocked(dataDir, store))) continue;
    const todo = "stop it first, then run this again";
    throw new QuorateError("STORAGE_LOCKED", `a running server has ${join(dataDir, store)} open; ${todo}`, { store });
  }
}

/** Moves the stores into a new directory `aside/recover-N` of the data directory. */
export function setStoresAside(dataDir: string): SetAside {
  const aside = join(dataDir, ASIDE);
  mkdirSync(aside, { recursive: true, mode: 0o700 });
  const used = readdirSync(aside).map((name) => Number(/^recover-(\d{1,9})$/.exec(name)?.[1] ?? 0));
  const path = join(aside, `recover-${Math.max(0, ...used) + 1}`);
  mkdirSync(path, { mode: 0o700 });
  // When the replica finds this file at its next start, it reports that the stores were set aside, and deletes the file.
  const note = join(path, NOT_REPORTED);
  writeFileSync(note, "", { mode: 0o600 });
  giveToOwnerOf(dataDir, [aside, path, note]);
  const moved = storesIn(dataDir);
  // The journal is moved first, because this process may be stopped before it has moved the other stores. The replica then starts without
  // its journal, so it knows that it has forgotten votes.
  for (const store of moved) renameSync(join(dataDir, store), join(path, store));
  return { path, moved };
}
