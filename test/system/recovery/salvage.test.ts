// Tier: system
/** Disaster recovery from one replica's data, with real processes. */

import { spawnSync } from "node:child_process";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled } from "../../support/programs.ts";
import { randomBytes } from "../../support/random.ts";
import { dumpedKeys, linesOf, salvaged } from "../../support/salvage.ts";
import { kv } from "../../unit/cli/streams.ts";

const TIMEOUT_MS = 240_000;

test("kv snapshot salvage refuses a running replica, and a killed replica's salvaged data starts a new cluster", {
  timeout: TIMEOUT_MS,
}, async () => {
  const cluster = await TestCluster.start();
  const file = (name: string): string => join(cluster.folder, name);
  const nodeFile = join(cluster.home(3), "node.yaml");
  const client = await cluster.connectBytes();
  await client.put("old", randomBytes(10));
  expect(await cluster.kv(["snapshot", "save", file("base.qsnap")])).toMatchObject({ code: 0 });
  const running = await kv(["snapshot", "salvage", nodeFile, file("running.qsnap")]);
  expect(running).toMatchObject({ code: 2, err: expect.stringContaining("a running server is using") });
  for (const key of ["large/1", "large/2", "large/1", "last"]) await client.put(key, randomBytes(900_000));
  const entries = linesOf((await cluster.kv(["range", "--stamps", "-o", "json", "--timeout", "60s"])).stdout);
  await cluster.agreement();
  await cluster.killAll("SIGKILL");

  const proven = await salvaged(nodeFile, file("proven.qsnap"), "--base", file("base.qsnap"));
  expect(proven).toMatchObject({ standing: "current", entries: expect.toSatisfy((count: number) => count >= 3) });
  expect(await salvaged(nodeFile, file("unproven.qsnap"))).toMatchObject({ standing: "unproven" });
  expect(await dumpedKeys(file("unproven.qsnap"))).toEqual(entries);

  const dump = [process.execPath, fileURLToPath(compiled("cli/main")), "snapshot", "dump", file("proven.qsnap")];
  const cut = spawnSync("bash", ["-c", 'set -o pipefail; "$@" | head -c 8', "bash", ...dump], { encoding: "utf8" });
  expect(cut).toMatchObject({ status: 0, stdout: '{"type":' });
  expect(readdirSync(cluster.folder).filter((name) => name.startsWith("."))).toEqual([]);

  const folder = temporaryFolder();
  const place = ["--dir", join(folder, "cluster"), "--replicas", "1", "--base-port", `${await freeBasePort(1)}`];
  expect(
    await kv(["init", ...place, "--any-cluster", "--from-snapshot", file("unproven.qsnap"), "--unproven"]),
  ).toMatchObject({
    code: 0,
  });
  const restored = TestCluster.over(folder);
  await restored.startAll();
  expect(linesOf((await restored.kv(["range", "--stamps", "-o", "json", "--timeout", "60s"])).stdout)).toEqual(entries);

  // A lost state is rebuilt from the first snapshot and the log, even after the highest raiseRevision.
  const writer = await restored.connect();
  await writer.raiseRevision(2n ** 52n);
  await writer.put("later", "1");
  await restored.killAll("SIGKILL");
  rmSync(join(restored.home(0), "data/state"), { recursive: true });
  await salvaged(join(restored.home(0), "node.yaml"), file("rebuilt.qsnap"));
  expect(await dumpedKeys(file("rebuilt.qsnap"))).toHaveLength(entries.length + 1);
});
