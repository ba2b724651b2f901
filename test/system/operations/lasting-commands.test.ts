// Tier: system
/**
 * `kv lock`, `watch`, `etcd`, `ui` and `lease keep` as real processes: signals, terminals, and a cluster that starts
 * later.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, onTestFinished, test } from "vitest";
import { op } from "../../../client/index.ts";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { compiled, isRunning, Program } from "../../support/programs.ts";
import { random } from "../../support/random.ts";
import { variants } from "../../support/soak.ts";

const KV = fileURLToPath(compiled("cli/main"));
const HAS_SCRIPT = spawnSync("script", ["--version"], { encoding: "utf8" }).stdout?.includes("util-linux") === true;
/** Prints its own id, and those of a child, an orphan and a daemon. */
const PROCESS_TREE = `a=$(sleep 100 >/dev/null & echo $!); b=$(setsid sleep 100 >/dev/null & echo $!); sleep 100 & echo "ids $$ $! $a $b"; wait`;

function started(cluster: TestCluster, file: string, args: readonly string[]): Program {
  const program = new Program(file, args, { env: { KV_CLUSTER: cluster.clusterPath }, cwd: cluster.folder });
  onTestFinished(() => program.signal("SIGKILL"));
  return program;
}

const kvOn = (cluster: TestCluster, ...args: string[]): Program => started(cluster, process.execPath, [KV, ...args]);
const printed = (program: Program, text: string) => program.line((line) => line.includes(text), 60_000);

/** Runs shell lines, in which `kv` is a function, in a terminal of their own. */
function inTerminal(cluster: TestCluster, lines: string): Program {
  const name = `${random()}.sh`;
  writeFileSync(join(cluster.folder, name), `kv() { '${process.execPath}' '${KV}' "$@"; }\n${lines}`);
  return started(cluster, "script", ["-qec", `exec bash ${name}`, "/dev/null"]);
}

async function idsOf(program: Program): Promise<number[]> {
  const ids = (await printed(program, "ids ")).trim().split(" ").slice(1).map(Number);
  onTestFinished(() => {
    for (const id of ids.filter(isRunning)) process.kill(id, "SIGKILL");
  });
  return ids;
}

const childrenOf = (id: number): string[] =>
  spawnSync("ps", ["-o", "pid=", "--ppid", String(id)], { encoding: "latin1" }).stdout.match(/\d+/g) ?? [];

const gone = (ids: readonly number[]) => eventually(() => expect(ids.filter(isRunning)).toEqual([]));

test("long-running kv commands wait for the cluster unless a timeout is set, survive SIGHUP, and exit on SIGTERM", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const kv = await cluster.connect();
  const { id } = await kv.lease(3_600);
  await kv.put("a", "1");
  await cluster.kill(0, "SIGTERM");
  const commands = [
    [
      "lock",
      "job",
      "--",
      "sh",
      "-c",
      "trap '' USR1 USR2; trap 'exit 0' TERM; echo working; while :; do sleep 0.1; done",
    ],
    ["watch", "a", "--from-revision", "1"],
    ["etcd", "--listen", "127.0.0.1:0"],
    ["lease", "keep", id],
  ];
  const all = commands.map((args) => kvOn(cluster, ...args));
  const limited = commands.flatMap((args) => [
    kvOn(cluster, "--timeout", "1s", ...args),
    started(cluster, "env", ["KV_TIMEOUT=1s", process.execPath, KV, ...args]),
  ]);
  for (const program of limited)
    expect([(await program.exited).code, program.stderr]).toEqual([3, expect.stringContaining("QUORUM_UNAVAILABLE")]);
  const impatient = kvOn(cluster, "lock", "other", "--wait", "0", "--", "true");
  const interrupted = kvOn(cluster, "watch");
  for (const program of [...all, interrupted])
    await eventually(() => expect(program.stderr).toContain("waiting for the cluster"));
  expect([(await impatient.exited).code, impatient.stderr]).toEqual([3, expect.stringContaining("QUORUM_UNAVAILABLE")]);
  expect((await interrupted.kill("SIGTERM")).code).toBe(0);
  await cluster.startOne(0);
  all.push(kvOn(cluster, "ui", "--no-open"));
  for (const program of all) {
    await printed(program, "");
    for (const signal of ["SIGHUP", "SIGUSR1", "SIGUSR2"] as const) program.signal(signal);
  }
  await kv.put("a", "after the signals");
  await printed(all[1] as Program, "after the signals");
  for (const program of all) {
    expect([program.ended, program.stderr]).toEqual([false, expect.not.stringContaining("Debugger")]);
    expect(await program.kill("SIGTERM")).toEqual({ code: 0, signal: null });
  }
});

