/**
 * The addresses of replicas in a view, which may have changed since the cluster file was written (protocol section 7).
 */
import { bindableHost } from "../../platform/this-machine.ts";
import { reachedAt } from "../../protocol/membership/address-list.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { type ListenAddresses, listenOf, type ServerConfig } from "../config.ts";
import type { PeerAddress } from "../network/links/presentation.ts";

const FORMER_ADDRESSES_MAX = 16;
const ANY_HOST: Readonly<Record<string, string>> = { "0.0.0.0": "127.0.0.1", "::": "::1" };

/** The host at which local programs reach the replica; loopback if it listens on all interfaces. */
export function ownHost(listenHost: string): string {
  return ANY_HOST[bindableHost(listenHost)] ?? listenHost;
}

/** A replica that is not a member of the view listens at the last address that a view gave it. */
export function listenAt(config: ServerConfig, chain: ViewChain, view: View): ListenAddresses {
  const { replica, member } = config;
  let at = memberOf(view, replica);
  for (let id = view.id - 1; !at && id >= 0; id--) at = memberOf(chain.of(id) ?? view, replica);
  return listenAs(config, dialledAt(config, chain, view)(at ?? member));
}

export function listenAs(config: ServerConfig, member: Member): ListenAddresses {
  const listen = listenOf(member, config);
  return { ...listen, host: bindableHost(listen.host), adminHost: bindableHost(listen.adminHost) };
}

/** Finds a member's address: first in the replica's list of addresses, then in the view. */
export function dialledAt({ addresses }: ServerConfig, chain: ViewChain, view: View): (member: Member) => Member {
  const known = { chain, list: addresses?.list ?? null };
  return (member) => reachedAt(known, view, member);
}

/** Every host that the replica's configuration or the view names. */
export function hostNamesOf(config: ServerConfig, view: View): string[] {
  const { member, cluster, addresses, listenHost, listenAdminHost } = config;
  const places = [member, ...cluster.view.members, ...(addresses?.list?.addresses ?? []), ...view.members];
  return [...places.map(({ host }) => host), listenHost, listenAdminHost].filter((host) => host !== null);
}

/** Oldest first. A replica that knows only an earlier view listens at its former address. */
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
