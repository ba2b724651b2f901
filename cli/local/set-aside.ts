/**
 * Moves the stores of a stopped replica aside, so that it fetches everything from the others at its next start
 * (protocol section 4, "Lost journal", and section 6). Nothing is deleted.
 */
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { mountInTheWay } from "../../platform/mount-points.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { isLocked, NOT_REPORTED } from "../../server/config.ts";
import { usageError } from "../terminal/exit.ts";
import { giveToOwnerOf } from "./owner.ts";

const ASIDE = "aside";
const STORES = ["journal", "state", "staging"] as const;

export interface SetAside {
  readonly path: string;
  readonly moved: readonly string[];
}

export function storesIn(dataDir: string): string[] {
  return STORES.filter((store) => existsSync(join(dataDir, store)));
}

/** The stores that are symbolic links. `setStoresAside` moves only the link. */
export function findLinkedStores(dataDir: string): { store: string; target: string }[] {
  const linked = storesIn(dataDir).filter((store) => lstatSync(join(dataDir, store)).isSymbolicLink());
  return linked.map((store) => ({ store, target: realpathSync(join(dataDir, store)) }));
}

/** @throws QuorateError STORAGE_LOCKED */
export async function refuseLocked(dataDir: string): Promise<void> {
  for (const store of storesIn(dataDir)) {
    if (!(await isLocked(dataDir, store))) continue;
    const todo = "stop it first, then run this again";
    throw new QuorateError("STORAGE_LOCKED", `a running server has ${join(dataDir, store)} open; ${todo}`, { store });
  }
}

/**
 * Moves all stores or none into a new `aside/recover-N` in the data directory. Call `refuseLocked` first.
 * @throws CommandExit (usage) if a mount point prevents it
 */
export function setStoresAside(dataDir: string, rename: (from: string, to: string) => void = renameSync): SetAside {
  const aside = join(dataDir, ASIDE);
  mkdirSync(aside, { recursive: true, mode: 0o700 });
  const used = readdirSync(aside).map((name) => Number(/^recover-(\d{1,9})$/.exec(name)?.[1] ?? 0));
  const path = join(aside, `recover-${Math.max(0, ...used) + 1}`);
  mkdirSync(path, { mode: 0o700 });
  // At its next start the replica reports the move, and deletes this marker.
  const note = join(path, NOT_REPORTED);
  writeFileSync(note, "", { mode: 0o600 });
  giveToOwnerOf(dataDir, [aside, path, note]);
  const moved: string[] = [];
  // Move the journal first, so that after a crash here the replica knows that its votes are lost.
  for (const store of storesIn(dataDir)) {
    try {
      rename(join(dataDir, store), join(path, store));
      moved.push(store);
    } catch (error) {
      // The journal returns last, for the same reason.
      for (const each of moved.reverse()) rename(join(path, each), join(dataDir, each));
      rmSync(note);
      rmdirSync(path);
      throw withMountNamed(error, { store: join(dataDir, store), aside });
    }
  }
  return { path, moved };
}

function withMountNamed(error: unknown, { store, aside }: { store: string; aside: string }): unknown {
  const obstacle = mountInTheWay(error);
  if (!obstacle) return error;
  const why =
    obstacle === "source"
      ? `${store} is a mount point, so it cannot be moved aside`
      : `${aside} is on another mount than ${store}, or that is part of a container's image (overlayfs), so the stores cannot be moved there`;
  // An old journal that returns at the next boot would lack the votes that the replica has sent since.
  const todo =
    obstacle === "source"
      ? "unmount it permanently (its volume keeps the old data, and must not be mounted there again)"
      : `make ${aside} a plain directory, or copy the data directory from the image to a volume`;
  return usageError(`${why}, and nothing was changed; ${todo}, then run this again`);
}
