/**
 * Manages one connection to one replica (protocol section 2). It does the handshake (HELLO, AUTH, WELCOME), connects again after a
 * failure, and records faults. A connection belongs to one session at a time. It uses one *channel* after the other: a channel is one
 * WebSocket, which can break. Requests are sent only after the gateway has sent WELCOME. When a replica names a newer view, the connection
 * immediately asks the replica for the view links (section 7). The replica need not prove its identity before that, because each view link
 * contains its own proof.
 *
 * Invariants: 1. At most one channel is in use. 2. The connection calls `onReady` at most once per channel. 3. After `close()`, the
 * connection reports nothing. 4. The connection asks for view links at most once per `LINKS_PAUSE_MS`, unless the last answer led to a
 * newer view.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { assertNever, type ErrorCode, isRejection } from "../../protocol/base/errors.ts";
import { CONNECTION_QUEUE_BYTES_MAX, HANDSHAKE_MS_MAX } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type CollectorHint, encodeFetchLinks, encodeSignal, type Links } from "../../protocol/gateway/capabilities.ts";
import {
  CLOSE_CODES,
  type CollectedReply,
  decodeGatewayFrame,
  type Hello,
  type Reply,
} from "../../protocol/gateway/client-frames.ts";
import { timeIn } from "../../protocol/gateway/client-handshake.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import type { Channel, ChannelClosed, Clock, Scheduled, Transport } from "../base/ports.ts";
import type { Credentials } from "./credentials.ts";
import { Heartbeat } from "./heartbeat.ts";
import { newProbe, type Probe } from "./plain-gateway.ts";
import type { LinksVerdict } from "./view-follower.ts";

const BACKOFF_MS_MIN = 100;
/**
 * The longest pause between two attempts to connect. It is short, because an attempt costs little, and a client without a quorum has to
 * wait for the next attempt.
 */
const BACKOFF_MS_MAX = 1_000;
/** The pause between two attempts to connect if the replica belongs to another cluster or refuses this client's identity. */
const DEFINITE_BACKOFF_MS = 5_000;
const LINKS_PAUSE_MS = 500;
const ADDRESSES_PAUSE_MS = 5_000;

/** The reason why the client cannot use a replica. If `definite` is true, the reason will not go away while the client waits. */
export interface ConnectionFault {
  readonly code: ErrorCode;
  readonly message: string;
  readonly definite: boolean;
}

const UNEXPECTED = "it sent an unexpected frame";
const SILENT: ConnectionFault = { code: "TIMEOUT", message: "does not answer", definite: false };
/** The fault of a replica whose address leads to a replica of another cluster. */
export const FOREIGN: ConnectionFault = mismatch("it belongs to another cluster");

function mismatch(what: string): ConnectionFault {
  return { code: "CLUSTER_MISMATCH", message: `${what}; use this cluster's cluster.json`, definite: true };
}

export interface ConnectionEvents {
  onReady(position: number): void;
  /** Receives a reply that is not verified yet. */
  onReply(position: number, reply: Reply): void;
  /** Receives replies of several members that the leader has collected. They are not verified yet. */
  onCollected(position: number, reply: CollectedReply): void;
  /** Called when the replica has reported who the leader is (`collectorHint`). */
  onLeaderTold(): void;
  /**
   * Handles view links, which may lead to a newer view. After this call, the connection's replica may have another position in the view, or
   * the connection may be closed.
   */
  onLinks(links: Links): LinksVerdict;
  onAddresses(list: Uint8Array): void;
  onFault(position: number, fault: ConnectionFault): void;
}

/** The member and the view to which a connection belongs, and the credentials with which the client authenticates itself to that member. */
export interface Place {
  readonly position: number;
  readonly view: number;
  readonly credentials: Credentials;
}

export interface ConnectionOptions {
  readonly place: Place;
  readonly member: Member;
  readonly cluster: Digest;
  readonly crypto: Crypto;
  readonly transport: Transport;
  readonly clock: Clock;
  /**
   * Returns the member with the address to connect to, which may differ from the address in the view. By default the address in the view is
   * used.
   */
  readonly reachedAt?: (member: Member) => Member;
  readonly events: ConnectionEvents;
}

