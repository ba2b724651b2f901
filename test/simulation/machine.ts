/**
 * One simulated machine: a disk that outlives its processes, a clock of its own, and, while a process runs on it, the
 * production replica composed as server/process/real-host.ts composes it. A process ends by a crash, by a clean stop or
 * by halting; a supervisor starts the next one. What a paused process would do is done when it goes on.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import type { Crypto, Signer } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { encodeReply, type Reply } from "../../protocol/gateway/client-frames.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { Observation } from "../../protocol/ordering/lies.ts";
import { decodeMessage, encodeMessage, type Message } from "../../protocol/ordering/messages.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { spaceReportIn } from "../../protocol/ordering/space-report.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Start } from "../../server/consensus/agreement/restart.ts";
import type { ConsensusOptions, Effect, SignatureCheck } from "../../server/consensus/state/contract.ts";
import { Observations } from "../../server/health/observations.ts";
import { RoundTrips } from "../../server/health/round-trips.ts";
import type { Gateway, TimedLinks } from "../../server/network/base/contract.ts";
import { REQUIRED_VOCABULARY, VOCABULARY } from "../../server/network/links/vocabulary.ts";
import type { Clock } from "../../server/ports/clock.ts";
import { Host } from "../../server/process/host.ts";
import type { HostParts, LinkListener, Peers } from "../../server/process/host-contract.ts";
import type { Driver } from "../../server/replica/driver.ts";
import { RequestHooks, type RequestToVerify } from "../../server/requests/request-hooks.ts";
import type { ServiceFactory } from "../../server/service/contract.ts";
import type { Executor } from "../../server/service/executor.ts";
import type { StoreHistory } from "../../server/service/store/contract.ts";
import type { StoreName } from "../../storage/base/byte-store.ts";
import type { Founding, Storage } from "../../storage/base/contract.ts";
import { NO_LINKS } from "../support/network-stubs.ts";
import { type Booted, bootedOf, type Stepped } from "./checkers/events.ts";
import type { Answer, Attacker, Outgoing } from "./contract.ts";
import { identityOf, identityOfMember } from "./crypto.ts";
import { SimulatedDisk } from "./disk.ts";
import type { GatewayHub, SimulatedGateway } from "./gateway.ts";
import type { LinkHub, LinkPort } from "./links.ts";
import type { Scheduler } from "./scheduler.ts";
import { stallingHeap } from "./stalling-heap.ts";
import { RootedService, rootOf } from "./state-root.ts";
import { fingerprint, type Trace } from "./trace.ts";
import { brief, short } from "./words.ts";

/** What a machine reports while it is correct, and how its processes end. */
export interface MachineWatcher {
  rejected(machine: Machine, from: ReplicaId, code: string): void;
  observed(machine: Machine, observation: Observation): void;
  effects(machine: Machine, effects: readonly Effect[]): void;
  executed(machine: Machine, event: Parameters<Executor["execute"]>[0], digest: string, root: string): void;
  voted(machine: Machine, message: Message, to: ReplicaId): void;
  /** Also of a machine that is not correct. */
  signed(machine: Machine, data: Uint8Array, signature: Uint8Array): void;
  reportedSpace(report: Request): void;
  booted(event: Booted): void;
  stepped(event: Stepped): void;
  regency(machine: Machine, installed: { regency: number; leader: ReplicaId }): void;
  started(machine: Machine, at: { newestInstance: number; executedInstance: number }): void;
  /** A write of its disk was completed, or is about to be. */
  wrote(machine: Machine, store: StoreName): void;
  /** The replica is no member any more, and the others can do without it. */
  retired(machine: Machine): void;
  /** The process halted by itself, or could not start. */
  failed(machine: Machine, error: unknown): void;
}

export interface MachineParts {
  readonly number: number;
  readonly self: ReplicaId;
  readonly cluster: Cluster;
  readonly crypto: Crypto;
  readonly scheduler: Scheduler;
  readonly trace: Trace;
  readonly links: LinkHub;
  readonly gateways: GatewayHub;
  readonly options: ConsensusOptions;
  readonly checkpointPeriod: number;
  readonly clientLimits: HostParts["clientLimits"];
  /** Given if the replicas save their index (state-root.ts). */
  readonly entryNames?: Set<string> | undefined;
  readonly mirrored?: HostParts["mirrored"];
  /** Its request verifier refuses one request in four. */
  readonly picky: boolean;
  readonly watcher: MachineWatcher;
}

