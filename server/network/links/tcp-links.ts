/**
 * `Links` over TCP (protocol section 2). The lower id of a pair dials, so the two never dial each other. A newly
 * authenticated connection replaces the earlier one, which the peer has lost even if this end has not noticed.
 */

import { type AddressInfo, connect, createServer, connect as dialTcp, type Server, type Socket } from "node:net";
import { DIAL_OPTIONS } from "../../../platform/dial-options.ts";
import type { Digest } from "../../../protocol/base/bytes.ts";
import { HANDSHAKE_MS_MAX, LINK_QUEUE_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { TokenBucket } from "../../../protocol/base/token-bucket.ts";
import { hostPort } from "../../../protocol/config/host-name.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { Identity } from "../../../protocol/crypto/identity.ts";
import { sameKeys } from "../../../protocol/crypto/identity.ts";
import type { MessageType } from "../../../protocol/ordering/messages.ts";
import type { Member, ReplicaId } from "../../../protocol/ordering/view.ts";
import { realClock } from "../../ports/clock.ts";
import type { BareLinks, LinkEvents, Links, ProbeResult } from "../base/contract.ts";
import { withoutPort } from "../base/fault-log.ts";
import { type ListenAddress, listening } from "../base/listening.ts";
import { Strangers } from "../base/strangers.ts";
import { type LinkFaultCode, MESSAGE_BYTES_MAX } from "./frames.ts";
import { type HandshakeContext, type PeerSecret, peerSecret, roleTowards } from "./handshake.ts";
import { PacedLinks } from "./paced-links.ts";
import { type ChainPort, present } from "./presentation.ts";
import { TcpLink } from "./tcp-link.ts";
import { nonceOf, VOCABULARY } from "./vocabulary.ts";

export interface LinkLimits {
  readonly handshakeMs: number;
  /** A link that receives nothing for this long is closed: its other end may have vanished. */
  readonly silenceMs: number;
  readonly backoffMsMin: number;
  readonly backoffMsMax: number;
  readonly queueBytesMax: number;
  readonly unauthenticatedMax: number;
  /** A member may connect `connectsAtOnceMax` times in a burst, and then once in this time. */
  readonly connectMsMin: number;
  readonly connectsAtOnceMax: number;
}

const LIMITS: LinkLimits = {
  handshakeMs: HANDSHAKE_MS_MAX,
  silenceMs: 10_000,
  backoffMsMin: 50,
  backoffMsMax: 2_000,
  queueBytesMax: LINK_QUEUE_BYTES_MAX,
  unauthenticatedMax: 64,
  connectMsMin: 250,
  connectsAtOnceMax: 32,
};

/**
 * A refused connection raises the backoff only this many times: the peer is probably starting, and a refused dial is
 * cheap.
 */
const REFUSED_ATTEMPTS_MAX = 4;
const SILENCE_CHECKS = 4;
/** A member is reported as unreachable after this many checks without a link. */
const UNREACHED_CHECKS = 2 * SILENCE_CHECKS;
/** A peer's faults are forgotten after this many checks with an open link. */
const FORGIVEN_CHECKS = 4 * SILENCE_CHECKS;

export interface TcpLinksOptions {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly self: ReplicaId;
  readonly identity: Identity;
  readonly members: readonly Member[];
  readonly listen: ListenAddress;
  readonly events: LinkEvents;
  /**
   * The view chain, which is sent to unconnected members and extended by view links from any sender. If omitted,
   * neither happens.
   */
  readonly chain?: ChainPort;
  readonly limits?: Partial<LinkLimits>;
  /** Lets a test imitate another release. */
  readonly nonce?: () => Uint8Array;
}

interface Slot {
  readonly member: Member;
  readonly secret: PeerSecret;
  readonly dials: boolean;
  link: TcpLink | null;
  dialling: TcpLink | null;
  redial: NodeJS.Timeout | null;
  attempts: number;
  /** Faults of the peer, until they are forgiven. Each doubles the backoff. */
  offences: number;
  refusedUntilMs: number;
  /** Each of the peer's connections costs `connectMsMin`. */
  readonly connects: TokenBucket;
  queue: Uint8Array[];
  queueBytes: number;
  silentChecks: number;
  standingChecks: number;
  unreachedChecks: number;
  problem: string;
  /** The connection that sends the chain of views. */
  presenting: Socket | null;
  /** Attempts to send the chain. Selects the next of the member's addresses. */
  presentations: number;
  probing: Socket | null;
}

class TcpLinks implements BareLinks {
  port = 0;
  readonly #options: TcpLinksOptions;
  readonly #self: ReplicaId;
  readonly #events: LinkEvents;
  readonly #limits: LinkLimits;
  readonly #slots = new Map<ReplicaId, Slot>();
  readonly #context: HandshakeContext;
  readonly #server: Server;
  readonly #strangers = new Strangers<TcpLink>();
  #dirty: Slot[] = [];
  #watch: NodeJS.Timeout | null = null;
  #closed = false;

  constructor(options: TcpLinksOptions) {
    const { crypto, cluster, self, identity } = options;
    this.#options = options;
    this.#self = self;
    this.#events = options.events;
    this.#limits = { ...LIMITS, ...options.limits };
    for (const member of options.members) if (member.id !== self) this.#addSlot(member);
    this.#context = {
      crypto,
      cluster,
      self,
      boxSecret: identity.boxSecret,
      boxKey: identity.boxKey,
      secretOf: (peer) => this.#slots.get(peer)?.secret,
      refuses: (peer) => this.#refuses(peer),
      nonce: options.nonce ?? (() => nonceOf(crypto, VOCABULARY)),
    };
    this.#server = createServer({ noDelay: true }, (socket) => this.#accept(socket));
  }

  async open(listen: ListenAddress): Promise<void> {
    this.port = await listening(this.#server, { listen, setting: `peerPort of replica ${this.#self}` });
    this.#events.onListening((this.#server.address() as AddressInfo).address);
    this.#watch = setInterval(() => this.#checkLinks(), this.#limits.silenceMs / SILENCE_CHECKS);
    for (const slot of this.#slots.values()) if (slot.dials) this.#dial(slot);
  }

  admit(member: Member): void {
    if (this.#closed || member.id === this.#self) return;
    const known = this.#slots.get(member.id);
    if (known && isSame(known.member, member)) return;
    if (known) this.#forget(known);
    const slot = this.#addSlot(member);
    if (slot.dials) this.#dial(slot);
  }

  dismiss(replica: ReplicaId): void {
    const slot = this.#slots.get(replica);
    if (slot) this.#forget(slot);
  }

  #forget(slot: Slot): void {
    const { link, member } = slot;
    this.#slots.delete(member.id);
    endConnections(slot);
    if (link) this.#events.onDisconnected(member.id);
  }

  #addSlot(member: Member): Slot {
    const { crypto, cluster, identity } = this.#options;
    const slot: Slot = {
      member,
      secret: peerSecret(crypto, { cluster, identity, member }),
      dials: roleTowards(this.#self, member.id) === "dialer",
      link: null,
      dialling: null,
      redial: null,
      attempts: 0,
      offences: 0,
      refusedUntilMs: 0,
      connects: new TokenBucket((this.#limits.connectsAtOnceMax - 1) * this.#limits.connectMsMin),
      queue: [],
      queueBytes: 0,
      silentChecks: 0,
      standingChecks: 0,
      unreachedChecks: 0,
      problem: "no answer",
      presenting: null,
      presentations: 0,
      probing: null,
    };
    this.#slots.set(member.id, slot);
    return slot;
  }

  send(peer: ReplicaId, payload: Uint8Array): void {
    const slot = this.#slots.get(peer);
    const link = slot?.link;
    if (!slot || !link) return;
    if (payload.length > MESSAGE_BYTES_MAX) {
      this.#events.onFault({ from: null, code: "LINK_MESSAGE_SIZE", remote: link.remote });
      return;
    }
    if (slot.queueBytes + link.unsentBytes + payload.length > this.#limits.queueBytesMax) {
      link.close("LINK_QUEUE");
      return;
    }
    if (slot.queue.length === 0) this.#dirty.push(slot);
    slot.queue.push(payload);
    slot.queueBytes += payload.length;
  }

  flush(): void {
    if (this.#dirty.length === 0) return;
    const dirty = this.#dirty;
    this.#dirty = [];
    for (const slot of dirty) {
      if (slot.queue.length === 0) continue;
      slot.link?.send(slot.queue);
      slot.queue = [];
      slot.queueBytes = 0;
    }
  }

  punish(peer: ReplicaId, code: string): void {
    const slot = this.#slots.get(peer);
    const link = slot?.link;
    if (!slot || !link) return;
    this.#events.onFault({ from: peer, code, remote: link.remote });
    this.#offended(slot);
    link.close(null);
  }

  connected(): readonly ReplicaId[] {
    const ids: ReplicaId[] = [];
    for (const [id, slot] of this.#slots) if (slot.link !== null) ids.push(id);
    return ids.sort((a, b) => a - b);
  }

  knows(peer: ReplicaId, type: MessageType): boolean {
    return this.#slots.get(peer)?.link?.vocabulary.has(type) ?? false;
  }

  queuedBytes(peer: ReplicaId): number {
    const slot = this.#slots.get(peer);
    return slot ? slot.queueBytes + (slot.link?.unsentBytes ?? 0) : 0;
  }

  probe(peer: ReplicaId, address: string | null, then: (result: ProbeResult) => void): void {
    const slot = this.#slots.get(peer);
    if (!slot || this.#closed) return;
    const { host, clientPort: port } = slot.member;
    slot.probing?.destroy();
    slot.probing = probePort({ host: address ?? host, port, timeoutMs: this.#limits.handshakeMs }, then);
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#watch) clearInterval(this.#watch);
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    for (const stranger of this.#strangers) stranger.close(null);
    for (const slot of this.#slots.values()) endConnections(slot);
    await closed;
  }

  #accept(socket: Socket): void {
    if (this.#strangers.size >= this.#limits.unauthenticatedMax) this.#strangers.nextToEvict()?.close("LINK_FLOOD");
    this.#strangers.add(this.#link(socket, null), socket.remoteAddress ?? "unknown");
  }

  /** Each connection makes this replica repeat messages, and renews the peer's budgets for answers. */
  #refuses(peer: ReplicaId): boolean {
    const slot = this.#slots.get(peer);
    if (!slot) return false;
    const nowMs = performance.now();
    return nowMs < slot.refusedUntilMs || !slot.connects.hasRoom(nowMs);
  }

  #dial(slot: Slot): void {
    slot.redial = null;
    slot.attempts++;
    const { host, peerPort, id } = slot.member;
    slot.dialling = this.#link(dialTcp({ host, port: peerPort, noDelay: true, ...DIAL_OPTIONS }), id);
  }

  #link(socket: Socket, dials: ReplicaId | null): TcpLink {
    const { handshakeMs } = this.#limits;
    const chain = dials === null ? (this.#options.chain ?? null) : null;
    return new TcpLink({ socket, dials, chain, context: this.#context, events: this, handshakeMs });
  }

  onAuthenticated(link: TcpLink, peer: ReplicaId): void {
    const slot = this.#slots.get(peer) as Slot;
    this.#strangers.delete(link);
    if (slot.dialling === link) slot.dialling = null;
    // Only after authentication, so that nobody else can use up a member's connections.
    if (!slot.dials) slot.connects.spend(this.#limits.connectMsMin, performance.now());
    if (slot.link) this.#events.onReplaced(peer, withoutPort(link.remote));
    slot.link?.close(null);
    slot.link = link;
    slot.attempts = 0;
    slot.silentChecks = 0;
    slot.standingChecks = 0;
    slot.unreachedChecks = 0;
    this.#events.onConnected(peer);
  }

  onMessage(link: TcpLink, message: Uint8Array): void {
    this.#events.onMessage(link.peer as ReplicaId, message);
  }

  onPartial(peer: ReplicaId, bytes: number): void {
    this.#events.onProgress(peer, { type: null, bytes });
  }

  onClosed(link: TcpLink, fault: LinkFaultCode | null): void {
    this.#strangers.delete(link);
    const slot =
      link.peer === null ? this.#slots.values().find(({ dialling }) => dialling === link) : this.#slots.get(link.peer);
    if (fault !== null) this.#events.onFault({ from: link.peer, code: fault, remote: link.remote });
    if (!slot) return;
    if (fault !== null && link.peer !== null) this.#offended(slot);
    if (slot.dialling === link) {
      slot.dialling = null;
      slot.problem = fault ?? link.problem;
    }
    if (slot.link === link) {
      slot.link = null;
      slot.queue = [];
      slot.queueBytes = 0;
      if (!this.#closed) this.#events.onDisconnected(slot.member.id);
    }
    this.#redialLater(slot);
  }

  #offended(slot: Slot): void {
    slot.offences++;
    slot.refusedUntilMs = performance.now() + this.#backoffMs(slot.offences);
  }

  #redialLater(slot: Slot): void {
    if (this.#closed || !slot.dials || slot.link || slot.dialling || slot.redial) return;
    const attempts = slot.problem === "ECONNREFUSED" ? Math.min(slot.attempts, REFUSED_ATTEMPTS_MAX) : slot.attempts;
    slot.redial = setTimeout(() => this.#dial(slot), this.#backoffMs(Math.max(attempts, slot.offences)));
  }

  /** Exponential backoff, with a jitter of up to half. */
  #backoffMs(failures: number): number {
    const { backoffMsMin, backoffMsMax } = this.#limits;
    const whole = Math.min(backoffMsMax, backoffMsMin * 2 ** Math.min(30, Math.max(0, failures - 1)));
    return whole * (1 - Math.random() / 2);
  }

  #reportUnreachable({ member: { id, host, peerPort }, dials, problem }: Slot): void {
    if (dials) this.#events.onUnreachable(id, { address: hostPort(host, peerPort), reason: problem });
    else this.#events.onAbsent(id);
  }

  /**
   * Sends the view chain to an unconnected member, which may be refusing connections because it does not know the
   * current members.
   */
  #present(slot: Slot): void {
    const { chain, cluster } = this.#options;
    if (!chain || chain.newest() === 0 || slot.presenting) return;
    const places = [slot.member, ...chain.formerly(slot.member.id)];
    const place = places[slot.presentations++ % places.length] ?? slot.member;
    const socket = present(place, { cluster, chain, timeoutMs: this.#limits.handshakeMs });
    slot.presenting = socket;
    socket.once("close", () => {
      slot.presenting = null;
    });
  }

  #checkLinks(): void {
    for (const slot of this.#slots.values()) {
      const link = slot.link;
      if (link === null) {
        if (++slot.unreachedChecks === UNREACHED_CHECKS) this.#reportUnreachable(slot);
        this.#present(slot);
        continue;
      }
      slot.silentChecks = link.heard ? 0 : slot.silentChecks + 1;
      link.heard = false;
      if (++slot.standingChecks >= FORGIVEN_CHECKS) slot.offences = 0;
      if (slot.silentChecks >= SILENCE_CHECKS) link.close("LINK_TIMEOUT");
    }
  }
}

function endConnections({ redial, dialling, presenting, probing, link }: Slot): void {
  if (redial) clearTimeout(redial);
  dialling?.close(null);
  presenting?.destroy();
  probing?.destroy();
  link?.close(null);
}

function isSame(one: Member, other: Member): boolean {
  return sameKeys(one, other) && one.host === other.host && one.peerPort === other.peerPort;
}

/**
 * Listens, and keeps dialling every member with a higher id. Payloads must not change after `send`. Events may be
 * called during `send` (a full queue) and `punish`.
 * @throws QuorateError PORT_IN_USE, CONFIG_INVALID (address), KEY_FILE_INVALID (see `peerSecret`)
 */
export async function openTcpLinks(options: TcpLinksOptions): Promise<Links & { readonly port: number }> {
  const paced = new PacedLinks(options.events, realClock);
  const links = new TcpLinks({ ...options, events: paced.events });
  paced.over(links);
  await links.open(options.listen);
  return Object.assign(paced, { port: links.port });
}

/**
 * Opens a TCP connection only to see whether the port accepts it. Nothing is sent. Calls `then` once, unless the
 * returned socket is destroyed first.
 */
export function probePort(
  { host, port, timeoutMs }: { readonly host: string; readonly port: number; readonly timeoutMs: number },
  then: (result: ProbeResult) => void,
): Socket {
  const socket = connect({ host, port, timeout: timeoutMs, ...DIAL_OPTIONS });
  const end = (result: ProbeResult): void => {
    socket.destroy();
    then(result);
  };
  socket.once("connect", () => {
    const address = socket.remoteAddress;
    end(address === undefined ? { type: "failed" } : { type: "accepted", address });
  });
  socket.once("timeout", () => end({ type: "failed" }));
  socket.on("error", ({ code }: NodeJS.ErrnoException) =>
    end({ type: code === "ECONNREFUSED" ? "refused" : "failed" }),
  );
  return socket;
}