export class Connection {
  readonly member: Member;
  /** The member, with the address that the last attempt used. */
  dialled: Member;
  readonly #options: ConnectionOptions;
  #place: Place;
  #session = 0;
  #channel: Channel | null = null;
  #ready = false;
  #closed = false;
  #greeted = false;
  #greetedTimeMs: number | null = null;
  /**
   * A request without content, which is sent only if the channel is not encrypted. The replica's answer proves that no attacker turned off
   * the encryption. Only then is the connection ready.
   */
  #probe: Probe | null = null;
  #clusterTimeMs: number | null = null;
  /** True if another replica answers at the member's address. */
  #misplaced = false;
  /** The number of the newest view that the replica has named. This number is not proven. */
  #namedView = 0;
  /** The replica's last message about who the leader is, or null if there is none. */
  collectorHint: CollectorHint | null = null;
  #linksAwaited = false;
  #linksAgainAt = 0;
  #addressesAwaited = false;
  #addressesAgainAt = 0;
  #fault: ConnectionFault | null = null;
  #faults = 0;
  #attempts = 0;
  #heartbeat: Heartbeat | null = null;
  #timer: Scheduled | null = null;
  #whenDown: (() => void) | null = null;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.#place = options.place;
    this.member = options.member;
    this.dialled = options.member;
  }

  /** True if the replica's gateway has accepted this client (WELCOME). Only then can `send` reach the replica. */
  get ready(): boolean {
    return this.#ready;
  }

  /** True if the connection is ready, and the replica has answered in the last seconds. */
  get answers(): boolean {
    return this.#ready && !this.#heartbeat?.absent;
  }

  /** True if the replica answers, and does not say that it cannot serve. */
  get serves(): boolean {
    return this.answers && this.#heartbeat?.serves !== false;
  }

  /** True if nobody on the way can read what this connection sends and gets. */
  get encrypted(): boolean {
    return this.#ready && this.#channel?.encrypted === true;
  }

  /**
   * Add this value to the time on the client's monotonic clock to get the cluster's time, as the replica reported it. The value is set when
   * the replica accepts this client (WELCOME). Only then is it proven that the time in the HELLO comes from this replica. Null if the
   * replica reported no time.
   */
  get clusterTimeMs(): number | null {
    return this.#clusterTimeMs;
  }

  /** The newest fault, or null while the replica answers. */
  get fault(): ConnectionFault | null {
    if (!this.#ready) return this.#fault;
    return this.answers ? null : SILENT;
  }

  /** How often this replica broke the protocol: with a malformed frame, a wrong MAC, or another cluster's id. */
  get faults(): number {
    return this.#faults;
  }

  /** Opens the connection, or opens it again for another session. */
  open(session: number): void {
    this.#session = session;
    this.#attempts = 0;
    this.#drop();
    this.#connect();
  }

  /**
   * Sends a frame. Returns false if the connection cannot accept the frame, for example because too many bytes wait to be sent. The client
   * then sends the request again later.
   */
  send(frame: Uint8Array): boolean {
    const channel = this.#channel;
    if (!this.#ready || channel === null || channel.queuedBytes > CONNECTION_QUEUE_BYTES_MAX) return false;
    this.#heartbeat?.sent(frame.length);
    channel.send(frame);
    return true;
  }

  /** @see Heartbeat.look */
  look(stepMs: number): void {
    if (this.#heartbeat?.look(stepMs) !== false) return;
    this.#attempts = 0;
    this.#fail(SILENT);
  }

  /** Returns true if this connection's replica created the reply. Another replica may have forwarded the reply. */
  hasMade(reply: Reply): boolean {
    const { position, credentials } = this.#place;
    return reply.replica === this.member.id && credentials.verify(position, reply);
  }

  /**
   * Returns true if it is proven that this connection's replica made the reply, which came through this connection. In this case, the pause
   * before the next attempt to connect is short again. Otherwise the connection is closed. On an encrypted connection only this replica can
   * send, so the MAC of the reply need not be checked.
   */
  vouchesFor(reply: Reply): boolean {
    const proven = this.encrypted ? reply.replica === this.member.id : this.hasMade(reply);
    if (!proven) {
      this.#punish("its reply carries a wrong MAC");
      return false;
    }
    this.#attempts = 0;
    return true;
  }

  /** Call this when the replica broke the protocol. This method counts the fault, closes the connection and opens it again later. */
  #punish(message: string): void {
    this.#faults++;
    this.#fail({ code: "REFUSED", message, definite: false });
  }

  /** Uses the connection for the same member in another view. */
  move(place: Place): void {
    this.#place = place;
    this.#fetchLinks();
  }

  /** Records which view the replica names. If the client does not know this view yet, asks the replica for the view links. */
  onNamedView(view: number): void {
    this.#namedView = view;
    this.#fetchLinks();
  }

  /** Asks for the newest list of addresses that the replica knows. */
  askForAddresses(): void {
    const now = this.#options.clock.monotonicMs();
    if (!this.#ready || this.#channel === null || now < this.#addressesAgainAt) return;
    this.#addressesAgainAt = now + ADDRESSES_PAUSE_MS;
    this.#addressesAwaited = true;
    this.#channel.send(encodeSignal("ASK_ADDRESSES"));
  }

  /** If the replica names a newer view than this client knows, asks the replica for the view links that lead to it. */
  #fetchLinks(): void {
    const now = this.#options.clock.monotonicMs();
    const { view } = this.#place;
    if (this.#channel === null || this.#namedView <= view || now < this.#linksAgainAt) return;
    this.#linksAgainAt = now + LINKS_PAUSE_MS;
    this.#linksAwaited = true;
    this.#channel.send(encodeFetchLinks(view));
  }

  /** Closes the connection permanently. Resolves when the channel is gone. */
  close(): Promise<void> {
    this.#closed = true;
    const channel = this.#channel;
    this.#rest();
    if (channel === null) return Promise.resolve();
    return new Promise((resolve) => {
      this.#whenDown = resolve;
      channel.close();
    });
  }

  #connect(): void {
    const { transport, clock, member, reachedAt } = this.#options;
    // The first attempt uses the address in the list of addresses, the second one the address in the view, and so on, because the list may
    // be wrong or outdated. A wrong address does no harm, because the replica that answers must prove its identity.
    this.dialled = this.#attempts % 2 === 0 && reachedAt ? reachedAt(member) : member;
    this.#greeted = false;
    this.#misplaced = false;
    this.#probe = null;
    this.collectorHint = null;
    this.#namedView = 0;
    this.#linksAwaited = false;
    this.#addressesAwaited = false;
    const channel: Channel = transport.open(this.dialled, {
      onFrame: (bytes) => {
        if (this.#channel === channel && !this.#closed) this.#onFrame(channel, bytes);
      },
      onClosed: (closed) => {
        if (this.#channel === channel) this.#onClosed(closed);
      },
    });
    this.#channel = channel;
    this.#timer = clock.after(HANDSHAKE_MS_MAX, () =>
      this.#fail({ code: "TIMEOUT", message: "it does not complete the handshake", definite: false }),
    );
  }

  /** Drops the channel, and ignores everything that this channel still reports. */
  #drop(): void {
    const channel = this.#channel;
    this.#channel = null;
    this.#rest();
    channel?.close();
  }

  #rest(): void {
    this.#ready = false;
    this.#timer?.cancel();
    this.#timer = null;
    this.#heartbeat?.stop();
    this.#heartbeat = null;
  }

  #fail(fault: ConnectionFault): void {
    this.#drop();
    this.#fault = fault;
    const { clock, events } = this.#options;
    const delay = fault.definite
      ? DEFINITE_BACKOFF_MS
      : Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** Math.min(this.#attempts, 16));
    this.#attempts++;
    this.#timer = clock.after(delay * (0.5 + clock.random() / 2), () => this.#connect());
    events.onFault(this.#place.position, fault);
  }

  #onClosed(closed: ChannelClosed): void {
    this.#channel = null;
    if (this.#closed) this.#whenDown?.();
    else this.#fail(faultOf(closed));
  }

  #onFrame(channel: Channel, bytes: Uint8Array): void {
    const frame = decodeGatewayFrame(bytes);
    if (isRejection(frame)) {
      this.#punish(`it sent a malformed frame (${frame.code})`);
      return;
    }
    if (frame.type !== "NOTICE") this.#heartbeat?.heard();
    switch (frame.type) {
      case "REPLY":
        if (this.#ready) this.#options.events.onReply(this.#place.position, frame);
        else if (this.#probe?.isAnsweredBy(frame) && this.vouchesFor(frame)) this.#welcomed(channel);
        return;
      case "COLLECTED_REPLY":
        if (this.#ready) this.#options.events.onCollected(this.#place.position, frame);
        return;
      case "LINKS":
        this.#onLinks(frame);
        return;
      case "ADDRESSES":
        this.#onAddresses(frame.list);
        return;
      case "LEADER":
        this.collectorHint = frame.hint;
        this.#options.events.onLeaderTold();
        return;
      case "PONG":
        if (this.#heartbeat) this.#heartbeat.onPong(frame.serves);
        else this.#punish(UNEXPECTED);
        return;
      case "NOTICE":
        if (this.#heartbeat) this.#heartbeat.onNotice(frame.frameBytes);
        else this.#punish(UNEXPECTED);
        return;
      case "UNKNOWN_CAPABILITY":
        return;
      case "HELLO":
        this.#greet(channel, frame);
        return;
      case "WELCOME":
        if (!this.#greeted || this.#ready || this.#probe) this.#punish(UNEXPECTED);
        else if (channel.encrypted) this.#welcomed(channel);
        else this.#askForProof(channel);
        return;
      default:
        assertNever(frame);
    }
  }

  #askForProof(channel: Channel): void {
    const { crypto, cluster } = this.#options;
    const { view, credentials } = this.#place;
    this.#probe = newProbe(crypto, { cluster, view, credentials, session: this.#session });
    channel.send(this.#probe.frame);
  }

  #welcomed(channel: Channel): void {
    this.#ready = true;
    this.#timer?.cancel();
    this.#timer = null;
    this.#clusterTimeMs = this.#greetedTimeMs;
    channel.send(encodeSignal("CAN_LARGE_ANSWERS"));
    channel.send(encodeSignal("CAN_LARGE_VALUES"));
    channel.send(encodeSignal("ASK_LEADER"));
    this.#heartbeat = new Heartbeat(channel, (events) => this.#options.transport.open(this.dialled, events));
    this.#options.events.onReady(this.#place.position);
  }

  #greet(channel: Channel, hello: Hello): void {
    const { cluster, member, crypto, clock } = this.#options;
    if (this.#greeted || this.#misplaced) {
      this.#punish("it greeted twice");
      return;
    }
    if (hello.cluster !== cluster) {
      this.#mismatch(FOREIGN);
      return;
    }
    this.#misplaced = hello.replica !== member.id;
    this.onNamedView(hello.view);
    if (this.#misplaced) {
      if (!this.#linksAwaited) this.#mismatch(mismatch(`it is replica ${hello.replica}`));
      return;
    }
    this.#greeted = true;
    const timeMs = timeIn(crypto, cluster, hello.nonce);
    this.#greetedTimeMs = timeMs === null ? null : timeMs - clock.monotonicMs();
    const { position, credentials } = this.#place;
    const encrypted = channel.encrypts === true;
    channel.send(
      credentials.auth(position, { replica: member.id, nonce: hello.nonce, session: this.#session, encrypted }),
    );
  }

  #mismatch(fault: ConnectionFault): void {
    this.#faults++;
    this.#fail(fault);
  }

  #onAddresses(list: Uint8Array | null): void {
    if (!this.#addressesAwaited) {
      this.#punish(UNEXPECTED);
      return;
    }
    this.#addressesAwaited = false;
    if (list) this.#options.events.onAddresses(list);
  }

  #onLinks(links: Links): void {
    if (!this.#linksAwaited) {
      this.#punish(UNEXPECTED);
      return;
    }
    this.#linksAwaited = false;
    const channel = this.#channel;
    const verdict = this.#options.events.onLinks(links);
    if (this.#channel !== channel || this.#closed) return;
    if (verdict === "invalid") {
      this.#punish("it sent links that prove nothing (kv status shows whether cluster.json was edited)");
      return;
    }
    if (verdict === "advanced") this.#linksAgainAt = 0;
    this.#fetchLinks();
    if (this.#misplaced && !this.#linksAwaited) this.#mismatch(mismatch("another replica answers at its address"));
  }
}

function faultOf({ code, reason }: ChannelClosed): ConnectionFault {
  const why = reason === "" ? "" : `: ${reason}`;
  switch (code) {
    case 0:
      return { code: "QUORUM_UNAVAILABLE", message: `cannot be reached${why}`, definite: false };
    case CLOSE_CODES.NOT_A_CLIENT:
      return { code: "REFUSED", message: `this identity may not be a client${why}`, definite: true };
    case CLOSE_CODES.UNAUTHENTICATED:
      return { code: "REFUSED", message: `it does not accept this identity's proof${why}`, definite: true };
    default:
      return { code: "QUORUM_UNAVAILABLE", message: `closed the connection (${code})${why}`, definite: false };
  }
}
