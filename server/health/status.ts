/** What a replica reports over admin HTTP: health checks, metrics, and the /status document. */

import { BUILD } from "../../platform/version.ts";
import { bytesOf, hex } from "../../protocol/base/bytes.ts";
import { FOUNDING_LEVEL, LEVEL_NEWEST, SINCE } from "../../protocol/base/levels.ts";
import { TIME_AHEAD_MS_MAX } from "../../protocol/base/time-ahead.ts";
import { readyText } from "../../protocol/config/member-file.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { SealedAnswer } from "../../protocol/gateway/sealed-request.ts";
import { datedRoot } from "../../protocol/membership/ready-age.ts";
import { readyStatement } from "../../protocol/membership/reconfiguration.ts";
import { memberOf, type View } from "../../protocol/ordering/view.ts";
import {
  type Alarm,
  EXPIRING_SHOWN,
  EXPIRY_WARNING_MS,
  type HistoryStatus,
  LEVEL_ALARM,
  type PeerStatus,
  READY_LAG_MAX,
  type ReportedStatus,
  SPLIT_ALARM,
  type StatusDocument,
} from "../../protocol/status.ts";
import type { DiskUse } from "../../storage/base/contract.ts";
import type { ServerConfig } from "../config.ts";
import type { GovernanceHandler } from "../governance/routes.ts";
import type {
  AdminRoutes,
  GovernanceRequest,
  HealthCheck,
  Health as HealthReport,
  SnapshotAnswer,
  SnapshotRequest,
} from "../network/admin/admin.ts";
import type { Metrics } from "../network/admin/metrics.ts";
import type { Links } from "../network/base/contract.ts";
import { standardError } from "../ports/log-output.ts";
import { abstentionIn } from "../recovery/claims.ts";
import type { Heap } from "../replica/heap.ts";
import type { Executor } from "../service/executor.ts";
import type { SnapshotAccess } from "../snapshot/access.ts";
import type { HostView, Stage } from "./host-view.ts";
import type { LogNames } from "./log-names.ts";
import type { Monitor } from "./monitor.ts";
import type { Observations } from "./observations.ts";
import type { PortAlarm } from "./port-alarm.ts";
import { stateOf } from "./replica-state.ts";
import type { Settings } from "./settings.ts";
import type { Voters } from "./voters.ts";

export interface HealthParts {
  readonly config: ServerConfig;
  readonly host: HostView;
  readonly metrics: Metrics;
  readonly access: SnapshotAccess;
  readonly governance: GovernanceHandler;
  /** `next`: the keys that will replace the current ones, after `kv init --rotate-key`. */
  readonly keys: { readonly current: Identity; readonly next: Identity | null };
  readonly monitor: Monitor;
  readonly voters: Voters;
  readonly evidence: { readonly accused: readonly number[] };
  readonly observations: Pick<Observations, "list">;
  readonly heap: Heap;
  readonly disk: { readonly stalled: boolean };
  readonly settings: Pick<Settings, "status">;
  readonly countProposals: (executor: Executor) => Promise<number>;
  /** Other parts of the process that may raise an alarm. */
  readonly alarming: readonly { readonly alarm: Alarm | null }[];
  readonly portAlarm: PortAlarm;
  readonly logNames: LogNames;
}

const FAULT_KINDS_MAX = 64;
const DISK_USE_MS_MAX = 1_000;

type Running = Extract<Stage, { type: "replica" }>;

export class Health implements AdminRoutes {
  readonly #parts: HealthParts;
  #counting: Promise<unknown> | null = null;
  #measuring: Promise<DiskUse> | null = null;

  constructor(parts: HealthParts) {
    this.#parts = parts;
  }

