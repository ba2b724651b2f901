/**
 * Refuses a data directory that cannot be used, and says what to change. The stores would fail later and less clearly.
 */

import { accessSync, constants, existsSync, lstatSync, readdirSync, realpathSync, statSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { systemCause } from "../../platform/system-cause.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import { COPY } from "./founded-with.ts";

type Access = (path: string, mode: number) => void;

/**
 * `access` throws if a file is not readable and writable.
 * @throws QuorateError CONFIG_INVALID, STORAGE_FAILED
 */
export function refuseUnusable(dataDir: string, access: Access = accessSync): void {
  if (!existsSync(dataDir)) {
    refuseLinkToNothing(dataDir);
    return;
  }
  if (!statSync(dataDir).isDirectory()) {
    throw new QuorateError("CONFIG_INVALID", `dataDir: ${dataDir} is not a directory`, { dataDir });
  }
  requireAccess(dataDir, dataDir, access);
  for (const store of ["journal", "state"]) {
    const place = join(dataDir, store);
    if (!existsSync(place)) continue;
    requireAccess(dataDir, place, access);
    for (const name of readdirSync(place)) requireAccess(dataDir, join(place, name), access);
  }
  refuseForeignFiles(dataDir);
}

/** A replica deletes or moves what it finds under its stores' names, so something must show that they are its own. */
export function refuseForeignFiles(dataDir: string): void {
  if (existsSync(join(dataDir, COPY))) return;
  const places = ["journal", "state", "staging", "removed"].map((store) => join(dataDir, store));
  const namesIn = (place: string): string[] =>
    statSync(place, { throwIfNoEntry: false })?.isDirectory() ? readdirSync(place) : [];
  const present = places.filter((place) => existsSync(place));
  if (present.flatMap(namesIn).some((name) => /^(CURRENT|LOCK|LOG|MANIFEST-\d+)$/.test(name))) return;
  const foreign = present.find((place) => namesIn(place).some((name) => name !== "lost+found"));
  if (foreign === undefined) return;
  const why = `dataDir: ${foreign} holds files that no replica wrote, and a replica would delete or move them`;
  throw new QuorateError("CONFIG_INVALID", `${why}; choose a directory of its own`, { dataDir });
}

/** Only a warning, because containers often run as root in another user's volume. Null if there is no risk. */
export function describeRootRisk(dataDir: string, uid: number | undefined = process.getuid?.()): string | null {
  const owner = uid === 0 ? ownerOf(dataDir) : null;
  if (owner === null || owner === 0) return null;
  // chown -R does not follow a link.
  const fix = `chown -R ${owner} ${shellPath(realpathSync(dataDir))}`;
  return `running as root in a data directory of user ${owner}; before that user starts the replica again, stop it and run: ${fix}`;
}

function refuseLinkToNothing(dataDir: string): void {
  if (!lstatSync(dataDir, { throwIfNoEntry: false })?.isSymbolicLink()) return;
  const why = `${dataDir} is a symbolic link whose target does not exist; mount its disk`;
  throw new QuorateError("STORAGE_FAILED", why, { dataDir });
}

/** Missing access is typically caused by an earlier run as root. */
function requireAccess(dataDir: string, path: string, access: Access): void {
  try {
    access(path, constants.R_OK | constants.W_OK);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    // LevelDB may delete files during this check.
    if (code === "ENOENT") return;
    const why =
      code === "EACCES" && process.getuid
        ? `(${code}): ${ownerText(path, dataDir, process.getuid())}`
        : systemCause(cause);
    throw new QuorateError("STORAGE_FAILED", `${path} cannot be written ${why}`, { dataDir }, cause);
  }
}

function ownerText(path: string, dataDir: string, uid: number): string {
  return ownerOf(path) === uid && uid !== 0
    ? `its permissions do not allow it; run: chmod -R u+rwX ${shellPath(dataDir)}`
    : `it belongs to another user; run as root: chown -R ${uid} ${shellPath(dataDir)}`;
}

function ownerOf(path: string): number | null {
  try {
    return statSync(path).uid;
  } catch {
    // The parent directory is not accessible.
    return null;
  }
}

/**
 * The file that notes which kind of service runs in the directory. Another one would find the state invalid, and set it
 * aside as damaged, on every replica alike.
 */
const MARK = "service.txt";
const PROGRAMS = { store: "kv-server", custom: "the program of your own service" } as const;
export type ServiceKind = keyof typeof PROGRAMS;

/** A missing or unreadable mark never prevents a start. @throws QuorateError CONFIG_INVALID */
export async function refuseOtherService(dataDir: string, kind: ServiceKind): Promise<void> {
  const other = kind === "store" ? "custom" : "store";
  if (!existsSync(join(dataDir, "state")) || (await markIn(dataDir)) !== other) return;
  const todo = `start that, or if this program reads the same state, delete ${join(dataDir, MARK)}`;
  throw new QuorateError("CONFIG_INVALID", `dataDir: ${dataDir} belongs to ${PROGRAMS[other]}; ${todo}`, { dataDir });
}

/** A full disk must not keep the replica from starting. */
export async function markService(dataDir: string, kind: ServiceKind): Promise<void> {
  if ((await markIn(dataDir)) !== kind)
    await writeFile(join(dataDir, MARK), `${kind}\n`, { mode: 0o600 }).catch(() => undefined);
}

async function markIn(dataDir: string): Promise<string> {
  return (await readFile(join(dataDir, MARK), "utf8").catch(() => "")).trim();
}
