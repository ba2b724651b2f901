/**
 * Reads the levels that members report at their admin ports. These reports show whether `kv view upgrade` can succeed, but they do not
 * prove it.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Member, ReplicaId, View } from "../../protocol/ordering/view.ts";
import { levelInForce, levelsIn, type ReplicaStatus } from "../cluster/replica-status.ts";
import type { Network } from "../terminal/io.ts";
import { statusAt } from "./readiness.ts";

export interface Levels {
  /** The level in force, or null if too few members answer. */
  readonly inForce: number | null;
  /** The newest level that each member knows. Members that do not answer are missing. */
  readonly newest: ReadonlyMap<ReplicaId, number>;
}

export async function levelsOf(network: Network, view: View, timeoutMs?: number): Promise<Levels> {
  return levelsAmong(view, await statusesOf(network, view, timeoutMs));
}

/** Returns what all members report about themselves. Members that do not answer are missing. */
export async function statusesOf(network: Network, view: View, timeoutMs?: number): Promise<readonly ReplicaStatus[]> {
  const asked = await Promise.all(view.members.map((member) => askStatus(network, member, timeoutMs)));
  return asked.filter((status) => status !== null);
}

/** Returns the levels in the reports of the members. */
export function levelsAmong(view: View, statuses: readonly ReplicaStatus[]): Levels {
  const said = statuses.map((status) => ({ id: status.replica, ...levelsIn(status) }));
  return {
    inForce: levelInForce(
      view,
      said.map(({ level }) => level),
    ),
    newest: new Map(said.map(({ id, newest }) => [id, newest])),
  };
}

async function askStatus(network: Network, member: Member, timeoutMs?: number): Promise<ReplicaStatus | null> {
  const status = await statusAt(network, member, timeoutMs);
  return status?.replica === member.id ? status : null;
}

/**
 * Refuses a replica whose release does not know the level in force. Such a replica could never execute the batches of the cluster.
 * @throws QuorateError LEVEL_UNKNOWN
 */
export async function requireLevel(network: Network, view: View, joiner: Member): Promise<void> {
  const [levels, status] = await Promise.all([levelsOf(network, view), askStatus(network, joiner)]);
  const own = status && levelsIn(status);
  if (!own || levels.inForce === null || own.newest >= levels.inForce) return;
  const knows = `replica ${joiner.id} runs a release that knows levels up to ${own.newest}`;
  const message = `${knows}, and this cluster is at level ${levels.inForce}; install the release of the other replicas there`;
  throw new QuorateError("LEVEL_UNKNOWN", message, { level: levels.inForce, newest: own.newest });
}
