/**
 * Writes a new cluster's files into a party's directory: charter.json, cluster.json, node.yaml and the data directory.
 *
 * Invariants:
 * 1. A fresh data directory is created only once per charter. With a second one, a replica that lost its disk would
 *    vote again as if new.
 * 2. Another charter replaces the first only while the data directory shows that the replica has never started.
 * 3. The public files appear last, so a command that was interrupted can be run again.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseDocument } from "yaml";
import { syncPath } from "../../platform/sync.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { fileText } from "../../protocol/config/file-text.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import {
  CHARTER_FILE,
  type Charter,
  charteredClusterFile,
  charterIn,
  charterText,
} from "../../protocol/governance/charter.ts";
import { ADDRESSES_SUFFIX } from "../../protocol/membership/address-list.ts";
import { type ClusterFile, clusterFileText } from "../../protocol/membership/cluster.ts";
import { VIEWS_SUFFIX } from "../../protocol/membership/view-chain.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { FOUNDING_MARKER, parseNodeFile, prepareDataDirectory } from "../../server/config.ts";
import { SNAPSHOT_FILE } from "../../server/snapshot/file.ts";
import { nodeFileText } from "../local/node-file.ts";
import { giveToOwnerOf } from "../local/owner.ts";
import { inScratchFolder, isScratchName } from "../local/scratch-folder.ts";
import { placeSnapshot } from "../local/write-cluster.ts";
import { PARTY_LISTEN } from "./write-party.ts";

const CLUSTER_FILE = "cluster.json";
const NODE_FILE = "node.yaml";
/** Entries of a data directory that was never used. A freshly mounted file system may have lost+found. */
const BEFORE_FIRST_START = [FOUNDING_MARKER, SNAPSHOT_FILE, "lost+found"];

export interface Founding {
  readonly directory: string;
  readonly charter: Charter;
  readonly replica: ReplicaId;
  /** The path of the snapshot that the charter names. */
  readonly snapshot: string | null;
  /** Written to node.yaml; not part of the charter. */
  readonly mirrored?: readonly string[] | undefined;
}

/** "unchanged": the directory already had this cluster. "replaced": it had another one, which never ran. */
export type Written = "founded" | "unchanged" | "replaced";

/** @throws QuorateError DIRECTORY_EXISTS, CONFIG_INVALID (node.yaml) */
export async function writeFounding({ directory, charter, replica, snapshot, mirrored }: Founding): Promise<Written> {
  const at = (name: string): string => join(directory, name);
  const file = charteredClusterFile(nodeCrypto, charter);
  const { clusterId } = file;
  const texts = {
    [NODE_FILE]: ownNodeFileText(at(NODE_FILE), replica, mirrored),
    [CHARTER_FILE]: charterText(charter),
    [CLUSTER_FILE]: clusterFileText(file),
  };
  const data = resolve(directory, parseNodeFile(texts[NODE_FILE], at(NODE_FILE)).dataDir);
  const written = writtenOver({ directory, data, replica }, charter, file);
  if (written !== "unchanged") {
    mkdirSync(data, { recursive: true, mode: 0o700 });
    await inScratchFolder(data, async (staging) => {
      await prepareDataDirectory({ directory: staging, clusterId });
      if (snapshot !== null) await placeSnapshot(snapshot, join(staging, SNAPSHOT_FILE));
      const stale = [CLUSTER_FILE, CHARTER_FILE, CLUSTER_FILE + VIEWS_SUFFIX, CLUSTER_FILE + ADDRESSES_SUFFIX];
      for (const path of [...stale.map(at), join(data, SNAPSHOT_FILE)]) rmSync(path, { force: true });
      await moveFiles(readdirSync(staging), { from: staging, to: data, owner: directory });
    });
    giveToOwnerOf(directory, [data]);
  }
  await inScratchFolder(directory, async (staging) => {
    const changed = Object.entries(texts).filter(([name, text]) => textIn(at(name)) !== text);
    for (const [name, text] of changed) {
      writeFileSync(join(staging, name), text, { mode: name === NODE_FILE ? 0o600 : 0o644, flush: true });
    }
    const names = changed.map(([name]) => name);
    await moveFiles(names, { from: staging, to: directory, owner: directory });
  });
  return written;
}

