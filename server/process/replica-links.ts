/** Sets up a replica's links for one view: the peers to dial, and the handlers for messages, faults and disconnects. */

import { keepable } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import { overruled } from "../../protocol/membership/address-list.ts";
import { isFor } from "../../protocol/ordering/message-routes.ts";
import { decodeMessage, type Message } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { ListenAddresses, ServerConfig } from "../config.ts";
import type { Contact } from "../health/contact.ts";
import type { DuplicateReplicas } from "../health/duplicate-replicas.ts";
import type { FoundingWatch } from "../health/founding-watch.ts";
import type { Reachability } from "../health/reachability.ts";
import type { Voters } from "../health/voters.ts";
import type { Views } from "../membership/views.ts";
import type { ChainPort } from "../network/links/presentation.ts";
import type { TcpLinksOptions } from "../network/links/tcp-links.ts";
import { serverCrypto } from "../ports/sodium.ts";
import type { LinkListener, Peers } from "./host-contract.ts";
import { dialledAt, formerAddresses } from "./listen-at.ts";
import type { Reporting } from "./observer.ts";
import type { ReplicaKeys } from "./replica-keys.ts";

const OVERRULED =
  "ignoring the address list for these replicas, because the view has newer addresses; if they have moved since, sign a new list";

/** A stage's view, the chain of views, and the replica's addresses and keys in that view. */
export interface AtView {
  readonly view: View;
  readonly views: Views;
  readonly listen: ListenAddresses;
  readonly keys: ReplicaKeys;
}

interface LinkWatchers {
  readonly founding: FoundingWatch;
  readonly voters: Voters;
  readonly contact: Contact;
  readonly duplicates: DuplicateReplicas;
  readonly reachability: Reachability;
}

/** Accepts proven view links from every sender, even one that is not a member. */
function chainFor(views: Views, heard: (message: Message) => void): ChainPort {
  return {
    newest: () => views.chain.newest.id,
    from: (viewId) => views.encodedFrom(viewId),
    formerly: (replica) => formerAddresses(views.chain, replica),
    take: (links) => {
      const { proven, all } = views.leadingOn(links);
      const { id } = views.chain.newest;
      if (proven.length > 0) heard({ type: "LINKS", view: id, regency: 0, links: [...proven] });
      return all;
    },
  };
}

export function linksOptions(
  config: ServerConfig,
  listener: LinkListener,
  at: Reporting & AtView & Peers & LinkWatchers,
): TcpLinksOptions {
  const { faults, logger, view, others, views, listen, keys, founding, voters, contact, duplicates, reachability } = at;
  const { cluster, replica: self, addresses } = config;
  const replicas = overruled({ chain: views.chain, list: addresses?.list ?? null }, view);
  if (replicas.length > 0) logger.warn({ replicas }, OVERRULED);
  const connected = (peer: ReplicaId, up: boolean): void => {
    logger.info({ peer, up }, up ? "peer connected" : "peer disconnected");
  };
  return {
    crypto: serverCrypto,
    cluster: cluster.id,
    self,
    identity: keys.of(view),
    members: [...view.members, ...others].map(dialledAt(config, views.chain, view)),
    listen: { host: listen.host, port: listen.peerPort },
    chain: chainFor(views, (links) => listener.onMessage(self, links, 0)),
    events: {
      onMessage: (from, payload) => {
        const message = decodeMessage(keepable(payload));
        voters.heard(from);
        contact.heard(from);
        if (!isRejection(message)) {
          if (isFor("health", message)) return voters.receive(from, message);
          if (message.type === "OFFER") founding.onOffer(from);
        }
        listener.onMessage(from, message, payload.length);
      },
      onProgress: (from, progress) => {
        contact.heard(from);
        listener.onProgress(from, progress);
      },
      onConnected: (peer) => {
        connected(peer, true);
        if (peer < self) reachability.reached();
        listener.onConnected(peer);
      },
      onDisconnected: (peer) => {
        connected(peer, false);
        listener.onDisconnected(peer);
      },
      onUnreachable: (peer, { address, reason }) =>
        logger.warn(
          { peer, address, reason },
          "peer is unreachable; check that it is running and that the network allows connections to it",
        ),
      onAbsent: (peer) => reachability.absent(peer),
      onReplaced: (peer, host) => duplicates.replaced(peer, host),
      onListening: (bound) => {
        const members = view.members.map(dialledAt(config, views.chain, view));
        const own = members.find(({ id }) => id === self);
        if (own)
          reachability.listening({ self: own, members, bound, f: view.f, overridden: config.listenHost !== null });
      },
      onFault: ({ from, code, remote }) => faults.report({ source: "link", from, code, remote }),
    },
  };
}
