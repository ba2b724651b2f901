/** The keys with which the commands for administrators sign. */

import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import type { AdministratorKey } from "../../admin/signers/signer.ts";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { isPublicKeyFile } from "../../platform/public-key-file.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Caller } from "../signers/connecting.ts";
import { ADMIN_PUBLIC_FILE, readAdministratorKey } from "../signers/keys.ts";

export type AdministratorKeys = [AdministratorKey, ...AdministratorKey[]];

const besideOf = (cluster: ClusterChoice): string => join(dirname(cluster.path), "admin.key");

/** The files of `--admin-key`, else admin.key or admin.pub next to the cluster file. Undefined if there is none. */
export function administratorFiles(
  cluster: ClusterChoice,
  named: readonly string[] | undefined,
): readonly string[] | undefined {
  if (named || existsSync(besideOf(cluster))) return named ?? [besideOf(cluster)];
  const path = join(dirname(cluster.path), ADMIN_PUBLIC_FILE);
  return isPublicKeyFile(path) ? [path] : undefined;
}

/** @throws QuorateError KEY_FILE_UNREADABLE, KEY_FILE_PERMISSIONS, KEY_FILE_INVALID */
export async function administratorsOf(
  caller: Caller,
  named: readonly string[] | undefined,
): Promise<AdministratorKeys> {
  const files = administratorFiles(caller.cluster, named);
  if (files === undefined) {
    const beside = besideOf(caller.cluster);
    const message = `there is no administrator key ${beside}; specify key files with --admin-key`;
    throw new QuorateError("KEY_FILE_UNREADABLE", message, { path: beside });
  }
  return (await Promise.all(files.map((file) => readAdministratorKey(caller, file)))) as AdministratorKeys;
}
