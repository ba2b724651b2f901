/**
 * An in-memory cluster without consensus: one sequencer executes requests in arrival order. Each fake replica answers
 * with real frames, checks real MACs, and can be made faulty. The test controls time through `FakeClock`.
 */

import type { Channel, ChannelEvents, Clock, Scheduled, Transport } from "../../../client/base/ports.ts";
import { ADVICE } from "../../../client/requests/verdict.ts";
import type { Digest } from "../../../protocol/base/bytes.ts";
import { EMPTY, hex, utf8 } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { FOUNDING_LEVEL, LEVEL_ENTRY, LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { LARGE_RESULT_BYTES } from "../../../protocol/base/limits.ts";
import type { MacKey } from "../../../protocol/crypto/contract.ts";
import {
  clientIdOf,
  type Identity,
  type Purpose,
  publicKeysFrom,
  sharedMacKey,
} from "../../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import {
  type CollectorHint,
  encodeAddresses,
  encodeLeader,
  encodeLinks,
  encodePong,
} from "../../../protocol/gateway/capabilities.ts";
import {
  authStatement,
  CLOSE_CODES,
  type ClientFrame,
  decodeClientFrame,
  encodeCollectedReply,
  encodeHello,
  encodeReply,
  encodeSealedAnswer,
  encodeWelcome,
  expiryReport,
  macOfReply,
  type ReplyBody,
  type ReplyFields,
  type ReplyStatus,
  type SealedFrame,
} from "../../../protocol/gateway/client-frames.ts";
import { nonceAt } from "../../../protocol/gateway/client-handshake.ts";
import {
  encodeGrant,
  encodePartAck,
  encodeRequestState,
  PartJoiner,
} from "../../../protocol/gateway/large-requests.ts";
import { openRequest } from "../../../protocol/gateway/sealed-request.ts";
import { encodeHeads, HEADS_PATH } from "../../../protocol/governance/ballot-requests.ts";
import { type Cluster, type ClusterFile, clusterOf } from "../../../protocol/membership/cluster.ts";
import { type DecidedBatch, nextView, reconfigurationResult } from "../../../protocol/membership/next-view.ts";
import type { Change } from "../../../protocol/membership/reconfiguration.ts";
import { encodeLink, type Link } from "../../../protocol/membership/view-chain.ts";
import {
  attachesReady,
  encodeAdministrationResult,
  reconfigures,
  upgradeIn,
} from "../../../protocol/ordering/administration.ts";
import { encodeBatch } from "../../../protocol/ordering/batch.ts";
import {
  COLLECTOR,
  decodeEnvelope,
  decodeRequest,
  type Envelope,
  EVERYBODY,
  macAt,
  type Request,
  requestStatement,
} from "../../../protocol/ordering/request.ts";
import { leaderOf, type Member, positionOf, type View } from "../../../protocol/ordering/view.ts";
import { readHandlers } from "../../../server/governance/reads.ts";
import type { ServiceFactory } from "../../../server/service/contract.ts";
import { Executor } from "../../../server/service/executor.ts";
import { foundingOf } from "../../../server/service/executor-options.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import { Reconfigured } from "../protocol/view-fixture.ts";

export { crypto };

/** A deterministic clock: time passes only in `advance`, and passes of the event loop end only in `settle`. */
export class FakeClock implements Clock {
  now = 1_000;
  readonly #timers = new Set<{ at: number; run: () => void }>();
  readonly #deferred: (() => void)[] = [];
  #seed = 1;

  monotonicMs(): number {
    return this.now;
  }

  wallMs(): number {
    return 1_790_000_000_000 + this.now;
  }

