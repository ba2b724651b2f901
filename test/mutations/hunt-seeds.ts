/** Runs the seeds of one search in its own tree. Each bug needs a new process, because it changes the modules. */
import { once } from "node:events";
import { howFailed, type Report, type SeedSearch } from "./finding.ts";

/** Loaded on demand. Each function throws if its seed fails. */
const SUITES: Readonly<Record<SeedSearch["suite"], () => Promise<(seed: number) => unknown>>> = {
  core: async () => (await import("../simulation/core-schedules.ts")).runCoreSchedule,
  targeted: async () => (await import("../simulation/targeted/all.ts")).runTargeted,
  world: () => worlds({}),
  recovery: () => worlds({ recovery: true }),
  donors: async () => {
    const { KINDS, runSeed } = await import("../simulation/donors/seed.ts");
    return async (seed) => {
      const { failure } = await runSeed({ seed, kinds: KINDS });
      if (failure) throw new Error(failure.text);
    };
  },
  locks: async () => {
    const { runLocks } = await import("../simulation/locks/run.ts");
    return async (seed) => {
      const [failure] = Object.entries((await runLocks(seed)).failures);
      if (failure) throw new Error(`${failure[0]}: ${failure[1].text}`);
    };
  },
  members: async () => {
    const { MembersRun } = await import("../simulation/members/run.ts");
    return async (seed) => {
      const { failure } = await new MembersRun({ seed, mode: seed % 2 === 0 ? "cft" : "bft" }).judge();
      if (failure) throw new Error(failure.text);
    };
  },
};

async function worlds(options: { readonly recovery?: boolean }): Promise<(seed: number) => Promise<void>> {
  const { runSeed } = await import("../simulation/run.ts");
  return async (seed) => {
    const { failure } = await runSeed({ seed, ...options });
    if (failure) throw new Error(failure.message);
  };
}

function say(report: Report): Promise<unknown> {
  return new Promise((resolve) => process.send?.(report, resolve));
}

const [{ suite, seeds }] = (await once(process, "message")) as [SeedSearch];
const run = await SUITES[suite]();
for (const seed of seeds) {
  await say({ at: `${seed}` });
  try {
    await run(seed);
  } catch (error) {
    await say({ found: { at: `${seed}`, how: howFailed(error as Error), message: String(error) } });
    break;
  }
}
await say("done");
// A run that failed may leave timers behind.
process.exit(0);
