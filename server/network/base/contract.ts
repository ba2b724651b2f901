/**
 * The contracts of the network: authenticated links between replicas, and the gateway for clients. The TCP and WebSocket implementations
 * are beside this file, and simulated ones are in test/simulation. Each implementation passes the same test suite. A *peer* is the replica
 * at the other end of a link.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { CollectorHint } from "../../../protocol/gateway/capabilities.ts";
import type { MessageType } from "../../../protocol/ordering/messages.ts";
import type { Member, ReplicaId } from "../../../protocol/ordering/view.ts";

/** The reason why a replica refused bytes from a link. A metric counts these faults by `code` (fault-log.ts). */
export interface LinkFault {
  /** The peer, or null when no peer was authenticated yet. */
  readonly from: ReplicaId | null;
  readonly code: string;
  readonly remote: string;
}

export interface LinkEvents {
  /**
   * Receives a message of an authenticated peer, exactly as it was sent. The bytes are valid only during the call. Copy them to keep them.
   */
  onMessage(from: ReplicaId, payload: Uint8Array): void;
  /** Called when a new link to this peer is open. Messages that were queued before are lost, so they must be sent again. */
  onConnected(peer: ReplicaId): void;
  onDisconnected(peer: ReplicaId): void;
  /**
   * Called when this replica could not connect to a member for some time. It is called again for this member only after a link to the
   * member was open.
   */
  onUnreachable?(peer: ReplicaId, last: { readonly address: string; readonly reason: string }): void;
  onFault(fault: LinkFault): void;
}

/** Links to every other member. They reconnect and keep the order of messages. Messages are lost only when a link reconnects. */
export interface Links {
  /** Queues a message for the next `flush`. While there is no link, the message is silently dropped. */
  send(peer: ReplicaId, payload: Uint8Array): void;
  /** Sends the messages that were queued in this turn of the event loop. Each peer gets one frame, if the frame limit allows it. */
  flush(): void;
  /** Closes the link to a peer that sent a malformed message. The link reconnects with back-off. */
  punish(peer: ReplicaId, code: string): void;
  /** Also allows links with `member`, which is not in the view. Without this function, the allowed replicas are fixed from the start. */
  admit?(member: Member): void;
  /** Closes the link to an admitted replica, and allows no new one. */
  dismiss?(replica: ReplicaId): void;
  connected(): readonly ReplicaId[];
  /**
   * Returns true if both ends of the link to this peer know this message type. Other types must not be sent to it. Returns false while
   * there is no link.
   */
  knows(peer: ReplicaId, type: MessageType): boolean;
  /**
   * From now on, every link must be encrypted. Closes the links that are not encrypted, and refuses new links without encryption. Only
   * replicas of early releases cannot encrypt.
   */
  requireEncryption(): void;
  /** Returns how many bytes wait to be sent to a peer. */
  queuedBytes(peer: ReplicaId): number;
  close(): Promise<void>;
}

/** One authenticated client connection. `id` is unique as long as the gateway exists. */
export interface ClientConnection {
  readonly id: number;
  readonly client: Digest;
  readonly session: number;
  /** True if nobody on the way can read what the client and the gateway send. */
  readonly encrypted: boolean;
  /** True if the client accepts answers to watches with more than `WATCH_CHANGES_MAX` changes. */
  readonly acceptsLargeAnswers?: boolean;
  /** True if the client can decode the values that level 6 allows. */
  readonly readsLargeValues?: boolean;
  /** Bytes that the client has not read yet, as far as this is known. */
  readonly queuedBytes: number;
  /**
   * Sends a frame. The caller must not change the frame afterwards. Returns false if the connection has ended, or was closed because the
   * client reads too slowly.
   */
  send(frame: Uint8Array): boolean;
  /**
   * Calls the given function. All frames that this function sends leave together in one write, with one system call. Null if the WebSocket
   * library cannot do this, so that each frame leaves immediately.
   */
  readonly together: ((send: () => void) => void) | null;
  /**
   * Records that there was no room for a request of this client. `bytes` is the size of the request. Must be called even if the client gets
   * no answer BUSY.
   */
  turnedAway(bytes: number): void;
  close(code: number, reason: string): void;
}

export interface GatewayEvents {
  /** Returns true if this client may connect. */
  admit(client: Digest): boolean;
  /**
   * Returns true for an administrator's key. A sender that signs with such a key may connect, in order to send administrators' statements.
   * Without this function, no key counts as an administrator's key.
   */
  administers?(signKey: Uint8Array): boolean;
  /**
   * Called when a client has proved its identity on a connection that is not encrypted. Returns false if the client may not stay. Without
   * this function, clients need not encrypt.
   */
  admitPlain?(client: Digest): boolean;
  /**
   * Called when a client has proved that these public keys (64 bytes) are its own. The bytes are valid only during the call. Copy them to
   * keep them.
   */
  onAuthenticated?(connection: ClientConnection, keys: Uint8Array): void;
  /** Receives the two parts of a REQUEST frame. The bytes are valid only during the call. Copy them to keep them. */
  onRequest(connection: ClientConnection, envelope: Uint8Array, request: Uint8Array): void;
  /** Returns the cluster's time, for clients whose clock is wrong. Without this function clients are not told the time. */
  timeMs?(): number;
  /**
   * Returns the encoded view links, beginning with the link from this view to the next one. They may be sent to any client, even before
   * AUTH. Without this function, clients get no view links.
   */
  links?(fromView: number): readonly Uint8Array[];
  /** The encoded list of addresses, or null if the replica has none. */
  addresses?(): Uint8Array | null;
  /** Returns what clients are told about the leader. Without this function they send every request to all replicas. */
  collector?(): CollectorHint;
  /** What a PONG says. True by default. */
  serves?(): boolean;
  onClosed(connection: ClientConnection): void;
  onFault(fault: { code: string; remote: string }): void;
  /** Called when a connection was refused because the greatest number of connections is open. */
  onFull?(): void;
}

export interface Gateway {
  readonly port: number;
  /** Returns the newest connection of a client's session. Replies are sent to this connection. */
  connectionOf(client: Digest, session: number): ClientConnection | undefined;
  readonly connections: number;
  /**
   * Call this when the result of `GatewayEvents.collector` has changed. The gateway then sends the new hint about the leader to the clients
   * that asked for it.
   */
  collectorChanged?(): void;
  /** Call this when `GatewayEvents.admitPlain` begins to refuse clients. The gateway closes the connections that are not encrypted. */
  requireEncryption(): void;
  /** Approximate number of bytes that clients have not read yet. */
  readonly queuedBytes: number;
  /** Accepts no more connections, then closes every connection with GOING_AWAY. */
  close(): Promise<void>;
}
