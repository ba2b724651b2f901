/** A snapshot that no quorum has confirmed replaces no backup. It is kept, since it may be the last provable state. */
import { existsSync } from "node:fs";
import { rename } from "node:fs/promises";
import { SPLIT_TEXT } from "../../admin/members/split.ts";
import type { Doubt } from "../../apps/backup/index.ts";
import { hex } from "../../protocol/base/bytes.ts";
import type { SnapshotSummary } from "../../server/snapshot/verify.ts";
import type { Destination } from "./destination.ts";

export const DOUBTS: Readonly<Record<Doubt, string>> = {
  unconfirmed:
    "no quorum of replicas has confirmed that the snapshot is up to date, so acknowledged writes may be missing; start the other replicas, or accept that and use this file. A pipe needs --stale",
  disputed: "a replica has a different state than the snapshot, which no quorum has confirmed; check kv status",
  split: `the snapshot may have a wrong state: ${SPLIT_TEXT}`,
};

/**
 * Moves the file next to its destination, and returns its path. The name identifies the state, so repeated runs neither
 * replace another state nor fill the disk; deploy/backup.sh relies on that. Null for a pipe, which may lead to
 * encryption: a plain copy must not stay behind.
 */
export async function keepDoubted(
  file: string,
  to: Destination,
  { instance, root }: SnapshotSummary,
): Promise<string | null> {
  if (to.type !== "file") return null;
  const path = `${to.path}.${instance}-${hex(root).slice(0, 8)}.unconfirmed`;
  if (!existsSync(path)) await rename(file, path);
  return path;
}
