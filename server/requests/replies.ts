/** Sends the answers to clients (protocol section 3), each with the digest of its request and a MAC for its client. */
import { type Digest, EMPTY } from "../../protocol/base/bytes.ts";
import { CACHED_REPLY_BYTES_MAX, LARGE_RESULT_BYTES } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import {
  encodeCollectedReply,
  encodeReply,
  expiryReport,
  macOfReply,
  type Reply,
  type ReplyBody,
  type ReplyFields,
  type ReplyStatus,
} from "../../protocol/gateway/client-frames.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { asksCollector, COLLECTOR, EVERYBODY, type Request } from "../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { RequestQueue } from "../consensus/queue/request-queue.ts";
import type { ClientConnection, Gateway } from "../network/base/contract.ts";
import type { Executor } from "../service/executor.ts";
import type { OrderedReply } from "../service/screening.ts";
import type { Authenticity } from "./authenticity.ts";
import { type CollectedMac, macsByPlace, ReplyCollector } from "./reply-collector.ts";
import type { RequestHooks } from "./request-hooks.ts";

interface Parts {
  readonly crypto: Crypto;
  readonly cluster: Cluster;
  readonly self: ReplicaId;
  readonly hooks: Pick<RequestHooks, "maySend">;
  readonly executor: Pick<Executor, "applied" | "history">;
}

interface ReplyingReplica {
  readonly authenticity: Pick<Authenticity, "keysOf">;
  readonly core: { readonly queue: Pick<RequestQueue, "find" | "receivedDirectly"> };
}

/** `envelopes` is empty if they are not known. */
interface ExecutedReplies {
  readonly instance: number;
  readonly replies: readonly OrderedReply[];
  readonly envelopes: readonly Uint8Array[];
  readonly leader: ReplicaId;
}

export type Asked = Pick<Request, "client" | "session" | "sequence" | "kind" | "digest">;

type SentReply = ReplyFields & Pick<Reply, "body" | "result">;

interface Answer {
  readonly status: ReplyStatus;
  readonly position: number;
  readonly resultDigest: Digest;
  readonly result: Uint8Array | null;
}

export class Replies {
  readonly collector: ReplyCollector;
  readonly #parts: Parts;
  readonly #replica: ReplyingReplica;
  /** For each connection, the highest sequence number of its session that was executed while it was open. */
  readonly #executedUpTo = new WeakMap<ClientConnection, number>();
  #gateway: Pick<Gateway, "connectionOf"> | null = null;

  constructor(parts: Parts, replica: ReplyingReplica) {
    this.#parts = parts;
    this.#replica = replica;
    const { cluster, executor } = parts;
    this.collector = new ReplyCollector(cluster.view, executor.applied.instance, (replies) => this.#collected(replies));
  }

  /**
   * Maintains `#executedUpTo` for SESSION_EXPIRED replies. Must be called for every batch, even one that gets no
   * replies.
   */
  note(replies: readonly OrderedReply[], gateway: Pick<Gateway, "connectionOf"> | null): void {
    for (const { request, status } of replies) {
      const connection = status === "OK" && gateway?.connectionOf(request.client, request.session);
      if (!connection || request.kind !== "ordered") continue;
      if (request.sequence > (this.#executedUpTo.get(connection) ?? 0)) {
        this.#executedUpTo.set(connection, request.sequence);
      }
    }
  }

  /**
   * Sends the replies to an executed batch. The leader answers on behalf of all replicas if a request was sent only to
   * it. Returns the MACs that the leader needs for those replies, or null if there are none.
   */
  executed(
    { instance, replies, envelopes, leader }: ExecutedReplies,
    gateway: Pick<Gateway, "connectionOf"> | null,
  ): Uint8Array | null {
    this.#gateway = gateway;
    const leaving: OrderedReply[] = [];
    let collected: (OrderedReply | null)[] | null = null;
    for (let place = 0; place < replies.length; place++) {
      const reply = replies[place] as OrderedReply;
      // A deferred request waits in the queue again. BUSY would make its client pause, and repeat it to all.
      if (reply.status === "BUSY" || !this.#parts.hooks.maySend(reply, { repeated: false })) continue;
      if (this.#isCollected(reply, envelopes[place])) {
        collected ??= new Array<OrderedReply | null>(replies.length).fill(null);
        collected[place] = reply;
      } else leaving.push(reply);
    }
    this.#sendAll(leaving, (connection, reply) => this.#reply(connection, reply, this.#replierOf(reply)));
    const leads = leader === this.#parts.self;
    this.collector.executed(instance, leads ? collected : null);
    return leads || collected === null ? null : macsByPlace(collected.map((reply) => reply && this.#macOf(reply)));
  }

  /**
   * Whether the leader answers for all. The flag in the envelope is only the leader's claim, so it is ignored if the
   * client also sent the request here.
   */
  #isCollected({ status, request, result }: OrderedReply, envelope: Uint8Array | undefined): boolean {
    if (status !== "OK" || !envelope || !asksCollector(envelope) || isLostIfWithheld(result)) return false;
    return !this.#replica.core.queue.receivedDirectly(request);
  }

  /** Sends to each session's newest connection, in one write per connection if supported. */
  #sendAll<T extends Pick<OrderedReply, "request">>(
    replies: readonly T[],
    send: (connection: ClientConnection, reply: T) => void,
  ): void {
    const lines = new Map<ClientConnection, T[]>();
    for (const reply of replies) {
      const { client, session } = reply.request;
      const connection = this.#gateway?.connectionOf(client, session);
      const line = connection && lines.get(connection);
      if (line) line.push(reply);
      else if (connection?.together) lines.set(connection, [reply]);
      else if (connection) send(connection, reply);
    }
    for (const [connection, line] of lines) {
      if (line.length === 1) send(connection, line[0] as T);
      else {
        connection.together?.(() => {
          for (const reply of line) send(connection, reply);
        });
      }
    }
  }

  #collected(complete: readonly (readonly [OrderedReply, readonly CollectedMac[]])[]): void {
    const replies = complete.map(([reply, macs]) => ({ request: reply.request, reply, macs }));
    this.#sendAll(replies, (connection, { reply, macs }) => {
      const fields = this.#fieldsOf(reply);
      const mac = this.#macOf(reply, fields);
      if (mac !== null) connection.send(encodeCollectedReply(fields, mac, macs));
    });
  }

