/**
 * One client session for the public API (protocol section 3): the session connects the parts of the client, and returns a promise
 * for each command. Every promise is settled exactly once: by the replies of a quorum, by the time-out, by the caller's signal, or by
 * `close()`. The parts are synchronous and use only the ports of `ports.ts`.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { type KnownAddresses, reachedAt } from "../../protocol/membership/address-list.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { encodeResolve, type ResolveTarget } from "../../protocol/ordering/request.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { decodeResolution, type Resolution } from "../../protocol/store/commands.ts";
import type { Clock, Transport } from "../base/ports.ts";
import type { QuorumListener } from "../base/quorum-news.ts";
import { Credentials } from "../connections/credentials.ts";
import { type ReplicaState, Replicas } from "../connections/replicas.ts";
import { ViewFollower, type ViewStore } from "../connections/view-follower.ts";
import { type Call, type Caller, type CallOptions, Calls, type ReplicaReply } from "../requests/call.ts";
import { Congestion } from "../requests/congestion.ts";
import { interrupted } from "../requests/failures.ts";
import { COMMAND_BYTES_MAX } from "../requests/lane-queue.ts";
import { Replies } from "../requests/replies.ts";
import { Requests } from "../requests/requests.ts";
import { Router } from "../requests/router.ts";
import { Sender } from "../requests/sender.ts";
import { type SessionNumbers, SessionOpening } from "../requests/session-opening.ts";
import type { Wanted } from "../watch/stream.ts";
import { type Subscription, Watches } from "../watch/watches.ts";

const QUEUE_BYTES_MAX = 256 * 1024 * 1024;

export interface SessionOptions {
  /** The cluster, as the cluster file describes it. */
  readonly cluster: Cluster;
  /** The chain of views, from the first view to the newest view that the client knows. */
  readonly chain: ViewChain;
  /** The newest list of addresses that the client knows. */
  readonly list?: KnownAddresses["list"];
  readonly store: ViewStore | null;
  readonly identity: Identity;
  readonly crypto: Crypto;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly numbers: SessionNumbers;
  readonly signed: boolean;
  /**
   * True if the client is an administrator. The session cannot always see this in `chain`, because the administrator's key may belong to a
   * view that the client does not know yet.
   */
  readonly administers?: boolean;
}

/** How many milliseconds a caller waits, and the signal that ends the wait. */
export interface WaitOptions {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

export interface SubmitOptions extends WaitOptions {
  readonly lane: "write" | "read" | "query" | "local";
  /** True if the time in which the cluster answers earlier calls does not count towards `timeoutMs`. */
  readonly extendable?: boolean;
  readonly deadlineMs?: number | undefined;
  /**
   * For reads only. Returns true if the reply has no room for the read's result, because earlier results of the same request fill the
   * reply. The client then sends the read again.
   */
  readonly crowdedOut?: ((result: Uint8Array) => boolean) | undefined;
  /**
   * True if every replica sends a large result in full. If false, one replica sends the full result, and the others send only its digest.
   */
  readonly everybody?: boolean | undefined;
  /** Receives each replica's verified reply. */
  readonly onReply?: ((reply: ReplicaReply) => void) | undefined;
}

export class Session {
  /** The client id: a hash of its public keys. */
  readonly client: Digest;
  readonly #options: SessionOptions;
  readonly #views: ViewFollower;
  readonly #replicas: Replicas;
  readonly #sender: Sender;
  readonly #calls: Calls;
  readonly #requests: Requests;
  readonly #watches: Watches;
  #closed: Promise<unknown> | null = null;

