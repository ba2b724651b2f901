/** The state with which a cluster began, for an audit that starts at instance 1 (docs/internals/archive-format.md). */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { CHARTER_FILE, type Charter, isChartered } from "../../protocol/governance/charter.ts";
import { type ClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import { charterEntries, readCharter } from "../../server/snapshot/charter-state.ts";
import { originEntries, withOrigin } from "../../server/snapshot/founding.ts";
import type { Entry } from "../../server/snapshot/image-file.ts";
import { ScratchState } from "../../server/snapshot/scratch-state.ts";
import { ORIGIN_FILE } from "./folder.ts";

const WRITTEN_BYTES_MAX = 4 * 1024 * 1024;

export interface FirstStateOptions {
  readonly crypto: Crypto;
  readonly clusterFile: ClusterFile;
  readonly directory: string;
}

/** Null if the cluster has no charter, or its file is missing. @throws QuorateError CONFIG_INVALID */
export function charterIn({ crypto, clusterFile, directory }: FirstStateOptions): Charter | null {
  const cluster = clusterOf(crypto, clusterFile);
  const charter = readCharter(crypto, { cluster, clusterFile, clusterPath: join(directory, "cluster.json") });
  if (charter instanceof QuorateError) throw charter;
  return charter;
}

/**
 * The name of a file that is needed to build the initial state but is missing; null if none is missing.
 * @throws like `charterIn`
 */
export function lackingFile(options: FirstStateOptions): typeof CHARTER_FILE | typeof ORIGIN_FILE | null {
  const cluster = clusterOf(options.crypto, options.clusterFile);
  const charter = charterIn(options);
  if (isChartered(cluster) && !charter) return CHARTER_FILE;
  const needsSnapshot = charter ? charter.snapshot : cluster.origin;
  return needsSnapshot && !existsSync(join(options.directory, ORIGIN_FILE)) ? ORIGIN_FILE : null;
}

/**
 * Builds the initial state. `lackingFile` must have returned null. The caller must close the state. @throws
 * QuorateError CONFIG_INVALID, SNAPSHOT_INVALID
 */
export async function firstState(options: FirstStateOptions, scratchParent: string): Promise<ScratchState> {
  const { crypto, clusterFile, directory } = options;
  const cluster = clusterOf(crypto, clusterFile);
  const charter = charterIn(options);
  const first = await ScratchState.open(scratchParent);
  try {
    if (charter && !charter.snapshot) await first.write(charterEntries(crypto, charter));
    else if (cluster.origin) {
      const file = join(directory, ORIGIN_FILE);
      await withOrigin({ crypto, cluster, charter, file, scratchParent }, async (origin) =>
        fill(first, await originEntries({ crypto, cluster, charter, origin })),
      );
    }
    return first;
  } catch (error) {
    await first.close();
    throw error;
  }
}

async function fill(state: ScratchState, entries: Iterable<Entry>): Promise<void> {
  const held: Entry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    held.push(entry);
    bytes += entry[0].length + entry[1].length;
    if (bytes < WRITTEN_BYTES_MAX) continue;
    await state.write(held.splice(0));
    bytes = 0;
  }
  await state.write(held);
}
