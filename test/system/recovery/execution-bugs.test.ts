// Tier: system
/** The procedures of docs/operating/recovery.md for bugs in execution, with the page's own commands. */
import { copyFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { bundled } from "../../support/bundled.ts";
import { type NewCluster, TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { sectionOf } from "../../support/pages.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, type Ended, run } from "../../support/programs.ts";
import { SOAK } from "../../support/soak.ts";
import { kv } from "../../unit/cli/streams.ts";

const TIMEOUT = { timeout: 240_000 };
const MINUTE = { timeoutMs: 60_000 };

function stepsIn(heading: string): string[] {
  const blocks = sectionOf("docs/operating/recovery.md", heading).matchAll(/```sh\n(.*?)```/gs);
  return [...blocks].map(([, commands = ""]) => commands);
}

/** Runs commands in the folder of a replica's node.yaml, until one fails. */
function shell(folder: string, commands = "false", program: URL = compiled("cli/main")): Promise<Ended> {
  const script = `set -e; node=$1 program=$2; kv() { "$node" "$program" "$@"; }; cd "$3"\n${commands}`;
  return run("bash", ["-c", script, "bash", process.execPath, fileURLToPath(program), folder]);
}

const SPLITS: readonly [string, NewCluster, readonly number[]][] = [
  ["two against two", { settings: { checkpointPeriod: 128 } }, [2, 3]],
  ["two against two, with the whole log", {}, [2, 3]],
  ["one against one in crash mode", { mode: "cft", replicas: 2, settings: { checkpointPeriod: 128 } }, [1]],
];

test.each(SPLITS.slice(0, SOAK ? undefined : 1))(
  "a split of %s is reported without a further write, and the manual repairs it",
  TIMEOUT,
  async (_, options, wrong) => {
    const [copy, writeOut, replay, moveState] = stepsIn("Recover from a split");
    const program = await bundled(new URL("./buggy-replica.ts", import.meta.url));
    const cluster = await TestCluster.create(options);
    await cluster.startAll((id) => ({ program, env: wrong.includes(id) ? { FORKS: "1" } : {} }));
    const client = await cluster.connect();
    for (let count = 0; count < 300; count++) await client.put("count", `${count}`);
    // With a truncated log, a replica cannot rebuild its state by itself.
    for (const id of wrong) await cluster.reports(id, ({ log }) => !options.settings || (log?.first ?? 0) > 1);
    const save = (name: string): Promise<Ended> => cluster.kv(["snapshot", "save", join(cluster.home(0), name)]);
    expect(await save("backup.qsnap")).toMatchObject({ code: 0, stderr: "" });
    await client.put("key", "fork-a");
    await client.put("last", "acknowledged");
    await client.close();

    expect(await save("early.qsnap")).toMatchObject({ code: 3, stderr: expect.stringContaining(".unconfirmed") });
    for (const id of cluster.ids) {
      await cluster.reports(id, ({ alarms }) => alarms.some(({ code }) => code === "STATE_SPLIT"), MINUTE);
      expect(await cluster.metric(id, "quorate_state_split")).toBe(1);
    }
    expect(await cluster.kv(["status"])).toMatchObject({ code: 3, stdout: expect.stringMatching(/^SPLIT: /m) });

    await cluster.killAll("SIGTERM");
    const roots: (string | undefined)[] = [];
    for (const id of cluster.ids) {
      expect(await shell(cluster.home(id), copy)).toMatchObject({ code: 0 });
      const { code, stdout } = await shell(cluster.home(id), writeOut);
      expect(code).toBe(4);
      roots.push(/^root +(\w+)/m.exec(stdout)?.[1]);
    }
    expect(cluster.ids.filter((id) => roots[id] !== roots[0])).toEqual(wrong);
    const dump = (id: number, name: string): string => readFileSync(join(cluster.home(id), name), "utf8");
    expect(dump(wrong[0] ?? 0, "side.jsonl")).toContain("fork-b");
    const replayed = await shell(cluster.home(0), replay);
    if (options.mode === "cft") {
      expect(replayed).toMatchObject({ code: 4, stderr: expect.stringContaining("the log has no signatures") });
    } else {
      expect(replayed).toMatchObject({ code: 0 });
      expect(dump(0, "replayed.jsonl")).toContain("fork-a");
    }
    for (const id of wrong) expect(await shell(cluster.home(id), moveState)).toMatchObject({ code: 0 });
    await cluster.launchAll();
    await eventually(async () => {
      const { stdout } = await cluster.kv(["status"]);
      expect(stdout).toMatch(/^state confirmed by a quorum at instance \d+, [^:]* ago$/m);
      expect(stdout).not.toMatch(/SPLIT|ROOT_MISMATCH/);
      return true;
    }, MINUTE);
    expect(await cluster.kv(["status", "--check", "--wait", "1m"])).toMatchObject({ code: 0 });

    const after = await cluster.connect();
    await after.put("new", "v");
    for (const [key, value] of Object.entries({ key: "fork-a", last: "acknowledged", count: "299" }))
      expect(await after.get(key)).toMatchObject({ value });
    expect(await save("new.qsnap")).toMatchObject({ code: 0, stderr: "" });
  },
);

test(
  "the manual keeps every acknowledged write if all replicas throw on one batch, with or without a fix",
  TIMEOUT,
  async () => {
    const [copy, salvage = ""] = stepsIn("Recover when all replicas halt on the same batch");
    const program = await bundled(new URL("./buggy-replica.ts", import.meta.url));
    const buggyKv = await bundled(new URL("./buggy-kv.ts", import.meta.url));
    const cluster = await TestCluster.create();
    await cluster.startAll(() => ({ program }));
    const client = await cluster.connect();
    const backup = join(cluster.folder, "backup.qsnap");
    await client.put("old", "v");
    expect(await cluster.kv(["snapshot", "save", backup])).toMatchObject({ code: 0 });
    await client.put("last", "acknowledged");
    client.put("poison", "v").catch(() => {});
    // A replica that had not decided the batch when the others halted keeps running.
    const home = await Promise.race(cluster.ids.map((id) => cluster.server(id).exited.then(() => cluster.home(id))));
    copyFileSync(backup, join(home, "backup.qsnap"));
    await client.close();
    await cluster.killAll();
    for (const id of cluster.ids) expect(await shell(cluster.home(id), copy)).toMatchObject({ code: 0 });

    const expectKeys = async (file: string): Promise<void> => {
      const { out } = await kv(["snapshot", "dump", join(home, file)]);
      expect([out.includes("acknowledged"), out.includes("poison")]).toEqual([true, false]);
    };
    const unproven = salvage.replace("before.qsnap --base backup.qsnap", "unproven.qsnap");
    expect(await shell(home, unproven, buggyKv)).toMatchObject({ code: 0, stdout: expect.stringContaining("throws") });
    await expectKeys("unproven.qsnap");
    expect(await shell(home, salvage, buggyKv)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("proven: the"),
    });
    await expectKeys("before.qsnap");
    const folder = temporaryFolder();
    const place = ["--dir", join(folder, "cluster"), "--replicas", "1", "--base-port", `${await freeBasePort(1)}`];
    expect(await kv(["init", ...place, "--any-cluster", "--from-snapshot", join(home, "before.qsnap")])).toMatchObject({
      code: 0,
    });
    const founded = TestCluster.over(folder);
    await founded.startAll(() => ({ program }));
    expect(await (await founded.connect()).get("last")).toMatchObject({ value: "acknowledged" });

    await cluster.startAll();
    const fixed = await cluster.connect();
    await fixed.put("new", "v");
    expect([await fixed.get("last"), await fixed.get("poison")]).toMatchObject([
      { value: "acknowledged" },
      { value: "v" },
    ]);

    // Now a later certificate proves the batch, as it does if the next one was ordered before the replicas halted.
    await cluster.agreement();
    await cluster.killAll();
    const certified = await shell(home, salvage.replace("before.qsnap", "certified.qsnap"), buggyKv);
    expect(certified).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/execution throws.*\nproven: .*\nnever/),
    });
    await expectKeys("certified.qsnap");
  },
);
