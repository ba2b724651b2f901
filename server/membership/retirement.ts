/**
 * Retires a replica that the cluster has removed (protocol section 7). It serves view links, log and checkpoints until
 * enough members have reached the next view. One that was down at its removal learns of it after restarting, and
 * retires without the remaining log if that is unavailable.
 */

import type { Link, ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Clock } from "../ports/clock.ts";

const INTERVAL_US = 500_000;
/** Maximum number of former members that are dialled so that they learn of their removal. Most are permanently gone. */
const FORMER_MAX = 16;

interface Leaving {
  readonly halted: boolean;
  readonly readiness: { readonly draining: boolean };
  readonly core: { statusOf(replica: ReplicaId): unknown };
  send(to: ReplicaId, message: Message): void;
  leave(ending: { readonly type: "retired" }): void;
}

export interface Removal {
  /** The first view without the member. */
  readonly view: View;
  /** The view link that removed the member. Its instance is the member's last one. */
  readonly link: Link;
}

export function removalsUpTo(chain: ViewChain, view: View): ReadonlyMap<ReplicaId, Removal> {
  const removals = new Map<ReplicaId, Removal>();
  for (let id = 0; id < view.id; id++) {
    const [before, link, next] = [chain.of(id), chain.linkFrom(id), chain.of(id + 1)];
    if (!before || !link || !next) break;
    for (const member of before.members) if (!memberOf(next, member.id)) removals.set(member.id, { view: next, link });
  }
  return removals;
}

/** Former members that may not know this view yet, latest first, except those whose address a current member uses. */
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
 * Polls until enough members have reached the first view without this replica, and then retires it. `view` is the
 * replica's own view.
 */
export function retireWhenDone(replica: Leaving, view: View, removal: Removal, clock: Clock): void {
  clock.at(clock.nowUs() + INTERVAL_US, () => {
    if (replica.halted || replica.readiness.draining) return;
    // A view link has a batch, so it can take the replica further, where no STATUS for it counts. But that link proves
    // that a quorum has voted without the replica.
    if (view.id > removal.view.id) {
      replica.leave({ type: "retired" });
      return;
    }
    const awaited = view.members.filter(({ id }) => replica.core.statusOf(id) === undefined);
    // Neither this replica nor a joiner sends STATUS, so nothing else may tell the successor of an only member about
    // the view.
    for (const { id } of awaited) replica.send(id, { type: "FETCH_LINKS", view: view.id, regency: 0 });
    if (view.n - awaited.length >= view.reachable) replica.leave({ type: "retired" });
    else retireWhenDone(replica, view, removal, clock);
  });
}

/**
 * Like `retireWhenDone`, for a replica in a state transfer. `retired` resolves once enough members report a view at or
 * after the `removal`, and never if there is none.
 */
export function retirementWithoutState(
  removal: Removal | undefined,
  view: View,
): { readonly retired: Promise<"retired">; heard(from: ReplicaId, message: Message): void } {
  const arrived = new Set<ReplicaId>();
  const { promise: retired, resolve: retire } = Promise.withResolvers<"retired">();
  const heard = (from: ReplicaId, message: Message): void => {
    if (!removal || message.type !== "STATUS" || message.view < removal.view.id || !memberOf(view, from)) return;
    if (arrived.add(from).size >= view.reachable) retire("retired");
  };
  return { retired, heard };
}
