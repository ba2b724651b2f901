/**
 * Finds the address at which a replica listens in a view. This address may have changed since the cluster file was written
 * (protocol section 7).
 */
import { reachedAt } from "../../protocol/membership/address-list.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { type ListenAddresses, listenOf, type ServerConfig } from "../config.ts";
import type { PeerAddress } from "../network/links/presentation.ts";

/** At most this many former addresses of one replica are used. */
const FORMER_ADDRESSES_MAX = 16;

/**
 * Returns where this replica listens in this view. If it is not a member of the view, it listens at the last address that a view gave it.
 */
export function listenAt(config: ServerConfig, chain: ViewChain, view: View): ListenAddresses {
  const { replica, member } = config;
  let at = memberOf(view, replica);
  for (let id = view.id - 1; !at && id >= 0; id--) at = memberOf(chain.of(id) ?? view, replica);
  return listenOf(dialledAt(config, chain, view)(at ?? member), config);
}

/**
 * Returns a function that finds the address of a member in this view. The function looks first in the list of addresses that this replica
 * has, and then in the view itself.
 */
export function dialledAt({ addresses }: ServerConfig, chain: ViewChain, view: View): (member: Member) => Member {
  const known = { chain, list: addresses?.list ?? null };
  return (member) => reachedAt(known, view, member);
}

/**
 * Returns the addresses that a replica had before it moved, oldest first. The replica listens there again when it knows only an earlier
 * view.
 */
export function formerAddresses(chain: ViewChain, replica: ReplicaId): PeerAddress[] {
  const present = memberOf(chain.newest, replica);
  const found: PeerAddress[] = [];
  for (let id = 0; id < chain.newest.id && found.length < FORMER_ADDRESSES_MAX; id++) {
    const view = chain.of(id);
    const at = view && memberOf(view, replica);
    if (!at || [present, ...found].some((known) => known?.host === at.host && known.peerPort === at.peerPort)) continue;
    found.push({ host: at.host, peerPort: at.peerPort });
  }
  return found;
}
