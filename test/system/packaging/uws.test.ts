// Tier: external
/**
 * The gateway on uWebSockets.js passes its tests. npm has no binary of the library for Node.js 26, so they run on
 * Node.js 24, which .ci/run installs as `node24` (decision 063).
 */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { temporaryFolder } from "../../support/cluster.ts";
import { Program } from "../../support/programs.ts";

const root = join(import.meta.dirname, "../../..");
const FILES = [
  "test/component/network/gateway/gateway.test.ts",
  "test/component/network/gateway/gateway-thread-contract.test.ts",
  "test/component/network/gateway/sealed-requests.test.ts",
  "test/component/client/transports/transport-ws.test.ts",
];
const missing = spawnSync("node24", ["--version"]).status !== 0;

interface Report {
  readonly testResults: readonly {
    readonly name: string;
    readonly assertionResults: readonly { readonly fullName: string; readonly status: string }[];
  }[];
}

test.skipIf(missing)(
  `the gateway and the SDK pass their tests with uWebSockets.js${missing ? " (skipped: node24 is missing)" : ""}`,
  { timeout: 600_000 },
  async () => {
    const report = join(temporaryFolder(), "report.json");
    const args = ["node_modules/vitest/vitest.mjs", "run", "--maxWorkers=1", "-t", "uWebSockets", ...FILES];
    const vitest = new Program("node24", args, { cwd: root, env: { QUORATE_TEST_REPORT: report } });
    expect((await vitest.exited).code, vitest.stdout + vitest.stderr).toBe(0);

    // Where the library does not load, the files leave these tests out.
    const { testResults } = JSON.parse(readFileSync(report, "utf8")) as Report;
    for (const file of FILES) {
      const tests = testResults.find(({ name }) => name.endsWith(file))?.assertionResults ?? [];
      const statuses = tests.filter(({ fullName }) => fullName.includes("uWebSockets")).map(({ status }) => status);
      expect([...new Set(statuses)], file).toEqual(["passed"]);
    }
  },
);
