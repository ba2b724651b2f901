/** Determines from the replicas' reports whether the cluster can order writes, for `kv status` and the console. */

import type { ReportedStatus } from "../../protocol/status.ts";
import type { StatusAnswer } from "./replica-status.ts";

/** States in which a replica votes, or will after the next decision. The first release reports no state. */
const VOTING: readonly string[] = ["voting", "ready", "abstaining", "synchronizing", "catching up"];

export function hasVotingState({ state = "voting" }: ReportedStatus): boolean {
  return VOTING.includes(state);
}

export function isVoting(status: ReportedStatus): boolean {
  return status.votes ?? hasVotingState(status);
}

/** Whether the leader is among the `absent` replicas, or leaders rotate. A leader change needs n-f replicas. */
export function needsNewLeader(answers: readonly StatusAnswer[], absent: readonly number[], rotation = 0): boolean {
  const present = answers.filter(({ replica }) => !absent.includes(replica));
  return rotation > 0 || present.some(({ status }) => status && absent.includes(status.leader));
}

/** The replicas that vote, but are connected to too few other voters. */
export function cutOff(answers: readonly StatusAnswer[], { n, quorum }: { n: number; quorum: number }): number[] {
  const isCutOff = ({ peers = [] }: ReportedStatus): boolean =>
    n - peers.filter(({ connected, votes = connected }) => !votes).length < quorum;
  return answers.filter(({ status }) => status && isVoting(status) && isCutOff(status)).map(({ replica }) => replica);
}

/** Why the reports show no quorum, or null if they show one. */
export function missingQuorum(
  answers: readonly StatusAnswer[],
  sizes: { n: number; f: number; quorum: number; rotation: number },
): string | null {
  const { n, f, quorum, rotation } = sizes;
  const reports = answers.flatMap(({ status }) => status ?? []);
  const voting = reports.filter(isVoting).length;
  const counts = [
    [reports.length, "answer"],
    [voting, "vote"],
    [voting - cutOff(answers, sizes).length, "reach enough others"],
  ] as const;
  const [count, what] = counts.find(([count]) => count < quorum) ?? [];
  if (count !== undefined) return `${count} of ${n} replicas ${what}, ${quorum} are needed`;
  const absent = answers.filter(({ status }) => !status || !isVoting(status)).map(({ replica }) => replica);
  if (absent.length <= f || !needsNewLeader(answers, absent, rotation)) return null;
  return `${voting} of ${n} replicas vote, ${n - f} are needed to replace the leader`;
}
