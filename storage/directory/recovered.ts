/**
 * Finds the stores that `kv recover` has set aside since the last start. `kv recover` writes a note beside them in `aside/recover-N`, and
 * the next open deletes the note (docs/internals/formats.md). So if a store is missing later, the server does not believe that `kv recover` moved
 * it.
 */
import { readdir, rm, stat } from "node:fs/promises";
import { join } from "node:path";

/** `kv recover` writes an empty file with this name beside the stores that it sets aside. This module calls the file the *note*. */
export const NOT_REPORTED = "not-reported";

/** For each store that was set aside: the folder that now contains it, relative to the data directory. */
export type Recovered = Readonly<Partial<Record<"journal" | "state", string>>>;

/**
 * Returns the stores that `kv recover` has set aside since the last start. Also returns the function `reported`, which deletes the notes
 * about them. If the directory cannot be read, the list of stores is empty: opening the directory then fails and gives the reason.
 */
export async function recoveredIn(directory: string): Promise<{ stores: Recovered; reported(): Promise<void> }> {
  const stores: { journal?: string; state?: string } = {};
  const notes: string[] = [];
  for (const place of await recoveriesIn(directory)) {
    const note = join(directory, place, NOT_REPORTED);
    if (!(await isThere(note))) continue;
    notes.push(note);
    for (const store of ["journal", "state"] as const) {
      if (await isThere(join(directory, place, store))) stores[store] = place;
    }
  }
  return {
    stores,
    async reported() {
      // If a note of `kv recover` cannot be deleted, the next start reports the same stores again.
      for (const note of notes) await rm(note, { force: true }).catch(() => undefined);
    },
  };
}

/** Returns the folders that `kv recover` made, oldest first. */
async function recoveriesIn(directory: string): Promise<string[]> {
  const names = await readdir(join(directory, "aside")).catch(() => []);
  const numbers = names
    .map((name) => Number(/^recover-(\d{1,9})$/.exec(name)?.[1] ?? 0))
    .filter((number) => number > 0);
  return numbers.sort((a, b) => a - b).map((number) => join("aside", `recover-${number}`));
}

function isThere(path: string): Promise<boolean> {
  return stat(path).then(
    () => true,
    () => false,
  );
}
