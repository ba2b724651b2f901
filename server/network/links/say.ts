/**
 * Sends a message to those peers that know its type (vocabulary.ts), because a replica closes a link when it cannot
 * decode a message.
 */
import { encodeMessage, type Message } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Links } from "../base/contract.ts";
import { REQUIRED_VOCABULARY } from "./vocabulary.ts";

export function say(links: Links | null, peers: readonly ReplicaId[], message: Message): void {
  if (!links) return;
  const knowing = REQUIRED_VOCABULARY.has(message.type)
    ? peers
    : peers.filter((peer) => links.knows(peer, message.type));
  if (knowing.length === 0) return;
  const payload = encodeMessage(message);
  for (const peer of knowing) links.send(peer, payload);
}
