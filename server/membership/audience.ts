/**
 * Sends the messages of a running replica, and limits what a removed member gets (protocol section 7, "Removed
 * members").
 *
 * Invariant: apart from view links, a removed member gets nothing that depends on an instance after its last one.
 */
import type { Crypto, Signer } from "../../protocol/crypto/contract.ts";
import { decidedBy, type ViewChain } from "../../protocol/membership/view-chain.ts";
import { ROUTES } from "../../protocol/ordering/message-routes.ts";
import { type Message, type MessageOf, statusStatement } from "../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Links } from "../network/base/contract.ts";
import { say } from "../network/links/say.ts";
import { type Removal, removalsUpTo } from "./retirement.ts";

interface Parts {
  readonly crypto: Crypto;
  readonly cluster: { readonly view: View };
  readonly views: { readonly chain: ViewChain };
  readonly self: ReplicaId;
  readonly signer: Signer;
}

export class Audience {
  readonly #parts: Parts;
  readonly #links: () => Links | null;
  readonly #otherMembers: readonly ReplicaId[];
  readonly #removals: ReadonlyMap<ReplicaId, Removal>;
  readonly #statuses = new Map<ReplicaId, MessageOf<"STATUS">>();
  /** Peers that are in a state transfer. They ignore proposals, which would only fill their links. */
  readonly #transferring = new Set<ReplicaId>();
  /** Peers that have sent a STATUS on the current connection, which shows that they are running. */
  readonly #running = new Set<ReplicaId>();

  constructor(parts: Parts, links: () => Links | null) {
    const { view } = parts.cluster;
    this.#parts = parts;
    this.#links = links;
    this.#otherMembers = view.members.map(({ id }) => id).filter((id) => id !== parts.self);
    this.#removals = removalsUpTo(parts.views.chain, view);
  }

  connected(peer: ReplicaId): void {
    this.#transferring.delete(peer);
    this.#running.delete(peer);
  }

  #heard(from: ReplicaId, { type }: Message): void {
    if (type === "FETCH_OFFER" && !this.#running.has(from)) this.#transferring.add(from);
    if (type !== "STATUS") return;
    this.#running.add(from);
    this.#transferring.delete(from);
  }

  #say(peers: readonly ReplicaId[], message: Message): void {
    const spares = this.#transferring.size > 0 && message.type === "PROPOSE";
    say(this.#links(), spares ? peers.filter((peer) => !this.#transferring.has(peer)) : peers, message);
  }

  /** The last instance of the log that `replica` may get. */
  lastFor(replica: ReplicaId): number {
    return this.#removals.get(replica)?.link.instance ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Returns the message in its permitted form, or null. A removed member cannot make this replica read or take
   * checkpoints.
   */
  permitted(from: ReplicaId, message: Message): Message | null {
    this.#heard(from, message);
    if (!this.#removals.has(from)) return message;
    if (message.type === "FETCH_OFFER") return { ...message, rootsFrom: 0 };
    return ROUTES[message.type].senders === "peers" ? message : null;
  }

  send(to: ReplicaId, message: Message): void {
    const removal = this.#removals.get(to);
    const shown = removal ? this.#shownTo(to, removal, message) : message;
    if (shown) this.#say([to], shown);
  }

  /** Sends to all other members. A STATUS also goes to future and former members, and a CLOCK to future ones. */
  broadcast(message: Message): void {
    this.#say(this.#otherMembers, message);
    if (message.type !== "STATUS" && message.type !== "CLOCK") return;
    for (const id of this.#links()?.connected() ?? []) {
      if (!memberOf(this.#parts.cluster.view, id)) this.send(id, message);
    }
  }

  #shownTo(to: ReplicaId, removal: Removal, message: Message): Message | null {
    const last = removal.link.instance;
    switch (message.type) {
      case "LINKS":
      case "FETCH_LINKS":
      // A HISTORY is already truncated at `lastFor` when it is built.
      case "HISTORY":
        return message;
      case "BATCH":
        return message.instance <= last ? message : null;
      case "STATUS":
        return this.#statusFor(to, removal);
      case "OFFER":
        return emptyOffer(message.view, last);
      default:
        return null;
    }
  }

  /**
   * The STATUS for a removed member, from the start of the first view without it.
   */
  #statusFor(to: ReplicaId, { view, link }: Removal): MessageOf<"STATUS"> {
    const known = this.#statuses.get(to);
    if (known) return known;
    const { crypto, signer } = this.#parts;
    const digest = decidedBy(crypto, view.cluster, link);
    const statement = { view: view.id, regency: 0, decided: link.instance, digest, abstainingUntil: 0 };
    const status = {
      type: "STATUS",
      ...statement,
      signature: signer(statusStatement(view.cluster, statement)),
    } as const;
    this.#statuses.set(to, status);
    return status;
  }
}

/** This OFFER makes a removed member stop waiting for a checkpoint and fetch the log. */
function emptyOffer(view: number, decided: number): MessageOf<"OFFER"> {
  const nothing = { newest: null, yourWrite: null, logFirst: 0, logBytes: 0, checkpoints: [], roots: [] };
  return { type: "OFFER", view, regency: 0, wanted: 0, decided, ...nothing };
}
