// Tier: external, soak only
/**
 * Follows members.md and recovery.md in docs/operating, command by command. An earlier release founds each cluster and
 * rotates a key; the cluster is then upgraded, and each procedure adds to the past of the next.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, onTestFinished, test } from "vitest";
import { parse, stringify } from "yaml";
import { connect } from "../../../client/index.ts";
import { bundled } from "../../support/bundled.ts";
import { PROXY_WORKS } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { commandsIn, sectionOf } from "../../support/pages.ts";
import { freeBasePort } from "../../support/ports.ts";
import { MISSING, RELEASE, releasedPrograms, SKIPPED } from "../../support/released-package.ts";
import { Machine } from "./machine.ts";

const LIAR = fileURLToPath(await bundled(new URL("../../support/lying-replica.ts", import.meta.url)));
const HALTING = fileURLToPath(await bundled(new URL("./halting-replica.ts", import.meta.url)));
const OLD_RELEASE = RELEASE.v0_4_0;
const MEMBERS = "docs/operating/members.md";
const RECOVERY = "docs/operating/recovery.md";

const members = (heading: string, start: string): string => commandsIn(sectionOf(MEMBERS, heading), start)[0];
const recovery = (heading: string, start: string): string => commandsIn(sectionOf(RECOVERY, heading), start)[0];
const each = <T>(machines: readonly Machine[], act: (machine: Machine) => Promise<T>) => Promise.all(machines.map(act));

/** `rows` select rows of the page's table of files. */
async function replaceDisk(machine: Machine, ...rows: string[]): Promise<void> {
  const lines = sectionOf(RECOVERY, "Replace a lost disk or machine").split("\n");
  const listed = lines.filter((line) => ["every replica", ...rows].some((row) => line.split("|")[1]?.includes(row)));
  await machine.loseAllBut([...listed.join().matchAll(/`(.+?)`/g)].map(([, name = ""]) => name));
  await machine.serve();
}

async function rotateKey(
  machine: Machine,
  admin: Machine,
  order = (command: string): Promise<unknown> => admin.type(command),
) {
  const says = (start: string) =>
    members("Change the keys of a replica", start).replace("replica-2", machine.directory);
  await machine.type(says("kv init"));
  machine.copy(`${machine.directory}/rotate.json`, admin);
  await order(says("kv view"));
  await eventually(() => !existsSync(join(machine.home, machine.directory, "replica.key.next")));
}

async function prepare(machine: Machine, admin: Machine, { heading = "Add a replica", options = "" } = {}) {
  for (const file of ["cluster.json", "cluster.json.views"]) admin.copy(file, machine);
  await machine.type(`${members(heading, "kv init")} ${options}`);
  await machine.serve(members(heading, "kv-server"));
}

function admit(machine: Machine, admin: Machine, { heading = "Add a replica", code = 0 } = {}) {
  machine.copy("replica-4/join.json", admin);
  return admin.type(members(heading, "kv view"), code);
}

async function installToday(machines: readonly Machine[]): Promise<void> {
  await each(machines, (machine) => machine.stop());
  for (const machine of machines) machine.release = null;
  await each(machines, (machine) => machine.serve());
}

async function changeAllAddresses(admin: Machine, founders: readonly Machine[], joined: Machine): Promise<void> {
  const section = sectionOf(MEMBERS, "Change all addresses");
  const shown = async (): Promise<{ view: number; members: { host: string }[] }> =>
    JSON.parse((await admin.type("kv view show -o json")).stdout);
  const before = await shown();
  const ready = await signAddresses(commandsIn(section, "kv view set-addresses")[0], admin, founders, joined);
  for (const id of founders.keys()) expect(ready[id]).toContain(`clients=ws://127.0.1.${id + 1}:`);
  const kv = await connect({
    cluster: join(admin.home, "cluster.json"),
    identity: join(admin.home, "client.key"),
    timeoutMs: 30_000,
  });
  onTestFinished(() => kv.close());
  expect(await kv.get("kept")).toMatchObject({ value: "yes" });
  expect(kv.view.id).toBe(before.view);
  await admin.type(commandsIn(section, "kv status")[0]);
  for (const command of commandsIn(section, "kv view set-address ")) await admin.type(command);
  const hosts = [...[1, 2, 3, 4].map((last) => `127.0.1.${last}`), joined.host];
  expect(await shown()).toMatchObject({ view: before.view + 4, members: hosts.map((host) => ({ host })) });
  await kv.put("after", "moved");
  await kv.close();
}

