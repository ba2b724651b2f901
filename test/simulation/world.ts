/**
 * A world: machines, clients and wires under one scheduler, with the checkers listening. It knows no faults of its own;
 * `faults.ts` steers it through what is public here.
 */
import type { Clock, Transport } from "../../client/base/ports.ts";
import type { Kv } from "../../client/kv/kv.ts";
import { type ConnectionOptions, type Ends, open } from "../../client/open.ts";
import { concat, copyOf, type Digest, hex, latin1, utf8 } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import { CLIENTS_DEFAULT } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { decodeClientFrame } from "../../protocol/gateway/client-frames.ts";
import { type Cluster, type ClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import { ViewChain } from "../../protocol/membership/view-chain.ts";
import { linkBytesPerSMin } from "../../protocol/ordering/progress.ts";
import { decodeRequest, type Request } from "../../protocol/ordering/request.ts";
import type { Mode, ReplicaId, View } from "../../protocol/ordering/view.ts";
import { NOTE_FIRST_LINE } from "../../protocol/proofs/note.ts";
import type { ConsensusOptions, Effect } from "../../server/consensus/state/contract.ts";
import type { StoreName } from "../../storage/base/byte-store.ts";
import type { RunObserver } from "./checkers/events.ts";
import { LinkRepetitions, type Sent, withRepetitionsChecked } from "./checkers/repetitions.ts";
import { checkObservation, checkVerdicts, checkWrongAnswer, isCorrect } from "./checkers/verdicts.ts";
import { VotesChecker } from "./checkers/votes.ts";
import { type CallRecord, SimulatedClient, simulatedClientId, type Workload } from "./client.ts";
import { type Attacker, Stall, Violation } from "./contract.ts";
import { identityOf, worldCrypto } from "./crypto.ts";
import { fastCrypto } from "./fast-crypto.ts";
import { GatewayHub } from "./gateway.ts";
import { LinkHub } from "./links.ts";
import { Machine, type MachineParts, type MachineWatcher, WALL_START_MS } from "./machine.ts";
import { Network } from "./network.ts";
import type { Random } from "./random.ts";
import { foundingUpgradesOf } from "./release.ts";
import { Scheduler } from "./scheduler.ts";
import { StoreUser } from "./store-user.ts";
import { Trace } from "./trace.ts";
import { brief } from "./words.ts";

/** What an attacker is made from: all that a Byzantine replica may know. */
export interface AttackerParts {
  readonly self: ReplicaId;
  readonly cluster: Cluster;
  readonly identity: Identity;
  readonly crypto: Crypto;
  readonly random: Random;
}

export interface WorldOptions {
  readonly seed: number;
  readonly n: number;
  readonly f: number;
  readonly mode?: Mode;
  readonly clients: number;
  readonly workload: Workload;
  readonly consensus: ConsensusOptions;
  readonly checkpointPeriod: number;
  /** The prefixes for which every replica keeps trees. */
  readonly mirrored?: readonly string[] | undefined;
  readonly signedRequests: boolean;
  /** The replica whose request verifier refuses some of what all others take. */
  readonly picky?: ReplicaId | null;
  /** Only the clients of this world are founding ones; whoever else comes needs a grant. */
  readonly rights?: boolean;
  /** Besides the one that signs all statements. */
  readonly administrators?: readonly Identity[];
  /** Instances per leader: the malicious fault model. */
  readonly rotation?: number;
  /** Machines with the keys of replicas that are no members yet: their ids follow those of the members. */
  readonly joining?: number;
  /** Members that are played by two machines each: the second ones are numbered after all others. */
  readonly twins?: readonly ReplicaId[];
  /** Endpoints beyond machines and clients, for whatever drives the wires by itself (Byzantine clients). */
  readonly extraEndpoints?: number;
  /** As `kv init` makes it: the cluster orders the UPGRADEs to the newest level first, and clients encrypt. */
  readonly released?: boolean;
  /** Instead of the newest level, as an earlier release founds it. */
  readonly foundedLevel?: number;
  /** For a cluster that is founded from a snapshot (`Machine.found`), or that lists its clients. */
  readonly file?: Partial<Pick<ClusterFile, "clusterId" | "origin" | "clients">>;
  readonly clientLimits?: MachineParts["clientLimits"];
  readonly entryNames?: MachineParts["entryNames"];
  /** Clients use what level 2 brings, as soon as it is in force. */
  readonly store?: boolean;
  /** More than f replicas will forget their votes, so that none can be held to them. */
  readonly exceedsFaultBound?: boolean;
  /** Besides `VotesChecker`, which every other world has. */
  readonly observers: (world: World) => readonly RunObserver[];
  readonly listener?: (line: string) => void;
}

const CLUSTER_ID = "51".repeat(32);
const MAX_CLIENTS = 1_000;
const START_US = 1_000_000;
const SAMPLE_US = 500_000;
const READING_US_MAX = 10_000_000;
const NOTE_START = utf8(NOTE_FIRST_LINE);
const WRITE_START = utf8("\x0fquorate/write/1");

export class World {
  readonly options: WorldOptions;
  readonly scheduler: Scheduler;
  readonly trace: Trace;
  readonly network: Network;
  readonly crypto: Crypto;
  readonly file: ClusterFile;
  readonly cluster: Cluster;
  readonly machines: readonly Machine[];
  readonly clients: readonly SimulatedClient[];
  /** What the programs of the clients do besides, where there is level 2. */
  readonly storeUsers: readonly StoreUser[];
  readonly links: LinkHub;
  readonly gateways: GatewayHub;
  readonly calls: CallRecord[] = [];
  /** What correct clients report to. */
  readonly observer: RunObserver = this.#guarded();
  /** For clients whose clock is right. */
  readonly clock: Clock;
  /** The highest instance that a correct replica decided. */
  decided = 0;
  /** The highest regency that a correct replica installed, by view. */
  readonly regencies = new Map<number, number>();
  /** What to do when the process of a machine ended by itself; by default that ends the run. */
  onFailed: (machine: Machine, error: unknown) => void = (_machine, error) => this.scheduler.fail(error);
  /** A replica runs, and nobody was told yet with what. */
  onStarted: (machine: Machine) => void = () => undefined;
  onRetired: (machine: Machine) => void = () => undefined;
  onEffects: (machine: Machine, effects: readonly Effect[]) => void = () => undefined;
  /** A correct replica has rejected something from another correct one. */
  onBlamed: (member: ReplicaId, code: string) => void = () => undefined;
  readonly effectWatchers: ((machine: Machine, effect: Effect) => void)[] = [];
  onWrote: (machine: Machine, store: StoreName) => void = () => undefined;
  /** A client sends this request for the first time. */
  onRequest: (endpoint: number, request: Request) => void = () => undefined;
  onSample: () => void = () => undefined;
  /** Machines and clients on the wires. */
  readonly endpoints: number;
  readonly #observers: readonly RunObserver[];
  readonly #issued = new Set<Digest>();
  readonly #views: View[];
  #chain: ViewChain;

  constructor(options: WorldOptions) {
    this.options = options;
    const { n, seed, listener, twins = [] } = options;
    this.scheduler = new Scheduler({ seed, startUs: START_US });
    this.trace = new Trace(this.scheduler, listener ?? null);
    this.crypto = worldCrypto(this.scheduler.random);
    this.file = { ...clusterFile(options), ...options.file };
    this.cluster = clusterOf(this.crypto, this.file);
    this.#views = [this.cluster.view];
    this.#chain = ViewChain.of(this.cluster.view);
    const { joining = 0 } = options;
    const identities = [...Array.from({ length: n + joining }, (_, id) => id), ...twins];
    const firstClient = identities.length;
    const endpoints = firstClient + options.clients + (options.extraEndpoints ?? 0);
    this.endpoints = endpoints;
    const { scheduler, trace, crypto, cluster } = this;
    this.clock = {
      monotonicMs: () => scheduler.nowUs / 1000,
      wallMs: () => WALL_START_MS + scheduler.nowUs / 1000,
      after: (delayMs, run) => scheduler.after(delayMs * 1000, run),
      turnEnd: (run) => void scheduler.after(0, run),
      random: () => scheduler.random.next(),
    };
    this.network = new Network({ scheduler, trace, endpoints });
    this.links = new LinkHub(this.network, identities);
    this.gateways = new GatewayHub({
      network: this.network,
      cluster,
      crypto,
      identities,
    });
    const watcher = this.#watcher();
    const { links, gateways } = this;
    links.watch = (from, to) => this.#checkRepetitions(this.machines[from] as Machine, this.machines[to] as Machine);
    links.listens = (machine) => gateways.listens(machine);
    const { consensus, checkpointPeriod, mirrored } = options;
    const parts = { cluster, crypto, scheduler, trace, links, gateways, watcher };
    const { clientLimits, entryNames } = options;
    const shared = { ...parts, options: consensus, checkpointPeriod, mirrored, clientLimits, entryNames };
    this.machines = identities.map(
      (self, number) => new Machine({ ...shared, number, self, picky: self === options.picky }),
    );
    for (const machine of this.machines) if (twins.includes(machine.self)) machine.trusted = false;
    this.#observers = [
      ...(options.exceedsFaultBound ? [] : [new VotesChecker(fastCrypto)]),
      ...options.observers(this),
    ];
    if (options.released) this.#found();
    this.clients = Array.from({ length: options.clients }, (_, number) => {
      return new SimulatedClient({
        number,
        file: this.file,
        crypto,
        scheduler,
        trace,
        transport: this.checked(this.transport(number)),
        open: (ends) => this.open(ends),
        observer: this.observer,
        workload: options.workload,
        calls: this.calls,
        signed: options.signedRequests,
      });
    });
    const { thinkUs } = options.workload;
    this.storeUsers = (options.store ? this.clients : []).map((client, number) => {
      return new StoreUser({ number, seed, client, scheduler, trace, observer: this.observer, thinkUs });
    });
  }

  #checkRepetitions(from: Machine, to: Machine): (sent: Sent) => void {
    const bytesPerSMin = linkBytesPerSMin(this.options.consensus, this.view);
    const repetitions = new LinkRepetitions(this.scheduler, `${from.name} > ${to.name}`, bytesPerSMin);
    return (sent) => from.trusted && to.trusted && repetitions.sent(sent, from.replica?.core.leader === to.self);
  }

  #found(): void {
    const upgrades = foundingUpgradesOf(this.crypto, this.cluster, this.options.foundedLevel);
    for (const upgrade of upgrades) this.issue(upgrade);
    for (const machine of this.machines) if (machine.self < this.options.n) machine.foundingUpgrades = upgrades;
  }

  /** The highest level at which a correct replica executes. */
  get level(): number {
    return Math.max(...this.machines.map(({ trusted, executor }) => (trusted ? (executor?.level ?? 0) : 0)));
  }

  /** The newest view that a machine knows of, and every one before it. */
  get views(): readonly View[] {
    for (const { host } of this.machines) {
      const chain = host?.views.chain;
      if (chain && chain.newest.id > this.#chain.newest.id) this.#chain = chain;
      while (chain?.of(this.#views.length)) this.#views.push(chain.of(this.#views.length) as View);
    }
    return this.#views;
  }

  /** What leads to the newest view. */
  get chain(): ViewChain {
    void this.views;
    return this.#chain;
  }

  /** Of the newest view. */
  get highestRegency(): number {
    return this.regencies.get(this.view.id) ?? 0;
  }

  get view(): View {
    return this.views.at(-1) as View;
  }

  /** Where a client, or an extra one, is on the wires. */
  endpointOf(client: number): number {
    return this.machines.length + client;
  }

  /** The way to the replicas for a client, or for an extra one; what is sent on it counts as issued. */
  transport(client: number): Transport {
    return this.gateways.transport(this.endpointOf(client), (frame) => this.#sent(this.endpointOf(client), frame));
  }

  /** Connects a correct SDK, which must not accuse a correct replica. */
  open(options: ConnectionOptions<string> & Ends): Promise<Kv<string>> {
    return open<string>({
      ...options,
      onWrongAnswer: ({ replica }) => {
        if (!isCorrect(this, replica)) this.trace.count("observed: answer");
        this.#judge(() => checkWrongAnswer(this, replica));
      },
    });
  }

  /** For one correct SDK. */
  checked(transport: Transport): Transport {
    return withRepetitionsChecked(transport, this.scheduler, this.options.n);
  }

  get nowUs(): number {
    return this.scheduler.nowUs;
  }

  /** Makes a member's machine Byzantine. */
  corrupt(id: ReplicaId, make: (parts: AttackerParts) => Attacker): void {
    const machine = this.machines[id] as Machine;
    const { cluster, crypto, scheduler } = this;
    const identity = identityOf(`replica ${id}`);
    machine.trusted = false;
    machine.attacker = make({ self: id, cluster, identity, crypto, random: scheduler.random });
  }

  setClocksBack(byMs: number): void {
    for (const each of [...this.machines, ...this.clients]) each.skewMs -= byMs;
    this.trace.count("fault: all clocks set back");
    this.trace.event("fault", -1, 0, byMs, () => `all clocks are set back by ${byMs} ms`);
  }

  start(): void {
    for (const machine of this.machines) machine.start();
    for (const client of this.clients) client.start();
    for (const user of this.storeUsers) user.start();
    this.#sample();
  }

  /** @throws whatever goes wrong */
  run(options: { untilUs: number; done?: () => boolean }): Promise<void> {
    return this.scheduler.run(options);
  }

  tell(event: (observer: RunObserver) => void): void {
    for (const observer of this.#observers) event(observer);
  }

  /** A client, or an administrator, has sent this. */
  issue(request: Request): void {
    if (this.#issued.has(request.digest)) return;
    this.#issued.add(request.digest);
    this.#told((observer) => observer.issued?.({ client: request.client, request }));
  }

  /** Every client has done what it wanted, and knows what became of it. */
  get finished(): boolean {
    return [...this.clients, ...this.storeUsers].every(({ finished }) => finished);
  }

  /** Every one of these machines is up, in the same regency, stands at the same instance, and has executed it. */
  converged(machines: readonly Machine[]): boolean {
    const [first] = machines;
    if (!first?.replica) return false;
    const { lastDecided, regency } = first.replica.core.state;
    return machines.every(({ replica }) => {
      if (!replica) return false;
      const state = replica.core.state;
      return (
        state.view === this.view.id &&
        state.regency === regency &&
        state.lastDecided.digest === lastDecided.digest &&
        replica.executedInstance === lastDecided.instance &&
        replica.execution.backlog === 0
      );
    });
  }

  /** Where a machine stands, in words. */
  standing(machine: Machine): string {
    const { replica } = machine;
    if (!replica) {
      const stage = machine.host?.stage;
      const transfer = stage?.type === "transfer" ? ` ${JSON.stringify(stage.transfer.progress)}` : "";
      return `${machine.name} ${machine.state} ${stage?.type ?? ""}${transfer}`;
    }
    const { forgotten, heard } = replica.core.state;
    const { lastDecided, regency, leader, abstainingUntil, holding, catchingUp, pendingRequests } = replica.core.state;
    const flags = `${holding ? " holding" : ""}${catchingUp ? " catching up" : ""}${machine.paused ? " paused" : ""}${forgotten ? " forgotten" : ""}${heard ? "" : " not heard"}`;
    return (
      `${machine.name} ${machine.state} decided ${lastDecided.instance} ${brief(lastDecided.digest)} executed ` +
      `${replica.executedInstance} regency ${regency} leader ${leader} abstains ${abstainingUntil} pending ${pendingRequests}${flags}`
    );
  }

  /**
   * The bytes that these machines hold on disk for the same instance must be the same.
   * @throws Violation
   */
  async compareStates(machines: readonly Machine[]): Promise<void> {
    let over = false;
    const compared = this.#compare(machines).finally(() => {
      over = true;
    });
    compared.catch(() => undefined);
    // A store that is being written to is read when that is done, which takes virtual time.
    await this.run({ untilUs: this.nowUs + READING_US_MAX, done: () => over });
    if (!over) throw new Stall("a stored state cannot be read");
    await compared;
  }

  async #compare(machines: readonly Machine[]): Promise<void> {
    let expected: { name: string; instance: number; digest: string } | null = null;
    for (const machine of machines) {
      const { storage, disk } = machine;
      // What is damaged there cannot be compared, and was not met yet.
      if (!storage || !disk.sound) continue;
      const parts: Uint8Array[] = [];
      const { instance } = storage.state.applied;
      for await (const chunk of storage.state.chunks({ from: "", to: "\u00ff" })) {
        for (const [key, value] of chunk) {
          parts.push(utf8(`${key.length} ${value.length} `), Buffer.from(key, "latin1"), value);
        }
      }
      if (storage.state.applied.instance !== instance) continue;
      const found = { name: machine.name, instance, digest: hex(this.crypto.sha256(concat(parts))) };
      expected ??= found;
      if (found.instance === expected.instance && found.digest !== expected.digest) {
        throw new Violation(
          "state",
          `after instance ${instance} ${found.name} and ${expected.name} stored other bytes`,
        );
      }
    }
  }

  #sent(endpoint: number, frame: Uint8Array): void {
    const decoded = decodeClientFrame(frame);
    if (isRejection(decoded) || decoded.type !== "REQUEST") return;
    const request = decodeRequest(this.crypto, copyOf(decoded.request));
    if (!this.#issued.has(request.digest)) this.onRequest(endpoint, request);
    this.issue(request);
  }

  /** Observers must not throw into product code, which would take it for its own fault. */
  #told(event: (observer: RunObserver) => void): void {
    try {
      for (const observer of this.#observers) event(observer);
    } catch (error) {
      this.scheduler.fail(error);
    }
  }

  #judge(check: () => void): void {
    try {
      if (!this.options.exceedsFaultBound) check();
    } catch (error) {
      this.scheduler.fail(error);
    }
  }

  #guarded(): RunObserver {
    return {
      pending: (event) => this.#told((observer) => observer.pending?.(event)),
      called: (event) => this.#told((observer) => observer.called?.(event)),
      notExecuted: (event) => this.#told((observer) => observer.notExecuted?.(event)),
      finished: (event) => this.#told((observer) => observer.finished?.(event)),
      acknowledged: (event) => this.#told((observer) => observer.acknowledged?.(event)),
      watched: (event) => this.#told((observer) => observer.watched?.(event)),
    };
  }

  #watcher(): MachineWatcher {
    return {
      rejected: ({ trusted }, from, code) => {
        if (!trusted || !isCorrect(this, from)) return;
        this.trace.count(`earned by a correct replica: ${code}`);
        this.onBlamed(from, code);
      },
      observed: (machine, observation) => {
        if (machine.trusted) this.trace.count(`observed: ${observation.kind}`);
        this.#judge(() => checkObservation(this, machine, observation));
      },
      effects: (machine, effects) => this.#effects(machine, effects),
      executed: (machine, batch, digest, root) => {
        const { instance } = batch;
        this.trace.event(
          "execute",
          machine.number,
          instance,
          batch.requests.length,
          () => `${machine.name} executed ${instance}`,
        );
        this.#told((observer) => observer.executed?.({ replica: machine.self, instance, digest, root }));
      },
      voted: (machine, message, to) =>
        this.#told((observer) => observer.voted?.({ replica: machine.self, message, to })),
      signed: (machine, data, signature) => this.#signed(machine, data, signature),
      reportedSpace: (report) => this.issue(report),
      booted: (event) => this.#told((observer) => observer.booted?.(event)),
      stepped: (event) => this.#told((observer) => observer.stepped?.(event)),
      wrote: (machine, store) => this.onWrote(machine, store),
      started: (machine, at) => {
        const { newestInstance } = at;
        this.onStarted(machine);
        this.trace.event(
          "machine",
          machine.number,
          newestInstance,
          1,
          () => `${machine.name} is up with ${newestInstance}`,
        );
        if (machine.trusted) this.#told((observer) => observer.restarted?.({ replica: machine.self, ...at }));
      },
      regency: (machine, { regency, leader }) => {
        this.trace.event(
          "note",
          machine.number,
          regency,
          leader,
          () => `${machine.name} installs regency ${regency} of ${leader}`,
        );
        const view = machine.replica?.core.state.view ?? 0;
        const highest = this.regencies.get(view) ?? 0;
        if (!machine.trusted || regency <= highest) return;
        this.trace.count("regency changes", regency - highest);
        this.regencies.set(view, regency);
      },
      retired: (machine) => this.onRetired(machine),
      failed: (machine, error) => this.onFailed(machine, error),
    };
  }

  #signed({ self: replica, trusted, forgetful, aware }: Machine, data: Uint8Array, signature: Uint8Array): void {
    const begins = (start: Uint8Array): boolean => start.every((byte, at) => data[at] === byte);
    if (begins(NOTE_START)) this.#told((observer) => observer.signedNote?.({ replica, text: latin1(data), signature }));
    if (!trusted || !begins(WRITE_START)) return;
    this.#told((observer) => observer.signedWrite?.({ replica, statement: data, forgetful: forgetful && !aware }));
  }

  #effects(machine: Machine, effects: readonly Effect[]): void {
    this.onEffects(machine, effects);
    for (const effect of effects) {
      for (const watch of this.effectWatchers) watch(machine, effect);
      if (effect.type === "decide") this.#decided(machine, effect);
      else if (effect.type === "mustSign") this.trace.count("a client must sign");
      else if (effect.type === "equivocated" && machine.trusted)
        this.#told((observer) => observer.accused?.(effect.equivocation));
      else if (effect.type === "suspect")
        this.trace.event(
          "note",
          machine.number,
          effect.leader,
          effect.reason.length,
          () => `${machine.name} suspects ${effect.leader}: ${effect.reason}`,
        );
      else if (effect.type === "misbehaved")
        this.trace.event(
          "note",
          machine.number,
          effect.replica,
          effect.code.length,
          () => `${machine.name} blames ${effect.replica}: ${effect.code}`,
        );
    }
  }

  #decided(machine: Machine, effect: Extract<Effect, { type: "decide" }>): void {
    const { instance, digest, batch } = effect.decision;
    const { requests, timestampMs, upgrade, outlined, elapsedMs, attaches } = batch;
    this.trace.event(
      "decide",
      machine.number,
      instance,
      digest.charCodeAt(0),
      () => `${machine.name} decides ${instance} ${brief(digest)} (${requests.length})`,
    );
    if (!machine.trusted) return;
    this.decided = Math.max(this.decided, instance);
    const decided = {
      replica: machine.self,
      instance,
      digest,
      requests,
      timestampMs,
      upgrade,
      outlined,
      elapsedMs,
      attaches,
    };
    this.#told((observer) => observer.decided?.(decided));
  }

  #sample(): void {
    this.scheduler.after(SAMPLE_US, () => {
      this.onSample();
      this.#judge(() => checkVerdicts(this));
      for (const { replica, storage, trusted, self } of this.machines) {
        if (!replica || !storage || !trusted) continue;
        const { pendingRequests, pendingBytes, bufferedMessages } = replica.core.state;
        const executionBacklog = replica.execution.backlog;
        const logRecords = storage.journal.last - storage.journal.base.instance;
        const counts = { pendingRequests, pendingBytes, bufferedMessages, executionBacklog, logRecords };
        this.#told((observer) => observer.memory?.({ replica: self, counts }));
      }
      this.#told((observer) => observer.advanced?.({ nowUs: this.nowUs }));
      this.#sample();
    });
  }
}

function clusterFile(options: WorldOptions): ClusterFile {
  const { n, f, mode = "bft", signedRequests, rights = false, rotation = 0 } = options;
  const clients = Array.from({ length: options.clients }, (_, number) => hex(simulatedClientId(number)));
  return {
    format: 1,
    clusterId: CLUSTER_ID,
    mode,
    f,
    members: Array.from({ length: n }, (_, id) => {
      const { signKey, boxKey } = identityOf(`replica ${id}`);
      const ports = { clientPort: 1, peerPort: 2, adminPort: 3 };
      return { id, host: `r${id}`, ...ports, signKey: hex(signKey), boxKey: hex(boxKey) };
    }),
    administrators: [identityOf("administrator"), ...(options.administrators ?? [])].map(({ signKey }) => hex(signKey)),
    clients: rights ? clients : "open",
    signedRequests,
    ...(rotation > 0 ? { faultModel: "malicious", rotation } : {}),
    maxClients: options.released ? CLIENTS_DEFAULT : MAX_CLIENTS,
  };
}
