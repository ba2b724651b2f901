/**
 * The gateway's rules for a client connection, independent of the transport (protocol sections 2, 3 and 8): HELLO with
 * a fresh nonce, AUTH with a MAC over it, WELCOME, then requests. It also bounds the handshake time, the number of
 * connections, their unread bytes and their unfinished uploads.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { assertNever } from "../../../protocol/base/errors.ts";
import {
  CLIENT_FRAME_BYTES_MAX,
  CONNECTION_QUEUE_BYTES_MAX,
  CONNECTIONS_MAX,
  CONNECTIONS_PER_CLIENT_MAX,
  CONNECTIONS_QUEUE_BYTES_MAX,
  HANDSHAKE_MS_MAX,
  IDLE_CONNECTION_MS_MAX,
  REQUEST_COST,
  STRANGERS_MAX,
} from "../../../protocol/base/limits.ts";
import { TokenBuckets } from "../../../protocol/base/token-bucket.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { clientIdOf, type Identity, publicKeysFrom } from "../../../protocol/crypto/identity.ts";
import {
  encodeAddresses,
  encodeCapabilities,
  encodeLeader,
  encodeLinks,
  encodeNotice,
  encodePong,
} from "../../../protocol/gateway/capabilities.ts";
import { type Auth, CLOSE_CODES, encodeHello, type SealedFrame } from "../../../protocol/gateway/client-frames.ts";
import { nonceAt } from "../../../protocol/gateway/client-handshake.ts";
import type { Repeat } from "../../../protocol/gateway/large-requests.ts";
import { requestCost } from "../../consensus/queue/admission.ts";
import { type ClientConnection, type GatewayEvents, senderOf } from "../base/contract.ts";
import { Strangers } from "../base/strangers.ts";
import type { Authenticate } from "./authenticator.ts";
import type { Carrier, CarrierLimits, Receivers } from "./carrier.ts";
import { ClientSession, type Question, type SessionOwner } from "./client-session.ts";
import { FloodGuard } from "./flood-guard.ts";
import { GatewayEncryption } from "./gateway-encryption.ts";
import { largestHolder } from "./largest-holder.ts";
import { SealedQueue, type SessionTime } from "./sealed-queue.ts";

export interface GatewayLimits extends CarrierLimits {
  readonly connectionsMax: number;
  readonly connectionsPerClientMax: number;
  readonly strangersMax: number;
}

export const GATEWAY_LIMITS: GatewayLimits = {
  connectionsMax: CONNECTIONS_MAX,
  connectionsPerClientMax: CONNECTIONS_PER_CLIENT_MAX,
  strangersMax: STRANGERS_MAX,
  frameBytesMax: CLIENT_FRAME_BYTES_MAX,
  queueBytesMax: CONNECTION_QUEUE_BYTES_MAX,
  queuesBytesMax: CONNECTIONS_QUEUE_BYTES_MAX,
  handshakeMs: HANDSHAKE_MS_MAX,
  idleMs: IDLE_CONNECTION_MS_MAX,
};

const REAL_TIME: SessionTime = {
  nowMs: () => performance.now(),
  every(periodMs, run) {
    const timer = setInterval(run, periodMs);
    return () => clearInterval(timer);
  },
};

export interface ClientSessionsOptions {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly replica: number;
  readonly view: number;
  readonly authenticate: Authenticate;
  readonly events: Omit<GatewayEvents, "admit" | "administers">;
  readonly limits: GatewayLimits;
  readonly identity: Identity;
  readonly time?: SessionTime;
}

const STILL_HERE = encodeNotice(0);
/**
 * A client that pings gets a notice after this many seconds without a frame, because its ping may be stuck behind a
 * large request.
 */
const QUIET_CHECKS_MAX = 3;
/**
 * An account's rate of frames that bring no request into the replica (protocol section 8, "Floods"): 16,384 short ones
 * or 64 MiB at once, and then 16,000 or about 64 MB a second. The WebSocket libraries read every socket before they
 * yield, so a thousand connections could hold the event loop for seconds before the flood guard has judged them.
 */
