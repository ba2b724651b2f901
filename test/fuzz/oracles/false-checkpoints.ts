/**
 * Part of the CPU oracle: loading a false checkpoint and executing on it costs at most `TIMES_MAX` as much as for a
 * true one of its size. The true one has small keys with empty values. A false one may be refused, or throw.
 */
import { bytesOf, EMPTY } from "../../../protocol/base/bytes.ts";
import { CLIENT_IDLE_MS_MAX } from "../../../protocol/base/limits.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../protocol/store/store-commands.ts";

import { Author } from "../generator/author.ts";
import { idOf } from "../generator/cast.ts";
import type { Genome } from "../generator/choices.ts";
import { forgeState } from "../generator/false-states.ts";
import { buildScene } from "../generator/scene.ts";
import { drawShape, PLAIN_SHAPE } from "../generator/shape.ts";
import type { MemoryDisk } from "../subject/memory-disk.ts";
import { Replica } from "../subject/replica.ts";
import { cpuMs, smallPuts } from "./gauges.ts";
import { findHottest } from "./hottest.ts";
import { type Report, type Run, replayCommand } from "./report.ts";

/** The beginning of the ids of these cases. */
export const FALSE_CASE = "false/";

const TIMES_MAX = 5;
const MIB = 1024 * 1024;
/** A replica always fetches a checkpoint of the last size. */
const SIZES = [MIB / 2, 2 * MIB, 8 * MIB] as const;
const SCALE = { itemsMax: 4, bytesMax: 16 * 1024 };
const REPEATS = 3;
const COMMANDS: readonly StoreCommand[] = [
  { type: "put", key: bytesOf("a/new"), value: EMPTY, ifRevision: null },
  { type: "grantLease", id: null, seconds: 5 },
  { type: "whoami" },
];
const PASSED_MS = [5, 61_000, CLIENT_IDLE_MS_MAX];

async function loadAndExecute(disk: MemoryDisk): Promise<string> {
  let stage = "refused";
  try {
    const replica = await Replica.start(disk);
    const author = new Author(replica.executor);
    stage = "throws";
    for (const passedMs of PASSED_MS) {
      const request = replica.admit(author.request(idOf("alice"), "ordered", COMMANDS.map(encodeStoreCommand)));
      replica.execute(replica.propose([request], passedMs), [request]);
    }
    return "executes";
  } catch {
    return stage;
  }
}

async function time(disk: MemoryDisk, runs: number): Promise<{ ms: number; outcome: string }> {
  // Sorts the names, which real storage has done before.
  await disk.snapshot();
  const timed = { ms: Number.POSITIVE_INFINITY, outcome: "" };
  for (let run = 0; run < runs; run++) {
    const sinceMs = cpuMs();
    timed.outcome = await loadAndExecute(disk);
    timed.ms = Math.min(timed.ms, cpuMs() - sinceMs);
  }
  return timed;
}

async function buildTrueState(bytes: number): Promise<MemoryDisk> {
  const { scene, builder } = await buildScene(PLAIN_SHAPE);
  const author = new Author(builder.executor);
  const count = 1_000;
  for (let first = 0; scene.disk.bytes < bytes; first += count)
    await builder.order([author.request(idOf("alice"), "ordered", smallPuts({ count, valueBytes: 0, first }))]);
  return scene.disk;
}

export class FalseCheckpoints {
  readonly #report: Report;
  readonly #true = new Map<number, { readonly disk: MemoryDisk; ms: number }>();
  readonly #worst = new Map<string, { readonly times: number; readonly text: string }>();
  readonly #causes = new Set<string>();

  constructor(report: Report) {
    this.#report = report;
  }

  async try(genome: Genome): Promise<void> {
    const { scene } = await buildScene(drawShape(genome, SCALE));
    for (const bytes of SIZES) {
      const { name, disk } = forgeState(genome, scene, bytes);
      const first = await time(disk, 1);
      const isSuspect = first.ms > TIMES_MAX * (await this.#trueMs(bytes, false));
      if (isSuspect && (this.#worst.get(name)?.times ?? 0) > TIMES_MAX) return;
      const { ms, outcome } = isSuspect ? await time(disk, REPEATS) : first;
      const times = ms / (await this.#trueMs(bytes, isSuspect));
      const text = `${times.toFixed(1)} times a true one: false checkpoint of ${bytes / MIB} MiB, ${name}, ${outcome}`;
      const id = FALSE_CASE + genome.id;
      if (times > (this.#worst.get(name)?.times ?? 0)) this.#worst.set(name, { times, text: `${text}; --case ${id}` });
      if (bytes === SIZES[0]) this.#report.count(`false checkpoints: ${name} ${outcome}`);
      if (times > TIMES_MAX) return this.#found(disk, text, id);
      // Cheaper than a true one, so that even quadratic growth would hardly reach the bound.
      if (times < bytes / (SIZES.at(-1) as number) / 2 + 0.4) return;
    }
  }

  sayWorst(say: Run["say"]): void {
    const worst = [...this.#worst.values()].sort((a, b) => b.times - a.times);
    for (const { text } of worst.slice(0, 5)) say(`  ${text}`);
  }

  async #found(disk: MemoryDisk, text: string, id: string): Promise<void> {
    const { name, detail } = await findHottest(() => loadAndExecute(disk));
    if (!this.#causes.has(name))
      this.#report.found(`${text}\n    hottest: ${name}, ${detail}`, replayCommand("cpu", id));
    this.#causes.add(name);
  }

  async #trueMs(bytes: number, measuresAgain: boolean): Promise<number> {
    const known = this.#true.get(bytes);
    if (known && !measuresAgain) return known.ms;
    const disk = known?.disk ?? (await buildTrueState(bytes));
    const { ms, outcome } = await time(disk, REPEATS);
    if (outcome !== "executes") throw new Error(`a true checkpoint: ${outcome}`);
    this.#true.set(bytes, { disk, ms });
    return ms;
  }
}