async function signAddresses(command: string, admin: Machine, founders: readonly Machine[], joined: Machine) {
  await each([...founders, joined], (machine) => machine.stop());
  expect(await admin.type(command)).toMatchObject({ stderr: "" });
  admin.send("cluster.json.addresses", founders);
  admin.copy("cluster.json.addresses", joined, "replica-4/cluster.json.addresses");
  return await each([...founders, joined], (machine) => machine.serve());
}

/** Leaves the liar stopped. */
async function proveContradiction(liar: Machine, witness: Machine, admin: Machine): Promise<void> {
  await liar.stop();
  await liar.serve(`exec "${process.execPath}" "${LIAR}" --config ${liar.directory}/node.yaml --lies votes`);
  const folder = join(witness.home, witness.directory, "data/evidence");
  const name = await eventually(
    async () => {
      await admin.type("kv put after lied");
      return existsSync(folder) && (readdirSync(folder).find((file) => /^\d+-\d+$/.test(file)) ?? null);
    },
    { timeoutMs: 150_000 },
  );
  await liar.stop();
  const verify = recovery("Handle a replica that contradicts itself", "kv verify");
  expect((await witness.type(verify.replace("data/evidence/0-2", join(folder, name)))).stdout).toContain(
    "is valid evidence",
  );
}

/** False if this process may not mount a tmpfs. */
async function fillAndFreeDisks(machines: readonly Machine[], admin: Machine): Promise<boolean> {
  for (const machine of machines) {
    const { code } = await machine.run("mkdir disk && mount -t tmpfs -o size=160m,mode=700 quorate-test disk");
    if (code !== 0) return false;
    onTestFinished(() => void spawnSync("umount", ["--lazy", join(machine.home, "disk")]));
    await machine.stop();
    await machine.type(`mv ${machine.directory}/data disk && ln -s ../disk/data ${machine.directory}/data`);
    await machine.serve(undefined, { QUORATE_DISK_RESERVE_BYTES: "0" });
  }
  await admin.type("kv put after mounted");
  await each(machines, (machine) => machine.type("cat /dev/zero > disk/other", 1));
  await eventually(async () => (await admin.run(`kv put large ${"x".repeat(50_000)} --timeout 3s`)).code !== 0);
  await each(machines, (machine) => machine.type("rm disk/other"));
  await eventually(async () => (await admin.run("kv put after freed")).code === 0);
  return true;
}

/** Leaves proven.qsnap and unproven.qsnap on the survivor's machine, which has backup.qsnap. */
async function salvage(survivor: Machine): Promise<void> {
  await survivor.stop();
  for (const command of commandsIn(sectionOf(RECOVERY, "Salvage a replica's data"), "kv snapshot"))
    await survivor.type(command.replace("node.yaml", `${survivor.directory}/node.yaml`));
  await survivor.type("kv snapshot verify proven.qsnap --current");
  await survivor.type("kv snapshot verify unproven.qsnap", 4);
  expect((await survivor.type("kv snapshot dump proven.qsnap")).stdout).toContain("kept");
}

/** Five members: replica 3 has rotated its key, and replica 4 has joined. `at` makes further machines. */
async function createOwnedCluster() {
  const basePort = await freeBasePort(10);
  const at = (index: number) =>
    new Machine(`m${index}`, { index, basePort, directory: `replica-${Math.min(index, 4)}` });
  const founders = [at(0), at(1), at(2), at(3)] as const;
  const [m4, admin] = [at(4), at(8)];
  for (const machine of [...founders, m4, admin]) machine.release = releasedPrograms(OLD_RELEASE);
  await admin.type(
    `kv init --dir . --clients listed --host ${founders.map(({ host }) => host)} --base-port ${basePort}`,
  );
  admin.send("cluster.json", founders);
  for (const machine of founders) await admin.type(`mv ${machine.directory} "${machine.home}"`);
  await each(founders, (machine) => machine.serve());
  await admin.type("kv put kept yes");
  await rotateKey(founders[3], admin);
  await prepare(m4, admin);
  await admit(m4, admin);
  await installToday([...founders, m4]);
  admin.release = null;
  await admin.seesVoters(5);
  await admin.type("kv view upgrade");
  return { at, founders, m4, admin };
}

/** Moves replica 2, and returns the command that remains for the administrators. */
async function move(from: Machine, to: Machine): Promise<string> {
  const section = sectionOf(MEMBERS, "Move a replica");
  await from.stop();
  for (const path of [from.directory, ...(section.match(/cluster\.json[.\w]*/g) ?? [])])
    if (existsSync(join(from.home, path))) from.copy(path, to);
  const file = join(to.home, to.directory, "node.yaml");
  const node = parse(readFileSync(file, "utf8"));
  const { listen } = parse(/`(listen.*?)`/.exec(section)?.[1]?.replace("10.", "127.") ?? "");
  writeFileSync(file, stringify({ ...node, listen: { ...node.listen, ...listen } }));
  expect(await to.serve()).toContain("peers=127.0.0.9:");
  return commandsIn(section, "kv view")[0];
}

