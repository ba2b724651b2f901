/**
 * The directory of an audit archive (docs/internals/archive-format.md): its files, and where its log ends. Read-only.
 */
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import type { Digest } from "../../protocol/base/bytes.ts";
import { isRejection, QuorateError } from "../../protocol/base/errors.ts";
import type { HistoryPoint } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type ClusterFile, clusterOf, shortId } from "../../protocol/membership/cluster.ts";
import { editsOf } from "../../protocol/membership/cluster-edits.ts";
import { followLinks, ViewChain } from "../../protocol/membership/view-chain.ts";
import { provenBatches } from "../../server/snapshot/history-proof.ts";
import { historyIn, type LogFile, readLogFile } from "./log-file.ts";

/** Evidence of a history that conflicts with the archive. */
export const OTHER_HISTORY_FILE = "other-history.qlog";
/** The snapshot from which the cluster was founded. */
export const ORIGIN_FILE = "origin.qsnap";

export function logName(number: number): string {
  return `${String(number).padStart(8, "0")}.qlog`;
}

export function snapshotName(number: number): string {
  return logName(number).replace(".qlog", ".qsnap");
}

export async function logNumbers(directory: string): Promise<number[]> {
  const names = (await readdir(directory)).filter((name) => /^\d{8}\.qlog$/.test(name));
  return names.map((name) => Number.parseInt(name, 10)).sort((a, b) => a - b);
}

/** Describes the end of the archive: its newest file with a readable header. */
export interface Tail {
  readonly number: number;
  /** The expected cluster file if there is one, and otherwise the archive's copy, which nobody has signed. */
  readonly clusterFile: ClusterFile;
  readonly chain: ViewChain;
  readonly last: HistoryPoint;
  readonly file: Pick<LogFile, "bytes" | "ended" | "flaw">;
}

/**
 * Finds the end of the archive; null if no file has a readable header. Verifies only the log's last certificate.
 * @throws QuorateError CLUSTER_MISMATCH if `expected` is given and the archive belongs to another cluster
 */
export async function tailOf(
  crypto: Crypto,
  directory: string,
  { numbers, expected }: { readonly numbers: readonly number[]; readonly expected: ClusterFile | null },
): Promise<Tail | null> {
  for (const number of numbers.toReversed()) {
    const { head, links, histories, bytes, ended, flaw } = await readLogFile(join(directory, logName(number)));
    if (head?.start.number !== number) continue;
    const { start } = head;
    const clusterFile = expected ?? head.clusterFile;
    if (expected) requireCluster(crypto, directory, { found: head.clusterFile, expected });
    const chain = followLinks(crypto, ViewChain.of(clusterOf(crypto, clusterFile).view), links);
    if (isRejection(chain)) continue;
    const newest = histories.at(-1);
    const history = newest && historyIn(newest);
    const last = newest ? history && provenBatches(crypto, chain, history).at(-1) : start;
    const { instance, digest } = last || start;
    const file = { bytes, ended, flaw: last ? flaw : ({ type: "damaged", text: "its end is not certified" } as const) };
    return { number, clusterFile, chain, last: { instance, digest }, file };
  }
  return null;
}

function requireCluster(crypto: Crypto, directory: string, files: { found: ClusterFile; expected: ClusterFile }): void {
  const [found, expected] = [clusterOf(crypto, files.found), clusterOf(crypto, files.expected)];
  if (found.genesis === expected.genesis) return;
  const why =
    found.id === expected.id
      ? `was made with another cluster file (${editsOf(files.found, files.expected)})`
      : `is the archive of cluster id ${shortId(found.id)}, not of ${shortId(expected.id)}`;
  throw new QuorateError(
    "CLUSTER_MISMATCH",
    `${directory} ${why}; choose another directory, or select its cluster with --cluster`,
  );
}

/** The history digest after `instance`, or null if no readable part of the archive has it. */
export async function digestAt(
  crypto: Crypto,
  directory: string,
  { chain, instance }: { readonly chain: ViewChain; readonly instance: number },
): Promise<Digest | null> {
  for (const number of (await logNumbers(directory)).toReversed()) {
    const { head, histories } = await readLogFile(join(directory, logName(number)));
    if (!head || head.start.instance > instance) continue;
    if (head.start.instance === instance) return head.start.digest;
    for (const content of histories) {
      const history = historyIn(content);
      if (!history || history.from + history.batches.length <= instance) continue;
      return provenBatches(crypto, chain, history)[instance - history.from]?.digest ?? null;
    }
    return null;
  }
  return null;
}
