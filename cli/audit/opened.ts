/** Opens an archive for reading, with the views stored next to the given cluster file. Works offline. */
import { lstatSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Archive, logName, logNumbers, tailOf, type Visitor, walk } from "../../apps/audit/index.ts";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import { inScratchSpace } from "../local/scratch-space.ts";
import { damagedViewsText } from "../snapshot/text.ts";
import { knownViews } from "../snapshot/verified.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";

const EMPTY_STATE_BYTES = 1024 * 1024;

/** @throws CommandExit (usage) */
export function refuseCrashMode({ mode }: ClusterFile): void {
  if (mode === "bft") return;
  const why = "its replicas sign no votes, so its log proves nothing";
  throw usageError(`a cluster in crash mode (cft) cannot be audited: ${why}; kv watch shows its changes without proof`);
}

/** @throws CommandExit; QuorateError CLUSTER_MISMATCH */
export async function openArchive(named: ClusterChoice | null, directory: string): Promise<Archive> {
  if (named) refuseCrashMode(named.file);
  const known = named && (await knownViews(named));
  if (known?.damaged) throw usageError(damagedViewsText(known));
  const todo = "specify a directory written by kv audit follow";
  const numbers = await logNumbers(directory).catch((cause: unknown) => {
    throw usageError(`${directory} cannot be read ${systemCause(cause)}; ${todo}`);
  });
  if (numbers.length === 0) throw usageError(`${directory} contains no log files such as ${logName(1)}; ${todo}`);
  const tail = await tailOf(crypto, directory, { numbers, expected: named?.file ?? null });
  if (!tail) {
    throw new CommandExit(
      EXIT.REFUSED,
      `every log file in ${directory} is damaged or unreadable; restore them from a copy`,
    );
  }
  refuseCrashMode(tail.clusterFile);
  return { crypto, directory, numbers, tail, known: known?.chain ?? null };
}

export async function visit(archive: Archive, visitor: Visitor): Promise<void> {
  const { directory } = archive;
  const sizeOf = (name: string): number => lstatSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  const bytes = readdirSync(directory).reduce((sum, name) => sum + 2 * sizeOf(name), EMPTY_STATE_BYTES);
  await inScratchSpace(directory, bytes, (folder, commit) => {
    // The visitor prints as it goes, so the walk cannot start again elsewhere. Only a write reveals an exceeded disk
    // quota.
    writeFileSync(join(folder, "probe"), "x");
    commit();
    return walk(archive, folder, visitor);
  });
}
