/**
 * The client of the fan-out limit (fan-out-limit.ts). Like the SDK, whose connections it uses, it bundles the
 * operations of one pass of the event loop into frames of the real size and waits for a quorum of replies. It computes
 * no MACs and compares no replies.
 */

import type { Clock, Transport } from "../../client/base/ports.ts";
import { Credentials } from "../../client/connections/credentials.ts";
import { Replicas } from "../../client/connections/replicas.ts";
import { newIdentity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { encodeRequestFrame, type Reply } from "../../protocol/gateway/client-frames.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import {
  AUTHENTICATOR_BYTES,
  encodeEnvelope,
  encodeRequest,
  type RequestKind,
} from "../../protocol/ordering/request.ts";

export interface EchoClientOptions {
  readonly cluster: Cluster;
  readonly transport: Transport;
  readonly clock: Clock;
  /** Each operation adds this encoded command to the next request. */
  readonly command: Uint8Array;
  readonly kind: RequestKind;
  readonly session: number;
}

interface Waiting {
  votes: number;
  readonly settle: readonly (() => void)[];
}

export class EchoClient {
  readonly #options: EchoClientOptions;
  readonly #replicas: Replicas;
  readonly #credentials: Credentials;
  readonly #macs: string;
  readonly #waiting = new Map<number, Waiting>();
  #queued: (() => void)[] = [];
  #sequence = 0;

  constructor(options: EchoClientOptions) {
    this.#options = options;
    const { cluster, transport, clock } = options;
    this.#credentials = new Credentials(nodeCrypto, cluster, newIdentity(nodeCrypto));
    this.#macs = "\0".repeat(AUTHENTICATOR_BYTES * cluster.view.n);
    const events = {
      onReady: () => {},
      onReply: (_: number, reply: Reply) => this.#onReply(reply),
      onCollected: () => undefined,
      onRequestState: () => undefined,
      onProgress: () => undefined,
      onLeaderHint: () => undefined,
      onLinks: () => "nothing" as const,
      onAddresses: () => undefined,
      onFault: () => undefined,
    };
    const { view } = cluster;
    this.#replicas = new Replicas({
      view,
      credentials: this.#credentials,
      transport,
      clock,
      crypto: nodeCrypto,
      events,
    });
    this.#replicas.open(options.session);
  }

  /** @throws QuorateError QUORUM_UNAVAILABLE */
  ready(timeoutMs: number): Promise<void> {
    return this.#replicas.whenQuorumReady({ timeoutMs });
  }

  /** Whether all n replicas are connected. The measurement waits for this, because every request goes to all. */
  get complete(): boolean {
    return this.#replicas.readyCount === this.#options.cluster.view.n;
  }

  readonly operation = (): Promise<void> =>
    new Promise((resolve) => {
      if (this.#queued.push(resolve) === 1) this.#options.clock.turnEnd(this.#flush);
    });

  async close(): Promise<void> {
    await this.#replicas.close();
  }

  readonly #flush = (): void => {
    const { cluster, command, kind, session } = this.#options;
    const settle = this.#queued;
    this.#queued = [];
    this.#sequence += 1;
    this.#waiting.set(this.#sequence, { votes: 0, settle });
    const request = encodeRequest({
      cluster: cluster.id,
      client: this.#credentials.client,
      session,
      sequence: this.#sequence,
      ackedBelow: 1,
      kind,
      deadlineMs: 0,
      commands: settle.map(() => command),
    });
    const replier = this.#replicas.nextReplier();
    const authenticator = { type: "vector", macs: this.#macs } as const;
    const envelope = encodeEnvelope({ view: 0, replier, keys: null, authenticator });
    const frame = encodeRequestFrame(envelope, request);
    for (const connection of this.#replicas.connections) connection.send(frame);
  };

  #onReply(reply: Reply): void {
    const waiting = this.#waiting.get(reply.sequence);
    if (!waiting) return;
    waiting.votes += 1;
    if (waiting.votes < this.#options.cluster.view.quorum) return;
    this.#waiting.delete(reply.sequence);
    for (const settle of waiting.settle) settle();
  }
}