  #fieldsOf({ request, status, instance, resultDigest, result }: OrderedReply): SentReply {
    return this.#sent(request, { status, position: instance, resultDigest, result }, result ? "full" : "gone");
  }

  #sent(request: Asked, { status, position, resultDigest, result }: Answer, body: ReplyBody): SentReply {
    const { cluster, self } = this.#parts;
    return {
      replica: self,
      view: cluster.view.id,
      session: request.session,
      sequence: request.sequence,
      kind: request.kind,
      requestDigest: request.digest,
      status,
      position,
      resultDigest,
      body,
      result: result ?? EMPTY,
    };
  }

  /** Null if the client's keys are unknown. */
  #macOf(reply: OrderedReply, fields: ReplyFields = this.#fieldsOf(reply)): string | null {
    const { client } = reply.request;
    const { crypto, cluster } = this.#parts;
    const keys = this.#replica.authenticity.keysOf(client, null);
    return keys && macOfReply(crypto, keys.outgoing, { cluster: cluster.id, client }, fields);
  }

  /** Answers a request that was executed before, unless the application withholds the reply. */
  repeat(connection: ClientConnection, reply: OrderedReply, replier: number): void {
    if (!this.#parts.hooks.maySend(reply, { repeated: true })) return;
    this.#reply(connection, reply, replier);
  }

  /** The replica that the client has asked to send a large result in full. */
  #replierOf({ request, result }: OrderedReply): number {
    const replier = this.#replica.core.queue.find(request.key)?.replier ?? EVERYBODY;
    return replier === COLLECTOR || isLostIfWithheld(result) ? EVERYBODY : replier;
  }

  #reply(connection: ClientConnection, reply: OrderedReply, replier: number): void {
    // The client may repeat a write in a new session only if it was not executed in this one. The client table has
    // forgotten that, so this replica first reports the highest sequence number that it has executed.
    if (reply.status === "SESSION_EXPIRED") {
      const { requestDigest: digest, status, position } = expiryReport(this.#executedUpTo.get(connection) ?? 0);
      const { resultDigest } = reply;
      this.send(connection, { ...reply.request, digest }, { status, position, resultDigest, result: null, replier });
    }
    this.send(connection, reply.request, {
      status: reply.status,
      position: reply.instance,
      resultDigest: reply.resultDigest,
      result: reply.result,
      replier,
    });
  }

  /**
   * `replier` is the replica that sends a large result in full. False if nothing was sent, as on a closed connection.
   */
  send(connection: ClientConnection, request: Asked, answer: Answer & { readonly replier: number }): boolean {
    const { client } = request;
    const keys = this.#replica.authenticity.keysOf(client, null);
    if (!keys) return false;
    const { crypto, cluster } = this.#parts;
    const reply = this.#sent(request, answer, this.#bodyOf(answer.result, answer.replier));
    return connection.send(encodeReply(crypto, keys.outgoing, { cluster: cluster.id, client }, reply));
  }

  /** Only one replica sends a large result in full; the others send its digest. */
  #bodyOf(result: Uint8Array | null, replier: number): ReplyBody {
    if (!result) return "gone";
    const full = result.length <= LARGE_RESULT_BYTES || replier === this.#parts.self || replier === EVERYBODY;
    return full ? "full" : "digest";
  }
}

/** True if the result is too large for the reply cache, so that every replica must send it in full. */
function isLostIfWithheld(result: Uint8Array | null): boolean {
  return result !== null && result.length > CACHED_REPLY_BYTES_MAX;
}
