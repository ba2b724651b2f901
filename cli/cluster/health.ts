/** What the replicas' reports ask of an operator. It decides between the exit codes 0 and 5 of `kv status`. */

import { cutOff, isVoting } from "../../admin/members/serving.ts";
import { credibleMaximum } from "../../client/requests/quorum.ts";
import { TIME_AHEAD_ALARM, TIME_AHEAD_MS_MAX } from "../../protocol/base/time-ahead.ts";
import { weakQuorumOf } from "../../protocol/ordering/view.ts";
import { type Alarm, LEVEL_ALARM, type ReportedStatus } from "../../protocol/status.ts";
import { printableText } from "../terminal/text.ts";
import { type ClusterStatus, leadLines } from "./status-text.ts";

/**
 * The last three report a self-repair, and outlast it. While it runs, the replica does not vote; if it is stuck, the
 * replica raises NOT_VOTING or DISK_FULL.
 */
const NOTICES: readonly string[] = [LEVEL_ALARM, "REPAIRED", "ROLLED_BACK", "LOG_FILE_LOST"];

function needsAction({ code, detail }: Alarm, { checkpoints, timeAheadMs = 0 }: ReportedStatus): boolean {
  if (code === TIME_AHEAD_ALARM) return timeAheadMs > TIME_AHEAD_MS_MAX;
  if (code !== "ROOT_MISMATCH") return !NOTICES.includes(code);
  // Both sides raise it, and the side that a quorum confirms keeps it after the other has repaired itself.
  const instance = Number(/after instance (\d+)/.exec(detail)?.[1] ?? Number.POSITIVE_INFINITY);
  return (checkpoints?.confirmed?.instance ?? -1) < instance;
}

/** One phrase for each accused member, for each member with alarms that need action, and for a time that is ahead. */
export function listFaults(cluster: ClusterStatus): string[] {
  const { replicas, verdicts = [] } = cluster;
  const lead = leadLines(cluster);
  const accused = verdicts.filter(({ verdict }) => verdict !== "disputed");
  const alarmed = replicas.flatMap(({ replica, status }) => {
    const codes = new Set(status?.alarms?.filter((alarm) => needsAction(alarm, status)).map(({ code }) => code));
    if (lead.length > 0) codes.delete(TIME_AHEAD_ALARM);
    return codes.size === 0 ? [] : printableText(`replica ${replica} has the alarm ${[...codes].join(", ")}`);
  });
  return [...accused.map(({ replica }) => `replica ${replica} is accused`), ...alarmed, ...lead];
}

/** The highest instance that a correct member has executed. */
export function credibleExecuted(cluster: ClusterStatus): number {
  const executed = cluster.replicas.map(({ status }) => status?.executed ?? 0);
  return credibleMaximum({ weakQuorum: weakQuorumOf(cluster) }, executed);
}

/** One phrase for each member that could not stand in for another, or has not yet executed the instance `reached`. */
export function listAbsences(cluster: ClusterStatus, reached: number): string[] {
  const isolated = cutOff(cluster.replicas, cluster);
  return cluster.replicas.flatMap(({ replica, status, problem }) => {
    if (!status) return printableText(`replica ${replica} gives no status (${problem})`);
    const { state = "voting" } = status;
    if (state !== "voting" || !isVoting(status)) return printableText(`replica ${replica} does not vote (${state})`);
    if (isolated.includes(replica)) return `replica ${replica} reaches too few others`;
    return status.executed < reached ? `replica ${replica} lags` : [];
  });
}