/** Wall clocks count from here, in milliseconds since 1970, plus the skew of each machine. */
export const WALL_START_MS = 1_790_000_000_000;
export const HEALTHY_DISK_US = { min: 50, max: 2_000 };
const VERIFY_US = { min: 50, max: 1_500 };
const DEFER_US = { min: 5, max: 150 };
const TIMER_SLACK_US = 1_000;
const REFUSED_ONE_IN = 4;
/** The interval of the health checks, of which only the round trips are simulated. */
const HEALTH_US = 500_000;
const ATTACKER_IDLE_US = 50_000;

type State = "down" | "starting" | "up" | "stopping";

export class Machine {
  readonly number: number;
  readonly self: ReplicaId;
  readonly disk: SimulatedDisk;
  readonly parts: MachineParts;
  /** If set, every outgoing message passes through it, and the machine is not checked. */
  attacker: Attacker | null = null;
  /** Byzantine, or played by two machines: its own faults prove nothing. */
  trusted = true;
  /** Outlives its processes, which a real one does not, so that the judge sees all of them together. */
  readonly observations = new Observations({ warn() {}, error() {} }, () => WALL_START_MS);
  /** Its disk was rolled back, and it does not know yet: it may contradict its earlier votes. */
  forgetful = false;
  /** It has learned of the rollback, and this process or its disk remembers that. */
  aware = false;
  /** Its keys are erased: no process starts here any more. */
  retired = false;
  /** The newest level that the release installed here knows, from the next start on. */
  levelNewest = LEVEL_NEWEST;
  /** The UPGRADEs with which `kv init` made this machine's data directory. */
  foundingUpgrades: readonly Request[] = [];
  /** Founds its state from a snapshot. */
  found: HostParts["found"];
  /** Replaces or observes each service that its processes create. The roots after each batch need the given one. */
  wrapService: (given: ServiceFactory) => ServiceFactory = (given) => given;
  /** From this size on, its transfers ask for a common checkpoint. */
  rendezvousBytesMin: number | undefined;
  /** So long after each batch its service wants the next one. Null: it wants none. */
  wakeAfterMs: number | null = null;
  /** The memory for pending requests, from the next start on. */
  inFlightBytesMax: number | undefined;
  /** Changes each replica of a Byzantine machine before it runs. `sign` has its key. */
  corruptReplica: ((replica: Driver, sign: Signer) => void) | null = null;
  /** Milliseconds its wall clock is ahead. */
  skewMs = 0;
  /** How fast its monotonic clock runs. */
  clockRate = 1;
  /** How long a write to disk takes. */
  diskUs = HEALTHY_DISK_US;
  /** How long a sync without data takes. Null: as long as the slowest write. */
  probeUs: number | null = null;
  /** Until then its state store completes no write. Execution waits for it, if the process started with `mayStall`. */
  stalledUntilUs = 0;
  mayStall = false;
  /** A start found its data in a view whose link it lacked, and waited for the others. */
  awaitedLinks = false;
  /** Like a real replica, it links only to members, former members and invited replicas. */
  choosesPeers = false;
  host: Host | null = null;
  #service: RootedService | null = null;
  #executor: Executor | null = null;
  #state: State = "down";
  /** Raised whenever a process ends: callbacks of earlier processes find nobody. */
  #process = 0;
  /** The process that opened the disk last. */
  #opened = 0;
  #pausedWork: (() => void)[] | null = null;
  /** What waits while the machine is busy (`spend`). */
  #behindWork: (() => void)[] | null = null;
  #busyUntilUs = 0;

