/**
 * Polls the replicas for the events in `kv bench --timeline`: a replica stops or resumes responding, or a weak quorum
 * reports a new leader. The replicas' reports are not proven.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { Asker } from "../../admin/members/network.ts";
import { askReplicas, type StatusAnswer } from "../../admin/members/replica-status.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type ClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import type { ReportedStatus } from "../../protocol/status.ts";

const WATCH_MS = 100;
const ANSWER_MS_MAX = 1_000;

export class ClusterNews {
  readonly #weakQuorum: number;
  readonly #answers = new Map<number, StatusAnswer>();
  #regency: number | null = null;

  constructor(weakQuorum: number) {
    this.#weakQuorum = weakQuorum;
  }

  changes(answer: StatusAnswer): string[] {
    const { replica, problem } = answer;
    const answeredBefore = (this.#answers.get(replica)?.problem ?? null) === null;
    this.#answers.set(replica, answer);
    const lines: string[] = [];
    if (problem !== null && answeredBefore) lines.push(`replica ${replica}: ${problem}`);
    if (problem === null && !answeredBefore) lines.push(`replica ${replica} is responding again`);
    const statuses = [...this.#answers.values()].flatMap(({ status }): ReportedStatus[] => (status ? [status] : []));
    const credible = statuses.sort((a, b) => b.regency - a.regency)[this.#weakQuorum - 1];
    if (credible === undefined || credible.regency <= (this.#regency ?? -1)) return lines;
    if (this.#regency !== null) lines.push(`regency ${credible.regency}, replica ${credible.leader} leads`);
    this.#regency = credible.regency;
    return lines;
  }
}

/** Polls until the returned function is called, which resolves when all requests have ended. */
export function watchCluster(
  file: ClusterFile,
  asker: Asker | null,
  tell: (change: string) => void,
): () => Promise<void> {
  const news = new ClusterNews(clusterOf(nodeCrypto, file).view.weakQuorum);
  const stop = new AbortController();
  const watch = async (member: ClusterFile["members"][number]): Promise<void> => {
    while (!stop.signal.aborted) {
      const answers = await askReplicas({ ...file, members: [member] }, ANSWER_MS_MAX, asker);
      for (const answer of answers) for (const change of news.changes(answer)) tell(change);
      await pause(WATCH_MS, null, { signal: stop.signal }).catch(() => {});
    }
  };
  const ended = Promise.all(file.members.map(watch));
  return async () => {
    stop.abort();
    await ended;
  };
}