  after(delayMs: number, run: () => void): Scheduled {
    const timer = { at: this.now + delayMs, run };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.delete(timer) };
  }

  turnEnd(run: () => void): void {
    this.#deferred.push(run);
  }

  random(): number {
    this.#seed = (this.#seed * 48_271) % 2_147_483_647;
    return this.#seed / 2_147_483_647;
  }

  get timers(): number {
    return this.#timers.size;
  }

  /** Runs everything that is ready, microtasks included, without letting time pass. */
  async settle(): Promise<void> {
    for (let idle = 0; idle < 40; idle++) {
      await Promise.resolve();
      if (this.#deferred.length > 0) idle = 0;
      for (const run of this.#deferred.splice(0)) run();
    }
  }

  /** Lets time pass, timer by timer. */
  async advance(ms: number): Promise<void> {
    const end = this.now + ms;
    await this.settle();
    for (;;) {
      let next: { at: number; run: () => void } | undefined;
      for (const timer of this.#timers) if (timer.at <= end && (!next || timer.at < next.at)) next = timer;
      if (!next) break;
      this.#timers.delete(next);
      this.now = Math.max(this.now, next.at);
      next.run();
      await this.settle();
    }
    this.now = end;
  }
}

/** The content of a reply, which a `Behaviour` may falsify. */
export interface Answer {
  status: ReplyStatus;
  body: ReplyBody;
  result: Uint8Array;
  resultDigest?: Digest;
  /** The replica that the reply names; the one that sends it by default. */
  replica?: number;
  view?: number;
  requestDigest?: Digest;
  /** The newest instance by default. */
  position?: number;
  /** Sends a large result in full, even if this replica is not the designated replier. */
  whole?: boolean;
  corruptMac?: boolean;
  corruptBody?: boolean;
  delayMs?: number;
}

/** An unordered request that a replica got. It may be answered any number of times. */
export interface Unordered {
  readonly replica: FakeReplica;
  /** The same object for all requests of one connection. */
  readonly connection: object;
  readonly request: Request;
  /** False when the connection is gone. */
  answer(honest: Answer): boolean;
}

/** Turns the honest answer into what the replica sends. */
export type Behaviour = (honest: Answer, request: Request, replica: FakeReplica) => Answer | Answer[] | null;

export const behaviours = {
  silent: () => null,
  wrongResult: (honest: Answer) => {
    const result = utf8("lies");
    return { ...honest, body: "full" as const, result, resultDigest: crypto.sha256(result) };
  },
  wrongMac: (honest: Answer) => ({ ...honest, corruptMac: true }),
  wrongBody: (honest: Answer) => ({ ...honest, body: "full" as const, corruptBody: true }),
  /** Sends only the digest of the result. */
  withholding: (honest: Answer) => ({ ...honest, body: "digest" as const }),
  gone: (honest: Answer) => ({ ...honest, body: "gone" as const }),
  delayed: (delayMs: number) => (honest: Answer) => ({ ...honest, delayMs }),
  says:
    (status: ReplyStatus, result: Uint8Array = EMPTY) =>
    () => ({ status, body: "full" as const, result }),
  expired: (watermark: number) => () => ({
    status: "SESSION_EXPIRED" as const,
    body: "full" as const,
    result: new Writer(8).u53(watermark).finish(),
  }),
} satisfies Record<string, unknown>;

/** What the leader sends for a quorum: its own answer, and the MACs of others. */
export interface Collected {
  readonly own: Answer;
  readonly others: readonly { readonly replica: number; readonly mac: Uint8Array }[];
}

interface FakeConnection {
  readonly replica: FakeReplica;
  readonly events: ChannelEvents;
  readonly nonce: Uint8Array;
  open: boolean;
  client: Digest | null;
  session: number;
  keys: Uint8Array;
  /** The client has sent ASK_LEADER. */
  followsLeader: boolean;
  joiner: PartJoiner;
}

export class FakeReplica {
  member: Member;
  identity: Identity;
  /** The view that this replica has installed. */
  view: View;
  /** The links it serves. */
  links: (fromView: number) => readonly Uint8Array[];
  /** The encoded list of addresses it serves. */
  addresses: Uint8Array | null = null;
  /** How often it was asked for links. */
  fetches = 0;
  silentAboutLinks = false;
  /** What it answers to a ping. */
  serves = true;
  behaviour: Behaviour | null = null;
  /** Turns what an honest leader sends for a quorum into what this one sends. */
  collecting: ((honest: Collected) => Collected) | null = null;
  /** The status with which it rejects a request that was sent only to it. */
  refusesAlone: ReplyStatus | null = null;
  /** Overrides fields of its leader hint. */
  hint: Partial<CollectorHint> = {};
  /** Refuses connections. */
  down = false;
  hello: { cluster?: Digest; replica?: number; view?: number } = {};
  closeCode: number | null = null;
  /** Requests received, with their envelopes. */
  readonly received: { request: Request; envelope: Envelope }[] = [];
  readonly sessions: number[] = [];

  constructor(options: {
    member: Member;
    identity: Identity;
    view: View;
    links: (fromView: number) => readonly Uint8Array[];
  }) {
    this.member = options.member;
    this.identity = options.identity;
    this.view = options.view;
    this.links = options.links;
  }

  get id(): number {
    return this.member.id;
  }
}

export class FakeCluster implements Transport {
  readonly clock: Clock;
  readonly file: ClusterFile;
  readonly cluster: Cluster;
  /** Every replica that ever was a member, also those that left. */
  readonly replicas: FakeReplica[];
  /** The keys of members and administrators, and the signing of view links. */
  readonly world: Reconfigured;
  /** Made by `reconfigure`, oldest first. */
  readonly links: Link[] = [];
  /** Frames that failed an honest replica's checks. */
  readonly faults: string[] = [];
  /** Every ordered request, once, in the order it was executed. */
  readonly executed: Request[] = [];
  /** Takes unordered requests instead of the executor. Returns false for those that it does not know. */
  onUnordered: (unordered: Unordered) => boolean = () => false;
  /** Further fields of a replica's `/status`. With null, it answers no sealed request. */
  statusOf: (replica: FakeReplica) => object | null = () => ({ level: this.level, levelNewest: LEVEL_NEWEST });
  /** A sealed request for one of these paths ends its connection. */
  unsealed: readonly string[] = [];
  /** Called when a view is about to be installed. */
  onInstall: () => void = () => undefined;
  /** How far the agreed time is ahead of the client's. */
  aheadMs = 0;
  /** Whether gateways send the agreed time. Without it, the client uses its own clock. */
  tellsTime = false;
  /** The regency that gateways report to clients. With null, no replica collects replies. */
  regency: number | null = null;
  /** Stops executing; requests wait in order. */
  paused = false;
  openChannels = 0;
  #executor: Executor;
  #instance = 0;
  readonly #connections = new Set<FakeConnection>();
  readonly #waiting: { request: Request; arrivals: [FakeConnection, Envelope][] }[] = [];
  readonly #answers = new Map<string, Answer>();
  readonly #keys = new Map<string, MacKey>();

  constructor(options: {
    n?: number;
    f?: number;
    mode?: "bft" | "cft";
    administrators?: number;
    threshold?: number;
    clock: Clock;
    /** By default the key-value service. */
    service?: ServiceFactory;
    /** The level at the beginning. */
    level?: number;
  }) {
    const { level = FOUNDING_LEVEL } = options;
    this.clock = options.clock;
    this.world = new Reconfigured(options);
    const { genesis, administrators } = this.world;
    this.file = {
      format: 1,
      clusterId: hex(this.world.cluster),
      mode: genesis.mode,
      f: genesis.f,
      members: genesis.members.map((member) => ({
        ...member,
        signKey: hex(member.signKey),
        boxKey: hex(member.boxKey),
      })),
      administrators: administrators.map(({ signKey }) => hex(signKey)),
      administratorThreshold: genesis.administratorThreshold,
      clients: "open",
      signedRequests: false,
      maxClients: 100,
    };
    this.cluster = clusterOf(crypto, this.file);
    this.replicas = genesis.members.map((member) => this.#newReplica(member, genesis));
    this.#executor = new Executor({
      crypto,
      ...foundingOf(this.cluster),
      stored: new Map(level > FOUNDING_LEVEL ? [[LEVEL_ENTRY, new Writer(4).u32(level).finish()]] : []),
      levelNewest: Math.max(level, LEVEL_NEWEST),
      applied: { instance: 0, digest: this.cluster.genesis, timestampMs: 0 },
      service: options.service ?? ((state, level) => new KvService(state, level)),
    });
  }

  replica(id: number): FakeReplica {
    const replica = this.replicas.find((other) => other.id === id);
    if (!replica) throw new Error(`no replica ${id}`);
    return replica;
  }

  #newReplica(member: Member, view: View): FakeReplica {
    const identity = this.world.identities.get(member.id) as Identity;
    return new FakeReplica({ member, identity, view, links: (from) => this.links.slice(from).map(encodeLink) });
  }

  /** The state that all replicas share. */
  get executor(): Executor {
    return this.#executor;
  }

  /** The level in force. */
  get level(): number {
    return this.#executor.level;
  }

  /** The newest view. */
  get view(): View {
    return this.replicas.reduce((newest, { view }) => (view.id > newest.id ? view : newest), this.world.genesis);
  }

  /**
   * Creates the next view. All replicas, also former members, install it immediately, unless they are in `except`.
   * Connections stay open, except to replicas whose keys or address changed.
   */
  reconfigure(changeOf: (view: View) => Change, options: { except?: readonly number[] } = {}): View {
    const before = this.view;
    const { link, view } = this.world.step(before, changeOf, 1_000 * (before.id + 1));
    this.#install({ link, view, except: options.except ?? [] });
    return view;
  }

  #install({ link, view, except }: { link: Link; view: View; except: readonly number[] }): void {
    this.links.push(link);
    this.onInstall();
    for (const member of view.members) {
      const known = this.replicas.find(({ id }) => id === member.id);
      if (!known) this.replicas.push(this.#newReplica(member, view));
      else if (JSON.stringify(known.member) !== JSON.stringify(member)) {
        known.member = member;
        known.identity = this.world.identities.get(member.id) as Identity;
        this.disconnect(known);
      }
    }
    for (const replica of this.replicas) if (!except.includes(replica.id)) replica.view = view;
  }

  /** Executes a RECONFIGURE, installs its view immediately and returns its result. */
  #administer(batch: DecidedBatch): Uint8Array {
    const before = this.view;
    const next = nextView(crypto, before, batch);
    if ("view" in next) {
      const requests = batch.requests.map(({ bytes }) => bytes);
      const instance = 1_000 * (before.id + 1);
      const encoded = encodeBatch({ instance, timestampMs: batch.timestampMs, requests, attaches: batch.attaches });
      const link = this.world.link(before, encoded, { instance, identities: this.world.identitiesOf(before) });
      this.#install({ link, view: next.view, except: [] });
    }
    return encodeAdministrationResult(reconfigurationResult(next));
  }

  #key(replica: FakeReplica, keys: Uint8Array, purpose: Purpose): MacKey {
    const name = `${hex(replica.identity.boxKey)} ${purpose} ${hex(keys)}`;
    let key = this.#keys.get(name);
    if (!key) {
      const theirs = publicKeysFrom(keys);
      key = sharedMacKey(crypto, { cluster: this.cluster.id, mine: replica.identity, theirs, purpose });
      this.#keys.set(name, key);
    }
    return key;
  }

  /** Drops this replica's connections, as a crash would. */
  disconnect(replica: FakeReplica, closed = { code: 1006, reason: "" }): void {
    for (const connection of [...this.#connections]) {
      if (connection.replica === replica) this.#close(connection, closed);
    }
  }

  /** Sends bytes of the test's choice on this replica's connections. */
  inject(replica: FakeReplica, bytes: Uint8Array): void {
    for (const connection of [...this.#connections]) {
      if (connection.replica === replica) connection.events.onFrame(bytes);
    }
  }

  /** Makes the replica answer every waiting request with the advisory `status`. */
  advise(replica: FakeReplica, status: ReplyStatus): void {
    for (const { request, arrivals } of this.#waiting) {
      const arrival = arrivals.find(([connection]) => connection.replica === replica && connection.open);
      if (!arrival) continue;
      const [connection] = arrival;
      connection.events.onFrame(this.#encode(connection, request, { status, body: "full", result: EMPTY }));
    }
  }

  /** Reports the highest executed sequence, then answers the waiting requests with SESSION_EXPIRED. */
  expire(replica: FakeReplica, executedUpTo: number): void {
    for (const connection of this.#connections) {
      const request = this.#waiting.find((one) => one.request.session === connection.session)?.request;
      if (connection.replica !== replica || !connection.open || !request) continue;
      const report = { ...expiryReport(executedUpTo), body: "gone", result: EMPTY } as const;
      connection.events.onFrame(this.#encode(connection, request, report));
    }
    this.advise(replica, "SESSION_EXPIRED");
  }

  /** Makes this regency's leader collect replies, and notifies the clients that sent ASK_LEADER. */
  lead(regency: number): void {
    this.regency = regency;
    for (const connection of [...this.#connections]) if (connection.followsLeader) this.#tellLeader(connection);
  }

  get leader(): FakeReplica {
    return this.replica(leaderOf(this.view, this.regency ?? 0, 0));
  }

  #tellLeader({ events, replica }: FakeConnection): void {
    const regency = this.regency ?? 0;
    const honest = {
      view: replica.view.id,
      regency,
      collects: this.regency !== null && this.leader === replica,
      direct: false,
      full: false,
    };
    const hint = { ...honest, ...replica.hint };
    events.onFrame(encodeLeader(hint));
  }

  /** Requests that wait are lost, as if they had never arrived. */
  forgetWaiting(): void {
    this.#waiting.length = 0;
  }

  resume(): void {
    this.paused = false;
    this.#drain();
  }

  /** The newest replica at the member's port, or a placeholder that refuses connections. */
  #listener({ clientPort, id }: Member): FakeReplica {
    const there = this.replicas.filter(({ member }) => member.clientPort === clientPort);
    return there[there.length - 1] ?? new FakeReplica({ ...this.replica(id), links: () => [] });
  }

  open(member: Member, events: ChannelEvents): Channel {
    const replica = this.#listener(member);
    const connection: FakeConnection = {
      replica,
      events,
      nonce: this.tellsTime ? nonceAt(crypto, this.cluster.id, this.clock.wallMs() + this.aheadMs) : crypto.random(32),
      open: true,
      client: null,
      session: 0,
      keys: EMPTY,
      followsLeader: false,
      joiner: new PartJoiner(),
    };
    this.#connections.add(connection);
    this.openChannels++;
    this.clock.turnEnd(() => {
      if (!connection.open) return;
      if (replica.down || !this.replicas.includes(replica))
        this.#close(connection, { code: 0, reason: "ECONNREFUSED" });
      else if (replica.closeCode !== null) this.#close(connection, { code: replica.closeCode, reason: "" });
      else {
        const { cluster = this.cluster.id, replica: id = replica.id, view = replica.view.id } = replica.hello;
        events.onFrame(encodeHello({ cluster, replica: id, view, nonce: connection.nonce }));
      }
    });
    return {
      queuedBytes: 0,
      send: (frame) => {
        const copy = Uint8Array.from(frame);
        this.clock.turnEnd(() => {
          if (connection.open) this.#onFrame(connection, copy);
        });
      },
      close: () => this.clock.turnEnd(() => this.#close(connection, { code: 1000, reason: "" })),
    };
  }

  #close(connection: FakeConnection, closed: { code: number; reason: string }): void {
    if (!connection.open) return;
    connection.open = false;
    this.openChannels--;
    this.#connections.delete(connection);
    connection.events.onClosed(closed);
  }

  /** Grants every upload, reports no progress, and wants the body of every repeated request. */
  #onOtherFrame(connection: FakeConnection, frame: ClientFrame): void {
    const { replica, events } = connection;
    if (frame.type === "ASK_ADDRESSES" && !replica.silentAboutLinks) events.onFrame(encodeAddresses(replica.addresses));
    if (frame.type === "REPEAT" && frame.purpose === "repeat")
      events.onFrame(encodeRequestState(frame.sequence, "missing"));
    if (frame.type === "SEALED") this.#onSealed(connection, frame);
    if (frame.type === "UPLOAD") {
      connection.joiner = new PartJoiner();
      events.onFrame(encodeGrant({ sequence: frame.sequence, open: true }));
    }
    if (frame.type !== "PART") return;
    const joined = connection.joiner.add(frame);
    events.onFrame(encodePartAck());
    if (typeof joined !== "string") this.#onFrame(connection, joined);
  }

  /** Answers `/status` and the governance reads, and has no ballots. Trusts the keys of the connection. */
  #onSealed(connection: FakeConnection, { id, message }: SealedFrame): void {
    const { replica, events } = connection;
    const opened = openRequest(
      crypto,
      { cluster: this.cluster.id, replica: replica.id, own: replica.identity },
      message,
    );
    const status = this.statusOf(replica);
    if (!opened || !status || replica.down || this.unsealed.includes(opened.request.path)) {
      this.#close(connection, { code: CLOSE_CODES.GOING_AWAY, reason: "" });
      return;
    }
    const [path = ""] = opened.request.path.split("?");
    // The executor does not see the changes of the view.
    const executor = new Proxy(this.#executor, {
      get(target, name) {
        const value = name === "view" ? replica.view : Reflect.get(target, name);
        return typeof value === "function" ? value.bind(target) : value;
      },
    });
    const handlers = new Map(readHandlers({ crypto, readable: () => executor, nowMs: () => this.clock.wallMs() }));
    handlers.set(HEADS_PATH, () => ({ status: 200, body: encodeHeads([]) }));
    const read = handlers.get(path)?.({ body: opened.request.body, keys: publicKeysFrom(connection.keys) });
    const at = {
      view: replica.view.id,
      regency: 0,
      leader: 0,
      decided: 0,
      executed: 0,
      revision: 0,
      historyDigest: "",
    };
    const body = utf8(JSON.stringify({ replica: replica.id, cluster: this.file.clusterId, ...at, ...status }));
    const answer = opened.seal(read ?? { status: path === "/status" ? 200 : 404, body });
    events.onFrame(encodeSealedAnswer({ id, outcome: "answered", message: answer }));
  }

  #onFrame(connection: FakeConnection, bytes: Uint8Array): void {
    const frame = decodeClientFrame(bytes);
    const { replica } = connection;
    if (isRejection(frame)) {
      this.faults.push(frame.code);
      return;
    }
    if (frame.type === "ASK_LEADER") {
      connection.followsLeader = true;
      if (!replica.silentAboutLinks) this.#tellLeader(connection);
      return;
    }
    if (frame.type === "PING" || frame.type === "BLIND_PING") {
      connection.events.onFrame(encodePong(frame.type, replica.serves));
      return;
    }
    if (frame.type === "FETCH_LINKS") {
      replica.fetches++;
      if (!replica.silentAboutLinks)
        connection.events.onFrame(encodeLinks(frame.fromView, replica.links(frame.fromView)));
      return;
    }
    if (frame.type !== "AUTH" && frame.type !== "REQUEST") {
      this.#onOtherFrame(connection, frame);
      return;
    }
    if (frame.type === "AUTH") {
      const theirs = publicKeysFrom(frame.keys);
      const client = clientIdOf(crypto, theirs);
      const { session } = frame;
      const key = sharedMacKey(crypto, {
        cluster: this.cluster.id,
        mine: replica.identity,
        theirs,
        purpose: "connect",
      });
      const { nonce } = connection;
      const to = { cluster: this.cluster.id, replica: replica.id };
      const statement = authStatement({ ...to, nonce, client, session });
      if (crypto.mac(key, statement) !== frame.mac) {
        this.faults.push("AUTH");
        this.#close(connection, { code: CLOSE_CODES.UNAUTHENTICATED, reason: "UNAUTHENTICATED" });
        return;
      }
      connection.client = client;
      connection.session = session;
      connection.keys = frame.keys;
      replica.sessions.push(session);
      connection.events.onFrame(encodeWelcome());
      return;
    }
    const request = decodeRequest(crypto, frame.request);
    const envelope = decodeEnvelope(frame.envelope);
    const installed = replica.view.id;
    if (envelope.view !== installed) {
      if (envelope.view < installed) {
        const advice: Answer = { status: "NEWER_VIEW", body: "full", result: EMPTY };
        connection.events.onFrame(this.#encode(connection, request, advice));
      }
      return;
    }
    if (!this.#authentic(connection, request, envelope)) {
      this.faults.push("AUTHENTICATOR");
      return;
    }
    replica.received.push({ request, envelope });
    if (envelope.replier === COLLECTOR && replica.refusesAlone) {
      const advice: Answer = { status: replica.refusesAlone, body: "full", result: EMPTY };
      connection.events.onFrame(this.#encode(connection, request, advice));
      return;
    }
    this.#serve(connection, request, envelope);
  }

  #authentic(connection: FakeConnection, request: Request, envelope: Envelope): boolean {
    const { replica } = connection;
    if (request.client !== connection.client || request.session !== connection.session) return false;
    const theirs = publicKeysFrom(connection.keys);
    const key = this.#key(replica, connection.keys, "client-to-replica");
    const statement = Uint8Array.from(requestStatement(this.cluster.id, envelope.view, request.digest));
    const expected = crypto.mac(key, statement).slice(0, 16);
    const { authenticator } = envelope;
    if (authenticator.type === "vector")
      return macAt(authenticator.macs, positionOf(replica.view, replica.id)) === expected;
    return authenticator.mac === expected && crypto.verify(theirs.signKey, statement, authenticator.signature);
  }

  #serve(connection: FakeConnection, request: Request, envelope: Envelope): void {
    if (request.kind === "unordered") {
      const say = (honest: Answer): boolean => {
        if (connection.open) this.#reply(connection, request, envelope, honest);
        return connection.open;
      };
      if (this.onUnordered({ replica: connection.replica, connection, request, answer: say })) return;
      const answer = this.#executor.query(request);
      const honest: Answer = answer
        ? { status: "OK", body: "full", result: answer.result }
        : { status: "NOT_READY", body: "full", result: EMPTY };
      this.#reply(connection, request, envelope, honest);
      return;
    }
    const known = this.#answers.get(request.digest);
    if (known) {
      this.#reply(connection, request, envelope, known);
      return;
    }
    if (request.kind === "administer" && !reconfigures(request) && !this.#executor.screening.takes(request)) {
      this.#reply(connection, request, envelope, {
        status: "REFUSED",
        body: "full",
        result: utf8("NOT_ADMINISTRATOR"),
      });
      return;
    }
    const waiting = this.#waiting.find(({ request: other }) => other.digest === request.digest);
    if (waiting) waiting.arrivals.push([connection, envelope]);
    else this.#waiting.push({ request, arrivals: [[connection, envelope]] });
    if (!this.paused) this.#drain();
  }

  /** Executes the waiting requests, one per batch. */
  #drain(): void {
    for (const { request, arrivals } of this.#waiting.splice(0)) {
      const batch = {
        instance: ++this.#instance,
        timestampMs: Math.floor(this.clock.wallMs()) + this.aheadMs,
        requests: [request],
        upgrade: upgradeIn(request)?.level,
        attaches: attachesReady(request),
      };
      const [executed] = this.#executor.execute(batch, this.cluster.genesis).replies;
      if (!executed) throw new Error("no reply");
      const administered = reconfigures(request) ? this.#administer(batch) : null;
      const reply = administered
        ? { ...executed, result: administered, resultDigest: crypto.sha256(administered) }
        : executed;
      if (reply.status === "OK" && request.kind === "ordered") this.executed.push(request);
      const honest: Answer = {
        status: reply.status,
        body: reply.result ? "full" : "gone",
        result: reply.result ?? EMPTY,
        resultDigest: reply.resultDigest,
      };
      if (reply.status === "OK") this.#answers.set(request.digest, honest);
      const [first] = arrivals;
      if (first && arrivals.every(([, { replier }]) => replier === COLLECTOR))
        this.#answerAlone(first, request, honest);
      else for (const [connection, envelope] of arrivals) this.#reply(connection, request, envelope, honest);
    }
  }

  /** Answers a request that was sent only to the leader: a collected reply if it is OK, else one reply per replica. */
  #answerAlone([asked, envelope]: [FakeConnection, Envelope], request: Request, honest: Answer): void {
    const { client, session, replica: leader } = asked;
    const connections = [...this.#connections].filter((each) => each.client === client && each.session === session);
    if (honest.status !== "OK") {
      for (const connection of connections) this.#reply(connection, request, envelope, honest);
      return;
    }
    const others: { replica: number; mac: Uint8Array }[] = [];
    for (const replica of this.replicas) {
      if (replica === leader || others.length === leader.view.quorum - 1) continue;
      const said = replica.behaviour ? replica.behaviour(honest, request, replica) : honest;
      const answer = Array.isArray(said) ? said[0] : said;
      if (!answer) continue;
      others.push({ replica: replica.id, mac: this.#macOf(replica, { request, keys: asked.keys }, answer) });
    }
    if (others.length < leader.view.quorum - 1) return;
    const said = leader.behaviour ? leader.behaviour(honest, request, leader) : honest;
    for (const own of said === null ? [] : Array.isArray(said) ? said : [said]) {
      const collected = leader.collecting ? leader.collecting({ own, others }) : { own, others };
      const frame = ADVICE.has(own.status)
        ? this.#encode(asked, request, own)
        : this.#encodeCollected(asked, request, collected);
      this.#deliver(asked, frame, collected.own.delayMs);
    }
  }

  #macOf(replica: FakeReplica, { request, keys }: { request: Request; keys: Uint8Array }, answer: Answer): Uint8Array {
    const key = this.#key(replica, keys, "replica-to-client");
    const ids = { cluster: this.cluster.id, client: request.client };
    const mac = Buffer.from(macOfReply(crypto, key, ids, this.#fieldsOf(replica, request, answer)), "latin1");
    if (answer.corruptMac) mac[0] = (mac[0] ?? 0) ^ 1;
    return mac;
  }

  #encodeCollected({ replica, keys }: FakeConnection, request: Request, { own, others }: Collected): Uint8Array {
    const mac = Buffer.from(this.#macOf(replica, { request, keys }, own)).toString("latin1");
    const { body, result, corruptBody = false } = own;
    const sent = { body, result: corruptBody ? utf8("corrupt") : result };
    return encodeCollectedReply({ ...this.#fieldsOf(replica, request, own), ...sent }, mac, others);
  }

  #deliver(connection: FakeConnection, frame: Uint8Array, delayMs = 0): void {
    const deliver = () => {
      if (connection.open) connection.events.onFrame(frame);
    };
    if (delayMs > 0) this.clock.after(delayMs, deliver);
    else this.clock.turnEnd(deliver);
  }

  #reply(connection: FakeConnection, request: Request, envelope: Envelope, truth: Answer): void {
    const { replica } = connection;
    const mine = envelope.replier === replica.id || envelope.replier === EVERYBODY;
    const large = truth.result.length > LARGE_RESULT_BYTES && !mine && !truth.whole;
    const honest: Answer = { ...truth, body: truth.body === "full" && large ? "digest" : truth.body };
    const said = replica.behaviour ? replica.behaviour({ ...honest, result: truth.result }, request, replica) : honest;
    for (const answer of said === null ? [] : Array.isArray(said) ? said : [said]) {
      this.#deliver(connection, this.#encode(connection, request, answer), answer.delayMs);
    }
  }

  #encode(connection: FakeConnection, request: Request, answer: Answer): Uint8Array {
    const { replica } = connection;
    const key = this.#key(replica, connection.keys, "replica-to-client");
    const ids = { cluster: this.cluster.id, client: request.client };
    const { body, result, corruptMac = false, corruptBody = false } = answer;
    const frame = encodeReply(crypto, key, ids, {
      ...this.#fieldsOf(replica, request, answer),
      body,
      result: body === "full" ? (corruptBody ? utf8("corrupt") : result) : EMPTY,
    });
    const macAt = 1 + 4 + 4 + 8 + 8 + 1 + 32 + 1 + 8 + 32;
    if (corruptMac) frame[macAt] = (frame[macAt] ?? 0) ^ 1;
    return frame;
  }

  #fieldsOf(replica: FakeReplica, request: Request, answer: Answer): ReplyFields {
    const { session, sequence, kind, digest } = request;
    const { status, result } = answer;
    return {
      replica: answer.replica ?? replica.id,
      view: answer.view ?? replica.view.id,
      session,
      sequence,
      kind,
      requestDigest: answer.requestDigest ?? digest,
      status,
      position: ADVICE.has(status) ? 0 : (answer.position ?? this.#instance),
      resultDigest: answer.resultDigest ?? crypto.sha256(result),
    };
  }
}
