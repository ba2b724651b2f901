/** The levels that members report. They suggest, but do not prove, that an upgrade can succeed. */

import { askMember } from "../../admin/members/member-ports.ts";
import type { Network } from "../../admin/members/network.ts";
import { levelInForce, levelsIn } from "../../admin/members/replica-status.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { parseStatus, type ReportedStatus } from "../../protocol/status.ts";
import { usageError } from "../terminal/exit.ts";

const REQUEST_MS_MAX = 2_000;
const STATUS_BYTES_MAX = 1024 * 1024;

export interface Levels {
  /** The current level; null if too few members respond. */
  readonly inForce: number | null;
  /** The newest level that each responding member supports. */
  readonly newest: ReadonlyMap<ReplicaId, number>;
}

export async function levelsOf(network: Network, view: View, timeoutMs?: number): Promise<Levels> {
  return levelsAmong(view, await statusesOf(network, view, timeoutMs));
}

/** Omits members that do not respond. */
export async function statusesOf(network: Network, view: View, timeoutMs?: number): Promise<readonly ReportedStatus[]> {
  const asked = await Promise.all(view.members.map((member) => askStatus(network, member, timeoutMs)));
  // A restored cluster often has the addresses of the old one.
  return asked.filter((status): status is ReportedStatus => status?.cluster === hex(view.cluster));
}

export function levelsAmong(view: View, statuses: readonly ReportedStatus[]): Levels {
  const said = statuses.map((status) => ({ id: status.replica, ...levelsIn(status) }));
  return {
    inForce: levelInForce(
      view,
      said.map(({ level }) => level),
    ),
    newest: new Map(said.map(({ id, newest }) => [id, newest])),
  };
}

export async function askStatus(
  network: Network,
  member: Member,
  timeoutMs = REQUEST_MS_MAX,
): Promise<ReportedStatus | null> {
  const answer = await askMember(member, "/status", { asker: null, ...network, timeoutMs, bytesMax: STATUS_BYTES_MAX });
  const status = answer.problem === null ? parseStatus(Buffer.from(answer.bytes).toString("utf8")) : null;
  return status?.replica === member.id ? status : null;
}

/** @throws QuorateError LEVEL_UNKNOWN if the joiner's release could not execute batches at the level in force */
export async function requireLevel(network: Network, view: View, joiner: Member): Promise<void> {
  const [levels, status] = await Promise.all([levelsOf(network, view), askStatus(network, joiner)]);
  const own = status && levelsIn(status);
  if (!own || levels.inForce === null || own.newest >= levels.inForce) return;
  const knows = `replica ${joiner.id} runs a release that supports levels up to ${own.newest}`;
  const message = `${knows}, and this cluster is at level ${levels.inForce}; install the release of the other replicas there`;
  throw new QuorateError("LEVEL_UNKNOWN", message, { level: levels.inForce, newest: own.newest });
}

/** @throws CommandExit (usage); QuorateError LEVEL_UNKNOWN, or QUORUM_UNAVAILABLE if a member does not answer */
export function requireEverybody(
  view: View,
  { newest }: Levels,
  wanted: { readonly level: number; readonly without: readonly ReplicaId[] },
): void {
  const { level, without } = wanted;
  const stranger = without.find((id) => !memberOf(view, id));
  if (stranger !== undefined) throw usageError(`--without ${stranger}: this replica is not a member`);
  if (new Set(without).size > view.f) {
    throw usageError(`--without names ${without.length} replicas, but at most ${view.f} may be missing (f)`);
  }
  const asked = view.members.map(({ id }) => id).filter((id) => !without.includes(id));
  const old = asked.filter((id) => (newest.get(id) ?? level) < level);
  if (old.length > 0) {
    const message = `${named(old)} a release that does not support level ${level}; install the new one there first`;
    throw new QuorateError("LEVEL_UNKNOWN", message, { level, replicas: old });
  }
  const silent = asked.filter((id) => !newest.has(id));
  if (silent.length === 0) return;
  const todo = "start it, or use --without if it will be restarted with the new release";
  const message = `replica ${silent.join(", ")} is not responding on its client port or admin port (kv status shows why), so it is not known which level it supports; ${todo}`;
  throw new QuorateError("QUORUM_UNAVAILABLE", message, { replicas: silent });
}

function named(ids: readonly ReplicaId[]): string {
  return ids.length === 1 ? `replica ${ids[0]} runs` : `replicas ${ids.join(", ")} run`;
}