  constructor(options: SessionOptions) {
    this.#options = options;
    const { crypto, identity, transport, clock, numbers, signed, chain, list = null, store } = options;
    this.#views = new ViewFollower({ crypto, chain, list, store, onAdopted: (view) => this.#adopt(view) });
    const cluster = { ...options.cluster, view: chain.newest };
    const credentials = new Credentials(crypto, cluster, identity, options);
    this.client = credentials.client;
    this.#replicas = new Replicas({
      view: cluster.view,
      credentials,
      transport,
      clock,
      crypto,
      reachedAt: (member) => reachedAt(this.#views.known, this.#views.view, member),
      events: {
        onReady: (position) => {
          this.#requests.connected(position);
          this.#watches.connected(position);
        },
        onReply: (position, reply) => {
          if (!this.#watches.receive(position, reply)) replies.receive(position, reply);
        },
        onCollected: (position, reply) => replies.receiveCollected(position, reply),
        onLeaderTold: () => this.#requests.leaderTold(),
        onLinks: (links) => this.#views.take(links),
        onAddresses: (list) => this.#views.takeAddresses(list),
        onFault: (position) => {
          this.#requests.disconnected(position);
          this.#watches.disconnected(position);
        },
      },
    });
    this.#calls = new Calls(clock, (call, signal) =>
      this.#requests.giveUp(call, interrupted(call, "ABORTED", signal.reason)),
    );
    const router = new Router(this.#replicas, clock);
    const congestion = new Congestion(clock, router.latency);
    this.#sender = new Sender({ cluster, crypto, credentials, replicas: this.#replicas, router, signed });
    const opening = new SessionOpening(clock, numbers);
    const parts = {
      clock,
      calls: this.#calls,
      replicas: this.#replicas,
      sender: this.#sender,
      router,
      congestion,
      opening,
    };
    this.#requests = new Requests(parts);
    const replies = new Replies({ ...parts, crypto, requests: this.#requests });
    const read = (command: Uint8Array) => this.submit(command, { lane: "query", timeoutMs: Number.POSITIVE_INFINITY });
    this.#watches = new Watches({ ...parts, crypto, requests: this.#requests, read });
    this.#replicas.open(opening.number);
  }

  /** The chain of views that this client has verified. */
  get chain(): ViewChain {
    return this.#views.chain;
  }

  /** The newest addresses of the members that this client knows. */
  get known(): KnownAddresses {
    return this.#views.known;
  }

  /**
   * The cluster's time, in milliseconds since 1970. This is the time of the client's own clock, unless the replicas report that this clock
   * is wrong.
   */
  get clusterMs(): number {
    return this.#options.clock.wallMs() + this.#replicas.clockCorrectionMs;
  }

  get replicas(): ReplicaState[] {
    return this.#replicas.states;
  }

  /** @see QuorumNews.listen */
  onQuorum(listener: QuorumListener): () => void {
    return this.#replicas.news.listen(listener);
  }

  /** @see Replicas.noticeWithin */
  noticeWithin(ms: number): void {
    this.#replicas.noticeWithin(ms);
  }

  /** @see Replicas.whenQuorumReady */
  ready(options: WaitOptions & { readonly need?: number }): Promise<void> {
    return this.#replicas.whenQuorumReady(options);
  }

  /**
   * Queues one command. The client sends all queued commands in one request at the end of this turn of the event loop. Resolves with the
   * result that a quorum gave.
   */
  submit(command: Uint8Array, options: SubmitOptions): Promise<Uint8Array> {
    return new Promise((settle, reject) => {
      const call = this.#newCall(command, options, { settle, reject });
      if (call === null) return;
      if (command.length > COMMAND_BYTES_MAX) {
        const message = `this call has ${command.length} bytes in all; at most ${COMMAND_BYTES_MAX} are possible, so split it`;
        this.#calls.reject(call, new QuorateError("REQUEST_TOO_LARGE", message));
        return;
      }
      if (this.#requests.queues[options.lane].bytes + command.length > QUEUE_BYTES_MAX) {
        const message = "too much is waiting to be sent; await earlier calls first";
        this.#calls.reject(call, new QuorateError("BUSY", message, { outcome: "not-sent" }));
        return;
      }
      this.#requests.enqueue(call);
    });
  }

  /**
   * Finds out whether a request of this client was executed. The request may belong to an earlier session. If it was not executed, this
   * method cancels it permanently. If callers in this session still wait for the request, this method waits for its result and cancels
   * nothing.
   */
  resolve(target: ResolveTarget, options: WaitOptions): Promise<Resolution> {
    return new Promise((resolve, reject) => {
      const known = this.#requests.knownOutcome(target);
      if (known) {
        resolve(known);
        return;
      }
      const settle = (result: Uint8Array) => {
        const resolution = decoded(() => decodeResolution(result));
        if (isRejection(resolution)) reject(new QuorateError("DECODE_FAILED", `unreadable answer: ${resolution.code}`));
        else resolve(resolution);
      };
      const { timeoutMs, signal } = options;
      const asked = { lane: "resolve", timeoutMs, signal } as const;
      const call = this.#newCall(encodeResolve(target), asked, { settle, reject });
      if (call === null) return;
      this.#requests.enqueueResolve(target, call);
    });
  }

  /** Sends a signed statement of administrators. Resolves with the bytes of the result that a quorum gave. */
  administer(command: Uint8Array, options: WaitOptions): Promise<Uint8Array> {
    return new Promise((settle, reject) => {
      const call = this.#newCall(command, { lane: "administer", ...options }, { settle, reject });
      if (call !== null) this.#requests.enqueue(call);
    });
  }

  /**
   * Watches keys. The watch begins with the first revision that is higher than the argument `after` (docs/internals/store.md, "Watches").
   * @throws QuorateError CLOSED, BUSY
   */
  watch(wanted: Wanted, after: number): Subscription {
    if (this.#closed) throw closed();
    return this.#watches.open(wanted, after);
  }

  /** Rejects all pending calls with CLOSED and closes every connection. Resolves when all sockets are closed and no timer is left. */
  close(): Promise<unknown> {
    if (this.#closed === null) {
      this.#requests.endSession();
      this.#closed = Promise.all([this.#replicas.close(), this.#views.saved]);
      this.#requests.close();
      this.#watches.fail(closed());
    }
    return this.#closed;
  }

  /** Call this when the cluster has a new view. Sends the unfinished requests to the members of the new view, with new proofs. */
  #adopt(view: View): void {
    const { crypto, identity } = this.#options;
    const cluster = { ...this.#options.cluster, view };
    const credentials = new Credentials(crypto, cluster, identity, this.#options);
    this.#sender.adopt(cluster, credentials);
    this.#replicas.adopt(view, credentials);
    this.#requests.viewChanged();
    this.#watches.viewChanged();
  }

  /** Creates a call. If the session cannot send the call any more, this method rejects the call and returns null. */
  #newCall(command: Uint8Array, options: CallOptions, caller: Caller): Call | null {
    const { signal } = options;
    const call = this.#calls.create(command, options, caller);
    if (!this.#closed && !signal?.aborted) return call;
    this.#calls.reject(call, interrupted(call, this.#closed ? "CLOSED" : "ABORTED", signal?.reason));
    return null;
  }
}

function closed(): QuorateError {
  return new QuorateError("CLOSED", "the connection was closed");
}
