/** etcd's HTTP endpoints for probes and for Prometheus: /version, /health, /livez, /readyz and /metrics. */
import { CLUSTER_VERSION, ETCD_VERSION } from "./administration.ts";
import { status } from "./errors.ts";
import { ANSWER_MS, type Leader } from "./leader.ts";
import { ALARM, type Reports } from "./reports.ts";
import type { Routes } from "./routes.ts";
import type { Store } from "./store.ts";

export interface Page {
  readonly code: number;
  /** An object is sent as JSON. */
  readonly body: string | object;
}

/** Resolves with the failure message, or null if the check passes. */
type Check = () => Promise<string | null>;

const passes: Check = async () => null;

type MonitoredParts = Readonly<{ store: Store; reports: Reports; leader: Leader; routes: Routes }>;

export class Monitoring {
  readonly #parts: MonitoredParts;
  readonly #checks: Readonly<Record<string, Readonly<Record<string, Check>>>> = {
    // Always live: restarting the API server would not bring replicas back.
    livez: { serializable_read: passes },
    readyz: {
      data_corruption: async () => ((await this.#alarms()).includes("CORRUPT") ? "alarm activated: CORRUPT" : null),
      serializable_read: () => this.#readFault(true),
      linearizable_read: () => this.#readFault(false),
      non_learner: passes,
    },
  };

  constructor(parts: MonitoredParts) {
    this.#parts = parts;
  }

  async page(path: string, query: URLSearchParams): Promise<Page | null> {
    if (path === "/version")
      return { code: 200, body: { etcdserver: ETCD_VERSION, etcdcluster: CLUSTER_VERSION, storage: CLUSTER_VERSION } };
    if (path === "/health") return this.#health(query);
    if (path === "/metrics") return { code: 200, body: await this.#metrics() };
    const [, kind = "", only] = /^\/(livez|readyz)(?:\/(\w+))?$/.exec(path) ?? [];
    const checks = Object.entries(this.#checks[kind] ?? {}).filter(([name]) => name === (only ?? name));
    if (checks.length === 0) return null;
    const wanted = checks.filter(([name]) => !query.getAll("exclude").includes(name));
    const faults = await Promise.all(wanted.map(([, check]) => check()));
    const lines = wanted.map(([name], at) => (faults[at] ? `[-]${name} failed: ${faults[at]}\n` : `[+]${name} ok\n`));
    if (faults.some(Boolean)) return { code: 503, body: lines.join("") };
    return { code: 200, body: `${query.has("verbose") ? lines.join("") : ""}ok\n` };
  }

  async #health(query: URLSearchParams): Promise<Page> {
    const [fault, alarms] = await Promise.all([this.#readFault(query.get("serializable") === "true"), this.#alarms()]);
    const alarm = alarms.find((name) => !query.getAll("exclude").includes(name));
    const reason = alarm ? `ALARM ${alarm}` : (fault ?? "");
    return { code: reason ? 503 : 200, body: { health: String(!reason), reason } };
  }

  async #alarms(): Promise<readonly string[]> {
    const raised = await this.#parts.reports.alarms(this.#parts.store.view, { waits: false });
    return raised.map((alarm) => ALARM[alarm] ?? "UNKNOWN");
  }

  async #readFault(serializable: boolean): Promise<string | null> {
    try {
      if (!serializable) this.#parts.leader.require();
      await this.#parts.store.history({ serializable, timeoutMs: ANSWER_MS });
      return null;
    } catch (error) {
      return this.#parts.store.failureOf("a probe", error).details;
    }
  }

  async #metrics(): Promise<string> {
    const { store, reports, routes } = this.#parts;
    const [fault, bytes] = await Promise.all([this.#readFault(false), reports.storeBytes(store.view)]);
    const { user, system } = process.cpuUsage();
    const one = (value: number, labels = ""): readonly Sample[] => [[labels, value]];
    const calls = [...routes].map(([path, { method, counts }]) => {
      const [, service, name] = path.split("/");
      const type = method.requestStream ? "bidi_stream" : method.responseStream ? "server_stream" : "unary";
      return { labels: `grpc_method="${name}",grpc_service="${service}",grpc_type="${type}"`, counts };
    });
    const started = calls.map(({ labels, counts }): Sample => [labels, counts.started]);
    const handled = calls.flatMap(({ labels, counts }) =>
      [...counts.ended].map(([code, count]): Sample => [`grpc_code="${codeName(code)}",${labels}`, count]),
    );
    const wrong = store.replicas.map(({ replica, wrongAnswers = 0 }): Sample => [`replica="${replica}"`, wrongAnswers]);
    return [
      metric("etcd_server_has_leader", "1 if a quorum of replicas is responding", one(fault ? 0 : 1)),
      metric("etcd_server_version", "The version of the API", one(1, `server_version="${ETCD_VERSION}"`)),
      metric("etcd_debugging_mvcc_current_revision", "The newest known revision", one(store.revision)),
      metric("etcd_mvcc_db_total_size_in_bytes", "The size of the store on a replica's disk", one(bytes)),
      metric("grpc_server_started_total", "Calls started", started),
      metric("grpc_server_handled_total", "Calls completed", handled),
      metric("quorate_client_wrong_answers_total", "Provably wrong answers from each replica", wrong),
      metric("process_cpu_seconds_total", "CPU time of the API server", one((user + system) / 1e6)),
      metric("process_resident_memory_bytes", "Resident memory of the API server", one(process.memoryUsage.rss())),
      metric(
        "process_start_time_seconds",
        "Start time of the API server",
        one(Math.round(performance.timeOrigin / 1_000)),
      ),
    ].join("");
  }
}

type Sample = readonly [labels: string, value: number];

function metric(name: string, help: string, samples: readonly Sample[]): string {
  const lines = samples.map(([labels, value]) => `${name}${labels && `{${labels}}`} ${value}\n`);
  return `# HELP ${name} ${help}.\n# TYPE ${name} ${name.endsWith("_total") ? "counter" : "gauge"}\n${lines.join("")}`;
}

/** The status name in Go's spelling, which etcd alert rules use. */
function codeName(code: number): string {
  const [name = "UNKNOWN"] = Object.entries(status).find(([, each]) => each === code) ?? [];
  if (name === "OK") return name;
  return name
    .replace("CANCELLED", "CANCELED")
    .replace(/([A-Z])([A-Z]*)_?/g, (_, first: string, rest: string) => first + rest.toLowerCase());
}
