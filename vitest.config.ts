import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";
import { SlowestFirst } from "./test/runner/order.ts";
import { plainExports } from "./test/runner/plain-exports.ts";
import { LONG } from "./test/support/soak.ts";

/** The package by its own name, as examples import it, from its sources. */
const source = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Set by CI: where the JSON report of the run goes. */
const report = process.env.QUORATE_TEST_REPORT;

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
    include: ["test/**/*.test.ts"],
    exclude: [
      ...(LONG ? [] : ["test/**/*.long.test.ts"]),
      // `npm run test:deploy` builds the image for these, and gives them a network.
      ...(process.env.QUORATE_TEST_IMAGE ? [] : ["test/deploy/**"]),
    ],
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 60_000 } },
    // A fourth worker keeps two cores busier, but slows the real processes of the other tests.
    maxWorkers: 3,
    // Modules are loaded once for all files of a process: a fifth of the time.
    isolate: false,
    sequence: { sequencer: SlowestFirst },
    setupFiles: ["test/runner/threads.ts"],
    // Nearly all that tests allocate dies young, and no core is free for the threads of the garbage collector.
    execArgv: ["--min-semi-space-size=32", "--max-semi-space-size=32", "--single-threaded-gc"],
    // Node.js parses this file at each start, which doubles the time of one. Tests reach only loopback.
    env: { NODE_EXTRA_CA_CERTS: "" },
    reporters: report ? ["default", ["json", { outputFile: report }]] : ["default"],
  },
});
