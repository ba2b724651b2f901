/**
 * A *poll* is a request that always bypasses consensus, and whose answers differ from member to member, as signatures
 * do (protocol section 12). Its owner chooses which members to ask and when, and judges the answers. Invariants:
 * 1. The owner gets only authenticated replies, and only from members of the newest known view.
 * 2. It gets at most as many replies from a member as it has sent requests there.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Reply } from "../../protocol/gateway/client-frames.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Clock } from "../base/ports.ts";
import type { Replicas } from "../connections/replicas.ts";
import type { Requests } from "./requests.ts";
import type { LoneRequest, Sender } from "./sender.ts";

/** Members are given by their positions in the view. */
export interface PollEvents {
  answered(position: number, reply: Reply): void;
  /** The member has reconnected, so earlier requests to it are lost. */
  connected(position: number): void;
  disconnected(position: number): void;
  /** Positions now refer to the new view, and earlier requests will not be answered. */
  viewChanged(): void;
  failed(error: QuorateError): void;
}

export interface Poll {
  /** Does nothing without a connection. Only the member at `replier` sends the full answer. */
  ask(position: number, replier: number): void;
  close(): void;
}

interface Open {
  readonly command: Uint8Array;
  readonly events: PollEvents;
  request: (LoneRequest & { readonly session: number }) | null;
  signed: boolean;
  /** By position: the last request sent, and the number of replies outstanding. */
  readonly owed: Map<number, { readonly digest: Digest; replies: number }>;
}

/** The parts of the session that a poll's owner may use. */
export interface Surroundings {
  readonly clock: Clock;
  readonly crypto: Crypto;
  readonly replicas: Pick<Replicas, "view" | "connections" | "reach" | "nextReplier" | "suspect">;
  chain(): ViewChain;
}

interface PollsOptions extends Surroundings {
  readonly replicas: Replicas;
  readonly sender: Sender;
  readonly requests: Requests;
  readonly opening: { readonly number: number };
}

export class Polls {
  readonly #options: PollsOptions;
  readonly #open = new Set<Open>();
  #closed: QuorateError | null = null;

  constructor(options: PollsOptions) {
    this.#options = options;
  }

  get surroundings(): Surroundings {
    return this.#options;
  }

  /** @throws QuorateError CLOSED, REFUSED, CLUSTER_MISMATCH */
  open(command: Uint8Array, events: PollEvents): Poll {
    const ending = this.#closed ?? this.#options.replicas.ending;
    if (ending) throw ending;
    const poll: Open = { command, events, request: null, signed: false, owed: new Map() };
    this.#open.add(poll);
    return {
      ask: (position, replier) => this.#ask(poll, position, replier),
      close: () => void this.#open.delete(poll),
    };
  }

  #ask(poll: Open, position: number, replier: number): void {
    const { replicas, sender, requests, opening } = this.#options;
    if (!replicas.connections[position]?.ready) return;
    if (poll.request?.session !== opening.number) {
      const numbers = requests.nextAlone();
      poll.request = {
        session: numbers.session,
        ...sender.buildAlone(poll.command, { signed: poll.signed, ...numbers }),
      };
    }
    const { digest } = poll.request;
    const owed = poll.owed.get(position);
    poll.owed.set(position, { digest, replies: owed?.digest === digest ? owed.replies + 1 : 1 });
    sender.transmitAlone(poll.request, position, replier);
  }

  /** Returns whether the reply belongs to a poll. */
  receive(position: number, reply: Reply): boolean {
    if (this.#open.size === 0) return false;
    const { view, connections } = this.#options.replicas;
    for (const poll of this.#open) {
      const owed = poll.owed.get(position);
      if (owed?.digest !== reply.requestDigest) continue;
      const connection = connections[position];
      if (owed.replies === 0 || !connection?.authenticates(reply)) return true;
      owed.replies--;
      // One member's demand for a signature is enough here, because signing is cheap and affects only this poll.
      if (reply.status === "MUST_SIGN" && !poll.signed) Object.assign(poll, { signed: true, request: null });
      if (reply.view > view.id) connection.onNamedView(reply.view);
      // A reply from another view is treated as NOT_READY, which causes a retry.
      poll.events.answered(position, reply.view === view.id ? reply : { ...reply, status: "NOT_READY" });
      return true;
    }
    return false;
  }

  connected(position: number): void {
    for (const { events } of [...this.#open]) events.connected(position);
  }

  /** If the replicas refuse this client or were replaced, all polls end. */
  disconnected(position: number): void {
    const error = this.#open.size === 0 ? null : this.#options.replicas.ending;
    if (error) this.#fail(error);
    else for (const { events } of [...this.#open]) events.disconnected(position);
  }

  viewChanged(): void {
    for (const poll of [...this.#open]) {
      poll.request = null;
      poll.owed.clear();
      poll.events.viewChanged();
    }
  }

  close(error: QuorateError): void {
    this.#closed = error;
    this.#fail(error);
  }

  #fail(error: QuorateError): void {
    for (const { events } of [...this.#open]) events.failed(error);
  }
}
