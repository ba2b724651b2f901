// Tier: system
/**
 * The procedures of docs/operating/members.md, and the correction of wrong addresses, while a client writes without a
 * pause.
 */
import { rmSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { type NewCluster, occupy, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { prepared } from "../../support/joining.ts";
import { Load } from "../../support/load.ts";
import { freeBasePort } from "../../support/ports.ts";

/** A reserved name, which never resolves. */
const NO_SUCH_HOST = "nowhere.invalid";
const portsFrom = (port: number): string => `--client-port ${port} --peer-port ${port + 1} --admin-port ${port + 2}`;

async function writing(options: NewCluster) {
  const cluster = await TestCluster.start(options);
  const load = new Load({ connections: [await cluster.connect()], writers: 1, busy: true, putTimeoutMs: 30_000 });
  return {
    cluster,
    load,
    /** Returns the warnings, once the writer has continued. */
    async view(line: string, code = 0): Promise<string> {
      const done = await cluster.kv(["view", ...line.split(" "), "--yes", "--timeout", "30s"]);
      expect(done, `${line}\n${done.stderr}`).toMatchObject({ code });
      await load.progress(20);
      return done.stderr;
    },
    async conclude(): Promise<void> {
      await load.stop();
      await load.verify(await cluster.connect());
    },
  };
}

async function votesAt(port: number): Promise<void> {
  const status = async () => (await fetch(`http://127.0.0.1:${port}/status`).catch(() => null))?.json();
  await eventually(async () => expect(await status()).toMatchObject({ state: "voting" }));
}

test("a healthy joiner draws no warning, and the keys and members of a small cluster change", async () => {
  const { cluster, view, conclude } = await writing({ replicas: 1 });
  const [first, second] = [await prepared(cluster, 1), await prepared(cluster, 2)];
  expect(await view(`add ${first.folder}/join.json`)).not.toContain("warning");
  await cluster.kv(["init", "--rotate-key", join(cluster.home(0), "node.yaml")]);
  expect(await view(`rotate-key ${cluster.home(0)}/rotate.json`)).not.toContain("warning");
  expect(await view(`replace 1 ${second.folder}/join.json`)).not.toContain("warning");
  expect(await view("remove 0")).not.toContain("warning");
  await conclude();
});

test("clients follow the only member to new ports, and a repeated command finds it after a restart", async () => {
  const { cluster, load, view, conclude } = await writing({ replicas: 1 });
  const move = `set-address 0 --force ${portsFrom(await freeBasePort(1))}`;
  const forgetViews = () => rmSync(`${cluster.clusterPath}.views`);
  await view(move);
  forgetViews();
  expect(await cluster.kv(["put", "k", "v"])).toMatchObject({ code: 0 });
  await cluster.kill(0, "SIGTERM");
  await occupy(cluster.member(0).clientPort);
  await cluster.startOne(0);
  await load.progress(20);
  forgetViews();
  expect(await view(move, 4)).toContain("NO_CHANGE");
  await conclude();
});

test.each([0, 1])(
  "the only member, with %d workers, serves until a taken port or a wrong host is corrected",
  async (workers) => {
    const { cluster, load, view, conclude } = await writing({ replicas: 1, settings: { workers } });
    const taken = await freeBasePort(1);
    for (const port of [taken, taken + 1, taken + 2]) await occupy(port);
    await view(`set-address 0 --force ${portsFrom(taken)}`);
    await view(`set-address 0 --force --client-port ${taken + 1} --peer-port ${taken}`);
    await cluster.kill(0, "SIGTERM");
    await cluster.startOne(0);
    await load.progress(20);
    await view(`set-address 0 --force ${portsFrom(cluster.member(0).clientPort)}`);
    await view(`set-address 0 --force --host ${NO_SUCH_HOST}`);
    await view("set-address 0 --force --host 127.0.0.1");
    await cluster.votes(0);
    await conclude();
  },
);

test("a member whose new peer port is taken raises an alarm, and survives later views and a restart", async () => {
  const { cluster, view, conclude } = await writing({ replicas: 2 });
  const taken = await freeBasePort(1);
  const expectAlarms = (...codes: string[]) =>
    eventually(async () => expect((await cluster.status(0)).alarms.map(({ code }) => code)).toEqual(codes));
  await occupy(taken);
  await view(`set-address 0 --force --peer-port ${taken}`);
  await expectAlarms("PORT_UNAVAILABLE");
  await view(`set-address 1 --force --peer-port ${taken + 1}`);
  await cluster.kill(0, "SIGTERM");
  await cluster.startOne(0);
  await cluster.votes(0);
  await expectAlarms("PORT_UNAVAILABLE");
  await view(`set-address 0 --force --peer-port ${taken + 2}`);
  await expectAlarms();
  await conclude();
});

test("the alarm for a taken client port clears when the port becomes free", async () => {
  const { cluster, view, conclude } = await writing({ replicas: 1 });
  const port = await freeBasePort(1);
  const other = createServer((socket) => socket.destroy()).listen(port, "127.0.0.1");
  onTestFinished(() => void other.close());
  await view(`set-address 0 --force --client-port ${port}`);
  await eventually(async () => expect((await cluster.status(0)).alarms).toMatchObject([{ code: "PORT_UNAVAILABLE" }]));
  other.close();
  await eventually(async () => expect((await cluster.status(0)).alarms).toEqual([]));
  await conclude();
});

test("clients of the only member find it although another cluster has its new port", async () => {
  const { cluster, view, conclude } = await writing({ replicas: 1 });
  const other = await TestCluster.start({ replicas: 1 });
  await view(`set-address 0 --force --client-port ${other.member(0).clientPort}`);
  expect(await cluster.kv(["put", "k", "v"])).toMatchObject({ code: 0 });
  await view(`set-address 0 --force --client-port ${cluster.member(0).clientPort}`);
  await conclude();
});

test("a member gets its address back after a wrong host, and recovers from a lost disk although its old ports are taken", async () => {
  const { cluster, view, conclude } = await writing({});
  const [{ clientPort }, port] = [cluster.member(3), await freeBasePort(1)];
  await view(`set-address 3 --force --host ${NO_SUCH_HOST}`);
  await view(`set-address 3 --force --host 127.0.0.1 ${portsFrom(port)}`);
  await votesAt(port + 2);
  await cluster.wipe(3);
  for (const old of [clientPort, clientPort + 1, clientPort + 2]) await occupy(old);
  await cluster.startOne(3);
  await votesAt(port + 2);
  await conclude();
});

test("the list that a warning advises holds the address that it was given, even if the view has it", async () => {
  const cluster = await TestCluster.create({ replicas: 1 });
  const { host, clientPort, peerPort, adminPort } = cluster.member(0);
  const { stdout } = await cluster.kv(["view", "set-addresses", `0=${host}`, "-o", "json"]);
  expect(JSON.parse(stdout).addresses).toEqual([{ id: 0, host, clientPort, peerPort, adminPort }]);
  expect((await cluster.kv(["view", "set-addresses", `0=${host}`])).stdout).not.toContain("set-address 0");
});

test("a move of the only member needs --force, although it answers at its present address", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const taken = await freeBasePort(1);
  await occupy(taken);
  const move = ["view", "set-address", "0", "--client-port", `${taken}`, "--yes"];
  expect(await cluster.kv(move)).toMatchObject({ code: 4, stderr: expect.stringContaining("would stop the cluster") });
});