test("SIGTERM stops kv watch and its child processes, and also stops a kv watch whose stdout is blocked", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const kv = await cluster.connect();
  await kv.put("a", "x".repeat(500_000));
  const running = kvOn(cluster, "watch", "a", "--from-revision", "1", "--", "sh", "-c", PROCESS_TREE);
  const ids = await idsOf(running);
  expect((await running.kill("SIGTERM")).code).toBe(143);
  expect(running.stderr).toContain("for a change at revision 1");
  expect(ids.filter(isRunning)).toEqual([]);
  const lines = `mkfifo out; '${process.execPath}' '${KV}' watch --from-revision 1 >out & exec 3<out; head -c 1 <&3 >/dev/null; kill $!; wait $!`;
  expect((await started(cluster, "sh", ["-c", lines]).exited).code).toBe(0);
});

test("kv watch --per-revision runs its command once for each transaction, and resumes at a failed one", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const kv = await cluster.connect();
  const deploy = (value: string) =>
    kv
      .txn()
      .do(...Array.from({ length: 400 }, (_, at) => op.put(`c/${at}`, value.repeat(2_000))))
      .commit();
  const watch = (script: string, ...options: string[]): Program =>
    kvOn(cluster, "watch", "--prefix", "c/", "--per-revision", ...options, "--", "sh", "-c", script);
  const REPORT = 'echo "$KV_CHANGE $KV_REVISION $(grep -c .)"';
  const outcomeOf = async (program: Program) => [(await program.exited).code, program.stdout];

  const running = watch(REPORT, "--initial", "--count", "3");
  await printed(running, "initial");
  await deploy("a");
  await kv.put("other", "1");
  await deploy("b");
  await kv.delete("c/0");
  expect(await outcomeOf(running)).toEqual([0, "initial 0 0\nrevision 1 400\nrevision 3 400\nrevision 4 1\n"]);
  expect(await outcomeOf(watch(REPORT, "--initial", "--count", "0"))).toEqual([0, "initial 4 399\n"]);

  const failing = watch('test "$KV_REVISION" != 3', "--from-revision", "1");
  expect([(await failing.exited).code, failing.stderr]).toEqual([1, expect.stringContaining("changes at revision 3")]);
  const resumed = watch(REPORT, "--from-revision", "3", "--count", "2");
  expect(await outcomeOf(resumed)).toEqual([0, "revision 3 400\nrevision 4 1\n"]);
  const stamped = watch("cat", "--from-revision", "4", "--count", "1", "--stamps");
  await stamped.exited;
  expect(JSON.parse(stamped.stdout)).toMatchObject({ type: "delete", key: "c/0", writer: expect.any(String) });
});

test("kv watch exits with an error when a different cluster takes over the address", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  await (await cluster.connect()).put("a", "1");
  const watch = kvOn(cluster, "watch", "--from-revision", "1");
  await printed(watch, "put");
  await cluster.kill(0, "SIGTERM");
  await eventually(() => expect(watch.stderr).toContain("waiting for the cluster: 0 of the 1 required replicas"));
  const port = String(cluster.member(0).clientPort);
  await kvOn(cluster, "init", "--dir", "new", "--replicas", "1", "--base-port", port).exited;
  const server = [fileURLToPath(compiled("server/main")), "--config", "new/replica-0/node.yaml"];
  const replacement = started(cluster, process.execPath, server);
  expect([(await watch.exited).code, watch.stderr]).toEqual([2, expect.stringContaining("another cluster answers")]);
  await replacement.kill("SIGTERM");
});

