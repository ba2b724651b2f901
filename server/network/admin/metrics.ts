/**
 * The metrics of one replica (docs/reference/status-and-metrics.md), in a registry of their own. Events are counted as
 * they happen. Everything else is set before each scrape (health/status.ts), so hot paths never call prom-client.
 */

import { type Histogram, monitorEventLoopDelay } from "node:perf_hooks";
import { Counter, collectDefaultMetrics, Gauge, Registry } from "prom-client";
import type { Fault } from "../base/fault-log.ts";
import { Distribution } from "./distribution.ts";

export type Phase = "journal" | "verify" | "execute" | "state_write";

/** Bounds the label combinations of rejections. Further ones count under the code "OTHER". */
const REJECTED_KINDS_MAX = 1_024;
const PHASE_SECONDS = [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5];
const BATCH_REQUESTS = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 4_000];
const BATCH_BYTES = [256, 1_024, 4_096, 16_384, 65_536, 262_144, 1_048_576, 4_194_304];

/** The help text of each metric without labels. Here and below, a name that ends in `_total` is a counter. */
const PLAIN = {
  quorate_view: "Id of the installed view",
  quorate_regency: "Installed regency",
  quorate_is_leader: "1 while this replica leads",
  quorate_ready: "1 while /readyz passes",
  quorate_refuses_puts: "1 while disk or memory is too low for new data",
  quorate_cluster_refuses_puts: "1 while more than f members have reported that their disk or memory is low",
  quorate_members: "Members of the view",
  quorate_voting_members: "Members that this replica knows to vote, including itself",
  quorate_leader: "Id of the leader that this replica follows",
  quorate_instances_behind: "Lag behind what a weak quorum has decided",
  quorate_quorum: "Replicas in a quorum",
  quorate_weak_quorum: "Weak quorum: the fewest replicas that must include a correct one",
  quorate_rotation: "Instances in a leader's turn; 0 if leaders do not rotate",
  quorate_leaders_on_probation: "Members with a shorter timeout because they recently failed as leaders",
  quorate_instances_decided: "Last decided instance",
  quorate_instances_executed: "Last executed instance",
  quorate_store_revision: "Revision of the key-value store",
  quorate_pending_requests: "Requests waiting to be ordered",
  quorate_pending_bytes: "Bytes of requests waiting to be ordered",
  quorate_time_ahead_seconds: "How far the cluster's time is ahead of the clocks",
  quorate_clock_error_seconds: "How far this machine's clock is ahead of those of the other replicas; below 0: behind",
  quorate_client_connections: "Open client connections",
  quorate_watches: "Open client watches at this replica",
  quorate_history_oldest_revision: "Oldest revision that can be read; 0 without a history",
  quorate_history_changes: "Changes in the history",
  quorate_history_bytes: "Size of the changes in the history",
  quorate_history_seconds_max: "Retention limit: age of a change",
  quorate_history_changes_max: "Retention limit: number of changes",
  quorate_history_bytes_max: "Retention limit: total size of changes",
  quorate_expiring_clients: "Clients whose rights expire within 7 days",
  quorate_pending_proposals: "Proposals that can still be executed",
  quorate_alarms: "Alarms in /status, except LEVEL_LOW",
  quorate_level_low: "1 while the alarm LEVEL_LOW is raised",
  quorate_transfer_active: "1 while state is being fetched from other replicas",
  quorate_transfer_bytes: "Bytes of the checkpoint fetched so far",
  quorate_transfer_bytes_wanted: "Bytes of the checkpoint",
  quorate_transfer_bytes_per_second: "Rate of the transfer",
  quorate_transfer_seconds_left: "Estimated time left to fetch the checkpoint",
  quorate_state_confirmed_timestamp_seconds: "Unix time of the last state that a quorum was seen to share; 0 if none",
  quorate_state_split: "1 if the states of the replicas differ, and no quorum agrees",
  quorate_checkpoint_instance: "Instance of the newest checkpoint",
  quorate_checkpoint_bytes: "Bytes of the newest checkpoint",
  quorate_checkpoint_seconds: "Time taken to create the newest checkpoint",
  quorate_held_proposals_total:
    "Proposals held because a request was not yet authenticated or the timestamp did not match the local clock",
  quorate_leader_handovers_total: "Leader turns that ended normally since startup",
  quorate_leader_moves_total: "Leader changes that administrators ordered since startup",
  quorate_regency_changes_total: "Regencies installed since startup",
  quorate_root_mismatches_total: "State roots from other replicas that differ from this replica's at the same instance",
  quorate_repairs_total: "Stores set aside and reset since startup",
  quorate_log_lines_lost_total:
    "Log lines dropped because the reader of stderr did not keep up, or they could not be written",
};

