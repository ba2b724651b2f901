/** Runs Spin on the models in this folder (docs/internals/protocol/model.md). It needs `spin` and `gcc`. */
import { execFile, spawnSync } from "node:child_process";
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

/** A model and its parameters, which the header of its file explains. */
export interface Configuration {
  readonly model: "consensus" | "stops" | "reads" | "joins";
  readonly mode: "bft" | "cft";
  /** By default the smallest cluster with f = 1. Otherwise f is the largest that n permits. */
  readonly n?: 5;
  readonly regencies?: number;
  readonly instances?: number;
  readonly restarts?: number;
  readonly losses?: number;
  readonly reach?: number;
  readonly liar?: boolean;
  readonly stops?: boolean;
  readonly focus?: "none" | "any" | "last";
}

export interface Proof {
  readonly states: number;
  readonly seconds: number;
  /** The names of the witnesses that some run reaches. */
  readonly reached: readonly string[];
}

export interface Counterexample {
  readonly violated: Property;
  readonly steps: readonly string[];
}

export type Property = "agreement" | "one vote" | "floor lemma" | "fresh reads";

/** How Spin prints each property's assertion. */
const ASSERTIONS: readonly (readonly [RegExp, Property])[] = [
  [/decided/, "agreement"],
  [/proposals|writes|syncedAt/, "one vote"],
  [/reached/, "floor lemma"],
  [/stale/, "fresh reads"],
];

export const SPIN_MISSING: string | null = ["spin", "gcc"].some((program) => spawnSync(program, ["--version"]).error)
  ? "Spin or gcc is not installed (Debian: spin)"
  : null;

const MEMORY_MB_MAX = 8_000;
/** More than any model has witnesses, so only a violated property ends a search early. */
const VIOLATIONS_MAX = 30;

interface Search {
  /** A rule of common.pml to remove. Without one, the witnesses are asserted. */
  readonly without?: string;
  /** Also check that no correct replica equivocates. */
  readonly strict: boolean;
  readonly optimized: boolean;
  readonly timeoutMs: number;
}

function definitionsOf(configuration: Configuration, { without, strict }: Search): string[] {
  const { mode, n = mode === "cft" ? 3 : 4, regencies = 1, instances = 1, restarts = 0, losses = 0 } = configuration;
  const values = {
    CFT: mode === "cft",
    N: n,
    F: Math.floor((n - 1) / (mode === "cft" ? 2 : 3)),
    REGENCIES: regencies,
    INSTANCES: instances,
    RESTARTS: restarts,
    LOSSES: losses,
    REACH: configuration.reach ?? 1,
    LIAR: configuration.liar ?? false,
    STOPS: configuration.stops ?? false,
    FOCUS: ["none", "any", "last"].indexOf(configuration.focus ?? "none"),
    STRICT: strict,
    WITNESSES: !without,
  };
  return [...Object.entries(values).map(([name, value]) => `-D${name}=${Number(value)}`), `-DWITHOUT=${without ?? 0}`];
}

/**
 * Returns the verifier's report, the violated assertions and, if a rule was removed, the steps that lead to the first.
 */
async function search(configuration: Configuration, options: Search) {
  const cwd = mkdtempSync(join(tmpdir(), "quorate-model-"));
  const run = async (program: string, ...args: string[]): Promise<string> =>
    (await promisify(execFile)(program, args, { cwd, maxBuffer: 2 ** 24, timeout: options.timeoutMs })).stdout;
  try {
    const model = `${configuration.model}.pml`;
    for (const file of [model, "common.pml"]) copyFileSync(join(import.meta.dirname, file), join(cwd, file));
    const definitions = definitionsOf(configuration, options);
    await run("spin", ...definitions, "-a", model);
    const flags = ["-w", "-DSAFETY", "-DNOREDUCE", `-DMEMLIM=${MEMORY_MB_MAX}`];
    await run("gcc", options.optimized ? "-O1" : "-O0", ...flags, "-o", "pan", "pan.c");
    // -E: a run in which no replica can take another step is not an error.
    const limits = [options.optimized ? "-w25" : "-w22", "-m1000000", `-c${options.without ? 1 : VIOLATIONS_MAX}`];
    const report = await run("./pan", "-E", "-n", ...limits);
    if (/invalid array|too small|MEMLIM|out of memory/.test(report)) throw new Error(report);
    const violations = [...report.matchAll(/^pan:\d+: assertion violated +(.*)/gm)].map(([, text = ""]) => text);
    const replay =
      options.without && violations.length > 0
        ? await run("spin", ...definitions, "-T", "-t", model).catch((error) => String(error.stdout))
        : "";
    return { report, violations, steps: replay.split("\n").filter((line) => /^\d (?!process)[a-z]/.test(line)) };
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}

/** Explores all states with all rules. @throws Error if a property is violated, or the search was not exhaustive */
export async function prove(
  configuration: Configuration,
  options: Pick<Search, "optimized" | "timeoutMs">,
): Promise<Proof> {
  const { report, violations } = await search(configuration, { ...options, strict: true });
  const reached = violations.flatMap((text) => /^!\((\w+)\) \(at depth/.exec(text)?.[1] ?? []);
  // Spin does not print an assertion twice in a row, so the count of errors is compared too.
  if (!report.includes(`errors: ${reached.length}\n`) || /not completed/.test(report)) throw new Error(report);
  const states = Number(/(\S+) states, stored/.exec(report)?.[1]);
  return { states, seconds: Number(/elapsed time (\S+)/.exec(report)?.[1]), reached };
}

/** Searches depth-first for a violation without one rule. Null if there is none. */
export async function refute(
  configuration: Configuration,
  options: Search & { readonly without: string },
): Promise<Counterexample | null> {
  const { report, violations, steps } = await search(configuration, options);
  const [first] = violations;
  if (first === undefined) return null;
  const violated = ASSERTIONS.find(([pattern]) => pattern.test(first))?.[1];
  if (!violated) throw new Error(report);
  return { violated, steps };
}
