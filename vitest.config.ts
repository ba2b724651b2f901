import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";
import { GROUPS } from "./test/runner/groups.ts";
import { plainExports } from "./test/runner/plain-exports.ts";
import { progressReporter } from "./test/runner/progress.ts";

/** The package by its own name, as examples import it, from its sources. */
const source = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Set by CI: where the JSON report of the run goes. */
const report = process.env.QUORATE_TEST_REPORT;
const progress = progressReporter({
  showsProgress: !process.stdout.isTTY,
  slowest: Number(process.env.QUORATE_TEST_SLOWEST ?? 0),
});
const reporters = [progress, process.stdout.isTTY ? "dot" : "minimal"];

export default defineConfig({
  plugins: [plainExports],
  resolve: {
    alias: {
      "quorate/client": source("client/index.ts"),
      "quorate/verify": source("client/verify.ts"),
      "quorate/testing": source("cli/testing.ts"),
      "quorate/server": source("server/index.ts"),
    },
  },
  test: {
    projects: GROUPS.map(({ order, ...group }) => ({
      extends: true,
      test: { ...group, sequence: { groupOrder: order } },
    })),
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 60_000 } },
    // Modules are loaded once for all files of a process: a fifth of the time.
    isolate: false,
    // Otherwise each group would transform the sources again.
    fsModuleCache: true,
    setupFiles: [
      "test/runner/threads.ts",
      "test/runner/seeds.ts",
      "test/runner/fast-keys.ts",
      "test/runner/children.ts",
      "test/runner/memos.ts",
    ],
    // Nearly all that tests allocate dies young, and no core is free for the threads of the garbage collector.
    execArgv: ["--min-semi-space-size=32", "--max-semi-space-size=32", "--single-threaded-gc"],
    // Node.js parses this file at each start, which doubles the time of one. Only downloads need it.
    env: { NODE_EXTRA_CA_CERTS: "", NPM_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS ?? "" },
    silent: "passed-only",
    reporters: report ? [...reporters, ["json", { outputFile: report }]] : reporters,
  },
});
