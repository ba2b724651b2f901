/** The files in `data/ballots/`. A write is atomic and synced, so after a crash a ballot is whole or absent. */
import { mkdir, readdir, readFile, rename, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { syncPath, writeSynced } from "../../platform/sync.ts";
import { BALLOT_BYTES_MAX } from "../../protocol/governance/ballot.ts";
import { nullOn } from "../../storage/base/files.ts";

const FOLDER = "ballots";
const STAGED = ".new";

export interface BallotFiles {
  /** Also deletes the leftovers of interrupted writes, so call it before the first write. */
  names(): Promise<string[]>;
  /** Null if the file is gone or larger than any ballot. */
  read(name: string): Promise<Uint8Array | null>;
  /** Writes to the same name must not overlap. */
  write(name: string, bytes: Uint8Array): Promise<void>;
  remove(name: string): Promise<void>;
}

/** The directory is created with the first ballot. */
export function ballotFiles(dataDir: string): BallotFiles {
  const folder = join(dataDir, FOLDER);
  const remove = (name: string): Promise<void> => rm(join(folder, name), { force: true });
  return {
    async names() {
      const names = (await readdir(folder).catch(nullOn("ENOENT"))) ?? [];
      for (const name of names) if (name.endsWith(STAGED)) await remove(name);
      return names.filter((name) => !name.endsWith(STAGED));
    },
    async read(name) {
      const path = join(folder, name);
      const found = await stat(path).catch(nullOn("ENOENT"));
      return found?.isFile() && found.size <= BALLOT_BYTES_MAX ? await readFile(path).catch(nullOn("ENOENT")) : null;
    },
    async write(name, bytes) {
      await mkdir(folder, { mode: 0o700 }).catch(nullOn("EEXIST"));
      try {
        await writeSynced(join(folder, name + STAGED), bytes);
        await rename(join(folder, name + STAGED), join(folder, name));
      } catch (error) {
        await remove(name + STAGED).catch(() => undefined);
        throw error;
      }
      await syncPath(folder);
      // Another write may have created the directory without syncing it yet.
      await syncPath(dataDir);
    },
    remove,
  };
}
