/** A snapshot or an archive contains a cluster file, but anybody can make one. It counts only if the user says so. */
import { Option } from "commander";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { fileExists } from "../../client/files/variable-files.ts";
import { usageError } from "../terminal/exit.ts";
import { chooseCluster, clusterPathOf, type Globals } from "./globals.ts";

export function anyClusterOption(what: "snapshot" | "archive"): Option {
  return new Option("--any-cluster", `ignore --cluster and $KV_CLUSTER, and trust the cluster file in the ${what}`);
}

/** The cluster that `file` must belong to; null with --any-cluster. @throws CommandExit (usage) */
export function trustedCluster(
  globals: Globals,
  file: string,
  { anyCluster }: { readonly anyCluster?: true | undefined },
): ClusterChoice | null {
  if (anyCluster) return null;
  if (globals.cluster !== undefined || fileExists(clusterPathOf(globals))) return chooseCluster(globals);
  const todo = "add --cluster FILE with your own copy of its cluster.json, or --any-cluster to trust the one inside";
  throw usageError(`${file === "-" ? "the input" : file} cannot vouch for itself; ${todo}`);
}
