/**
 * This file ends a replica that the cluster has removed (protocol section 7). The removed replica still sends view links, log and
 * checkpoints to others until enough members of the next view have reached that view. Then the other replicas do not need the removed
 * replica any more. If a replica was down when the cluster removed it, it learns of its removal after it has started again.
 * If it cannot get the log up to its removal, it retires without this log.
 */

import type { Link, ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Clock } from "../ports/clock.ts";

const INTERVAL_US = 500_000;
/**
 * This replica connects to former members, so that they learn that the cluster has removed them. It connects to at most this many of them,
 * because most former members are gone permanently.
 */
const FORMER_MAX = 16;

/** The parts of the running replica (replica/driver.ts) that this file needs. */
interface Leaving {
  readonly halted: boolean;
  readonly draining: boolean;
  readonly core: { statusOf(replica: ReplicaId): unknown };
  leave(ending: { readonly type: "retired" }): void;
}

export interface Removal {
  /** The first view without the member. */
  readonly view: View;
  /** The view link to that view. Its instance is the member's last one. */
  readonly link: Link;
}

/** Returns the replicas that were members of an earlier view but are not members of `view`. */
export function removalsUpTo(chain: ViewChain, view: View): ReadonlyMap<ReplicaId, Removal> {
  const removals = new Map<ReplicaId, Removal>();
  for (let id = 0; id < view.id; id++) {
    const [before, link, next] = [chain.of(id), chain.linkFrom(id), chain.of(id + 1)];
    if (!before || !link || !next) break;
    for (const member of before.members) if (!memberOf(next, member.id)) removals.set(member.id, { view: next, link });
  }
  return removals;
}

/**
 * Returns former members that perhaps do not know this view yet. The members that left last come first. A former member is left out if a
 * present member uses its address, because another replica listens there.
 */
export function formerMembers(chain: ViewChain, view: View): Member[] {
  const taken = new Set(view.members.map(({ host, peerPort }) => `${host}:${peerPort}`));
  const former = new Map<ReplicaId, Member>();
  for (let id = view.id - 1; id >= 0; id--) {
    for (const member of chain.of(id)?.members ?? []) {
      if (former.size === FORMER_MAX) return [...former.values()];
      const elsewhere = !taken.has(`${member.host}:${member.peerPort}`);
      if (elsewhere && !memberOf(view, member.id) && !former.has(member.id)) former.set(member.id, member);
    }
  }
  return [...former.values()];
}

/**
 * This replica is not a member of `view`. This function checks at regular intervals whether enough members have reached `view`. When they
 * have, nobody needs this replica any more, and it ends. The checks also end when the replica stops.
 */
export function retireWhenDone(replica: Leaving, view: View, clock: Clock): void {
  clock.at(clock.nowUs() + INTERVAL_US, () => {
    if (replica.halted || replica.draining) return;
    const arrived = view.members.filter(({ id }) => replica.core.statusOf(id) !== undefined);
    if (arrived.length >= view.reachable) replica.leave({ type: "retired" });
    else retireWhenDone(replica, view, clock);
  });
}

/**
 * Like `retireWhenDone`, for a replica that fetches a state from the members of `view`. They give none to a removed replica. `retired`
 * resolves when enough of them have shown by a STATUS that they know of the removal. It never resolves without a `removal`.
 */
export function retirementWithoutState(
  removal: Removal | undefined,
  view: View,
): { readonly retired: Promise<"retired">; heard(from: ReplicaId, message: Message): void } {
  const arrived = new Set<ReplicaId>();
  let retire: (ending: "retired") => void = () => undefined;
  const retired = new Promise<"retired">((resolve) => {
    retire = resolve;
  });
  const heard = (from: ReplicaId, message: Message): void => {
    if (!removal || message.type !== "STATUS" || message.view < removal.view.id || !memberOf(view, from)) return;
    if (arrived.add(from).size >= view.reachable) retire("retired");
  };
  return { retired, heard };
}
