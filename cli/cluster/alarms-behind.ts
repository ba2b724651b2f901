/**
 * Shows the replicas' alarms after a command has failed, if an alarm can name the cause. Only the replicas know some causes, such as a full
 * disk, or a cluster file that differs from theirs. The alarms are not proven: each line comes from a single replica, as in `kv status`.
 */
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";
import { chooseCluster, type Globals } from "../input/globals.ts";
import { newestFile } from "./session.ts";
import { alarmLines } from "./status-text.ts";

const ANSWER_MS_MAX = 500;
const ASKED_AFTER: ReadonlySet<ErrorCode> = new Set([
  "TIMEOUT",
  "QUORUM_UNAVAILABLE",
  "UNKNOWN_OUTCOME",
  "DEADLINE",
  "BUSY",
]);
/** An edited cluster file can also cause these. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set(["CLUSTER_MISMATCH", "REFUSED", "NOT_ADMINISTRATOR"]);

/**
 * Asks the replicas for their alarms, which may explain why a command failed with this error. Returns one line for each alarm. Returns no
 * lines for errors that neither an alarm nor an edit explains.
 */
export async function alarmsBehind(error: unknown, globals: Globals): Promise<readonly string[]> {
  if (!(error instanceof QuorateError && (ASKED_AFTER.has(error.code) || REFUSALS.has(error.code)))) return [];
  try {
    const { askReplicas } = await import("./replica-status.ts");
    const { askerFor } = await import("./admin-port.ts");
    const cluster = chooseCluster(globals);
    const { editedLines } = await import("./edited-file.ts");
    const asker = await askerFor(globals, cluster);
    const replicas = await askReplicas(await newestFile(cluster), ANSWER_MS_MAX, asker);
    const edited = await editedLines(cluster, replicas, { timeoutMs: ANSWER_MS_MAX, asker });
    return ASKED_AFTER.has(error.code) ? [...edited, ...alarmLines({ replicas }, Date.now())] : edited;
  } catch {
    // If this lookup fails, its error is ignored: the original error matters more.
    return [];
  }
}
