/**
 * Explains a failed command with causes that only the replicas know, such as a full disk or an edited cluster file. As
 * in `kv status`, each line is an unverified report from one replica.
 */

import { newestFile } from "../../client/files/known-cluster.ts";
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";
import { chooseCluster, type Globals } from "../input/globals.ts";

const ANSWER_MS_MAX = 1_000;
const ASKED_AFTER: ReadonlySet<ErrorCode> = new Set([
  "TIMEOUT",
  "QUORUM_UNAVAILABLE",
  "UNKNOWN_OUTCOME",
  "DEADLINE",
  "BUSY",
]);
/** Errors that an edited cluster file can cause. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set(["CLUSTER_MISMATCH", "REFUSED", "NOT_ADMINISTRATOR"]);

export async function alarmsBehind(error: unknown, globals: Globals): Promise<readonly string[]> {
  if (!(error instanceof QuorateError && (ASKED_AFTER.has(error.code) || REFUSALS.has(error.code)))) return [];
  try {
    const { askReplicas } = await import("../../admin/members/replica-status.ts");
    const { LEVEL_ALARM } = await import("../../protocol/status.ts");
    const { alarmLines, leadLines } = await import("./status-text.ts");
    const { askerFor } = await import("./asker.ts");
    const cluster = chooseCluster(globals);
    const { editedLines } = await import("./edited-file.ts");
    const asker = await askerFor(globals, cluster);
    const file = await newestFile(cluster);
    const replicas = await askReplicas(file, ANSWER_MS_MAX, asker);
    const edited = await editedLines(cluster, replicas, { timeoutMs: ANSWER_MS_MAX, asker });
    const lead = leadLines({ replicas, f: file.f, mode: file.mode });
    // What is dated by a correct clock has expired too early if the cluster's time is ahead.
    if (!ASKED_AFTER.has(error.code)) return [...edited, ...(/\bexpired\b/.test(error.message) ? lead : [])];
    return [...edited, ...alarmLines({ replicas }, Date.now(), (code) => code !== LEVEL_ALARM), ...lead];
  } catch {
    // Do not mask the original error.
    return [];
  }
}
