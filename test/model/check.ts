/** Runs Spin on consensus.pml. It needs `spin` and `gcc`. */
import { execFile, spawnSync } from "node:child_process";
import { copyFileSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

export interface Bounds {
  readonly mode: "bft" | "cft";
  readonly fault: "liar" | "lost journal" | "none" | "liar and lost journal";
  readonly crashes: number;
  readonly regencies: number;
  readonly instances: number;
  /** Check only agreement, and not that every replica but the liar sends one PROPOSE and one WRITE per round. */
  readonly onlyAgreement?: boolean;
  /** A rule of consensus.pml to remove. */
  readonly without?: string;
}

export interface Verdict {
  readonly states: number;
  /** The steps of a run that violates a property, or null if there is none. Unless the search is `large`, it is a shortest one. */
  readonly counterexample: readonly string[] | null;
}

export const SPIN_MISSING: string | null = ["spin", "gcc"].some((program) => spawnSync(program, ["--version"]).error)
  ? "Spin or gcc is not installed (Debian: spin)"
  : null;

const MODEL = "consensus.pml";
const MEMORY_MB_MAX = 8_000;

function definitionsOf({ mode, fault, crashes, regencies, instances, onlyAgreement, without }: Bounds): string[] {
  const values = {
    CFT: Number(mode === "cft"),
    LIAR: Number(fault.includes("liar")),
    LOSS: Number(fault.includes("lost")),
    CRASHES: crashes,
    REGENCIES: regencies,
    INSTANCES: instances,
    STRICT: Number(!onlyAgreement),
    WITHOUT: without ?? 0,
  };
  return Object.entries(values).map(([name, value]) => `-D${name}=${value}`);
}

/** `large` compiles with optimization, and with a larger hash table. @throws Error if the search was not exhaustive */
export async function check(bounds: Bounds, { large = false, timeoutMs = 100_000 } = {}): Promise<Verdict> {
  const cwd = mkdtempSync(join(tmpdir(), "quorate-model-"));
  const run = async (program: string, ...args: string[]): Promise<string> =>
    (await promisify(execFile)(program, args, { cwd, maxBuffer: 2 ** 24, timeout: timeoutMs })).stdout;
  try {
    copyFileSync(join(import.meta.dirname, MODEL), join(cwd, MODEL));
    const definitions = definitionsOf(bounds);
    await run("spin", ...definitions, "-a", MODEL);
    const breadthFirst = bounds.without && !large ? ["-DBFS"] : [];
    await run(
      "gcc",
      large ? "-O1" : "-O0",
      "-w",
      "-DSAFETY",
      "-DNOREDUCE",
      `-DMEMLIM=${MEMORY_MB_MAX}`,
      ...breadthFirst,
      "-o",
      "pan",
      "pan.c",
    );
    // -E: a run in which no replica can take another step is not an error.
    const report = await run("./pan", "-E", "-n", large ? "-w26" : "-w22");
    const states = Number(/(\S+) states, stored/.exec(report)?.[1]);
    if (existsSync(join(cwd, `${MODEL}.trail`)) && /assertion violated/.test(report) && !/invalid array/.test(report)) {
      const replay = await run("spin", ...definitions, "-T", "-t", MODEL).catch((error) => String(error.stdout));
      return { states, counterexample: replay.split("\n").filter((line) => /^\d (?!process)[a-z]/.test(line)) };
    }
    if (!/errors: 0/.test(report) || /not completed|too small/.test(report)) throw new Error(report);
    return { states, counterexample: null };
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}
