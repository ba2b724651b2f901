/** Verifies a snapshot file offline, against the specified cluster file and the views stored with it. */
import { existsSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { knownChain, viewsOf } from "../../client/files/known-cluster.ts";
import { viewFile } from "../../client/files/view-file.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { decodeChain, type ViewChain } from "../../protocol/membership/view-chain.ts";
import { type VerifiedSnapshot, type VerifyProgress, verifySnapshot } from "../../server/snapshot/verify.ts";
import { isPipe } from "../input/piped-files.ts";
import { inScratchSpace } from "../local/scratch-space.ts";
import type { Io } from "../terminal/io.ts";
import { lineOn } from "../terminal/progress.ts";
import { formatBytes } from "../terminal/text.ts";
import { withSnapshotFile } from "./source.ts";

/** The locally known views, independent of the snapshot. */
export interface KnownViews {
  readonly cluster: ClusterChoice;
  readonly chain: ViewChain;
  /** The views file is unusable, so `chain` may be missing views that were known. */
  readonly damaged: boolean;
}

export async function knownViews(cluster: ClusterChoice): Promise<KnownViews> {
  const chain = await knownChain(cluster);
  const path = viewsOf(cluster);
  if (!existsSync(path)) return { cluster, chain, damaged: false };
  const bytes = await Promise.resolve(viewFile(path).load()).catch(() => null);
  return { cluster, chain, damaged: !bytes || isRejection(decodeChain(nodeCrypto, chain.genesis, bytes)) };
}

/**
 * `use` may read the state until it resolves, and must check `standing`. With `known` null, the snapshot's own
 * cluster file is trusted. Progress goes to stderr.
 * @throws QuorateError SNAPSHOT_INVALID, LEVEL_UNKNOWN, MEMORY_FULL
 */
export async function withVerified<T>(
  io: Io,
  { file, known }: { readonly file: string; readonly known: KnownViews | null },
  use: (snapshot: VerifiedSnapshot) => T | Promise<T>,
): Promise<T> {
  if (isPipe(file)) return await withSnapshotFile(io, file, (path) => withVerified(io, { file: path, known }, use));
  const line = lineOn(io);
  const bytes = existsSync(file) ? 2 * statSync(file).size : 0;
  return await inScratchSpace(dirname(resolve(file)), bytes, async (scratchParent, commit) => {
    const snapshot = await verifySnapshot({
      file,
      crypto: nodeCrypto,
      clusterFile: known?.cluster.file ?? null,
      known: known?.chain,
      scratchParent,
      onProgress: (progress) => line.draw(() => describeProgress(progress)),
    }).finally(() => line.erase());
    commit();
    try {
      return await use(snapshot);
    } finally {
      await snapshot.state.close();
    }
  });
}

export function describeProgress({ step, bytes, share }: VerifyProgress): string {
  return `verifying · ${step} · ${share === null ? formatBytes(bytes) : `${Math.floor(100 * share)}%`}`;
}