const WASTE_BURST_COST = 16_384 * REQUEST_COST;
const WASTE_COST_PER_MS = 16 * REQUEST_COST;

export class ClientSessions implements Receivers<ClientSession>, SessionOwner {
  readonly events: Omit<GatewayEvents, "admit" | "administers">;
  readonly limits: GatewayLimits;
  readonly floods = new FloodGuard((client) => this.#cutOff(client));
  readonly #waste = new TokenBuckets<Digest>(WASTE_BURST_COST / WASTE_COST_PER_MS);
  readonly #options: ClientSessionsOptions;
  readonly #open = new Set<ClientSession>();
  readonly #strangers = new Strangers<ClientSession>();
  readonly #bySession = new Map<Digest, Map<number, ClientSession>>();
  readonly #byAccount = new Map<Digest, Set<ClientSession>>();
  /** The connections with unread bytes, as of their last check. `#queuedBytes` is the sum. */
  readonly #slow = new Map<ClientSession, number>();
  #queuedBytes = 0;
  /** The connections that have sent some parts of a request. `#uploadedBytes` is the sum. */
  readonly #uploading = new Map<ClientSession, number>();
  #uploadedBytes = 0;
  readonly #time: SessionTime;
  readonly #endWatch: () => void;
  readonly #sealed: SealedQueue;
  #lastId = 0;

  constructor(options: ClientSessionsOptions) {
    this.#options = options;
    this.events = options.events;
    this.limits = options.limits;
    this.#time = options.time ?? REAL_TIME;
    this.#sealed = new SealedQueue(options.events.sealed, this.#time);
    this.#endWatch = this.#time.every(Math.min(1_000, options.limits.handshakeMs / 4), () => this.#expire());
  }

  get size(): number {
    return this.#open.size;
  }

  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /**
   * Sends HELLO. If too many connections are open, evicts an unauthenticated one, or else closes the new one.
   */
  open(carrier: Carrier): ClientSession {
    const { crypto, cluster, replica, view, identity } = this.#options;
    const nonce = nonceAt(crypto, cluster, this.events.timeMs());
    const hello = encodeHello({ cluster, replica, view, nonce });
    const encryption = new GatewayEncryption({ crypto, cluster, own: identity, hello });
    const openedMs = this.#time.nowMs();
    const session = new ClientSession({ id: ++this.#lastId, owner: this, carrier, nonce, encryption, openedMs });
    if (this.#open.size >= this.limits.connectionsMax || this.#strangers.size >= this.limits.strangersMax) {
      (this.#strangers.nextToEvict() ?? session).fail("TOO_MANY_CONNECTIONS", "TOO_MANY_CONNECTIONS");
      if (session.closed) return session;
    }
    this.#open.add(session);
    this.#strangers.add(session, carrier.remote);
    session.send(hello);
    return session;
  }

  /** If all clients together have too many unread bytes, the account with the most loses its slowest connection. */
  queued(session: ClientSession): void {
    this.#updateQueuedBytes(session);
    if (this.#queuedBytes <= this.limits.queuesBytesMax) return;
    // The counts of the other connections may be stale. Refresh them before any connection is closed.
    for (const each of [...this.#slow.keys()]) this.#updateQueuedBytes(each);
    if (this.#queuedBytes <= this.limits.queuesBytesMax) return;
    largestHolder(this.#slow)?.fail("TOO_SLOW", "TOO_SLOW");
  }

  /** If unfinished uploads take too many bytes, the account with the most loses its largest. */
  uploaded(session: ClientSession): void {
    const bytes = session.closed ? 0 : session.uploadedBytes;
    this.#uploadedBytes += bytes - (this.#uploading.get(session) ?? 0);
    if (bytes === 0) this.#uploading.delete(session);
    else {
      this.#uploading.set(session, bytes);
      if (this.#uploadedBytes > this.limits.queuesBytesMax)
        largestHolder(this.#uploading)?.fail("TOO_SLOW", "TOO_SLOW");
    }
  }

  #updateQueuedBytes(session: ClientSession): void {
    const { queuedBytes } = session;
    this.#queuedBytes += queuedBytes - (this.#slow.get(session) ?? 0);
    if (queuedBytes > 0) this.#slow.set(session, queuedBytes);
    else this.#slow.delete(session);
  }

  connectionOf(client: Digest, session: number): ClientConnection | undefined {
    return this.#bySession.get(client)?.get(session);
  }

  /** Handles a request, unless the flood guard closes the connection because of it. */
  request(session: ClientSession, envelope: Uint8Array, request: Uint8Array): void {
    this.floods.recordRequest(session.account, request.length, this.#time.nowMs());
    if (!session.closed) this.events.onRequest(session, envelope, request);
  }

  repeat(session: ClientSession, repeat: Repeat): void {
    this.floods.recordRequest(session.account, 0, this.#time.nowMs());
    if (!session.closed) this.events.onRepeat(session, repeat);
  }

  sealed(session: ClientSession, frame: SealedFrame): void {
    this.floods.recordRequest(session.account, frame.message.length, this.#time.nowMs());
    if (!session.closed && !this.#sealed.add(session, frame)) session.fail("BAD_FRAME", "UNEXPECTED_SEALED");
  }

  wasted(session: ClientSession, bytes: number): void {
    const nowMs = this.#time.nowMs();
    const costMs = requestCost(bytes, 0) / WASTE_COST_PER_MS;
    if (!this.#waste.of(senderOf(session), nowMs).tryTake(costMs, nowMs)) session.fail("FLOOD", "FLOOD");
  }

  #cutOff(account: Digest): void {
    for (const session of [...(this.#byAccount.get(account) ?? [])])
      if (this.floods.barred(account, this.#time.nowMs(), session.client !== account)) session.fail("FLOOD", "FLOOD");
  }

  auth(session: ClientSession, auth: Auth): void {
    if (session.authenticated || session.held || auth.session === 0) {
      session.fail("BAD_FRAME", "UNEXPECTED_AUTH");
      return;
    }
    const { crypto, authenticate } = this.#options;
    const claimed = clientIdOf(crypto, publicKeysFrom(auth.keys));
    session.account = this.events.accountOf(claimed);
    // Check for a ban first, because deriving the shared key is expensive.
    session.held = this.floods.barred(session.account, this.#time.nowMs(), claimed !== session.account);
    // The handshake is left to time out, because a refusal would make the client reconnect at once.
    if (session.held) return;
    const outcome = authenticate(auth, session.nonce);
    if ("refused" in outcome) session.fail(outcome.refused, outcome.refused, outcome.reason);
    else {
      session.administers = outcome.administers ?? false;
      this.#welcome(session, outcome.client, auth.session);
      if (session.authenticated) this.events.onAuthenticated(session, auth.keys);
    }
  }

  /**
   * Answers control queries even before AUTH, because a client with an old view may not know the current members' keys.
   */
  answer(session: ClientSession, question: Question): void {
    if (!session.tryAnswer(this.#time.nowMs())) {
      this.fault("LINKS_RATE", session.remote, session);
      return;
    }
    switch (question.type) {
      case "FETCH_LINKS":
        session.send(encodeLinks(question.fromView, this.events.links(question.fromView)));
        return;
      case "ASK_ADDRESSES":
        session.send(encodeAddresses(this.events.addresses()));
        return;
      case "ASK_CAPABILITIES":
        session.send(encodeCapabilities());
        return;
      case "ASK_LEADER":
        session.followsLeader = true;
        this.#tellLeader(session);
        return;
      case "PING":
      case "BLIND_PING":
        session.ping = question.type;
        session.send(encodePong(question.type, this.events.serves()));
        return;
      default:
        assertNever(question);
    }
  }

  #tellLeader(session: ClientSession): void {
    session.send(encodeLeader(this.events.collector()));
  }

  collectorChanged(): void {
    for (const session of this.#open) if (session.followsLeader) this.#tellLeader(session);
  }

  #welcome(session: ClientSession, client: Digest, number: number): void {
    if (!this.#mayStay(client, session.account, number)) {
      session.fail("TOO_MANY_CONNECTIONS", "TOO_MANY_CONNECTIONS");
      return;
    }
    this.#strangers.delete(session);
    session.client = client;
    session.session = number;
    session.authenticated = true;
    const sessions = this.#bySession.getOrInsert(client, new Map());
    this.#byAccount.getOrInsert(session.account, new Set()).add(session);
    const older = sessions.get(number);
    sessions.set(number, session);
    older?.close(CLOSE_CODES.SUPERSEDED, "SUPERSEDED");
    session.welcome();
  }

  /**
   * If the gateway is full, the account with the most connections loses one. A main client is never locked out by
   * clients that it added.
   */
  #mayStay(client: Digest, account: Digest, session: number): boolean {
    const { connectionsMax, connectionsPerClientMax, strangersMax } = this.limits;
    // This connection replaces the session's older one, so the number of connections does not grow.
    if (this.connectionOf(client, session)?.account === account) return true;
    const own = this.#byAccount.get(account);
    if (own && own.size >= connectionsPerClientMax) {
      const added = client === account ? [...own].findLast((each) => each.client !== client) : undefined;
      added?.fail("TOO_MANY_CONNECTIONS", "TOO_MANY_CONNECTIONS");
      return added !== undefined;
    }
    // Some slots are reserved for handshakes. Otherwise a new client could not authenticate to claim its share.
    const kept = Math.min(strangersMax, Math.floor(connectionsMax / 10));
    const fitting = Math.min(connectionsMax - kept, this.events.connectionsInHeap?.() ?? connectionsMax);
    if (this.#open.size - this.#strangers.size < fitting) return true;
    // The limit is lower only if the process has too few file descriptors.
    if (connectionsMax < CONNECTIONS_MAX) this.full();
    let most: ReadonlySet<ClientSession> = new Set();
    for (const sessions of this.#byAccount.values()) if (sessions.size > most.size) most = sessions;
    // An eviction would not make the shares more equal; the two accounts could keep evicting each other.
    if (most.size <= (own?.size ?? 0) + 1) return false;
    [...most].at(-1)?.fail("TOO_MANY_CONNECTIONS", "TOO_MANY_CONNECTIONS");
    return true;
  }

  full(): void {
    this.events.onFull();
  }

  fault(code: string, remote: string, session?: ClientSession): void {
    this.events.onFault(session?.authenticated ? { code, remote, client: session.client } : { code, remote });
  }

  remove(session: ClientSession): void {
    this.#strangers.delete(session);
    this.#queuedBytes -= this.#slow.get(session) ?? 0;
    this.#slow.delete(session);
    this.uploaded(session);
    if (!this.#open.delete(session) || !session.authenticated) return;
    const shared = this.#byAccount.get(session.account);
    if (shared?.delete(session) && shared.size === 0) this.#byAccount.delete(session.account);
    const sessions = this.#bySession.get(session.client);
    // A newer connection may have taken over the session, and must stay registered.
    if (sessions?.get(session.session) === session) {
      sessions.delete(session.session);
      if (sessions.size === 0) this.#bySession.delete(session.client);
    }
    this.events.onClosed(session);
  }

  close(): void {
    this.#endWatch();
    this.#sealed.close();
    for (const session of this.#open) session.close(CLOSE_CODES.GOING_AWAY, "GOING_AWAY");
  }

  #expire(): void {
    for (const session of [...this.#slow.keys()]) this.#updateQueuedBytes(session);
    for (const session of this.#open) {
      if (session.ping !== null && ++session.quietChecks >= QUIET_CHECKS_MAX) session.send(STILL_HERE);
    }
    const openedBefore = this.#time.nowMs() - this.limits.handshakeMs;
    for (const session of this.#strangers) {
      if (session.openedMs > openedBefore) return;
      if (session.held) session.fail("FLOOD", "FLOOD");
      else session.fail("UNAUTHENTICATED", "HANDSHAKE_TIMEOUT");
    }
  }
}