/** The help text and the labels of the other metrics. */
const LABELLED = {
  quorate_requests_total: ["Requests finished at this replica", ["result"]],
  quorate_fetches_total: ["Fetches from other replicas", ["kind"]],
  quorate_rejected_total: ["Frames, messages and requests refused, by sender and reason", ["source", "from", "code"]],
  quorate_lies_total: [
    "Lies of the labelled replica that this one saw, until 48 hours after the last",
    ["replica", "kind"],
  ],
  quorate_disputes_total: [
    "Votes of the labelled replica for a batch that only its leader may have sent",
    ["replica", "leader"],
  ],
  quorate_replica_connected: ["1 while the replica is connected", ["replica"]],
  quorate_replica_round_trip_seconds: [
    "Median round-trip time of the link to the replica in the last five samples",
    ["replica"],
  ],
  quorate_contradiction: [
    "1 while this replica has evidence that the labelled replica signed two conflicting votes",
    ["replica"],
  ],
  quorate_disk_bytes: ["Bytes on disk", ["store"]],
  quorate_transfer_phase: [
    "1 for the current state transfer phase, labelled with the source replica",
    ["phase", "donor"],
  ],
  quorate_tree_keys: ["Keys in the tree of a mirrored prefix", ["prefix"]],
  quorate_tree_bytes: ["Memory used by the tree of a mirrored prefix", ["prefix"]],
  quorate_tree_waiting_cuts: ["Sets of state changes not yet applied to the tree of a mirrored prefix", ["prefix"]],
  quorate_party_quota_bytes: ["Quota of the party, if it has one", ["party"]],
  quorate_party_used_bytes: ["Usage that counts towards the party's quota", ["party"]],
  quorate_party_keys: ["Keys whose newest version the party wrote", ["party"]],
  quorate_party_leases: ["Leases of the party", ["party"]],
  quorate_party_history_changes: ["The party's changes in the history", ["party"]],
  quorate_party_history_bytes: ["Size of the party's changes in the history", ["party"]],
  quorate_replica_sent_bytes_total: ["Bytes of messages sent to the replica", ["replica"]],
  quorate_replica_received_bytes_total: ["Bytes of messages received from the replica", ["replica"]],
  quorate_replica_queued_bytes: ["Bytes for the replica that are queued or unacknowledged", ["replica"]],
} as const;

type Plain = keyof typeof PLAIN;
type Labelled = keyof typeof LABELLED;
type Labels<Name extends Labelled> = Readonly<Record<(typeof LABELLED)[Name][1][number], string | number | null>>;
/** Null omits the sample. */
type Value = number | boolean | null;

interface Rejected {
  readonly source: string;
  readonly from: string;
  readonly code: string;
  count: number;
}

export class Metrics {
  readonly #registry = new Registry();
  readonly #metrics = new Map<string, Counter | Gauge>();
  readonly #rejected = new Map<string, Rejected>();
  readonly #batchRequests: Distribution;
  readonly #batchBytes: Distribution;
  readonly #phases: Distribution;