describe("kv lock", () => {
  test("terminates its command and all descendants when kv is killed or paused, or loses the lock", async () => {
    const cluster = await TestCluster.start({ replicas: 1 });
    const kv = await cluster.connect();
    const ways: Record<string, (holder: Program) => unknown> = {
      killed: (holder) => holder.signal("SIGKILL"),
      quit: (holder) => holder.signal("SIGQUIT"),
      stopped: (holder) => holder.signal("SIGSTOP"),
      deleted: () => kv.deletePrefix("deleted/"),
    };
    // The lock of a killed or stopped holder is free only when its lease expires.
    const ends = variants(["quit", "deleted"], ["killed", "stopped"]).map(async (name) => {
      const holder = kvOn(cluster, "lock", name, "--", "sh", "-c", PROCESS_TREE);
      const ids = await idsOf(holder);
      await ways[name]?.(holder);
      if (name === "deleted") await gone(ids);
      await using _ = await kv.lock(name);
      expect(ids.filter(isRunning), name).toEqual([]);
      holder.signal("SIGCONT");
      return (await holder.exited).code;
    });
    expect(await Promise.all(ends)).toEqual(variants([131, 4], [null, 4]));
  });

  test("passes stdin and the exit code through, and with --wait 0 takes only a free lock", async () => {
    const cluster = await TestCluster.start({ replicas: 1 });
    const holder = kvOn(cluster, "lock", "job", "--wait", "0", "--", "sh", "-c", "echo working; cat; exit 7");
    await printed(holder, "working");
    expect((await kvOn(cluster, "lock", "job", "--wait", "0s", "--", "true").exited).code).toBe(3);
    holder.input("all of it");
    expect([(await holder.exited).code, holder.stdout, holder.stderr]).toEqual([7, "working\nall of it", ""]);
  });

  test.skipIf(!HAS_SCRIPT)(
    "gives its command the terminal, and delivers each signal once (needs util-linux script)",
    async () => {
      const cluster = await TestCluster.start({ replicas: 1 });
      writeFileSync(
        join(cluster.folder, "count.cjs"),
        `let n = 0; process.on("SIGINT", () => console.log("got", ++n)).on("SIGUSR2", () => process.exit(n));
       require("fs").openSync("/dev/tty"); console.log("ids " + process.ppid); setTimeout(() => {}, 100000);`,
      );
      const terminal = inTerminal(
        cluster,
        `trap : INT; echo | kv lock job -- '${process.execPath}' count.cjs; echo "code $?"`,
      );
      const [kv] = (await idsOf(terminal)) as [number];
      const before = childrenOf(kv);
      terminal.type("\x03");
      await printed(terminal, "got");
      // The kernel merges identical pending signals. kv has handled the first one once it has started a new witness
      // process.
      await eventually(() => expect(childrenOf(kv).some((id) => !before.includes(id))).toBe(true));
      process.kill(kv, "SIGINT");
      await eventually(() => expect(terminal.stdout.match(/got/g)?.length).toBeGreaterThan(1));
      process.kill(kv, "SIGUSR2");
      await printed(terminal, "code");
      expect(terminal.stdout).toContain("code 2");

      const loop = inTerminal(
        cluster,
        `for i in 1 2; do kv lock job -- sh -c 'echo working; exec sleep 100'; echo on >went; done`,
      );
      await printed(loop, "working");
      loop.type("\x03");
      await loop.exited;
      expect(() => readFileSync(join(cluster.folder, "went"))).toThrow(/ENOENT/);
    },
  );

  test.skipIf(!HAS_SCRIPT)(
    "terminates its command and all descendants on lock loss or terminal hangup (needs util-linux script)",
    async () => {
      const cluster = await TestCluster.start({ replicas: 1 });
      const kv = await cluster.connect();
      const hold = (name: string) =>
        inTerminal(cluster, `kv lock ${name} -- sh -c '${PROCESS_TREE}'; echo "code $?"; sleep 100`);
      const [lost, closed] = [hold("lost"), hold("closed")];
      const ids = [...(await idsOf(lost)), ...(await idsOf(closed))];
      await kv.deletePrefix("lost/");
      closed.signal("SIGKILL");
      await printed(lost, "code 4");
      await gone(ids);
      await eventually(async () => expect(await kv.count({ prefix: "closed/" })).toBe(0), { timeoutMs: 15_000 });
    },
  );
});
