/** Judges from the replicas' reports whether the cluster can order writes, for `kv status` and the console. */

import type { ReportedStatus } from "../../protocol/status.ts";
import type { StatusAnswer } from "./replica-status.ts";

/** States in which a replica votes, or will after the next decision. The first release reports no state. */
const VOTING: readonly string[] = ["voting", "ready", "abstaining", "synchronizing", "catching up"];

export function isVoting({ state = "voting", votes }: ReportedStatus): boolean {
  return votes ?? VOTING.includes(state);
}

/** The replicas that vote, but have too few voters around them. */
export function cutOff(answers: readonly StatusAnswer[], { n, quorum }: { n: number; quorum: number }): number[] {
  const isCutOff = ({ peers = [] }: ReportedStatus): boolean =>
    n - peers.filter(({ connected, votes = connected }) => !votes).length < quorum;
  return answers.filter(({ status }) => status && isVoting(status) && isCutOff(status)).map(({ replica }) => replica);
}

/** Why the reports show no quorum, or null if they show one. */
export function missingQuorum(answers: readonly StatusAnswer[], sizes: { n: number; quorum: number }): string | null {
  const { n, quorum } = sizes;
  const reports = answers.flatMap(({ status }) => status ?? []);
  const voting = reports.filter(isVoting).length;
  const counts = [
    [reports.length, "answer"],
    [voting, "vote"],
    [voting - cutOff(answers, sizes).length, "reach enough others"],
  ] as const;
  const [count, what] = counts.find(([count]) => count < quorum) ?? [];
  return count === undefined ? null : `${count} of ${n} replicas ${what}, ${quorum} are needed`;
}