  get #running(): Running | null {
    const { stage } = this.#parts.host;
    return stage.type === "replica" ? stage : null;
  }

  /** The view of the executed state or, without one, the newest known view. */
  get #view(): View {
    return this.#running?.executor.view ?? this.#parts.host.views.chain.newest;
  }

  invitation(body: Uint8Array): boolean {
    return this.#parts.host.invite(body);
  }

  /**
   * The signed READY of a replica that is joining or rotating its keys. Null if it could not vote, is far behind or has
   * no recent root, and while the cluster's time is ahead. If the newest root is old, starts a checkpoint for a later
   * call to use.
   */
  ready(): string | null {
    const { host, config, keys } = this.#parts;
    const replica = this.#running?.replica;
    const proven = replica?.requestProvenState();
    const { newest } = host.views.chain;
    const present = memberOf(newest, config.replica);
    const identity = present ? keys.next : keys.current;
    if (!proven || !identity || !replica?.core.current || !replica.core.knowsTime || this.#lag > READY_LAG_MAX)
      return null;
    // Agreed time hardly moves while it is ahead, so a READY with that date would not age. One with the clock's date
    // would be stale too soon.
    const { aheadMs, clockMs } = replica.core.time;
    if (aheadMs > TIME_AHEAD_MS_MAX) return null;
    const { signKey, boxKey } = identity;
    const member = { ...(present ?? config.member), signKey, boxKey };
    const dated = { instance: proven.instance, root: datedRoot(proven.root, clockMs) };
    const statement = readyStatement(config.cluster.id, { view: newest.digest, member, ...dated });
    const signature = nodeCrypto.signer(identity.signSeed)(statement);
    return readyText({ view: newest.digest, replica: config.replica, ready: { ...dated, signature } });
  }

  /**
   * How many instances this replica lags behind the highest one that a weak quorum claims. Faulty members alone cannot
   * inflate it.
   */
  get #lag(): number {
    const claims = this.#peers().map((peer) => peer.decided ?? 0);
    const credible = claims.sort((a, b) => b - a)[this.#view.weakQuorum - 1] ?? 0;
    return Math.max(0, credible - (this.#running?.replica.core.lastDecided ?? 0));
  }

  get #votingMembers(): number {
    const { config, host, voters } = this.#parts;
    const votes = memberOf(this.#view, config.replica) !== undefined && voters.hindrance(host.stage) === null;
    return this.#peers().filter((peer) => peer.votes).length + Number(votes);
  }

  get #links(): Links | null {
    const { stage } = this.#parts.host;
    return stage.type === "replica" || stage.type === "transfer" ? stage.links : null;
  }

  clusterFile(): object {
    return this.#parts.config.clusterFile;
  }

  async governance(request: GovernanceRequest): Promise<SealedAnswer> {
    return await this.#parts.governance(request);
  }

  snapshot(request: SnapshotRequest): Promise<SnapshotAnswer> {
    return this.#parts.access.answer(request);
  }

  livez(): HealthReport {
    return report([{ name: "running", ok: this.#parts.host.stage.type !== "ended" }]);
  }

  readyz(): HealthReport {
    const view = this.#view;
    const replica = this.#running?.replica;
    const hindrance = this.#parts.voters.hindrance(this.#parts.host.stage);
    const peers = this.#peers();
    const self = memberOf(view, this.#parts.config.replica) ? 1 : 0;
    const connected = peers.filter((peer) => peer.connected).length + self;
    const voting = this.#votingMembers;
    const lag = this.#lag;
    return report([
      { name: "running", ok: replica !== undefined && !replica.halted },
      { name: "accepting", ok: replica !== undefined && !replica.readiness.draining && !replica.space.diskFull },
      { name: "disk", ok: !this.#parts.disk.stalled },
      { name: "recovered", ok: replica?.readiness.recovered ?? false },
      // A replica that is not a member yet is not expected to vote.
      self === 0 || hindrance === null
        ? { name: "voting", ok: true }
        : { name: "voting", ok: false, detail: hindrance },
      {
        name: "quorum",
        ok: voting >= view.quorum,
        detail: `${connected} of ${view.n} connected, ${voting} voting, quorum ${view.quorum}`,
      },
      { name: "lag", ok: lag <= READY_LAG_MAX, detail: `${lag} instances` },
    ]);
  }

  async metrics(): Promise<string> {
    const { metrics, host, config } = this.#parts;
    const running = this.#running;
    measureTransfer(metrics, host.recovery);
    this.#measureFaults();
    const disk = Object.entries(await this.#diskUse()).map(([name, bytes]) => ({
      store: name.replace(/Bytes$/, ""),
      bytes,
    }));
    metrics.setRows("quorate_disk_bytes", disk, ({ bytes }) => bytes);
    this.#measureLinks();
    // Nobody reports to a replica that has no links, or that still waits for its invitation.
    const hearsMembers = this.#links !== null && memberOf(this.#view, config.replica) !== undefined;
    const confirmedMs = running?.replica.archive.status.checkpoints.confirmed?.timeMs ?? 0;
    metrics.set({
      quorate_ready: this.readyz().ok,
      quorate_refuses_puts: running?.replica.space.refusesSome ?? host.diskLow,
      quorate_members: this.#view.n,
      quorate_quorum: this.#view.quorum,
      quorate_weak_quorum: this.#view.weakQuorum,
      quorate_state_confirmed_timestamp_seconds: confirmedMs / 1_000,
      quorate_is_leader: running?.replica.core.state.leader === config.replica,
      // These four describe the cluster as this replica sees it. They are omitted while it cannot tell.
      quorate_voting_members: hearsMembers ? this.#votingMembers : null,
      quorate_leader: running?.replica.core.leader ?? null,
      quorate_instances_behind: running && this.#lag,
      quorate_cluster_refuses_puts: running?.executor.spaceReports.isShort() ?? null,
    });
    measureContents(metrics, running);
    if (running) this.#measure(running);
    if (running) this.#counting ??= this.#countProposals(running.executor);
    return metrics.text();
  }

  #measureFaults(): void {
    const { metrics, evidence, observations } = this.#parts;
    const codes = this.#alarms.map(({ code }) => code);
    metrics.set({
      // A low level lasts through every rolling upgrade. An alert on this count would fire for it, and hide real
      // alarms.
      quorate_alarms: codes.filter((code) => code !== LEVEL_ALARM).length,
      quorate_level_low: codes.includes(LEVEL_ALARM),
      quorate_state_split: codes.includes(SPLIT_ALARM),
      quorate_log_lines_lost_total: standardError().linesLost,
    });
    const accused = evidence.accused.map((replica) => ({ replica }));
    metrics.setRows("quorate_contradiction", accused, () => 1);
    const seen = observations.list(this.#view);
    metrics.setRows("quorate_lies_total", seen, ({ leader, count }) => (leader === null ? count : null));
    metrics.setRows("quorate_disputes_total", seen, ({ leader, count }) => (leader === null ? null : count));
  }

  #measureLinks(): void {
    const { metrics } = this.#parts;
    const peers = this.#peers().map((peer) => ({ ...peer, ...this.#links?.traffic(peer.replica) }));
    metrics.setRows("quorate_replica_connected", peers, ({ connected }) => connected);
    metrics.setRows("quorate_replica_round_trip_seconds", peers, ({ roundTripMs: ms = null }) => ms && ms / 1_000);
    metrics.setRows("quorate_replica_sent_bytes_total", peers, ({ sentBytes = 0 }) => sentBytes);
    metrics.setRows("quorate_replica_received_bytes_total", peers, ({ receivedBytes = 0 }) => receivedBytes);
    metrics.setRows("quorate_replica_queued_bytes", peers, ({ queuedBytes = 0 }) => queuedBytes);
  }

  /** Updates the count for the next scrape, so that no scrape waits for the disk. */
  async #countProposals(executor: Executor): Promise<void> {
    const { metrics, countProposals } = this.#parts;
    metrics.set({ quorate_pending_proposals: await countProposals(executor).catch(() => 0) });
    this.#counting = null;
  }

  #measure({ replica, gateway, executor }: Running): void {
    const { metrics, config } = this.#parts;
    const { state, time } = replica.core;
    const history = historyOf(executor);
    metrics.set({
      quorate_view: state.view,
      quorate_regency: state.regency,
      quorate_rotation: config.cluster.view.rotation,
      quorate_leaders_on_probation: state.onProbation.length,
      quorate_leader_handovers_total: state.handovers,
      quorate_instances_decided: state.lastDecided.instance,
      quorate_instances_executed: replica.executedInstance,
      quorate_store_revision: executor.revision,
      quorate_pending_requests: state.pendingRequests,
      quorate_pending_bytes: state.pendingBytes,
      quorate_time_ahead_seconds: Math.max(0, time.aheadMs / 1_000),
      quorate_clock_error_seconds: 0 - time.clockCorrectionMs / 1_000,
      quorate_client_connections: gateway.connections,
      quorate_expiring_clients: expiringIn(executor, time.nowMs).count,
      quorate_watches: replica.watches.count,
      quorate_history_oldest_revision: Number(history?.oldest ?? 0),
      quorate_history_changes: history?.changes ?? 0,
      quorate_history_bytes: history?.bytes ?? 0,
      quorate_history_seconds_max: history?.most.seconds ?? 0,
      quorate_history_changes_max: history?.most.changes ?? 0,
      quorate_history_bytes_max: history?.most.bytes ?? 0,
    });
    const requests = Object.entries(replica.requestCounts).map(([result, count]) => ({ result, count }));
    metrics.setRows("quorate_requests_total", requests, ({ count }) => count);
  }

  #peers(): PeerStatus[] {
    const { config, voters } = this.#parts;
    const links = this.#links;
    const connected = new Set(links?.connected());
    const others = this.#view.members.filter((member) => member.id !== config.replica);
    return others.map(({ id }) => {
      const status = this.#running?.replica.core.statusOf(id);
      return {
        replica: id,
        connected: connected.has(id),
        votes: links !== null && voters.votes(id, links),
        decided: status?.decided ?? null,
        abstainingUntil: status ? abstentionIn(status) : null,
        queuedBytes: links?.queuedBytes(id) ?? 0,
        roundTripMs: connected.has(id) ? voters.roundTrips.milliseconds(id) : null,
        leastRoundTripMs: connected.has(id) ? voters.roundTrips.leastMs(id) : null,
      };
    });
  }

  get #alarms(): readonly Alarm[] {
    const { host, monitor, alarming, portAlarm, logNames } = this.#parts;
    const alarms = [
      ...host.alarms,
      ...monitor.alarms,
      ...portAlarm.list,
      ...alarming.flatMap(({ alarm }) => alarm ?? []),
    ];
    return alarms.map((alarm) => logNames.alarm(alarm));
  }

  /** Returns the last known figures if the disk is slow to respond, so that the alarm about it can still be read. */
  #diskUse(): Promise<DiskUse> {
    const { host } = this.#parts;
    this.#measuring ??= new Promise<DiskUse>((resolve, reject) => {
      const timer = setTimeout(() => resolve(host.lastDiskUse), DISK_USE_MS_MAX);
      const done = (): void => {
        clearTimeout(timer);
        this.#measuring = null;
      };
      host.diskUse().finally(done).then(resolve, reject);
    });
    return this.#measuring;
  }

  async #disk(): Promise<DiskUse & { readonly freeableBytes: number; readonly low: boolean }> {
    const { host } = this.#parts;
    const use = await this.#diskUse();
    const freeableBytes = this.#running?.replica.archive.reclaim.freeable(use.journalBytes + use.stateBytes) ?? 0;
    return { ...use, freeableBytes, low: host.diskLow };
  }

  /** An unreadable key file counts as missing. */
  get #nextKey(): string | null {
    try {
      const { next } = this.#parts.keys;
      return next && hex(next.signKey);
    } catch {
      return null;
    }
  }

  async status(): Promise<StatusDocument> {
    const { config, host, heap } = this.#parts;
    const { n, f, quorum, mode, faultModel, rotation, id: view } = this.#view;
    const running = this.#running;
    const status = {
      replica: config.replica,
      version: BUILD.version,
      commit: BUILD.commit,
      pid: process.pid,
      cluster: hex(bytesOf(config.cluster.id)),
      genesis: hex(bytesOf(config.cluster.genesis)),
      mode,
      n,
      f,
      quorum,
      faultModel,
      rotation,
      view,
      ...(running ? runningStatus(running) : IDLE),
      levelNewest: LEVEL_NEWEST,
      state: running && this.#parts.monitor.cutOff ? "cut off" : stateOf(host.stage),
      votes: this.#parts.voters.hindrance(host.stage) === null,
      nextKey: this.#nextKey,
      peers: this.#peers(),
      faults: this.#parts.metrics.faultsOfReplicas(FAULT_KINDS_MAX),
      observations: this.#parts.observations.list(this.#view),
      recovery: host.recovery,
      alarms: this.#alarms,
      memory: running ? heap.measure(running.replica.heldBytes, running.replica.lentBytes) : null,
      disk: await this.#disk(),
      settings: this.#parts.settings.status,
    };
    return status satisfies ReportedStatus;
  }
}

