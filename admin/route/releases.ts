/**
 * Checks that the members' releases support a level. Their reports suggest that a change can succeed, but prove
 * nothing.
 */

import { invalidArgument, QuorateError } from "../../protocol/base/errors.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { ReportedStatus } from "../../protocol/status.ts";

/** Null if the member does not answer. */
export type StatusOf = (member: Member) => Promise<ReportedStatus | null>;

/**
 * A level cannot be lowered, and an UPGRADE that too few members support delays all requests for 30 s (protocol section
 * 9). @throws QuorateError LEVEL_UNKNOWN; QUORUM_UNAVAILABLE if a member does not answer; INVALID_ARGUMENT
 */
export async function requireEverybody(
  statusOf: StatusOf,
  view: View,
  { level, without = [] }: { readonly level: number; readonly without?: readonly ReplicaId[] | undefined },
): Promise<void> {
  const stranger = without.find((id) => !memberOf(view, id));
  if (stranger !== undefined) throw invalidArgument(`--without ${stranger}: this replica is not a member`);
  if (new Set(without).size > view.f)
    throw invalidArgument(`--without names ${without.length} replicas, but at most ${view.f} may be missing (f)`);
  const asked = view.members.filter(({ id }) => !without.includes(id));
  const statuses = await Promise.all(asked.map(statusOf));
  const idsOf = (wanted: (status: ReportedStatus | null) => boolean): ReplicaId[] =>
    asked.filter((_, at) => wanted(statuses[at] ?? null)).map(({ id }) => id);
  const old = idsOf((status) => status !== null && status.levelNewest < level);
  if (old.length > 0) {
    const named = old.length === 1 ? `replica ${old[0]} runs` : `replicas ${old.join(", ")} run`;
    const message = `${named} a release that does not support level ${level}; install the new one there first`;
    throw new QuorateError("LEVEL_UNKNOWN", message, { level, replicas: old });
  }
  const silent = idsOf((status) => status === null);
  if (silent.length === 0) return;
  const todo = "start it, or use --without if it will be restarted with the new release";
  const message = `replica ${silent.join(", ")} is not responding (kv status shows why), so it is not known which level it supports; ${todo}`;
  throw new QuorateError("QUORUM_UNAVAILABLE", message, { replicas: silent });
}

/** @throws QuorateError LEVEL_UNKNOWN if the joiner's release could not execute batches at the level in force */
export function requireLevelOf(joiner: ReportedStatus | null, level: number): void {
  const newest = joiner?.levelNewest ?? level;
  if (newest >= level) return;
  const knows = `replica ${joiner?.replica} runs a release that supports levels up to ${newest}`;
  const message = `${knows}, and this cluster is at level ${level}; install the release of the other replicas there`;
  throw new QuorateError("LEVEL_UNKNOWN", message, { level, newest });
}
