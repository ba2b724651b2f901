/** Chooses the key that signs a command's requests to single replicas. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { askerOf } from "../../admin/members/admin-port.ts";
import type { Asker } from "../../admin/members/network.ts";
import { readConnectingKeyFile } from "../../client/files/identity-file.ts";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { QuorateError } from "../../protocol/base/errors.ts";

/**
 * Uses the user's key file, else client.key or admin.key next to the cluster file. Returns null without a key, because
 * many replicas accept unsigned requests.
 * @throws QuorateError KEY_FILE_* if the user specified the file
 */
export async function askerFor(
  { identity }: { readonly identity?: string | undefined },
  cluster: ClusterChoice,
): Promise<Asker | null> {
  const beside = ["client.key", "admin.key"].map((name) => join(dirname(cluster.path), name));
  const path = identity ?? beside.find((file) => existsSync(file));
  if (path === undefined) return null;
  try {
    return askerOf(cluster.file.clusterId, await readConnectingKeyFile(path));
  } catch (error) {
    if (identity !== undefined || !(error instanceof QuorateError)) throw error;
    return null;
  }
}
