/**
 * Sends messages to other replicas. A message is sent only on links whose other end knows its type (vocabulary.ts), because a replica
 * closes a link when it cannot decode a message.
 */
import { encodeMessage, type Message } from "../../protocol/messages.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/view.ts";
import type { Links } from "./contract.ts";
import { FIRST_VOCABULARY } from "./vocabulary.ts";

/** Sends a message to each of these peers that knows its type. The message is encoded once. */
export function say(links: Links | null, peers: readonly ReplicaId[], message: Message): void {
  if (!links) return;
  const knowing = FIRST_VOCABULARY.has(message.type) ? peers : peers.filter((peer) => links.knows(peer, message.type));
  if (knowing.length === 0) return;
  const payload = encodeMessage(message);
  for (const peer of knowing) links.send(peer, payload);
}

/**
 * Sends a message to all other members. A STATUS message goes to all connected replicas, because future and
 * former members need it to follow the cluster.
 */
export function broadcast(
  links: Links | null,
  { cluster, self }: { readonly cluster: { readonly view: View }; readonly self: ReplicaId },
  message: Message,
): void {
  const { view } = cluster;
  const ids = view.members.map(({ id }) => id).filter((id) => id !== self);
  if (message.type === "STATUS") ids.push(...(links?.connected() ?? []).filter((id) => !memberOf(view, id)));
  say(links, ids, message);
}
