/** Determines from the replicas' reports whether the cluster can order writes, for `kv status` and the console. */
import { reachableOf, type View, weakQuorumOf } from "../../protocol/ordering/view.ts";

import type { ReportedStatus } from "../../protocol/status.ts";
import type { StatusAnswer } from "./replica-status.ts";

/** States in which a replica votes, or will after the next decision. */
const VOTING: readonly string[] = ["voting", "ready", "abstaining", "synchronizing", "catching up"];

export function hasVotingState({ state = "voting" }: ReportedStatus): boolean {
  return VOTING.includes(state);
}

/** `votes` is also true of a replica that first has to fetch the log, or to learn that it has joined. */
export function isVoting(status: ReportedStatus): boolean {
  return (status.votes ?? hasVotingState(status)) && !status.recovery && status.state !== "following";
}

/** For a cluster that does not serve: why running all members may not be enough, and the way out. */
export function explainStop(
  answers: readonly StatusAnswer[],
  { n, f, mode }: Pick<View, "n" | "f" | "mode">,
): string | null {
  const listWith = (has: (status: ReportedStatus) => boolean): number[] =>
    answers.filter(({ status }) => status && has(status)).map(({ replica }) => replica);
  const forgotten = listWith(({ forgotten }) => forgotten === true);
  const stateless = listWith(({ state }) => state === "transferring");
  const wayOut = (command: string): string =>
    `If the cluster does not resume when all members run, rescue the data with kv snapshot ${command}, and found a new cluster: see "Recover from more than f losses" in docs/operating/recovery.md`;
  const intact = n - forgotten.length - stateless.length;
  const canSave = intact >= weakQuorumOf({ f, mode });
  if (forgotten.length > f)
    return `more than f=${f} members have lost their journals, and cannot vote before the others decide (replica ${forgotten.join(", ")}). ${wayOut(canSave ? "save" : "salvage")}`;
  if (canSave || stateless.length === 0) return null;
  return `too few members have the state that replica ${stateless.join(", ")} must fetch. ${wayOut("salvage or from a backup")}`;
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
  return `${voting} of ${n} replicas vote, ${reachableOf(sizes)} are needed to replace the leader`;
}
