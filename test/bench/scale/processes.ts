/** Starts the servers and tools of one system, and measures what they use. Needs Linux's /proc. */
import { closeSync, openSync, readFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { cpuUsOfStat } from "../../../cli/bench/cpu.ts";
import { Program } from "../../support/programs.ts";
import { ownBytes } from "../harness/recovery-watch.ts";

const SAMPLE_MS = 100;
const LAST_WORDS = 500;

export interface Usage {
  readonly seconds: number;
  /** Of all servers and tools, without the clients in this process. */
  readonly cpuSeconds: number;
  /** Of the processes that were started meanwhile: a recovering member, or a tool. */
  readonly ownCpuSeconds: number;
  /** The anonymous memory of the largest of those, or without any, of the largest server. */
  readonly peakMib: number;
}

function readCpuSeconds({ pid }: Program): number | null {
  try {
    return (cpuUsOfStat(readFileSync(`/proc/${pid}/stat`, "latin1")) ?? Number.NaN) / 1e6;
  } catch {
    // It has just exited.
    return null;
  }
}

export class Processes {
  readonly #logs: string;
  readonly #samples = new Map<Program, { cpuSeconds: number; peakBytes: number }>();

  constructor(logs: string) {
    this.#logs = logs;
  }

  start(name: string, file: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): Program {
    const stderr = openSync(join(this.#logs, `${name}.log`), "a");
    const PATH = `${dirname(process.execPath)}${delimiter}${process.env.PATH}`;
    const program = new Program(file, args, { stderr, env: { PATH, ...env } });
    closeSync(stderr);
    this.#samples.set(program, { cpuSeconds: 0, peakBytes: 0 });
    return program;
  }

  /** @throws Error with the end of the tool's log */
  async run(file: string, args: readonly string[]): Promise<void> {
    if ((await this.start("tools", file, args).exited).code === 0) return;
    throw new Error(`${args.join(" ")}: ${readFileSync(join(this.#logs, "tools.log"), "utf8").slice(-LAST_WORDS)}`);
  }

  async endAll(signal: NodeJS.Signals): Promise<void> {
    await Promise.allSettled([...this.#samples.keys()].map((program) => program.kill(signal)));
  }

  /** A process that exits meanwhile counts up to its last sample. */
  async measure(work: () => Promise<unknown>): Promise<Usage> {
    for (const sample of this.#samples.values()) sample.peakBytes = 0;
    this.#sample();
    const before = [...this.#samples.values()].map(({ cpuSeconds }) => cpuSeconds);
    const timer = setInterval(() => this.#sample(), SAMPLE_MS);
    const begunMs = performance.now();
    await work().finally(() => clearInterval(timer));
    const seconds = (performance.now() - begunMs) / 1_000;
    this.#sample();
    const all = [...this.#samples.values()];
    const own = all.slice(before.length);
    return {
      seconds,
      cpuSeconds: all.reduce((sum, { cpuSeconds }, at) => sum + cpuSeconds - (before[at] ?? 0), 0),
      ownCpuSeconds: own.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0),
      peakMib: Math.max(...(own.length > 0 ? own : all).map(({ peakBytes }) => peakBytes)) / 2 ** 20,
    };
  }

  #sample(): void {
    for (const [program, sample] of this.#samples) {
      if (program.ended) continue;
      sample.cpuSeconds = readCpuSeconds(program) ?? sample.cpuSeconds;
      sample.peakBytes = Math.max(sample.peakBytes, ownBytes(program.pid) ?? 0);
    }
  }
}
