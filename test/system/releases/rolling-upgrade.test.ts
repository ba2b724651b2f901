// Tier: external
/**
 * From the last release to today's, one replica at a time and under load, with programs of both
 * (docs/operating/upgrading.md).
 */

import { join } from "node:path";
import { expect, test } from "vitest";
import { judge } from "../../../admin/members/judge.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { Load } from "../../support/load.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled } from "../../support/programs.ts";
import { clusterMadeBy, ReleasedClient, releasedPrograms } from "../../support/released.ts";
import { LAST_RELEASE, LEVEL_OF, MISSING, SKIPPED } from "../../support/released-package.ts";
import { SOAK, variants } from "../../support/soak.ts";

const TIMEOUT_MS = 900_000;

/** Generous, for busy machines: these tests do not measure time. */
const LONG_TIMEOUT = ["--timeout", "60s"];

/** Runs `kv`, today's by default. @returns what it wrote */
async function succeeds(
  cluster: TestCluster,
  args: readonly string[],
  program = compiled("cli/main"),
): Promise<string> {
  const { code, stdout, stderr } = await cluster.kv([...LONG_TIMEOUT, ...args], { program, timeoutMs: 120_000 });
  expect(code, `kv ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

/** What operators run every day, by the `kv` of either release. */
async function everydayCommands(cluster: TestCluster, program: URL, name: string): Promise<void> {
  const kv = (...args: string[]): Promise<string> => succeeds(cluster, args, program);
  await kv("put", `commands/${name}`, "here");
  expect(await kv("get", `commands/${name}`)).toBe("here\n");
  expect(await kv("status")).toContain("voting");
  expect(await kv("view", "show")).toContain("127.0.0.1");
  await kv("client", "list");
}

/** A snapshot holds the whole state, so it takes a `kv` that knows its level. */
async function backup(
  cluster: TestCluster,
  name: string,
  programs: { readonly saves?: URL; readonly verifies?: URL } = {},
) {
  const file = join(cluster.folder, `${name}.qsnap`);
  await succeeds(cluster, ["snapshot", "save", file], programs.saves);
  expect(await succeeds(cluster, ["snapshot", "verify", file], programs.verifies)).toContain("is valid");
}

async function hasLevel(cluster: TestCluster, id: number): Promise<void> {
  const reached = async () => ((await cluster.status(id)).level === LEVEL_NEWEST ? true : null);
  await eventually(reached, { what: `level ${LEVEL_NEWEST} at replica ${id}` });
}

/** The alarm for a low level is a reminder: no probe fails, and the count that alerts watch omits it. */
async function remindsOfLevel(cluster: TestCluster, id: number): Promise<void> {
  await eventually(async () => {
    const { alarms } = await cluster.status(id);
    expect(alarms).toContainEqual(expect.objectContaining({ code: "LEVEL_LOW" }));
    expect(await cluster.metric(id, "quorate_alarms")).toBe(alarms.length - 1);
    expect(await cluster.metric(id, "quorate_level_low")).toBe(1);
    expect(await cluster.metric(id, "quorate_ready")).toBe(1);
  });
  expect(await succeeds(cluster, ["status"])).toMatch(/ALARM LEVEL_LOW: .* kv view upgrade/);
}

/** After the level has risen, the released server refuses to start, and leaves the data alone. */
async function refusesRollback(cluster: TestCluster, program: URL): Promise<void> {
  expect(await cluster.kill(0, "SIGTERM")).toEqual({ code: 0, signal: null });
  const refused = cluster.launch(0, { program });
  expect((await refused.exited).code).not.toBe(0);
  expect(refused.stderr).toContain("LEVEL_UNKNOWN");
  await cluster.startOne(0);
  await cluster.isBack(0);
}

async function losesDisk(cluster: TestCluster, id: number, program: URL): Promise<void> {
  await accusesNobody(cluster);
  await cluster.wipe(id);
  await cluster.startOne(id, { program });
  await cluster.isBack(id);
}

/** A restart forgets observations, so call this before each. */
async function accusesNobody(cluster: TestCluster): Promise<void> {
  const ask = async (replica: number) => ({ replica, status: await cluster.status(replica) });
  const reports = await Promise.all(cluster.ids.map(ask));
  for (const { replica, status } of reports) {
    const lies = (status.observations ?? []).filter(({ kind }) => kind !== "dispute");
    expect(lies, `lies that replica ${replica} reports`).toEqual([]);
  }
  const verdicts = judge({ cluster: cluster.file, reports, nowMs: Date.now() });
  expect(verdicts.filter(({ verdict }) => verdict !== "disputed")).toEqual([]);
}

test.skipIf(MISSING !== null).for(variants(["bft"], ["cft"]))(
  `in %s mode, a rolling upgrade from the last release loses no write, accuses nobody, and can be rolled back until the protocol level is raised${SKIPPED}`,
  { timeout: TIMEOUT_MS },
  async (mode) => {
    const replicas = mode === "bft" ? 4 : 3;
    const released = releasedPrograms(LAST_RELEASE);
    const basePort = await freeBasePort(replicas);
    const cluster = await clusterMadeBy(released, { mode, replicas, basePort, checkpointPeriod: 128 });
    const today = compiled("server/main");
    await Promise.all(cluster.ids.map((id) => cluster.startOne(id, { program: released.server })));
    await everydayCommands(cluster, compiled("cli/main"), "today-on-released");
    await backup(cluster, "today-on-released", { verifies: released.kv });

    const kv = await cluster.connect();
    expect(await kv.level()).toBe(LEVEL_OF[LAST_RELEASE]);
    const early = await cluster.kv([...LONG_TIMEOUT, "view", "upgrade", "--yes"]);
    expect(early).toMatchObject({ code: 2, stderr: expect.stringContaining("LEVEL_UNKNOWN") });

    const oldClient = new ReleasedClient(cluster);
    const pace = SOAK ? { readers: 1, pauseMs: 10 } : { pauseMs: 200 };
    const load = new Load({ connections: [kv], writers: 8, strict: true, ...pace });
    // The leader is replaced last, so that it leads members of both kinds.
    const order = cluster.ids.toReversed();
    for (const id of order) {
      const rollsBack = SOAK || id === order[0];
      for (const program of rollsBack ? [today, released.server, today] : [today]) {
        await load.progress(10);
        await accusesNobody(cluster);
        expect(await cluster.kill(id, "SIGTERM")).toEqual({ code: 0, signal: null });
        await cluster.startOne(id, { program });
        await cluster.isBack(id);
      }
      // Among members of both releases, each kind recovers a lost disk with the answers of the other.
      if (id === order[0]) await losesDisk(cluster, id, today);
      if (id === order[1]) await losesDisk(cluster, order[2] as number, released.server);
    }
    await everydayCommands(cluster, released.kv, "released-on-today");
    await backup(cluster, "released-on-today", { saves: released.kv });

    await remindsOfLevel(cluster, order[0] as number);
    expect(await succeeds(cluster, ["view", "upgrade", "--yes"])).toBe(`level ${LEVEL_NEWEST}\n`);
    for (const id of cluster.ids) await hasLevel(cluster, id);
    for (const id of cluster.ids) expect(await cluster.metric(id, "quorate_level_low")).toBe(0);
    expect(await kv.level()).toBe(LEVEL_NEWEST);
    await load.progress(20);
    await everydayCommands(cluster, released.kv, "released-at-the-new-level");
    await backup(cluster, "at-the-new-level");
    await accusesNobody(cluster);
    await refusesRollback(cluster, released.server);
    await load.stop();
    const { acknowledged, errors, lost } = await oldClient.stop();
    expect({ errors, lost }).toEqual({ errors: [], lost: [] });
    expect(acknowledged).toBeGreaterThan(0);
    await load.verify(await cluster.connect());
    await accusesNobody(cluster);

    // A replica whose data the released kv set aside fetches everything from the others.
    await cluster.kill(1, "SIGTERM");
    await succeeds(cluster, ["recover", "--replica", "1", "--yes"], released.kv);
    await cluster.startOne(1);
    await cluster.isBack(1);
    await cluster.agreement();
    await accusesNobody(cluster);
    for (const id of cluster.ids) expect(await cluster.metric(id, "quorate_root_mismatches_total")).toBe(0);
  },
);
