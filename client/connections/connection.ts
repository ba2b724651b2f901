/**
 * The connection of one session to one replica (protocol section 2): the handshake, reconnecting with backoff, and
 * faults. It uses one *channel* (a WebSocket) at a time, and sends requests only after WELCOME. When the replica
 * names a newer view, it asks for the view links at once, even before the handshake, because they carry their own proof
 * (section 7).
 *
 * Invariants:
 * 1. At most one channel is in use.
 * 2. `onReady` is called at most once per channel.
 * 3. After `close()`, nothing is reported.
 * 4. View links are asked for at most once per `LINKS_PAUSE_MS`, unless the last answer led to a newer view.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { assert, assertNever, type ErrorCode, isRejection } from "../../protocol/base/errors.ts";
import { CONNECTION_QUEUE_BYTES_MAX, HANDSHAKE_MS_MAX } from "../../protocol/base/limits.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import {
  type CollectorHint,
  encodeFetchLinks,
  encodeSignal,
  type Links,
  SLOW_BYTES,
} from "../../protocol/gateway/capabilities.ts";
import {
  CLOSE_CODES,
  type CollectedReply,
  decodeGatewayFrame,
  EXPIRED_REASON,
  type Hello,
  REVOKED_REASON,
  type Reply,
} from "../../protocol/gateway/client-frames.ts";
import { timeIn } from "../../protocol/gateway/client-handshake.ts";
import type { RequestProgress, RequestState } from "../../protocol/gateway/large-requests.ts";
import type { Address } from "../../protocol/membership/reconfiguration.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import {
  type Channel,
  type ChannelClosed,
  type Clock,
  type Scheduled,
  type Transport,
  UNENCRYPTED,
} from "../base/ports.ts";
import type { Credentials } from "./credentials.ts";
import { Heartbeat } from "./heartbeat.ts";
import { RepeatedQuestion } from "./repeated-question.ts";
import { TOLD_TIME_AGE_MS, ToldTime } from "./told-time.ts";
import { type Uploaded, Uploads } from "./uploads.ts";
import type { LinksVerdict } from "./view-follower.ts";

/** How long an address may be silent while another one has not been tried. */
const HELLO_MS_MAX = 1_500;
/** For this many attempts, about 10 s, an address that has served is the only one worth trying. */
const RESTART_ATTEMPTS = 15;
/** For this many attempts, about 2 s, a member that has just moved may still be reopening its old port. */
const MOVE_ATTEMPTS = 6;
const BACKOFF_MS_MIN = 100;
/** The maximum reconnect backoff. Short, because attempts are cheap and calls are waiting. */
const BACKOFF_MS_MAX = 1_000;
/** The backoff if the replica belongs to another cluster or refuses this identity. */
const DEFINITE_BACKOFF_MS = 5_000;
const LINKS_PAUSE_MS = 500;
/** After this long, a question for view links counts as dropped by the gateway's rate limit. */
const LINKS_LOST_MS = 5_000;
/** After a large frame, the replica still counts as sending for this long. */
const FRAME_GAP_MS = 100;
const ADDRESSES_PAUSE_MS = 5_000;

/** The reason why the client cannot use a replica. If `definite` is true, waiting will not resolve it. */
export interface ConnectionFault {
  readonly code: ErrorCode;
  readonly message: string;
  readonly definite: boolean;
}

const UNEXPECTED = "it sent an unexpected frame";
const SILENT: ConnectionFault = { code: "TIMEOUT", message: "does not answer", definite: false };
/** The fault for a client whose grant is missing or revoked. */
export const NO_GRANT: ConnectionFault = {
  code: "REFUSED",
  message: "this identity is not authorized as a client",
  definite: true,
};
export const EXPIRED: ConnectionFault = { ...NO_GRANT, message: "the rights of this identity have expired" };
export const FOREIGN: ConnectionFault = mismatch("it belongs to another cluster");

function mismatch(what: string): ConnectionFault {
  return {
    code: "CLUSTER_MISMATCH",
    message: `${what}; use the cluster.json of the cluster that runs there`,
    definite: true,
  };
}

export interface ConnectionEvents {
  onReady(position: number): void;
  /** The reply is not verified yet. */
  onReply(position: number, reply: Reply): void;
  /** The reply is not verified yet. */
  onCollected(position: number, reply: CollectedReply): void;
  onRequestState(position: number, state: RequestState): void;
  onProgress(position: number, progress: RequestProgress): void;
  onLeaderHint(): void;
  /** Receives view links. The handler may move this connection to a newer view, or close it. */
  onLinks(links: Links): LinksVerdict;
  /** Receives the replica's signed address list, or null if it has none. */
  onAddresses(list: Uint8Array | null): void;
  onFault(position: number, fault: ConnectionFault): void;
}

