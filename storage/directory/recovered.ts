/**
 * Finds the stores that `kv recover` has set aside since the last start, using an empty marker file in
 * `aside/recover-N` (docs/internals/formats.md). The next open deletes the marker, so later losses are not attributed
 * to `kv recover`.
 */
import { readdir, rm, stat } from "node:fs/promises";
import { join } from "node:path";

export const NOT_REPORTED = "not-reported";

/** The directory of each such store, relative to the data directory. */
export type Recovered = Readonly<Partial<Record<"journal" | "state", string>>>;

/** `reported` deletes the markers. An unreadable directory yields no stores; opening it reports the error. */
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
      // If this fails, the next start reports the same stores again.
      for (const note of notes) await rm(note, { force: true }).catch(() => undefined);
    },
  };
}

/** The directories created by `kv recover`, oldest first. */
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