function measureTransfer(metrics: Metrics, transfer: HostView["recovery"]): void {
  metrics.set({
    quorate_transfer_active: transfer !== null,
    quorate_transfer_bytes: transfer?.bytes ?? 0,
    quorate_transfer_bytes_wanted: transfer?.bytesTotal ?? 0,
    quorate_transfer_bytes_per_second: transfer?.bytesPerSecond ?? 0,
    quorate_transfer_seconds_left: transfer?.secondsLeft ?? 0,
  });
  const phases = transfer ? [{ phase: transfer.phase, donor: transfer.donor ?? "none" }] : [];
  metrics.setRows("quorate_transfer_phase", phases, () => 1);
}

function measureContents(metrics: Metrics, running: Running | null): void {
  const trees = running?.replica.trees.status ?? [];
  metrics.setRows("quorate_tree_keys", trees, ({ keys }) => keys);
  metrics.setRows("quorate_tree_bytes", trees, ({ bytes }) => bytes);
  metrics.setRows("quorate_tree_waiting_cuts", trees, ({ waitingCuts }) => waitingCuts);
  const usage = (running && usageOf(running.executor)) ?? [];
  metrics.setRows("quorate_party_quota_bytes", usage, ({ quota }) => quota);
  metrics.setRows("quorate_party_used_bytes", usage, ({ used }) => used);
  metrics.setRows("quorate_party_keys", usage, ({ keys }) => keys);
  metrics.setRows("quorate_party_leases", usage, ({ leases }) => leases);
  metrics.setRows("quorate_party_history_changes", usage, ({ changes }) => changes);
  metrics.setRows("quorate_party_history_bytes", usage, ({ changeBytes }) => changeBytes);
}

