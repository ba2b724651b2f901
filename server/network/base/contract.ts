/**
 * The contracts of the network: links between replicas, and the gateway for clients. The real and the simulated
 * implementations pass the same suites. A *peer* is the replica at the other end of a link. Bytes passed to an event
 * handler are valid only during the call.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { CollectorHint } from "../../../protocol/gateway/capabilities.ts";
import type { Repeat, Upload } from "../../../protocol/gateway/large-requests.ts";
import type { MessageType } from "../../../protocol/ordering/messages.ts";
import type { Progress } from "../../../protocol/ordering/progress.ts";
import type { Member, ReplicaId } from "../../../protocol/ordering/view.ts";

/** Why bytes from a link were refused (fault-log.ts). */
export interface LinkFault {
  /** Null before authentication. */
  readonly from: ReplicaId | null;
  readonly code: string;
  readonly remote: string;
}

export interface LinkEvents {
  onMessage(from: ReplicaId, payload: Uint8Array): void;
  /** Not called for the bytes that complete a message. */
  onProgress(from: ReplicaId, progress: Progress): void;
  /** Messages queued before this call are lost, and must be resent. */
  onConnected(peer: ReplicaId): void;
  onDisconnected(peer: ReplicaId): void;
  /** Dialling a member has failed for some time. Not reported again until a link has been established. */
  onUnreachable(peer: ReplicaId, last: { readonly address: string; readonly reason: string }): void;
  /** A member that should dial this replica has not done so for some time. */
  onAbsent(peer: ReplicaId): void;
  /** A new connection from `host` is about to replace the peer's open link. */
  onReplaced(peer: ReplicaId, host: string): void;
  onListening(address: string): void;
  onFault(fault: LinkFault): void;
}

/** Message bytes since the links were opened, excluding framing. */
export interface Traffic {
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /**
   * The bytes that the link has been observed to carry in a round trip plus about 100 ms. Null without a link.
   */
  readonly windowBytes: number | null;
}

/** What became of an attempt to connect. Only ECONNREFUSED is "refused". */
export type ProbeResult =
  { readonly type: "accepted"; readonly address: string } | { readonly type: "refused" | "failed" };

/**
 * Authenticated links to every other member. Small messages may overtake large ones. Messages are lost only when a link
 * reconnects, apart from outdated proposals (links/bulk-queue.ts).
 */
export interface BareLinks {
  /** Queues a message for the next `flush`, or drops it while there is no link. */
  send(peer: ReplicaId, payload: Uint8Array): void;
  /** Sends what this pass of the event loop queued, in one frame for each peer if the limit allows. */
  flush(): void;
  /** Closes the link after a malformed message. It reconnects with backoff. */
  punish(peer: ReplicaId, code: string): void;
  /** Also allows a link with `member`, which is not in the view. */
  admit(member: Member): void;
  /** Closes the link to an admitted replica, and allows no new one. */
  dismiss(replica: ReplicaId): void;
  connected(): readonly ReplicaId[];
  /** Whether both ends of the link know this type; others must not be sent. False while there is no link. */
  knows(peer: ReplicaId, type: MessageType): boolean;
  queuedBytes(peer: ReplicaId): number;
  /**
   * Connects to the peer's client port, at `address` or else at its host, and hangs up. Abandons an unfinished probe of
   * this peer, as `close` does.
   */
  probe(peer: ReplicaId, address: string | null, then: (result: ProbeResult) => void): void;
  close(): Promise<void>;
}

/** With flow control (links/paced-links.ts). */
export interface Links extends BareLinks {
  /** Allows this many more bytes of large batches to be sent to the peer. Null removes the limit. */
  throttle(peer: ReplicaId, bytes: number | null): void;
  traffic(peer: ReplicaId): Traffic;
}

export interface TimedLinks extends Links {
  /** The shortest recent round trip, if one was measured. A faulty peer can lengthen its own. */
  roundTripMs(peer: ReplicaId): number | null;
}

/** An authenticated connection. `id` is unique for the life of the gateway. */
export interface ClientConnection {
  readonly id: number;
  readonly client: Digest;
  /**
   * The account that is charged (protocol section 8, "Accounts"). Fixed at AUTH, so that charges can be released later.
   */
  readonly account: Digest;
  readonly session: number;
  /** True if the client has proved that it holds an administrator's or a member's signing key. */
  readonly administers: boolean;
  /** True if each request arrives in new memory, which the receiver may keep. */
  readonly ownsFrames: boolean;
  /** True if the flood guard has closed the connection. */
  readonly flooded: boolean;
  /** The bytes received of a frame that arrives in PARTs. */
  readonly uploadedBytes: number;
  /** Estimated bytes that the client has not read yet. */
  readonly queuedBytes: number;
  /**
   * The frame must not change afterwards. False if the connection has ended, or was closed because the client reads too
   * slowly.
   */
  send(frame: Uint8Array): boolean;
  /**
   * Corks the connection while `send` runs, so that its frames are sent in one write. Null if the library does not
   * support that.
   */
  readonly together: ((send: () => void) => void) | null;
  /**
   * Reports that a request of this size was shed. Must be called even if the client gets no BUSY. It may close the
   * connection.
   */
  turnedAway(bytes: number): void;
  close(code: number, reason: string): void;
}

/**
 * Who is charged for a connection's frames before admission. The clients that a party has added count as one sender,
 * apart from their parent, which must be able to revoke them.
 */
export function senderOf({ client, account }: Pick<ClientConnection, "client" | "account">): Digest {
  return client === account ? account : `${account}+`;
}

export interface GatewayEvents {
  admit(client: Digest): boolean;
  hasExpired(client: Digest): boolean;
  accountOf(client: Digest): Digest;
  /** Whether the holder of this key may connect without being a client. */
  administers(signKey: Uint8Array): boolean;
  /** `keys` are the client's proven public keys (64 bytes). */
  onAuthenticated(connection: ClientConnection, keys: Uint8Array): void;
  onRequest(connection: ClientConnection, envelope: Uint8Array, request: Uint8Array): void;
  /** Must answer with a REQUEST_STATE or PROGRESS. */
  onRepeat(connection: ClientConnection, repeat: Repeat): void;
  onUpload(connection: ClientConnection, upload: Upload): void;
  /** The cluster's time, for clients whose clock is wrong. */
  timeMs(): number;
  /** The encoded view links from this view on. Served even before AUTH. */
  links(fromView: number): readonly Uint8Array[];
  /** The encoded list of addresses, or null if the replica has none. */
  addresses(): Uint8Array | null;
  /** With null, clients send every request to all replicas. */
  collector(): CollectorHint | null;
  /** The value reported in PONG. */
  serves(): boolean;
  /**
   * Answers a sealed request; null if it was not encrypted for this replica. May keep `message`, and never rejects.
   */
  readonly sealed: (message: Uint8Array) => Promise<Uint8Array | null>;
  onClosed(connection: ClientConnection): void;
  /** `client` is set after AUTH. */
  onFault(fault: { code: string; remote: string; client?: Digest }): void;
  onFull(): void;
  /** How many connections the heap has room for now, if that is limited. */
  connectionsInHeap?(): number;
}

export interface Gateway {
  readonly port: number;
  /** The newest connection of a session, which gets its replies. */
  connectionOf(client: Digest, session: number): ClientConnection | undefined;
  readonly connections: number;
  /** Sends the new result of `GatewayEvents.collector` to the clients that asked for it. */
  collectorChanged(): void;
  readonly queuedBytes: number;
  /** Stops accepting connections, then closes every connection with GOING_AWAY. */
  close(): Promise<void>;
}
