/** The way back from one replica's data, with real processes, and with the data and programs of released versions. */
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, run } from "../../support/programs.ts";
import { releasedPrograms } from "../../support/released.ts";
import { MISSING, RELEASED, RELEASES, SKIPPED, unpack } from "../../support/released-package.ts";
import { kv } from "../../unit/cli/streams.ts";

const TIMEOUT_MS = 240_000;

function linesOf(text: string): Record<string, unknown>[] {
  const lines = text.trim().split("\n");
  return lines.map((line) => JSON.parse(line) as Record<string, unknown>);
}

/** As `kv range --stamps -o json` prints them. */
async function dumpedKeys(file: string): Promise<object[]> {
  const records = linesOf((await kv(["snapshot", "dump", file])).out);
  return records.filter(({ type }) => type === "key").map(({ type: _, lease: __, ...entry }) => entry);
}

async function salvaged(nodeFile: string, file: string, ...options: string[]): Promise<Record<string, unknown>> {
  const { code, out, err } = await kv(["snapshot", "salvage", nodeFile, file, ...options, "-o", "json"]);
  expect(code, err).toBe(0);
  return JSON.parse(out) as Record<string, unknown>;
}

test("a running replica is refused; after SIGKILL its data founds a new cluster", { timeout: TIMEOUT_MS }, async () => {
  const cluster = await TestCluster.start();
  const file = (name: string): string => join(cluster.folder, name);
  const nodeFile = join(cluster.home(3), "node.yaml");
  const client = await cluster.connectBytes();
  await client.put("old", randomBytes(10));
  expect(await cluster.kv(["snapshot", "save", file("base.qsnap")])).toMatchObject({ code: 0 });
  const running = await kv(["snapshot", "salvage", nodeFile, file("running.qsnap")]);
  expect(running).toMatchObject({ code: 2, err: expect.stringContaining("a running server uses") });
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
  expect(await kv(["init", ...place, "--from-snapshot", file("unproven.qsnap"), "--unproven"])).toMatchObject({
    code: 0,
  });
  const restored = TestCluster.over(folder);
  await restored.startAll();
  expect(linesOf((await restored.kv(["range", "--stamps", "-o", "json", "--timeout", "60s"])).stdout)).toEqual(entries);
});

const STORED = RELEASES.flatMap((release) => (["bft", "cft"] as const).map((mode) => ({ release, mode })));

test.skipIf(MISSING !== null).each(STORED)(
  `the $mode data of $release is salvaged whole, and that release accepts only what is proven${SKIPPED}`,
  async ({ release, mode }) => {
    const folder = temporaryFolder();
    unpack(join(RELEASED, `${release}-${mode}.tgz`), folder);
    const file = (name: string): string => join(folder, mode, name);
    const named = ["--cluster", file("cluster.json")];
    const released = releasedPrograms(release).kv;
    const current = await kv(["snapshot", "verify", file("backup.qsnap"), ...named, "--current"]);
    expect(current).toMatchObject({ code: 0, err: "" });

    await salvaged(file("replica-2/node.yaml"), file("unproven.qsnap"));
    const entries = linesOf(readFileSync(file("entries.jsonl"), "utf8")).map(({ writerName: _, ...entry }) => entry);
    expect(await dumpedKeys(file("unproven.qsnap"))).toEqual(entries);
    // Later releases know unproven files.
    if (release === "3b6550c" || release === "ec15e44a") {
      const refusal = { code: 2, stderr: expect.stringContaining("unknown kind 9") };
      expect(await run(released, ["snapshot", "verify", file("unproven.qsnap"), ...named])).toMatchObject(refusal);
      const init = ["init", "--dir", file("new"), "--from-snapshot", file("unproven.qsnap")];
      expect(await run(released, init)).toMatchObject(refusal);
    }

    if (mode === "cft") return;
    const proven = await salvaged(file("replica-2/node.yaml"), file("proven.qsnap"), "--base", file("backup.qsnap"));
    expect(proven).toMatchObject({ standing: "current" });
    expect(await run(released, ["snapshot", "verify", file("proven.qsnap"), ...named])).toMatchObject({ code: 0 });
  },
  TIMEOUT_MS,
);
