/**
 * Keeps a copy of the cluster file in the data directory. It shows what was edited when the file no longer matches the
 * journal's digest, and reveals the one edit that keeps the digest. A missing or unreadable copy never prevents a
 * start.
 */
import { existsSync } from "node:fs";
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { QuorateError } from "../../protocol/base/errors.ts";
import { clusterFileFrom } from "../../protocol/config/file-text.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type Cluster, clusterFileText, clusterOf } from "../../protocol/membership/cluster.ts";
import { editsOf, findUnhashedEdit } from "../../protocol/membership/cluster-edits.ts";
import { FOUNDING_MARKER, type ServerConfig } from "../config.ts";

export const COPY = "founded-with.json";

type Config = Pick<ServerConfig, "dataDir" | "cluster" | "clusterFile" | "clusterPath" | "replica">;

/** Opens the stores. @throws what `open` throws; QuorateError CLUSTER_MISMATCH with the edits of the cluster file */
export async function openUnlessEdited<T>(config: Config, open: () => Promise<T>): Promise<T> {
  const copy = join(config.dataDir, COPY);
  await refuseUnhashedEdit(config, copy);
  const opened = await open().catch(async (error: unknown) => {
    const isEdit =
      error instanceof QuorateError && error.code === "CLUSTER_MISMATCH" && error.detail.field === "genesis";
    throw isEdit ? new QuorateError(error.code, await editedText(config, copy), error.detail, error) : error;
  });
  const text = clusterFileText(config.clusterFile);
  const kept = await readFile(copy, "utf8").catch(() => null);
  if (kept === text) return opened;
  // An outdated copy that cannot be overwritten would prevent the next start.
  await rm(copy).catch(() => undefined);
  // A full disk must not keep the replica from starting.
  await writeFile(copy, text, { mode: 0o600 }).catch(() => undefined);
  return opened;
}

/**
 * What `openUnlessEdited` would refuse, as far as the files show it without opening the stores.
 * @throws QuorateError CLUSTER_MISMATCH
 */
export async function refuseOtherData(config: Config): Promise<void> {
  const { dataDir, cluster } = config;
  if (await holdsOtherCluster(config)) {
    const why = `${dataDir} belongs to a different cluster; check dataDir and the cluster file of this replica`;
    throw new QuorateError("CLUSTER_MISMATCH", why, { field: "cluster" });
  }
  const kept = await keptCluster(dataDir);
  if (kept && kept.genesis !== cluster.genesis)
    throw new QuorateError("CLUSTER_MISMATCH", await editedText(config, join(dataDir, COPY)), { field: "genesis" });
  await refuseUnhashedEdit(config, join(dataDir, COPY));
}

export async function holdsOtherCluster({ dataDir, cluster, clusterFile }: Config): Promise<boolean> {
  const kept = await keptCluster(dataDir);
  const prepared = await readFile(join(dataDir, FOUNDING_MARKER), "utf8")
    .then((text) => (JSON.parse(text) as { clusterId?: string }).clusterId)
    .catch(() => undefined);
  return Boolean((kept && kept.id !== cluster.id) || (prepared && prepared !== clusterFile.clusterId));
}

function keptCluster(dataDir: string): Promise<Cluster | null> {
  const copy = join(dataDir, COPY);
  return readFile(copy)
    .then((bytes) => (hasStores(dataDir) ? clusterOf(nodeCrypto, clusterFileFrom(bytes, copy)) : null))
    .catch(() => null);
}

function hasStores(dataDir: string): boolean {
  return ["journal", "state"].some((store) => existsSync(join(dataDir, store)));
}

async function refuseUnhashedEdit(config: Config, copy: string): Promise<void> {
  const { dataDir, cluster, clusterFile, clusterPath, replica } = config;
  // After kv recover, nothing is left that was executed with the copy.
  if (!hasStores(dataDir)) return;
  const edit = await readFile(copy)
    .then((bytes) => {
      const kept = clusterFileFrom(bytes, copy);
      // If the digests differ, the copy may be the damaged one. The journal decides.
      return clusterOf(nodeCrypto, kept).genesis === cluster.genesis ? findUnhashedEdit(kept, clusterFile) : null;
    })
    .catch(() => null);
  if (edit === null) return;
  // Earlier releases accepted this edit and saved it, so the copy is not necessarily the original.
  const sentences = [
    `${clusterPath} was edited since this replica last started: ${edit}, so it would execute requests differently`,
    `Restore the file (${copy} is a copy); opening or closing a cluster requires kv snapshot save, then kv init --from-snapshot`,
    `If you are undoing an earlier edit, this replica's state may be wrong: keep the original file, and run kv recover --replica ${replica}`,
    `If all replicas ran with that edit, stop them all and delete ${COPY} on each instead`,
  ];
  throw new QuorateError("CLUSTER_MISMATCH", sentences.join(". "), { field: "clients" });
}

async function editedText({ clusterFile, clusterPath, replica }: Config, copy: string): Promise<string> {
  const edits = await readFile(copy)
    .then((bytes) => editsOf(clusterFileFrom(bytes, copy), clusterFile))
    .catch(() => "");
  const edited = `${clusterPath} was edited after this replica first started`;
  if (edits === "") {
    return `${edited}; restore the original (kv status compares the file with that of running replicas), and change members with kv view, clients with kv client`;
  }
  const otherwise = `if the other replicas already use the edited file, and only then, run kv recover --replica ${replica}`;
  return `${edited}: ${edits}. Restore the original (${copy} is a copy), start the replica, and make the changes with the commands shown; ${otherwise}`;
}
