/** Reads what replicas report about themselves. Only a report's format is checked; its content is unverified. */

import { credibleMaximum } from "../../client/requests/quorum.ts";
import { FORBIDDEN } from "../../protocol/gateway/sealed-request.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import { reachableOf, type View, weakQuorumOf } from "../../protocol/ordering/view.ts";
import { parseStatus, type ReportedStatus } from "../../protocol/status.ts";
import { NOT_RUNNING } from "./admin-port.ts";
import { askMember, type MemberAddress, type MemberBytes, type MemberGet } from "./member-ports.ts";
import type { Asker } from "./network.ts";

/**
 * The highest level that a weak quorum reports. Null if fewer than n-f answer, because the rest may know a higher one.
 */
export function levelInForce({ n, f, mode }: Pick<View, "n" | "f" | "mode">, said: readonly number[]): number | null {
  return said.length < reachableOf({ n, f }) ? null : credibleMaximum({ weakQuorum: weakQuorumOf({ f, mode }) }, said);
}

export interface StatusAnswer {
  readonly replica: number;
  readonly host: string;
  readonly adminPort: number;
  readonly status: ReportedStatus | null;
  readonly problem: string | null;
  /** True if the replica is reachable but refuses this caller. */
  readonly refuses?: boolean;
  /** The ports that gave no report, each with its problem. */
  readonly tried?: string;
}

export type Member = ClusterFile["members"][number];

export async function askReplicas(
  file: ClusterFile,
  timeoutMs: number,
  asker: Asker | null = null,
  ask: typeof askReplica = askReplica,
): Promise<StatusAnswer[]> {
  const { clusterId, members } = file;
  const answers = await Promise.all(members.map((member) => ask(member, { clusterId, timeoutMs, asker })));
  return answers.map((answer) =>
    answer.problem === NOT_RUNNING && isLinked(answer.replica, answers, file) ? { ...answer, problem: CLOSED } : answer,
  );
}

/** Shown for a replica that is connected to its peers but not to clients, as during state transfer. */
const CLOSED = "runs, but its ports are closed";

function isLinked(replica: number, answers: readonly StatusAnswer[], file: ClusterFile): boolean {
  const linked = answers.filter(({ status }) =>
    status?.peers?.some((peer) => peer.replica === replica && peer.connected),
  );
  return linked.length >= weakQuorumOf(file);
}

/** Rejects an answer from another replica or cluster at that address. */
export async function askReplica(
  member: MemberAddress,
  asking: { clusterId: string; timeoutMs: number; asker: Asker | null },
): Promise<StatusAnswer> {
  const { clusterId } = asking;
  const { id: replica, host, adminPort } = member;
  const about = { replica, host, adminPort };
  const body = await memberText(member, "/status", asking);
  if (body.problem !== null) {
    const { problem, tried } = body;
    return { ...about, status: null, problem, refuses: body.status === FORBIDDEN, tried };
  }
  const status = parseStatus(body.text);
  if (!status) return { ...about, status: null, problem: "sent an unexpected response" };
  if (status.cluster !== clusterId) return { ...about, status: null, problem: "belongs to another cluster" };
  if (status.replica !== replica) return { ...about, status: null, problem: `is replica ${status.replica}` };
  return { ...about, status, problem: null };
}

const ANSWER_BYTES_MAX = 1024 * 1024;

export async function memberText(
  member: MemberAddress,
  path: string,
  asking: Pick<MemberGet, "timeoutMs" | "asker" | "clusterId">,
): Promise<{ readonly text: string; readonly problem: null } | Exclude<MemberBytes, { readonly problem: null }>> {
  const answer = await askMember(member, path, { ...asking, bytesMax: ANSWER_BYTES_MAX });
  return answer.problem === null ? { text: Buffer.from(answer.bytes).toString("utf8"), problem: null } : answer;
}