/** The status while no replica runs in this process, for example during a transfer. */
const IDLE = {
  regency: 0,
  wantedRegency: 0,
  leader: 0,
  onProbation: [],
  steps: [],
  decided: 0,
  executed: 0,
  revision: "0",
  clients: null,
  service: null,
  history: null,
  usage: null,
  expiring: null,
  watches: 0,
  mirrored: null,
  historyDigest: "",
  level: FOUNDING_LEVEL,
  holding: false,
  timeAheadMs: 0,
  clockErrorMs: 0,
};

function historyOf({ history }: Running["executor"]): HistoryStatus | null {
  return history?.kept ? { oldest: String(history.compacted), ...history.kept } : null;
}

/** Omits the rules, because their prefixes reveal keys and the status needs no read permission. */
function usageOf({ level, governed: { grants, rules } }: Executor) {
  return level < SINCE.rules || grants.isOpen ? null : (rules?.usage ?? null);
}

function runningStatus({ replica, executor, gateway }: Running) {
  const { regency, wantedRegency, leader, onProbation, lastDecided, holding } = replica.core.state;
  const { pendingRequests, pendingBytes, bufferedMessages } = replica.core.state;
  return {
    regency,
    wantedRegency,
    leader,
    onProbation,
    decided: lastDecided.instance,
    executed: replica.executedInstance,
    revision: String(executor.revision),
    clients: { known: executor.governed.clients, most: executor.governed.maxClients },
    service: executor.runsStore ? "store" : "other",
    history: historyOf(executor),
    usage: usageOf(executor),
    expiring: expiringIn(executor, replica.core.time.nowMs),
    watches: replica.watches.count,
    mirrored: replica.trees.status,
    historyDigest: hex(bytesOf(executor.applied.digest)),
    level: executor.level,
    holding,
    forgotten: replica.core.forgotten !== null,
    careful: replica.core.queue.cautious,
    timeAheadMs: Math.max(0, replica.core.time.aheadMs),
    clockErrorMs: 0 - replica.core.time.clockCorrectionMs,
    queues: {
      pendingRequests,
      pendingBytes,
      pendingClients: replica.core.queue.clients,
      pendingCost: replica.core.queue.pendingCost,
      pendingCostMax: Math.round(replica.core.queue.capacity),
      waitingForTurn: replica.reads.size,
      bufferedMessages,
      intake: replica.intake.waiting,
      executionBacklog: replica.execution.backlog,
      clientConnections: gateway.connections,
      clientUnreadBytes: gateway.queuedBytes,
    },
    requests: { ...replica.requestCounts },
    steps: replica.steps.kept,
    ...replica.archive.status,
  };
}

function report(checks: readonly HealthCheck[]): HealthReport {
  return { ok: checks.every((check) => check.ok), checks };
}

/**
 * The clients whose rights expire soon, for the status and the metrics. Clients that administrators granted come first,
 * so that a party cannot hide them behind its own.
 */
function expiringIn({ governed: { grants, names } }: Executor, nowMs: number): NonNullable<ReportedStatus["expiring"]> {
  const all = grants.expiring(nowMs, EXPIRY_WARNING_MS);
  const isAdded = ({ client }: (typeof all)[number]): number => Number(grants.parentOf(client) !== null);
  const first = all.sort((a, b) => isAdded(a) - isAdded(b)).slice(0, EXPIRING_SHOWN);
  return {
    count: all.length,
    first: first.map(({ client, expiresMs }) => ({ client: hex(client), name: names.get(client), expiresMs })),
  };
}
