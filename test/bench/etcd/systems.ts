/** Clusters of etcd and of Quorate behind one interface, and their measurement in alternation. */
import { median } from "../../../cli/bench/report.ts";
import type { Mode } from "../../../protocol/ordering/view.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { programsIn } from "../harness/programs.ts";
import { memoryOf } from "../harness/recovery-watch.ts";
import { Sites } from "../harness/sites.ts";
import { measuredBy } from "../load/bench-once.ts";
import { EtcdCluster, type EtcdPrograms } from "./etcd-cluster.ts";
import type { EtcdLoad as Load } from "./etcd-load.ts";

const REQUEST_TIMEOUT_MS = 2_000;
const REPLICAS: Readonly<Record<Mode, number>> = { cft: 3, bft: 4 };

interface Figures {
  readonly opsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Of all processes; NaN where it is unknown. */
  readonly cpuMicrosPerOp: number;
  /** Memory of the largest replica after the load; NaN where it is unknown. */
  readonly replicaBytes: number;
  readonly errors: number;
}

export interface System {
  readonly name: string;
  measured(load: Load): Promise<Figures>;
  close(): Promise<void>;
}

export interface Compared extends Figures {
  readonly system: string;
}

/**
 * Returns the choices that a list with commas names, or all of them if there is no list.
 * @throws Error when a name is unknown
 */
export function selected<T>(choices: readonly T[], nameOf: (one: T) => string | number, list?: string): readonly T[] {
  if (list === undefined) return choices;
  return list.split(",").map((name) => {
    const found = choices.find((one) => String(nameOf(one)) === name);
    if (found === undefined)
      throw new Error(`no workload has "${name}"; choose from ${choices.map(nameOf).join(", ")}`);
    return found;
  });
}

/** The systems exist only while `use` runs. */
export async function withSystems(
  starting: readonly Promise<System>[],
  use: (systems: readonly System[]) => Promise<void>,
): Promise<void> {
  const started = await Promise.allSettled(starting);
  const systems = started.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
  try {
    const failed = started.find((one) => one.status === "rejected");
    if (failed) throw failed.reason;
    await use(systems);
  } finally {
    await Promise.all(systems.map((system) => system.close()));
  }
}

export async function startEtcd(programs: EtcdPrograms, sites = Sites.chosen()): Promise<System> {
  const cluster = await EtcdCluster.start(programs, sites);
  if (sites) await cluster.leadAtFirst();
  return {
    name: `etcd ${programs.version}, 3 members${programs.benchmark === null ? ", load from Node.js" : ""}`,
    async measured(load) {
      const figures = await cluster.measured(load);
      return { ...figures, replicaBytes: cluster.memberBytes ?? Number.NaN, errors: 0 };
    },
    close: () => cluster.close(),
  };
}

export async function startQuorate(mode: Mode, sites = Sites.chosen()): Promise<System> {
  const { server } = programsIn("dist");
  const replicas = REPLICAS[mode];
  const cluster = await BenchCluster.start({ replicas, mode, requestTimeoutMs: REQUEST_TIMEOUT_MS, server, sites });
  return {
    name: mode === "cft" ? `Quorate, crash mode, ${replicas} replicas` : `Quorate, ${replicas} replicas`,
    async measured(load) {
      // etcd's tool reads a single key.
      const what = load.operation === "put" ? ["--mix", "put=1,get=0"] : ["--mix", "put=0,get=1", "--keys", "1"];
      const one = await measuredBy(cluster.clusterPath, load, [...what, "--value-bytes", String(load.valueBytes)]);
      const memory = [...memoryOf(cluster).values()];
      return {
        opsPerSecond: one.opsPerSecond,
        p50Ms: one.latencyMs.p50,
        p99Ms: one.latencyMs.p99,
        cpuMicrosPerOp: one.cpuMicrosPerOp.client + (one.cpuMicrosPerOp.replicas ?? Number.NaN),
        replicaBytes: memory.length === 0 ? Number.NaN : Math.max(...memory),
        errors: one.errors,
      };
    },
    close: () => cluster.close(),
  };
}

/** Every system gets the load once in each round. */
export async function compared(systems: readonly System[], load: Load, rounds: number): Promise<Compared[]> {
  const measured = new Map<System, Figures[]>(systems.map((system) => [system, []]));
  for (let round = 0; round < rounds; round++) {
    for (const system of round % 2 === 0 ? systems : [...systems].reverse()) {
      measured.get(system)?.push(await system.measured(load));
    }
  }
  return [...measured].map(([{ name }, all]) => {
    const middle = (of: (one: Figures) => number): number => median(all.map(of));
    return {
      system: name,
      opsPerSecond: middle((one) => one.opsPerSecond),
      p50Ms: middle((one) => one.p50Ms),
      p99Ms: middle((one) => one.p99Ms),
      cpuMicrosPerOp: middle((one) => one.cpuMicrosPerOp),
      replicaBytes: middle((one) => one.replicaBytes),
      errors: all.reduce((sum, { errors }) => sum + errors, 0),
    };
  });
}
