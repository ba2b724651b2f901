/**
 * Keeps a copy of the cluster file in the data directory, only to show what was edited when the file no longer matches the journal's digest.
 */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { QuorateError } from "../../protocol/base/errors.ts";
import { clusterFileFrom } from "../../protocol/config/file-text.ts";
import { clusterFileText } from "../../protocol/membership/cluster.ts";
import { editsOf } from "../../protocol/membership/cluster-edits.ts";
import type { ServerConfig } from "../config.ts";

const COPY = "founded-with.json";

type Config = Pick<ServerConfig, "dataDir" | "clusterFile" | "clusterPath" | "replica">;

/** Waits for the stores to open. @throws what `opening` throws; if the cluster file was edited, the message lists the edits */
export async function explainingEdits<T>(config: Config, opening: Promise<T>): Promise<T> {
  const copy = join(config.dataDir, COPY);
  const opened = await opening.catch(async (error: unknown) => {
    const isEdit =
      error instanceof QuorateError && error.code === "CLUSTER_MISMATCH" && error.detail.field === "genesis";
    throw isEdit ? new QuorateError(error.code, await editedText(config, copy), error.detail, error) : error;
  });
  const text = clusterFileText(config.clusterFile);
  const kept = await readFile(copy, "utf8").catch(() => null);
  // A full disk must not keep the replica from starting.
  if (kept !== text) await writeFile(copy, text, { mode: 0o600 }).catch(() => undefined);
  return opened;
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
