/**
 * One replica on its way back to voting, as /status shows it: how long each phase took, and its memory meanwhile.
 * Figures from outside: a phase shorter than the time between two polls may be missed.
 */
import { readFileSync } from "node:fs";
import type { BenchCluster } from "./bench-cluster.ts";

const POLL_MS = 200;

interface Phase {
  readonly name: string;
  readonly atMs: number;
  memoryBytes: number;
}

export interface Recovery {
  /** From the start of the process until it votes. */
  readonly totalMs: number;
  /**
   * What it was doing, each from when on, in milliseconds since the start of the process, and its largest memory
   * meanwhile.
   */
  readonly phases: readonly Phase[];
}

/** Starts a replica that was ended, and follows it until it votes. @throws Error when it does not within `timeoutMs` */
export async function watchRecovery(cluster: BenchCluster, id: number, timeoutMs: number): Promise<Recovery> {
  const phases: Phase[] = [];
  const startedMs = performance.now();
  await cluster.startOne(id);
  for (;;) {
    const detail = await cluster.detail(id);
    const atMs = performance.now() - startedMs;
    const recovery = detail?.recovery ?? null;
    const name = recovery ? `${detail?.state}: ${recovery.phase}` : (detail?.state ?? "no answer");
    if (phases.at(-1)?.name !== name) phases.push({ name, atMs, memoryBytes: 0 });
    const phase = phases.at(-1) as Phase;
    phase.memoryBytes = Math.max(phase.memoryBytes, memoryOf(cluster).get(id) ?? 0);
    if (detail?.state === "voting") return { totalMs: atMs, phases };
    if (atMs > timeoutMs || cluster.server(id).ended) {
      const after = cluster.server(id).ended ? "has ended" : `does not vote after ${timeoutMs} ms`;
      throw new Error(`replica ${id} ${after}: ${phasesText(phases)}\n${cluster.logTail(id)}`);
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

export function phasesText(phases: Recovery["phases"]): string {
  return phases
    .map(
      ({ name, atMs, memoryBytes }) =>
        `${name} at ${(atMs / 1_000).toFixed(1)} s (${Math.round(memoryBytes / 1e6)} MB)`,
    )
    .join(", ");
}

/**
 * Memory of its own (RssAnon) by replica; empty where there is no /proc. Resident besides are LevelDB's tables, mapped
 * from files: page cache, which the kernel takes back when anybody needs it.
 */
export function memoryOf(cluster: BenchCluster): Map<number, number> {
  const memory = new Map<number, number>();
  for (const id of cluster.ids) {
    const bytes = ownBytes(cluster.pid(id));
    if (bytes !== null) memory.set(id, bytes);
  }
  return memory;
}

/** The same for one process; null where there is no /proc. */
export function ownBytes(pid: number): number | null {
  try {
    const [, kib] = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? [];
    return kib === undefined ? null : Number(kib) * 1_024;
  } catch {
    return null;
  }
}
