// Tier: external, soak only
/** A released cluster whose administrators are several parties reaches the newest level by a proposal. */

import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { eventually } from "../../support/eventually.ts";
import { Load } from "../../support/load.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, run } from "../../support/programs.ts";
import { clusterMadeBy, ReleasedClient, releasedPrograms } from "../../support/released.ts";
import { LAST_RELEASE, LEVEL_OF, MISSING, SKIPPED } from "../../support/released-package.ts";

const NAMES = ["alice", "bob", "carol", "dave"] as const;

test.skipIf(MISSING !== null)(
  `three of four administrators upgrade a cluster of the last release by approving a proposal${SKIPPED}`,
  { timeout: 600_000 },
  async () => {
    const released = releasedPrograms(LAST_RELEASE);
    const basePort = await freeBasePort(4);
    const cluster = await clusterMadeBy(released, {
      mode: "bft",
      replicas: 4,
      basePort,
      checkpointPeriod: 128,
      clients: "listed",
    });
    /** Each administrator has a folder with the cluster file and only their own key. */
    const kv = (name: string, args: readonly string[]) =>
      run(compiled("cli/main"), ["--cluster", "cluster.json", "--timeout", "60s", ...args], {
        cwd: join(cluster.folder, name),
        timeoutMs: 120_000,
      });
    const succeeds = async (...call: Parameters<typeof kv>): Promise<string> => {
      const { code, stdout, stderr } = await kv(...call);
      expect(code, `${call[0]}$ kv ${call[1].join(" ")}\n${stdout}${stderr}`).toBe(0);
      return stdout;
    };
    const publicFiles = NAMES.map((name) => join(cluster.folder, `${name}.pub`));
    for (const name of NAMES) {
      mkdirSync(join(cluster.folder, name));
      copyFileSync(cluster.clusterPath, join(cluster.folder, name, "cluster.json"));
      writeFileSync(
        join(cluster.folder, `${name}.pub`),
        await succeeds(name, ["admin-key", "admin.key", "-o", "json"]),
      );
    }
    await Promise.all(cluster.ids.map((id) => cluster.startOne(id, { program: released.server })));
    const first = ["--admin-key", join(cluster.directory, "admin.key")];

    await cluster.killAll("SIGTERM");
    await cluster.startAll();
    await succeeds("alice", ["view", "set-administrators", ...publicFiles, "--threshold", "3", "--yes", ...first]);
    const client = await cluster.connect({ timeoutMs: 60_000 });
    expect(await client.level()).toBe(LEVEL_OF[LAST_RELEASE]);
    const old = new ReleasedClient(cluster);
    const load = new Load({ connections: [client], writers: 2, pauseMs: 250, putTimeoutMs: 60_000 });
    const approved = async (args: readonly string[]): Promise<void> => {
      const { id } = JSON.parse(await succeeds("alice", [...args, "--propose", "--yes", "-o", "json"])) as {
        id: string;
      };
      expect(await succeeds("bob", ["proposal", "approve", id, "--yes"])).toContain("is pending");
      expect(await succeeds("dave", ["proposal", "approve", id, "--yes"])).toContain("is done");
    };

    await approved(["view", "upgrade"]);
    for (const id of cluster.ids) {
      await eventually(async () => (await cluster.status(id)).level === LEVEL_NEWEST);
    }
    await approved(["client", "limit", "5000"]);
    expect(await succeeds("carol", ["proposal", "log"])).toMatch(/5,?000.*\n +signed by: /);
    await load.progress(5);
    await load.stop();
    await load.verify(client);
    expect(await old.stop()).toMatchObject({ errors: [], lost: [] });
    await cluster.agreement();
  },
);