/** Creates a cluster from the snapshot, and returns its value of the key. */
async function readRestored(admin: Machine, snapshot: string, key: string): Promise<string> {
  const [init] = commandsIn(sectionOf("docs/operating/backup.md", "Restore"), "kv init");
  await admin.type(`${init.replace("backup.qsnap", snapshot)} --replicas 1 --base-port ${admin.port}`);
  await admin.serve("kv-server --config restored/replica-0/node.yaml");
  const { stdout } = await admin.type(`kv get ${key} --cluster restored/cluster.json`);
  await admin.stop();
  await admin.type("rm -r restored");
  return stdout.trim();
}

async function stopAndCopyData(machines: readonly Machine[], copy: string): Promise<void> {
  await each(machines, (machine) => machine.stop());
  await each(machines, (machine) => machine.type(`cp -a ${machine.directory}/data ${copy}`));
}

async function haltOnBatch(machines: readonly Machine[], admin: Machine): Promise<void> {
  const buggy = ({ directory }: Machine) => `exec "${process.execPath}" "${HALTING}" ${directory}/node.yaml`;
  const halted = { code: 1, stderr: expect.stringContaining("a bug in execution") };
  await each(machines, (machine) => machine.stop());
  await each(machines, (machine) => machine.serve(buggy(machine)));
  await admin.type("kv put last saved");
  await admin.type("kv snapshot save backup.qsnap");
  await admin.type("kv put last acknowledged");
  await admin.type("kv put poison decided --timeout 5s", 3);
  // Once two have halted, the others may lack a quorum to learn the decision.
  expect(await Promise.race(machines.map((machine) => machine.ended()))).toMatchObject(halted);
  await each(machines, (machine) => machine.stop());
  const restarts = machines.map((machine) => machine.serve(buggy(machine)).catch(() => null));
  expect(await Promise.race(machines.map((machine) => machine.ended()))).toMatchObject(halted);
  await Promise.all(restarts);

  await stopAndCopyData(machines, "halted");
  expect(await readRestored(admin, "backup.qsnap", "last")).toBe("saved");
  await installToday(machines);
  await admin.type("kv put after fixed");
  expect(await admin.type("kv get last")).toMatchObject({ stdout: "acknowledged\n" });
  expect(await admin.type("kv get poison")).toMatchObject({ stdout: "decided\n" });
}

/** The disks of `quorum` are restored from older copies, so that only `witness` has the first history. */
async function handleHistories(quorum: readonly Machine[], witness: Machine, admin: Machine): Promise<void> {
  const says = (start: string) => recovery("If the alarm says that the replica has stopped executing", start);
  const status = async () => (await admin.run("kv status -o json --timeout 5s")).stdout;
  const all = [...quorum, witness];
  await stopAndCopyData(all, "older");
  await each(all, (machine) => machine.serve());
  await admin.type("kv put history first");
  await admin.seesOneHistory(all.length);
  await each(all, (machine) => machine.stop());
  await each(quorum, (machine) => machine.type(`cd ${machine.directory} && rm -r data && mv ../older data`));
  await each(quorum, (machine) => machine.serve());
  await admin.type("kv put history second");

  await quorum.at(-1)?.stop();
  await witness.serve();
  await eventually(async () => expect(await status()).toMatch(/OTHER_HISTORY.*has stopped executing/));
  await stopAndCopyData(all, "diverged");
  await each(quorum.slice(0, 2), (machine) => machine.serve());
  await admin.type(says("kv snapshot save"), 3);
  await admin.type("mv FILE.*.unconfirmed FILE");
  await each(quorum, (machine) => machine.stop());
  expect(await readRestored(admin, "FILE", "history")).toBe("second");
  await witness.type(says("kv snapshot salvage NODE.YAML").replace("NODE.YAML", `${witness.directory}/node.yaml`));
  witness.send("FILE", [admin]);
  expect(await readRestored(admin, "FILE --unproven", "history")).toBe("first");

  await each(all, (machine) => machine.serve());
  await eventually(async () => expect(await status()).toMatch(/OTHER_HISTORY.*previous data is in aside/));
  await admin.seesVoters(all.length);
  const stores = [...new Set((await status()).match(/aside\/(journal|state)-\d+/g))].join(" ");
  const [, note] = /delete `(.+?)`/.exec(sectionOf(RECOVERY, "If the alarm names stores in `aside/`")) ?? [];
  await witness.type(`cd ${witness.directory} && rm ${note} && cd data && rm -r ${stores}`);
  await eventually(async () => expect(await status()).not.toContain("OTHER_HISTORY"));
  await quorum.at(-1)?.stop();
  expect(await admin.type("kv get history")).toMatchObject({ stdout: "second\n" });
}

