import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";
import { plainExports } from "./test/runner/plain-exports.ts";
import { SOAK } from "./test/support/soak.ts";

/** The package by its own name, as examples import it, from its sources. */
const source = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Set by CI: where the JSON report of the run goes. */
const report = process.env.QUORATE_TEST_REPORT;
/** Without a terminal, only failures and the totals are printed. */
const reporter = process.stdout.isTTY ? "dot" : "minimal";

const testsIn = (...folders: string[]): string[] => folders.map((folder) => `test/${folder}/**/*.test.ts`);

/** Tiers run one after another, so that no search competes with a real cluster. Tests that often wait get a third worker. */
const TIERS = [
  { name: "unit", include: testsIn("unit", "scenario"), maxWorkers: 2 },
  { name: "component", include: testsIn("component"), maxWorkers: 3 },
  { name: "simulation", include: testsIn("simulation", "fuzz"), maxWorkers: 2 },
  { name: "system", include: SOAK ? testsIn("system", "soak") : testsIn("system"), maxWorkers: 3 },
  // `npm run test:deploy` builds the image for these, and gives them a network.
  ...(process.env.QUORATE_TEST_IMAGE ? [{ name: "deploy", include: testsIn("deploy"), maxWorkers: 3 }] : []),
];

export default defineConfig({
  plugins: [plainExports],
  resolve: {
    alias: {
      "quorate/client": source("client/index.ts"),
      "quorate/verify": source("client/verify.ts"),
      "quorate/server": source("server/index.ts"),
    },
  },
  test: {
    projects: TIERS.map((tier, at) => ({ extends: true, test: { ...tier, sequence: { groupOrder: at + 1 } } })),
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 60_000 } },
    // Modules are loaded once for all files of a process: a fifth of the time.
    isolate: false,
    setupFiles: ["test/runner/threads.ts", "test/runner/seeds.ts", "test/runner/fast-keys.ts"],
    // Nearly all that tests allocate dies young, and no core is free for the threads of the garbage collector.
    execArgv: ["--min-semi-space-size=32", "--max-semi-space-size=32", "--single-threaded-gc"],
    // Node.js parses this file at each start, which doubles the time of one. Tests reach only loopback.
    env: { NODE_EXTRA_CA_CERTS: "" },
    silent: "passed-only",
    reporters: report ? [reporter, ["json", { outputFile: report }]] : [reporter],
  },
});