/** The files get the same owner as the directory `owner`. */
async function moveFiles(
  names: readonly string[],
  folders: { from: string; to: string; owner: string },
): Promise<void> {
  const { from, to, owner } = folders;
  for (const name of names) {
    giveToOwnerOf(owner, [join(from, name)]);
    renameSync(join(from, name), join(to, name));
  }
  await syncPath(to);
}

/** @throws QuorateError DIRECTORY_EXISTS */
function writtenOver(
  own: { directory: string; data: string; replica: ReplicaId },
  charter: Charter,
  { clusterId, members }: ClusterFile,
): Written {
  const { directory, data, replica } = own;
  const signKey = members.find(({ id }) => id === replica)?.signKey ?? "";
  const charterWas = textIn(join(directory, CHARTER_FILE));
  const clusterWas = textIn(join(directory, CLUSTER_FILE));
  const earlier = charterIn(charterWas ?? "");
  // Compare the cluster file, or the charter if that file was lost and must be restored.
  if (clusterWas ? clusterWas.includes(clusterId) : earlier && charterText(earlier) === charterText(charter)) {
    return "unchanged";
  }
  const inData = existsSync(data) ? readdirSync(data) : [];
  const isUnused = inData.every((name) => BEFORE_FIRST_START.includes(name) || isScratchName(name));
  if (isUnused && inData.includes(SNAPSHOT_FILE) && !charter.snapshot) {
    const why = `${directory} was founded from a snapshot, and this would make it an empty cluster`;
    const todo = `add --from-snapshot again, or to give up the data, delete ${join(data, SNAPSHOT_FILE)} first`;
    throw new QuorateError("DIRECTORY_EXISTS", `${why}; ${todo}`, { directory });
  }
  if (isUnused && charterWas === null && clusterWas === null) return "founded";
  if (isUnused && inData.includes(FOUNDING_MARKER)) return "replaced";
  // A founding in this directory would have written the replica's key into both files.
  if (isUnused && ![charterWas, clusterWas].some((text) => text?.includes(signKey))) {
    const why = `${join(directory, clusterWas === null ? CHARTER_FILE : CLUSTER_FILE)} belongs to another cluster, and would be overwritten`;
    throw new QuorateError("DIRECTORY_EXISTS", `${why}; move that cluster's files out of ${directory}`, { directory });
  }
  const why = `the replica in ${directory} has started, and these files and options would produce a different ${CLUSTER_FILE}`;
  const todo =
    `if the others already run that cluster, stop your replica, copy their ${CLUSTER_FILE} and ${CHARTER_FILE} into ${directory}, ` +
    `delete ${CLUSTER_FILE + VIEWS_SUFFIX} there, and run: kv recover --force --cluster ${join(directory, CLUSTER_FILE)} --replica ${replica}; ` +
    "to found another cluster, all parties start over with kv party init, each in a new directory";
  throw new QuorateError("DIRECTORY_EXISTS", `${why}; ${todo}`, { directory });
}

/** An existing file keeps its other settings. @throws QuorateError CONFIG_INVALID */
function ownNodeFileText(path: string, replica: ReplicaId, mirrored: Founding["mirrored"]): string {
  const existing = textIn(path);
  if (existing !== null) {
    if (parseNodeFile(existing, path).replica === replica && !mirrored) return existing;
    const document = parseDocument(existing);
    document.set("replica", replica);
    if (mirrored) document.set("mirrored", mirrored);
    return String(document);
  }
  const place = { replica, cluster: CLUSTER_FILE, listen: PARTY_LISTEN };
  return nodeFileText("The replica of one party of a Quorate cluster", place, mirrored);
}

function textIn(path: string): string | null {
  return existsSync(path) ? fileText(readFileSync(path)) : null;
}