  constructor(parts: MachineParts) {
    this.parts = parts;
    this.number = parts.number;
    this.self = parts.self;
    const { scheduler, crypto } = parts;
    this.disk = new SimulatedDisk({
      crypto,
      schedule: (complete, store) => {
        const process = this.#process;
        const stallUs = store === "state" && this.replica ? Math.max(0, this.stalledUntilUs - scheduler.nowUs) : 0;
        scheduler.after(stallUs + scheduler.between(this.diskUs.min, this.diskUs.max), () => {
          this.#enter(process, () => {
            parts.watcher.wrote(this, store);
            if (process === this.#process) complete();
          });
        });
      },
    });
  }

  get state(): State {
    return this.#state;
  }

  /** While a replica runs in the process. */
  get replica(): Driver | null {
    return this.host?.replica ?? null;
  }

  /** What executes in it; of the last view while the next one begins. */
  get executor(): Executor | null {
    return this.#executor;
  }

  /** Open while a process runs. */
  get storage(): Storage | null {
    const stage = this.host?.stage;
    return stage?.type === "replica" || stage?.type === "transfer" ? stage.storage : null;
  }

  get paused(): boolean {
    return this.#pausedWork !== null;
  }

  get wallMs(): number {
    return WALL_START_MS + Math.floor(this.parts.scheduler.nowUs / 1000) + this.skewMs;
  }

  // ---- processes

  /** Starts a process on what the disk holds. */
  start(): void {
    if (this.#state !== "down" || this.retired) return;
    this.#state = "starting";
    this.#note("starts");
    const process = ++this.#process;
    this.#boot(process).catch((error: unknown) => this.#failed(process, error));
  }

  async #boot(process: number): Promise<void> {
    const { cluster, crypto, options, checkpointPeriod, picky, watcher, trace } = this.parts;
    const { self } = this;
    const logger = {
      info: (detail: object, message: string) => this.#log(process, message, detail),
      warn: (detail: object, message: string) => this.#log(process, message, detail),
      error: (detail: object, message: string) => this.#log(process, message, detail),
    };
    const host = new Host({
      cluster,
      self,
      identityOf: (view) => this.#identityIn(view),
      crypto: { ...crypto, signer: (seed) => this.#signer(seed) },
      openStorage: (founding) => this.#open(founding),
      openLinks: async (listener, peers) => this.#links(process, listener, peers),
      openGateway: async (replica, view) => this.#openGateway(process, replica, view),
      service: this.wrapService((state, level) => {
        const wakeMs = (): number | null => this.#wakeMs;
        const lied = (kind: string): void => trace.count(`lies about changes: ${kind}`);
        const shown = (history: StoreHistory): StoreHistory => this.attacker?.shown?.(history, lied) ?? history;
        this.#service = new RootedService(state, level, { wakeMs, shown, names: this.parts.entryNames });
        return this.#service;
      }),
      options,
      checkpointPeriod,
      clientLimits: this.parts.clientLimits,
      mirrored: this.parts.mirrored,
      levelNewest: this.levelNewest,
      rendezvousBytesMin: this.rendezvousBytesMin,
      foundingUpgrades: this.foundingUpgrades,
      ...(this.found ? { found: this.found } : {}),
      clock: this.#clock(process),
      verifier: (checks, then) => this.#verify(process, checks, then),
      logger,
      hooks: new RequestHooks({ logger, verifier: picky ? (request) => this.#refusal(request) : undefined }),
      ...(this.mayStall || this.inFlightBytesMax
        ? { heap: stallingHeap(() => this.stalledUntilUs > this.parts.scheduler.nowUs, this.inFlightBytesMax) }
        : {}),
      probeDisk: () =>
        new Promise((resolve) =>
          this.parts.scheduler.after(this.probeUs ?? this.diskUs.max, () => this.#enter(process, resolve)),
        ),
      diskShortage: async () => (this.disk.full ? "bytes" : null),
      retired: () => {
        this.retired = true;
        watcher.retired(this);
      },
      fatal: (error) => this.#failed(process, error),
      observer: {
        decided: () => undefined,
        phase: () => undefined,
        fault: (_source, from, code) => {
          trace.count(`rejected: ${code} of ${from === self ? "self" : "peer"}`);
          watcher.rejected(this, from, code);
        },
        observed: (observation) => {
          this.observations.add(observation);
          watcher.observed(this, observation);
        },
        clientFault: (_client, code) => trace.count(`rejected: ${code} of a client`),
        equivocated: () => undefined,
        suspected: (_leader, reason) => trace.count(`suspected: ${reason.split(" ")[0]}`),
        regencyInstalled: (regency, leader) => watcher.regency(this, { regency, leader }),
        moveOrdered: (_leader, hindrance) => trace.count(`moves: ${hindrance ?? "followed"}`),
        fetched: (kind) => trace.count(`fetched: ${kind}`),
        repaired: () => trace.count("repaired"),
        checkpoint: () => trace.count("checkpoints"),
        rootMismatch: () => trace.count("roots that differ"),
      },
      incarnated: (replica, executor, start) => {
        if (process === this.#process) this.#listen(replica, executor, start);
      },
    });
    this.host = host;
    await host.start();
    if (process !== this.#process) return;
    this.#state = "up";
    if (this.attacker) this.#every(process, ATTACKER_IDLE_US, () => this.#post(this.#idle()));
  }

  #signer(seed: Uint8Array): Signer {
    const sign = this.parts.crypto.signer(seed);
    return (data) => {
      const signature = sign(data);
      this.parts.watcher.signed(this, data, signature);
      return signature;
    };
  }

  get #wakeMs(): number | null {
    if (this.wakeAfterMs === null || !this.#executor) return null;
    return this.#executor.applied.timestampMs + this.wakeAfterMs;
  }

  /** The keys of the member it plays; those it was made with while it plays none. */
  #identityIn(view: View): Identity {
    const member = memberOf(view, this.self);
    return member ? identityOfMember(member) : identityOf(`replica ${this.self}`);
  }

  /** Deterministic for each request. */
  #refusal({ session, sequence }: RequestToVerify): string | null {
    if ((session + sequence) % REFUSED_ONE_IN !== 0) return null;
    this.parts.trace.count("refused by a picky replica");
    return "PICKY";
  }

  #log(process: number, message: string, detail: object): void {
    if (process !== this.#process) return;
    this.awaitedLinks ||= message.startsWith("requesting the membership changes");
    this.parts.trace.count(`log: ${message.split(":")[0]}`);
    const { trace } = this.parts;
    if ("savedIndex" in detail && detail.savedIndex && this.parts.entryNames)
      trace.count(`saved index: ${detail.savedIndex}`);
    trace.event(
      "note",
      this.number,
      message.length,
      0,
      () => `${this.name} says: ${message} ${JSON.stringify(detail)}`,
    );
  }

  #openGateway(process: number, replica: Driver, view: View): Gateway {
    const clock = this.#clock(process);
    const { gateways } = this.parts;
    const gateway: SimulatedGateway = gateways.open({
      machine: this.number,
      view: view.id,
      links: (fromView) => this.host?.views.encodedFrom(fromView) ?? [],
      administers: (signKey) => this.host?.views.administers(signKey) ?? false,
      replica: this.self,
      identity: this.#identityIn(view),
      enter: (run) => this.#enter(process, run),
      time: {
        nowMs: () => clock.nowUs() / 1000,
        every: (periodMs, run) => this.#every(process, periodMs * 1000, run),
      },
      admits: (client) => replica.readiness.admits(client),
      timeMs: () => this.attacker?.toldTimeMs?.(replica.core.time.nowMs) ?? replica.core.time.nowMs,
      lying: this.attacker?.answer ? (client, frame, send) => this.#answer(replica, { client, frame }, send) : null,
      collector: () => replica.leaderHint.current,
      onAuthenticated: (connection, keys) => replica.authenticity.keyring.connected(connection, keys),
      onRepeat: (connection, repeat) => replica.guard(() => replica.intake.repeat(connection, repeat)),
      onUpload: (connection, upload) => replica.guard(() => replica.intake.grants.ask(connection, upload)),
      onRequest: (connection, envelope, request) => replica.onRequest(connection, envelope, request),
      onClosed: (connection) => replica.onClosed(connection),
    });
    const close = gateway.close.bind(gateway);
    gateway.close = async () => {
      await close();
      if (process === this.#process) gateways.kill(this.number, { linger: true });
    };
    return gateway;
  }

  #answer(
    replica: Driver,
    { client, frame }: { client: Digest; frame: Uint8Array },
    send: (frame: Uint8Array) => void,
  ): void {
    const { crypto, cluster, scheduler, trace } = this.parts;
    const authentic = (reply: Reply): Uint8Array => {
      const keys = replica.authenticity.keysOf(client, null);
      return keys ? encodeReply(crypto, keys.outgoing, { cluster: cluster.id, client }, reply) : frame;
    };
    const honest: Answer = { frame, authentic };
    const answers = this.attacker?.answer?.(honest) ?? [honest];
    if (answers.length !== 1 || answers[0] !== honest) {
      trace.count("fault: lie to a client");
      trace.event(
        "fault",
        this.number,
        answers.length,
        frame.length,
        () => `${this.name} lies to client ${brief(client)}`,
      );
    }
    for (const { frame: sent, delayUs = 0 } of answers) {
      if (delayUs > 0) scheduler.after(delayUs, () => send(sent));
      else send(sent);
    }
  }

  /** Power is lost. `keep` says which of the writes not completed are on the disk. */
  crash(options: { keep: "none" | "all" | ((write: number) => boolean); linger: boolean }): void {
    if (this.#state === "down") return;
    this.#note("crashes");
    this.#end(options);
    this.disk.crash({ keep: options.keep });
  }

  /** A clean stop: drains for `drainMs`, then the process ends by itself. */
  stop(drainMs: number): void {
    const { host } = this;
    if (this.#state !== "up" || !host) return;
    this.#state = "stopping";
    this.#note("stops");
    const process = this.#process;
    const closed = async (): Promise<void> => {
      await host.stop(drainMs);
      if (process !== this.#process) return;
      this.#end({ linger: true });
      this.disk.crash({ keep: "all" });
      this.#note("stopped");
    };
    closed().catch((error: unknown) => this.#failed(process, error));
  }

  /** The process stands still until `resume`; its kernel goes on. */
  pause(): void {
    if (this.#state === "down" || this.#pausedWork) return;
    this.#note("pauses");
    this.#pausedWork = [];
  }

  resume(): void {
    const work = this.#pausedWork;
    if (!work) return;
    this.#note("goes on");
    this.#pausedWork = null;
    for (const run of work) this.parts.scheduler.after(0, run);
  }

  #end(options: { linger: boolean }): void {
    this.#process++;
    this.#state = "down";
    this.#pausedWork = null;
    this.parts.links.detach(this.number, options);
    this.parts.gateways.kill(this.number, options);
    this.host = null;
    this.#service = null;
    this.#executor = null;
  }

  #failed(process: number, error: unknown): void {
    if (process !== this.#process) return;
    const why = error instanceof QuorateError ? error.code : String(error);
    this.#note(`halts: ${why}`);
    this.#end({ linger: true });
    const { random } = this.parts.scheduler;
    this.disk.crash({ keep: () => random.chance(0.5) });
    this.parts.watcher.failed(this, error);
  }

  // ---- what a process is given

  /** Runs for one process: later while it is paused, never once it is gone. */
  #enter(process: number, run: () => void): void {
    if (process !== this.#process) return;
    const waiting = this.#pausedWork ?? this.#behindWork;
    if (waiting) waiting.push(() => this.#enter(process, run));
    else run();
  }

  /** What runs now takes this long: the machine's clock moves on, and nothing else runs meanwhile. */
  spend(us: number): void {
    const { scheduler } = this.parts;
    this.#busyUntilUs = Math.max(this.#busyUntilUs, scheduler.nowUs) + Math.ceil(us);
    if (this.#behindWork) return;
    const work: (() => void)[] = [];
    this.#behindWork = work;
    const release = (): void => {
      if (scheduler.nowUs < this.#busyUntilUs) {
        scheduler.after(this.#busyUntilUs - scheduler.nowUs, release);
        return;
      }
      this.#behindWork = null;
      for (const run of work) run();
    };
    release();
  }

  #clock(process: number): Clock {
    const { scheduler } = this.parts;
    const bornUs = scheduler.nowUs;
    const rate = this.clockRate;
    const nowUs = (): number => Math.floor((Math.max(scheduler.nowUs, this.#busyUntilUs) - bornUs) * rate) + 1_000_000;
    return {
      nowUs,
      wallMs: () => this.wallMs,
      defer: (callback) => {
        scheduler.after(scheduler.between(DEFER_US.min, DEFER_US.max), () => this.#enter(process, callback));
      },
      at: (us, callback) => {
        const delayUs = Math.max(0, us - nowUs()) / rate + scheduler.random.next() * TIMER_SLACK_US;
        const timer = scheduler.after(delayUs, () => this.#enter(process, callback));
        return () => timer.cancel();
      },
    };
  }

  #every(process: number, periodUs: number, run: () => void): () => void {
    let ended = false;
    const again = (): void => {
      this.parts.scheduler.after(periodUs, () => {
        if (ended || process !== this.#process) return;
        this.#enter(process, run);
        again();
      });
    };
    again();
    return () => {
      ended = true;
    };
  }

  #verify(process: number, checks: readonly SignatureCheck[], then: (valid: readonly boolean[]) => void): void {
    const { scheduler, crypto } = this.parts;
    const valid = checks.map((check) => crypto.verify(check.publicKey, check.statement, check.signature));
    scheduler.after(scheduler.between(VERIFY_US.min, VERIFY_US.max), () => this.#enter(process, () => then(valid)));
  }

  // ---- what enters and leaves

  #links(process: number, listener: LinkListener, { view, others }: Peers): TimedLinks {
    const { links } = this.parts;
    const queues = new Map<ReplicaId, Uint8Array[]>();
    let reported: Uint8Array | null = null;
    let open = true;
    const alive = (): boolean => open && process === this.#process;
    const enter = (run: () => void): void => this.#enter(process, () => alive() && run());
    const send = (peer: ReplicaId, payload: Uint8Array): void => {
      if (!alive()) return;
      const queue = queues.get(peer);
      if (queue) queue.push(payload);
      else queues.set(peer, [payload]);
      // A broadcast is the same bytes for everybody.
      if (reported === payload) return;
      reported = payload;
      if (this.trusted) this.#report(payload, peer);
    };
    const clock = this.#clock(process);
    const roundTrips = new RoundTrips(() => clock.nowUs() / 1_000);
    const stopProbing = this.#every(process, HEALTH_US, () => {
      const peers = links.connected(this.number);
      roundTrips.keepOnly(peers);
      for (const peer of peers) {
        const nonce = roundTrips.probe(peer);
        if (nonce !== null) links.echo(this.number, peer, () => enter(() => roundTrips.echoed(peer, nonce)));
      }
    });
    const peers = this.choosesPeers ? new Set([...view.members, ...others].map(({ id }) => id)) : undefined;
    const take = (presented: readonly Uint8Array[]): void => {
      const proven = [...(this.host?.views.leadingOn(presented).proven ?? [])];
      if (proven.length > 0) listener.onMessage(this.self, { type: "LINKS", view: 0, regency: 0, links: proven }, 0);
    };
    const port: LinkPort = {
      machine: this.number,
      peers,
      chain: { present: () => this.host?.views.encodedFrom(0) ?? [], take: (all) => enter(() => take(all)) },
      vocabulary: this.levelNewest < LEVEL_NEWEST ? REQUIRED_VOCABULARY : VOCABULARY,
      onMessages: (from, payloads) => enter(() => this.#deliver(listener, from, payloads)),
      onProgress: (from, progress) => enter(() => listener.onProgress(from, progress)),
      onTiming: enter,
      onConnected: (peer) => enter(() => listener.onConnected(peer)),
      onDisconnected: (peer) => enter(() => listener.onDisconnected(peer)),
    };
    links.attach(port);
    return {
      ...NO_LINKS,
      send,
      flush: () => {
        if (!alive()) return;
        for (const [peer, payloads] of queues) this.#leave(peer, payloads);
        queues.clear();
      },
      admit: ({ id }) => alive() && peers?.add(id) && links.attach(port),
      punish: (peer) => links.punish(this.number, peer),
      connected: () => links.connected(this.number),
      knows: (peer, type) => links.knows(this.number, peer, type),
      traffic: (peer) => links.traffic(this.number, peer),
      throttle: (peer, bytes) => alive() && links.throttle(this.number, peer, bytes),
      queuedBytes: (peer) => links.queuedBytes(this.number, peer),
      probe: (peer, address, then) => links.probe(this.number, peer, address, (result) => enter(() => then(result))),
      roundTripMs: (peer) => roundTrips.leastMs(peer),
      close: async () => {
        if (alive()) links.detach(this.number, { linger: true });
        open = false;
        stopProbing();
      },
    };
  }

  async #open(founding: Founding): Promise<Storage> {
    const storage = await this.disk.open({ founding });
    const { forgotten } = storage.journal.atOpen;
    if (forgotten) this.aware = true;
    // A process that learned of the rollback but could not write that down has taken the knowledge with it.
    else if (this.#opened !== this.#process) this.aware = false;
    this.#opened = this.#process;
    return storage;
  }

  #report(payload: Uint8Array, to: ReplicaId): void {
    const message = decodeMessage(payload);
    if (isRejection(message)) throw new Error(`replica ${this.self} encodes what nobody can decode: ${message.code}`);
    if (this.forgetful && !this.aware) return;
    this.parts.watcher.voted(this, message, to);
  }

  #leave(peer: ReplicaId, payloads: readonly Uint8Array[]): void {
    const { links, scheduler, trace } = this.parts;
    const { attacker } = this;
    for (const payload of payloads)
      trace.event("send", this.number, peer, fingerprint(payload), () => `${this.name} > ${peer}  ${short(payload)}`);
    if (!attacker) {
      links.send(this.number, peer, payloads);
      return;
    }
    for (const payload of payloads) {
      const message = decodeMessage(payload);
      if (!isRejection(message)) this.#post(attacker.rewrite({ to: peer, message }, scheduler.nowUs));
    }
  }

  #idle(): readonly Outgoing[] {
    return this.attacker?.idle(this.parts.scheduler.nowUs) ?? [];
  }

  #post(outgoing: readonly Outgoing[]): void {
    const { links, scheduler, trace } = this.parts;
    for (const { to, message, delayUs = 0 } of outgoing) {
      const payload = encodeMessage(message);
      trace.count("fault: sent by an attacker");
      trace.event("fault", this.number, to, fingerprint(payload), () => `${this.name} > ${to} !${short(payload)}`);
      const post = (): void => links.send(this.number, to, [payload]);
      if (delayUs > 0) scheduler.after(delayUs, post);
      else post();
    }
  }

  #deliver(listener: LinkListener, from: ReplicaId, payloads: readonly Uint8Array[]): void {
    const { trace } = this.parts;
    for (const payload of payloads) {
      trace.event(
        "receive",
        this.number,
        from,
        fingerprint(payload),
        () => `${from} > ${this.name}  received ${short(payload)}`,
      );
      const message = decodeMessage(payload);
      if (!isRejection(message)) this.attacker?.observe(from, message);
      listener.onMessage(from, message, payload.length);
    }
  }

  /** The seams of the driver that reports need: effects as they are performed, batches as they execute. */
  #listen(replica: Driver, executor: Executor, start: Start): void {
    const { watcher, crypto } = this.parts;
    const { core } = replica;
    const service = this.#service;
    const { instance: executedInstance } = executor.applied;
    watcher.started(this, {
      newestInstance: Math.max(start.newest?.instance ?? 0, start.lastDecided.instance),
      executedInstance,
    });
    this.corruptReplica?.(replica, this.#signer(this.#identityIn(executor.view).signSeed));
    const process = this.#process;
    const answersReads = (): boolean => replica.readiness.answersReads && (!this.forgetful || this.aware);
    if (this.trusted) watcher.booted(bootedOf(this.self, executor.view, start));
    // Not at the core: a replica that is shutting down drops its own report, yet sends it to the others.
    const accept = replica.input.bind(replica);
    replica.input = (input) => {
      if (input.type === "request" && spaceReportIn(input.request) !== null) watcher.reportedSpace(input.request);
      accept(input);
    };
    const step = core.step.bind(core);
    core.step = (input) => {
      const effects = step(input);
      if (this.trusted && process === this.#process)
        watcher.stepped({ replica: this.self, input, effects, answersReads });
      watcher.effects(this, effects);
      return effects;
    };
    // From one view to the next it is the same one.
    if (this.#executor === executor) return;
    this.#executor = executor;
    const execute = executor.execute.bind(executor);
    executor.execute = (batch, digest) => {
      const outcome = execute(batch, digest);
      if (this.trusted && service) {
        const root = rootOf(crypto, { digest, entries: service.root, replies: outcome.replies });
        watcher.executed(this, batch, digest, root);
      }
      return outcome;
    };
  }

  /** How traces call it. */
  get name(): string {
    return this.number === this.self ? `r${this.self}` : `r${this.self}'`;
  }

  #note(what: string): void {
    const { trace } = this.parts;
    trace.event("machine", this.number, what.length, 0, () => `${this.name} ${what}`);
  }
}