describe.skipIf(!PROXY_WORKS || MISSING)(`the operator's pages on a cluster with a past${SKIPPED}`, () => {
  test("a single owner changes keys, addresses and members, and recovers from each loss", async ({ annotate }) => {
    const { at, founders, m4, admin } = await createOwnedCluster();
    const [m0, m1, m2, m3] = founders;
    const [m5, m6, m7] = [at(5), at(6), at(7)];

    await replaceDisk(m3);
    await admin.seesVoters(5);
    await rotateKey(m4, admin);
    await rotateKey(m4, admin);
    await replaceDisk(m4, "joined");
    await admin.seesVoters(5);

    await changeAllAddresses(admin, founders, m4);
    await replaceDisk(m3, "addresses");
    await admin.seesVoters(5);

    await proveContradiction(m3, m1, admin);
    const recovering = m3.start(recovery("Replace the data of a replica", "kv recover"));
    const printed = await recovering.line((line) => line.includes(" --config "), 60_000);
    await m3.serve(printed.replace(/.* --config/, "kv-server --config"));
    expect(await recovering.exited, recovering.stderr).toMatchObject({ code: 0 });
    await each([...founders, m4], (machine) => machine.type(`rm -f ${machine.directory}/data/evidence/*`));
    await eventually(async () => expect((await admin.run("kv status -o json")).stdout).not.toContain("CONTRADICTION"));

    // Replica 3 is down, and replica 2 gets an address at which it does not listen. The warning's advice repairs that.
    await m2.stop();
    await m2.serve(undefined, { QUORATE_LISTEN_HOST: "127.0.1.3" });
    await admin.seesVoters(5);
    await m3.stop("SIGKILL");
    const { stderr } = await admin.run("kv view set-address 2 --host 127.0.1.9 --timeout 10s --force");
    const [, advice = ""] =
      /would stop the cluster.*replica 2 .*replica 3 .*: (kv view set-addresses .*)/.exec(stderr) ?? [];
    expect(advice, stderr).not.toBe("");
    await signAddresses(advice, admin, [m0, m1, m2], m4);
    await admin.type("kv put after repaired");
    admin.send("cluster.json.addresses", [m3]);
    await m3.serve();

    const moved = at(2);
    await admin.type(await move(m2, moved));
    await admin.seesVoters(5);

    // Three machines are prepared at once, and two of them get the same id.
    const heading = "Replace a replica";
    await Promise.all([prepare(m5, admin), prepare(m6, admin), prepare(m7, admin, { heading, options: "--id 7" })]);
    await admit(m5, admin);
    const [options = ""] = /--id \d+/.exec((await admit(m6, admin, { code: 4 })).stderr) ?? [];
    expect(options).toBe("--id 6");
    await m6.stop();
    await m6.type("rm -r replica-4");
    await prepare(m6, admin, { options });
    await admit(m6, admin);
    await admin.type(members("Tolerate more faults", "kv view set-f"));
    await admit(m7, admin, { heading });
    await moved.retires();
    await admin.type(members("Remove a replica", "kv view"), 4);
    await admin.type("kv view set-f 1");
    await admin.type(members("Remove a replica", "kv view"));
    await m0.retires();
    await admin.seesVoters(6);
    if (!(await fillAndFreeDisks([m5, m6, m7], admin))) await annotate("full disks are skipped: cannot mount a tmpfs");

    await admin.type("kv snapshot save backup.qsnap");
    await admin.type("kv put after saved");
    // A put is acknowledged before the slowest replica has it, and survivors at different instances can prove nothing.
    await admin.seesOneHistory(6);
    await each([m1, m3, m4, m5, m6, m7], (machine) => machine.stop());
    await each([m3, m4], (machine) => machine.serve());
    await admin.type(recovery("Recover from more than f losses", "kv snapshot save"), 3);
    await admin.type("mv FILE.*.unconfirmed FILE");
    await m4.stop();
    await admin.type(recovery("Rescue data without a quorum", "kv export"));
    expect(readFileSync(join(admin.home, "rescued.jsonl"), "utf8")).toContain("kept");
    admin.send("backup.qsnap", [m3]);
    await salvage(m3);
    expect(await readRestored(admin, "FILE", "kept")).toBe("yes");
  }, 900_000);

  test("a single owner moves ports, and recovers from a halt on a batch and from different histories", async () => {
    const { at, founders, m4, admin } = await createOwnedCluster();
    const { port } = at(9);
    const ports = members("Change the ports of a replica", "kv view set-address 2 --client-port");
    await admin.type(ports.replace(/\b800(\d)/g, (_, last) => `${port + Number(last)}`));
    await admin.seesVoters(5);
    // A rotation awaits its last signature, and its key is lost with the disk.
    const [, , m2, m3] = founders;
    await m2.type(members("Change the keys of a replica", "kv init"));
    m2.copy("replica-2/rotate.json", admin);
    await admin.type(`${members("Change the keys of a replica", "kv view")} --sign-only rotation.json`);
    await replaceDisk(m2);
    await admin.seesVoters(5);
    await m3.stop();
    expect((await admin.type("kv sign rotation.json --yes", 4)).stderr).toContain("no longer has the new key");
    await haltOnBatch([...founders, m4], admin);
    await handleHistories(founders, m4, admin);
  }, 900_000);

  test("parties join and leave, replace their disks, and found a new cluster from one survivor", async () => {
    const basePort = await freeBasePort(6);
    const at = (name: string, index: number) => new Machine(name, { index, basePort, directory: "q" });
    const founders = [at("alice", 0), at("bob", 1), at("carol", 2), at("dave", 3)] as const;
    const [alice, bob, carol, dave] = founders;
    const erin = at("erin", 4);
    const found = async (parties: readonly Machine[], directory: string, command: string): Promise<void> => {
      const init = recovery("Found the new cluster", "kv party init").replace("q2", directory);
      await each(parties, (party) => party.type("rm -f *.party.json"));
      await each(parties, (party) => party.type(init.replaceAll("alice", party.name)));
      for (const party of parties) party.send(`${directory}/${party.name}.party.json`, parties);
      await each(parties, (party) => party.type(command));
      for (const party of parties) party.directory = directory;
      await each(parties, (party) => party.serve());
    };
    const says = (start: string) => members("Add, replace or remove a party", start);
    const agree = async (command: string, others = [bob, carol]): Promise<void> => {
      const [id = ""] = /[0-9a-f]{64}/.exec((await alice.type(command)).stdout) ?? [];
      for (const party of others) await party.type(says("kv proposal approve").replace("7f3a", id));
    };
    for (const party of founders) party.release = releasedPrograms(OLD_RELEASE);
    await found(founders, "q", "kv party found --dir q *.party.json");
    await alice.type("kv put alice/kept yes");
    await rotateKey(bob, alice, (command) => agree(`${command} --propose`));
    await installToday(founders);
    await alice.seesVoters(4);
    await agree("kv view upgrade --propose");

    const frank = at("frank", 5);
    for (const [party, options] of [
      [erin, ""],
      [frank, " --id 5"],
    ] as const) {
      alice.send("q/cluster.json", [party]);
      await party.type(says("kv party init").replace("erin", party.name) + options);
      await party.serve(says("kv-server"));
      party.send(`q/${party.name}.party.json`, [alice]);
    }
    await agree(says("kv party replace"));
    await dave.retires();
    await agree("kv party add frank.party.json --propose");
    await agree("kv party remove frank --propose", [bob, carol, erin]);
    await frank.retires();
    await rotateKey(erin, alice, (command) => agree(`${command} --propose`));
    await alice.seesVoters(4);
    await each([alice, bob, carol, erin], (party) => party.stop("SIGKILL"));
    await each([alice, bob, carol, erin], (party) => party.type("rm -r q/data/state").then(() => party.serve()));
    await alice.type("kv put alice/after rebuilt");
    await alice.seesVoters(4);
    const moved = at("carol", 2);
    await agree(`${await move(carol, moved)} --propose`, [bob, erin]);
    await alice.seesVoters(4);
    await replaceDisk(moved, "founding party");
    await alice.seesVoters(4);
    await replaceDisk(bob, "founding party");
    await alice.seesVoters(4);
    await replaceDisk(erin, "joined");
    await alice.seesVoters(4);

    const parties = [alice, bob, carol, erin];
    await alice.type("kv snapshot save backup.qsnap");
    await alice.type("kv put alice/after saved");
    alice.send("backup.qsnap", [erin]);
    await each([alice, bob, moved], (party) => party.stop("SIGKILL"));
    await salvage(erin);
    erin.send("proven.qsnap", parties);
    await found(parties, "q2", recovery("Found the new cluster", "kv party found"));
    expect(await bob.type("kv get alice/kept")).toMatchObject({ stdout: "yes\n" });
  }, 900_000);
});
