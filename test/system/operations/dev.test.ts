// Tier: system
/** `kv dev`: a whole cluster from one command, stopped by Ctrl-C, with its data kept. */
import { renameSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { findDevControl } from "../../../apps/console/dev-control.ts";
import { startReplica } from "../../../cli/local/replica-process.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, isRunning, Program, run } from "../../support/programs.ts";
import { SOAK } from "../../support/soak.ts";

/** Starts `kv dev` and waits until it has printed its commands. `pids` is indexed by replica id. */
async function startDev(args: readonly string[]): Promise<{ dev: Program; pids: readonly number[] }> {
  const dev = new Program(compiled("cli/main"), ["dev", ...args]);
  onTestFinished(async () => {
    await dev.kill("SIGKILL");
  });
  await dev.line((line) => line.includes("Ctrl-C stops"), 60_000);
  const pids: number[] = [];
  for (const [, id, pid] of dev.stdout.matchAll(/^replica (\d+) +ready +pid (\d+)/gm)) pids[Number(id)] = Number(pid);
  return { dev, pids };
}

test("kv dev starts a cluster, stops every replica on Ctrl-C, and keeps the data for the next run", async () => {
  const folder = temporaryFolder();
  const dir = join(folder, "dev");
  const args = ["--dir", dir, "--base-port", String(await freeBasePort(4))];
  const cluster = ["--cluster", join(dir, "cluster.json")];
  const kv = (...words: string[]) => run(compiled("cli/main"), [...words, ...cluster]);

  const { dev, pids } = await startDev(args);
  expect(new Set(pids).size, dev.stdout).toBe(4);
  expect(pids.every(isRunning)).toBe(true);
  const commands = dev.stdout.split("\n").filter((line) => /^ {2}(?:npx )?kv /.test(line));
  expect(commands.length).toBeGreaterThanOrEqual(3);
  expect((await kv("put", "kept", "over a restart")).code).toBe(0);
  const again = await run(compiled("cli/main"), ["dev", ...args]);
  expect(again.code).toBe(2);
  expect(again.stderr).toMatch(/^kv: port \d+ [^\n]*in use[^\n]*\n$/);

  expect(await dev.kill("SIGINT")).toEqual({ code: 0, signal: null });
  expect(pids.filter(isRunning)).toEqual([]);

  const second = await startDev(args);
  const get = await kv("get", "kept", "-o", "raw");
  expect(get).toMatchObject({ code: 0, stdout: "over a restart" });
  process.kill(second.pids.at(-1) as number, "SIGKILL");
  await second.dev.line((line) => /^replica 3 +down/.test(line), 30_000);
  expect((await kv("put", "kept", "by three")).code).toBe(0);

  await second.dev.kill("SIGKILL");
  await eventually(() => !second.pids.some(isRunning));
});

if (SOAK)
  test("kv dev reports a removed replica as retired, and starts the current members on the next run", async () => {
    const dir = join(temporaryFolder(), "dev");
    const basePort = await freeBasePort(5);
    const args = ["--dir", dir, "--base-port", String(basePort)];
    const kv = (...words: string[]) =>
      run(compiled("cli/main"), [...words, "--cluster", join(dir, "cluster.json"), "--timeout", "30s"]);

    const { dev } = await startDev(args);
    const home = join(dir, "replica-4");
    expect(await kv("init", "--join", "--dir", home, "--base-port", `${basePort + 40}`)).toMatchObject({ code: 0 });
    const config = join(home, "node.yaml");
    const joining = startReplica({ config, log: join(home, "server.log"), program: compiled("server/main") });
    onTestFinished(async () => void (await joining.stop()));
    const added = await kv("view", "add", join(home, "join.json"), "--yes");
    expect(added, added.stderr).toMatchObject({ code: 0 });
    expect(await kv("view", "remove", "0", "--yes")).toMatchObject({ code: 0 });
    await dev.line((line) => /^replica 0 +retired: /.test(line), 60_000);
    expect(dev.stdout).not.toContain("down");
    await joining.stop();
    expect(await dev.kill("SIGINT")).toEqual({ code: 0, signal: null });

    renameSync(join(dir, "replica-3"), join(dir, "elsewhere"));
    const second = await startDev(args);
    expect(Object.keys(second.pids)).toEqual(["1", "2", "4"]);
    expect(second.dev.stdout).toMatch(/^replica 3 +not started: .*replica-3\/node\.yaml does not exist/m);
    expect(await kv("put", "kept", "by another view")).toMatchObject({ code: 0 });
    expect(await second.dev.kill("SIGINT")).toEqual({ code: 0, signal: null });
  });

if (SOAK)
  test("the kv dev controls freeze, stop, isolate, corrupt and restore a replica while the cluster keeps serving", async () => {
    const dir = join(temporaryFolder(), "dev");
    const basePort = await freeBasePort(4);
    const { dev } = await startDev(["--dir", dir, "--base-port", String(basePort)]);
    const cluster = join(dir, "cluster.json");
    const control = findDevControl(cluster);
    const conditionOf = async (replica: number) => (await control?.replicas())?.[replica]?.condition;
    /** The state of replica 3's links, as it reports them. */
    const connected = async (): Promise<boolean[]> => {
      const answer = await fetch(`http://127.0.0.1:${basePort + 32}/status`);
      const { peers } = (await answer.json()) as { peers: { connected: boolean }[] };
      return peers.map((peer) => peer.connected);
    };
    for (const condition of ["frozen", "stopped", "cut off", "lying", "running"] as const) {
      expect(await control?.change(3, condition)).toMatchObject({ status: 200 });
      expect(await conditionOf(3)).toBe(condition);
      if (condition === "cut off") expect(await connected()).toEqual([false, false, false]);
      const put = await run(compiled("cli/main"), [
        "put",
        "condition",
        condition,
        "--cluster",
        cluster,
        "--timeout",
        "30s",
      ]);
      expect(put, put.stderr).toMatchObject({ code: 0 });
      const get = await run(compiled("cli/main"), ["get", "condition", "--cluster", cluster, "--timeout", "30s"]);
      expect(get.stdout).toBe(`${condition}\n`);
    }
    await eventually(async () => (await connected()).every((each) => each));
    expect(dev.stdout).not.toContain("down");
    expect(await dev.kill("SIGINT")).toEqual({ code: 0, signal: null });
    expect(findDevControl(cluster)).toBe(null);
  });