const REREAD_TURN_MS = 2_000;
const REREADS_TIME: ConnectionFault = { code: "TIMEOUT", message: "is reconnecting", definite: false };

export interface ViewPosition {
  readonly position: number;
  readonly view: number;
  readonly credentials: Credentials;
}

export interface ConnectionOptions {
  readonly place: ViewPosition;
  readonly member: Member;
  readonly cluster: Digest;
  readonly crypto: Crypto;
  readonly transport: Transport;
  readonly clock: Clock;
  /** Overrides the view's address of a member. */
  readonly reachedAt?: (member: Member) => Member;
  /** Other addresses at which the member may be. */
  readonly guess?: ((member: Member) => readonly Address[]) | undefined;
  readonly events: ConnectionEvents;
}

export class Connection {
  readonly member: Member;
  dialled: Member;
  readonly #options: ConnectionOptions;
  #place: ViewPosition;
  #session = 0;
  #channel: Channel | null = null;
  #ready = false;
  #closed = false;
  #greeted = false;
  #guessed = false;
  #servedAt: string | null = null;
  #mayBeElsewhere = false;
  #greetedTimeMs: number | null = null;
  #greetedAt = 0;
  /** The time from AUTH to WELCOME: at least one round trip. */
  handshakeMs = 0;
  readonly #toldTime: ToldTime;
  /** True if a different replica answers at the member's address. */
  #misplaced = false;
  /** The newest view that the replica claims, without proof. */
  #namedView = 0;
  collectorHint: CollectorHint | null = null;
  /** True from a revocation until the replica accepts the client again. */
  revoked = false;
  /** The replica closed the last channel for a newer one with the same client and session. */
  superseded = false;
  lies: { readonly wrongAnswers: number; readonly lastWrongAnswerMs?: number } = { wrongAnswers: 0 };
  readonly #linksQuestion = new RepeatedQuestion();
  readonly #addressesQuestion = new RepeatedQuestion();
  #fault: ConnectionFault | null = null;
  #faults = 0;
  #attempts = 0;
  /** Null unless the connection is ready. */
  uploads: Uploads | null = null;
  #largeFrameAt = Number.NEGATIVE_INFINITY;
  #heartbeat: Heartbeat | null = null;
  #timer: Scheduled | null = null;
  #whenDown: (() => void) | null = null;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.#place = options.place;
    this.member = options.member;
    this.dialled = options.member;
    this.#toldTime = new ToldTime(options.clock);
  }

  /** Whether the gateway has accepted this client, so `send` can reach the replica. */
  get ready(): boolean {
    return this.#ready;
  }

  /** Whether the connection is ready and has received data in the last few seconds. */
  get answers(): boolean {
    return this.#ready && !this.#heartbeat?.absent;
  }

  /** Whether the replica is responsive and has not reported that it cannot serve. */
  get serves(): boolean {
    return this.answers && this.#heartbeat?.serves !== false;
  }

  /**
   * The offset from the monotonic clock to the cluster's time, or null if not reported. Set at WELCOME, which
   * authenticates the HELLO.
   */
  get clusterTimeMs(): number | null {
    return this.#toldTime.baseMs;
  }

  /** The newest fault, or null while the replica answers. */
  get fault(): ConnectionFault | null {
    if (!this.#ready) return this.#fault;
    return this.answers ? null : SILENT;
  }

  /** Protocol violations: malformed frames, wrong MACs, or another cluster's id. */
  get faults(): number {
    return this.#faults;
  }

  open(session: number): void {
    this.#session = session;
    this.#attempts = 0;
    this.superseded = false;
    this.#drop();
    this.#connect();
  }

  /** Whether the replica may still report a newer view or other addresses. */
  get mayRedirect(): boolean {
    if (this.#ready) return (this.#linksQuestion.isAwaited && this.#isAhead) || this.#addressesQuestion.isAwaited;
    return this.#channel !== null && !this.#fault?.definite;
  }

  /** Redials at once if the member's address has changed. */
  followAddress(): void {
    const { host, clientPort } = this.#options.reachedAt?.(this.member) ?? this.member;
    if (this.#ready || this.#closed || (host === this.dialled.host && clientPort === this.dialled.clientPort)) return;
    this.#fault = null;
    this.open(this.#session);
  }

  /** Clears a revocation and redials soon, in case the client has a new grant. */
  recheckRevocation(): void {
    if (!this.revoked || this.#closed || !this.#fault?.definite) return;
    this.#fault = null;
    if (this.#channel !== null) return;
    this.#timer?.cancel();
    this.#timer = this.#options.clock.after(BACKOFF_MS_MIN, () => this.#connect());
  }

  /**
   * Returns false if the connection is not ready or its queue is full; the request is resent later. A large frame of an
   * ordered `request` waits for a GRANT.
   */
  send(frame: Uint8Array, request?: Uploaded): boolean {
    const channel = this.#channel;
    if (!this.#ready || channel === null || channel.queuedBytes > CONNECTION_QUEUE_BYTES_MAX) return false;
    this.#heartbeat?.sent(frame.length);
    if (request) this.uploads?.send(frame, request);
    else channel.send(frame);
    return true;
  }

  /** Whether large frames are arriving. */
  receives(now: number): boolean {
    return this.#heartbeat !== null && (this.#heartbeat.receiving || now - this.#largeFrameAt < FRAME_GAP_MS);
  }

  look(stepMs: number): void {
    if (this.#heartbeat?.tick(stepMs) === false) this.#redial(SILENT);
    // The connections take turns, so that a quorum stays connected.
    else this.rereadTime(this.#toldTime.ageMsMax + this.#place.position * REREAD_TURN_MS);
  }

  /** Call after the process was frozen. */
  thaw(): void {
    this.#heartbeat?.testNow(() => this.#redial(SILENT));
  }

  /** Redials if the cluster's time was read too long ago, because only a HELLO tells it. */
  rereadTime(ageMsMax = TOLD_TIME_AGE_MS): void {
    if (!this.#ready || this.#toldTime.ageMs < ageMsMax) return;
    // On a slow link, a large frame that is interrupted each time would never arrive.
    const isSending = this.uploads?.isBusy || (this.#channel?.queuedBytes ?? 0) > 0;
    if (!isSending && !this.receives(this.#options.clock.monotonicMs())) this.#redial(REREADS_TIME);
  }

  #redial(cause: ConnectionFault): void {
    this.#attempts = 0;
    this.#fail(cause);
  }

  /** Whether this replica produced the reply, regardless of which one forwarded it. */
  hasMade(reply: Reply): boolean {
    const { position, credentials } = this.#place;
    return reply.replica === this.member.id && credentials.verify(position, reply);
  }

  /** Authenticates a reply from this connection. The encryption proves the sender, so no MAC is checked. */
  hasSent(reply: Reply): boolean {
    return reply.replica === this.member.id;
  }

  /** Like `hasSent`, but success resets the backoff, and failure closes the channel. */
  authenticates(reply: Reply): boolean {
    if (!this.hasSent(reply)) {
      this.#punish("its reply names another replica");
      return false;
    }
    this.#attempts = 0;
    return true;
  }

  #punish(message: string): void {
    this.#faults++;
    this.#fail({ code: "REFUSED", message, definite: false });
  }

  /** Reuses the connection for the same member in another view. */
  move(place: ViewPosition): void {
    this.#place = place;
    this.#fetchLinks();
  }

  onNamedView(view: number): void {
    this.#namedView = view;
    this.#fetchLinks();
  }

  askForAddresses(): void {
    const now = this.#options.clock.monotonicMs();
    if (!this.#ready || this.#channel === null || now < this.#addressesQuestion.againAt) return;
    this.#addressesQuestion.recordSent(now + ADDRESSES_PAUSE_MS);
    this.#channel.send(encodeSignal("ASK_ADDRESSES"));
  }

  /** Asks for view links, whether or not the replica has named a newer view. */
  pollLinks(): void {
    // The pause is doubled, because pings count towards the same rate limit of the gateway.
    const { againAt, isAwaited } = this.#linksQuestion;
    const isDue = this.#options.clock.monotonicMs() >= againAt + (isAwaited ? LINKS_LOST_MS : LINKS_PAUSE_MS);
    // Copies would pile up at a stalled replica, and exceed that limit when it continues.
    if (isDue && (isAwaited ? this.answers : this.#ready)) this.#askForLinks();
  }

  get #isAhead(): boolean {
    return this.#namedView > this.#place.view;
  }

  #fetchLinks(): void {
    if (this.#isAhead) this.#askForLinks();
  }

  #askForLinks(): void {
    const now = this.#options.clock.monotonicMs();
    const { view } = this.#place;
    if (this.#channel === null || now < this.#linksQuestion.againAt) return;
    this.#linksQuestion.recordSent(now + LINKS_PAUSE_MS);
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
    assert(this.#channel === null, "at most one channel is in use");
    const { transport, clock, member, reachedAt, guess } = this.#options;
    // Alternate between the address from the signed list, which may be stale, and the view's. A wrong one is harmless,
    // since replicas authenticate.
    const listed = reachedAt?.(member) ?? member;
    const hasServedThere = this.#servedAt === hostPort(listed.host, listed.clientPort);
    const mayRestart = hasServedThere && this.#attempts < RESTART_ATTEMPTS;
    const guesses = (mayRestart ? [] : (guess?.(member) ?? [])).map(({ host, clientPort }) => ({
      ...member,
      host,
      clientPort,
    }));
    const index = this.#attempts % (guesses.length + 2);
    this.dialled = [listed, ...guesses][index] ?? member;
    this.#guessed = guesses.includes(this.dialled);
    const hasServedElsewhere = this.#servedAt !== null && !hasServedThere;
    this.#mayBeElsewhere = guesses.length > 0 && (this.#attempts < MOVE_ATTEMPTS || hasServedElsewhere);
    this.#greeted = false;
    this.#misplaced = false;
    this.collectorHint = null;
    this.#namedView = 0;
    this.#linksQuestion.reset();
    this.#addressesQuestion.reset();
    const channel: Channel = transport.open(this.dialled, {
      onFrame: (bytes) => {
        if (this.#channel === channel && !this.#closed) this.#onFrame(channel, bytes);
      },
      onClosed: (closed) => {
        if (this.#channel === channel) this.#onClosed(closed);
      },
    });
    this.#channel = channel;
    const giveUp = (): void =>
      this.#fail({ code: "TIMEOUT", message: "it did not complete the handshake", definite: false });
    const goOn = (): void => {
      if (this.#greeted) this.#timer = clock.after(HANDSHAKE_MS_MAX - HELLO_MS_MAX, giveUp);
      else giveUp();
    };
    const isUnsure = this.#attempts < guesses.length || this.#guessed;
    this.#timer = isUnsure ? clock.after(HELLO_MS_MAX, goOn) : clock.after(HANDSHAKE_MS_MAX, giveUp);
  }

  /** Closes the channel and ignores its later events. */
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
    this.uploads = null;
  }

  #fail(cause: ConnectionFault): void {
    this.#drop();
    // What another program answers at a guessed address says nothing about the member.
    const wrongGuess = this.#guessed && !this.#greeted;
    const isOpen = this.#mayBeElsewhere && !this.#greeted;
    const fault = wrongGuess ? (this.#fault ?? SILENT) : isOpen ? { ...cause, definite: false } : cause;
    if (wrongGuess) this.dialled = this.member;
    this.#fault = fault;
    const { clock, events } = this.#options;
    const delay =
      fault.definite && !this.revoked
        ? DEFINITE_BACKOFF_MS
        : Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** Math.min(this.#attempts, 16));
    this.#attempts++;
    this.#timer = clock.after(delay * (0.5 + clock.random() / 2), () => this.#connect());
    events.onFault(this.#place.position, fault);
  }

  #onClosed(closed: ChannelClosed): void {
    this.#channel = null;
    if (closed.code === CLOSE_CODES.NOT_A_CLIENT && closed.reason === REVOKED_REASON) this.revoked = true;
    this.superseded = closed.code === CLOSE_CODES.SUPERSEDED;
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
    if (bytes.length > SLOW_BYTES) this.#largeFrameAt = this.#options.clock.monotonicMs();
    switch (frame.type) {
      case "REPLY":
        if (this.#ready) this.#options.events.onReply(this.#place.position, frame);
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
        this.#options.events.onLeaderHint();
        return;
      case "PONG":
        if (this.#heartbeat) this.#heartbeat.onPong(frame.serves);
        else this.#punish(UNEXPECTED);
        return;
      case "NOTICE":
        if (this.#heartbeat) this.#heartbeat.onNotice(frame.frameBytes);
        else this.#punish(UNEXPECTED);
        return;
      case "PART_ACK":
        if (!this.uploads?.onAcknowledged()) this.#punish(UNEXPECTED);
        return;
      case "REQUEST_STATE":
        this.#options.events.onRequestState(this.#place.position, frame);
        return;
      case "GRANT":
        this.uploads?.onGrant(frame);
        return;
      case "PROGRESS":
        this.#options.events.onProgress(this.#place.position, frame);
        return;
      case "SEALED_ANSWER":
        this.#punish(UNEXPECTED);
        return;
      case "HELLO":
        this.#greet(channel, frame);
        return;
      case "WELCOME":
        if (!this.#greeted || this.#ready) this.#punish(UNEXPECTED);
        else this.#welcomed(channel);
        return;
      default:
        assertNever(frame);
    }
  }

  #welcomed(channel: Channel): void {
    assert(this.#greeted && !this.#ready, "a channel becomes ready once, and only after HELLO");
    this.#ready = true;
    this.#servedAt = hostPort(this.dialled.host, this.dialled.clientPort);
    this.revoked = false;
    this.superseded = false;
    this.handshakeMs = this.#options.clock.monotonicMs() - this.#greetedAt;
    this.#timer?.cancel();
    this.#timer = null;
    this.#toldTime.take(this.#greetedTimeMs);
    channel.send(encodeSignal("ASK_LEADER"));
    this.uploads = new Uploads(channel, this.#options.clock, this.handshakeMs);
    this.#heartbeat = new Heartbeat(channel, (events) => this.#options.transport.open(this.dialled, events));
    this.#options.events.onReady(this.#place.position);
  }

  #greet(channel: Channel, hello: Hello): void {
    const { cluster, member, crypto, clock } = this.#options;
    if (this.#greeted || this.#misplaced) {
      this.#punish("it sent HELLO twice");
      return;
    }
    if (hello.cluster !== cluster) {
      this.#mismatch(FOREIGN);
      return;
    }
    this.#misplaced = hello.replica !== member.id;
    this.onNamedView(hello.view);
    if (this.#misplaced) {
      if (!this.#linksQuestion.isAwaited) this.#mismatch(mismatch(`it is replica ${hello.replica}`));
      return;
    }
    this.#greeted = true;
    this.#greetedAt = clock.monotonicMs();
    const timeMs = timeIn(crypto, cluster, hello.nonce);
    this.#greetedTimeMs = timeMs === null ? null : timeMs - this.#greetedAt;
    const { position, credentials } = this.#place;
    channel.send(credentials.auth(position, { replica: member.id, nonce: hello.nonce, session: this.#session }));
  }

  #mismatch(fault: ConnectionFault): void {
    this.#faults++;
    this.#fail(fault);
  }

  #onAddresses(list: Uint8Array | null): void {
    if (!this.#addressesQuestion.acceptAnswer()) {
      this.#punish(UNEXPECTED);
      return;
    }
    this.#options.events.onAddresses(list);
  }

  #onLinks(links: Links): void {
    if (!this.#linksQuestion.acceptAnswer()) {
      this.#punish(UNEXPECTED);
      return;
    }
    const channel = this.#channel;
    const verdict = this.#options.events.onLinks(links);
    if (this.#channel !== channel || this.#closed) return;
    if (verdict === "invalid") {
      this.#punish("it sent invalid view links (kv status shows whether cluster.json was edited)");
      return;
    }
    if (verdict === "advanced") this.#linksQuestion.againAt = 0;
    this.#fetchLinks();
    if (this.#misplaced && !this.#linksQuestion.isAwaited)
      this.#mismatch(mismatch("another replica answers at its address"));
  }
}

function faultOf({ code, reason }: ChannelClosed): ConnectionFault {
  const why = reason === "" ? "" : `: ${reason}`;
  switch (code) {
    case 0:
      return { code: "QUORUM_UNAVAILABLE", message: `cannot be reached${why}`, definite: false };
    case UNENCRYPTED.code:
      return { code: "QUORUM_UNAVAILABLE", message: UNENCRYPTED.reason, definite: true };
    case CLOSE_CODES.NOT_A_CLIENT:
      if (reason === EXPIRED_REASON) return EXPIRED;
      if (["", "NOT_A_CLIENT", REVOKED_REASON].includes(reason)) return NO_GRANT;
      return { code: "REFUSED", message: `this identity is not authorized as a client${why}`, definite: true };
    case CLOSE_CODES.UNAUTHENTICATED:
      return { code: "REFUSED", message: `it does not accept this identity's proof${why}`, definite: true };
    default:
      return { code: "QUORUM_UNAVAILABLE", message: `closed the connection (${code})${why}`, definite: false };
  }
}
