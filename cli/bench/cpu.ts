/**
 * The CPU time of a benchmark's processes: from `/proc/PID/stat` for replicas on this machine, else from
 * `process_cpu_seconds_total` in their `/metrics`.
 */
import { readFileSync } from "node:fs";
import type { Asker } from "../../admin/members/network.ts";
import { askReplicas, type Member, memberText } from "../../admin/members/replica-status.ts";
import { isThisMachine } from "../../platform/this-machine.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";

/** Linux counts CPU time for /proc in hundredths of a second on every architecture Node runs on. */
const TICK_US = 10_000;
const METRICS_TIMEOUT_MS = 2_000;

/** CPU time used so far. A replica's entry is null if it does not report it. */
export interface CpuSnapshot {
  readonly clientUs: number;
  readonly replicasUs: ReadonlyMap<number, number | null>;
}

export class CpuMeter {
  readonly #members: readonly Member[];
  readonly #pids: ReadonlyMap<number, number>;
  readonly #asker: Asker | null;

  private constructor(members: readonly Member[], pids: ReadonlyMap<number, number>, asker: Asker | null) {
    this.#members = members;
    this.#pids = pids;
    this.#asker = asker;
  }

  static async open(file: ClusterFile, asker: Asker | null = null): Promise<CpuMeter> {
    const pids = new Map<number, number>();
    for (const { replica, host, status } of await askReplicas(file, METRICS_TIMEOUT_MS, asker)) {
      if (status?.pid !== undefined && isThisMachine(host) && procCpuUs(status.pid) !== null)
        pids.set(replica, status.pid);
    }
    return new CpuMeter(file.members, pids, asker);
  }

  async read(): Promise<CpuSnapshot> {
    const { user, system } = process.cpuUsage();
    const replicasUs = await Promise.all(
      this.#members.map(async (member): Promise<[number, number | null]> => {
        const pid = this.#pids.get(member.id);
        return [member.id, pid === undefined ? await metricsCpuUs(member, this.#asker) : procCpuUs(pid)];
      }),
    );
    return { clientUs: user + system, replicasUs: new Map(replicasUs) };
  }
}

function procCpuUs(pid: number): number | null {
  try {
    return cpuUsOfStat(readFileSync(`/proc/${pid}/stat`, "latin1"));
  } catch {
    return null;
  }
}

/** utime + stime. Fields count from the last parenthesis, because the command's name may contain any character. */
export function cpuUsOfStat(stat: string): number | null {
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const ticks = Number(fields[11]) + Number(fields[12]);
  return Number.isFinite(ticks) ? ticks * TICK_US : null;
}

async function metricsCpuUs(member: Member, asker: Asker | null): Promise<number | null> {
  const answer = await memberText(member, "/metrics", { timeoutMs: METRICS_TIMEOUT_MS, asker });
  return answer.problem === null ? cpuUsOfMetrics(answer.text) : null;
}

export function cpuUsOfMetrics(text: string): number | null {
  const match = /^(?:quorate_)?process_cpu_seconds_total(?:\{[^}]*\})? (\S+)/m.exec(text);
  const seconds = Number(match?.[1] ?? Number.NaN);
  return Number.isFinite(seconds) ? Math.round(seconds * 1e6) : null;
}

export class CpuTotal {
  clientUs = 0;
  readonly replicasUs = new Map<number, number | null>();

  add(before: CpuSnapshot, after: CpuSnapshot): void {
    this.clientUs += after.clientUs - before.clientUs;
    for (const [replica, end] of after.replicasUs) {
      const start = before.replicasUs.get(replica) ?? null;
      const sum = this.replicasUs.has(replica) ? (this.replicasUs.get(replica) ?? null) : 0;
      this.replicasUs.set(replica, end === null || start === null || sum === null ? null : sum + end - start);
    }
  }
}