  constructor() {
    publishProcess(this.#registry);
    for (const [name, help] of Object.entries(PLAIN)) this.#register(name, help, []);
    for (const [name, [help, labels]] of Object.entries(LABELLED)) this.#register(name, help, labels);
    this.#batchRequests = new Distribution(this.#registry, {
      name: "quorate_batch_requests",
      help: "Requests in each decided batch",
      buckets: BATCH_REQUESTS,
    });
    this.#batchBytes = new Distribution(this.#registry, {
      name: "quorate_batch_bytes",
      help: "Bytes of each decided batch",
      buckets: BATCH_BYTES,
    });
    this.#phases = new Distribution(this.#registry, {
      name: "quorate_phase_seconds",
      help: "Duration of each phase of an instance",
      buckets: PHASE_SECONDS,
      label: "phase",
    });
  }

  #register(name: string, help: string, labelNames: readonly string[]): void {
    const Metric = name.endsWith("_total") ? Counter : Gauge;
    this.#metrics.set(name, new Metric({ name, help, labelNames, registers: [this.#registry] }));
  }

  count(name: Plain | Labelled, labels: Readonly<Record<string, string>> = {}): void {
    this.#metrics.get(name)?.inc(labels, 1);
  }

  set(values: Partial<Record<Plain, Value>>): void {
    for (const [name, value] of Object.entries(values)) {
      const metric = this.#metrics.get(name);
      metric?.remove();
      if (value !== null) metric?.inc(Number(value));
    }
  }

  /** Replaces the metric's series by one for each row, with the row's fields as labels. */
  setRows<Name extends Labelled, Row extends Labels<Name>>(
    name: Name,
    rows: Iterable<Row>,
    read: (row: Row) => Value,
  ): void {
    const metric = this.#metrics.get(name);
    const labels: readonly (keyof Labels<Name>)[] = LABELLED[name][1];
    metric?.reset();
    for (const row of rows) {
      const value = read(row);
      if (value !== null)
        metric?.inc(Object.fromEntries(labels.map((label) => [label, String(row[label])])), Number(value));
    }
  }

  countRejected(fault: Pick<Fault, "source" | "from" | "code">): void {
    const from = fault.from === null ? "unknown" : String(fault.from);
    let rejected = this.#rejected.get(`${fault.source} ${from} ${fault.code}`);
    if (!rejected) {
      const code = this.#rejected.size < REJECTED_KINDS_MAX ? fault.code : "OTHER";
      rejected = this.#rejectedOf({ source: fault.source, from: code === "OTHER" ? "unknown" : from, code });
    }
    rejected.count++;
  }

  #rejectedOf(labels: { source: string; from: string; code: string }): Rejected {
    const name = `${labels.source} ${labels.from} ${labels.code}`;
    return this.#rejected.getOrInsert(name, { ...labels, count: 0 });
  }

  /** How often other replicas broke the protocol, by replica and code: the `most` highest counts, descending. */
  faultsOfReplicas(most: number): { readonly replica: number; readonly code: string; readonly count: number }[] {
    const authentic = [...this.#rejected.values()].filter(
      ({ source, from }) => source === "message" && /^\d+$/.test(from),
    );
    const faults = authentic.map(({ from, code, count }) => ({ replica: Number(from), code, count }));
    return faults.sort((a, b) => b.count - a.count).slice(0, most);
  }

  observeBatch(batch: { requests: number; bytes: number }): void {
    this.#batchRequests.add(batch.requests);
    this.#batchBytes.add(batch.bytes);
  }

  observePhase(phase: Phase, seconds: number): void {
    this.#phases.add(seconds, phase);
  }

  text(): Promise<string> {
    this.setRows("quorate_rejected_total", this.#rejected.values(), ({ count }) => count);
    return this.#registry.metrics();
  }

  close(): void {
    this.#registry.clear();
  }
}

const PERIOD_MS = 500;
const NEVER_MS = 2 ** 31 - 1;

const late = (ns: number): number => Math.max(0, ns - PERIOD_MS * 1e6);

/** Lag statistics, in nanoseconds. */
const FIGURES: Readonly<Record<string, (periods: Histogram) => number>> = {
  min: ({ min }) => late(min),
  max: ({ max }) => late(max),
  mean: ({ mean }) => late(mean),
  stddev: ({ stddev }) => stddev,
  p50: (periods) => late(periods.percentile(50)),
  p90: (periods) => late(periods.percentile(90)),
  p99: (periods) => late(periods.percentile(99)),
};

/**
 * The standard Node.js process metrics. prom-client samples event loop lag every 10 ms, which keeps an idle replica
 * awake, so this publishes the same gauges from a slower timer.
 */
function publishProcess(registry: Registry): void {
  collectDefaultMetrics({ register: registry, prefix: "quorate_", eventLoopMonitoringPrecision: NEVER_MS });
  const periods = monitorEventLoopDelay({ resolution: PERIOD_MS });
  periods.enable();
  const collect = (): void => {
    if (periods.count === 0) return;
    for (const { gauge, of } of gauges) gauge.set(of(periods) / 1e9);
    periods.reset();
  };
  const gauges = Object.entries(FIGURES).map(([figure, of]) => {
    const name = `quorate_nodejs_eventloop_lag_${figure}_seconds`;
    registry.removeSingleMetric(name);
    const help = `How late the event loop ran a timer since the last scrape (${figure})`;
    return { gauge: new Gauge({ name, help, registers: [registry], collect }), of };
  });
}
