// Tier: system
/**
 * Emulates docs/quorate.service without systemd: the same user, limits, mounts and system call filters. A replica must
 * still be able to rotate and erase its keys, which are outside its data directory.
 */

import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { Party } from "../../support/parties.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, Program, run } from "../../support/programs.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const NOBODY = 65_534;
const FILTER = "test/system/packaging/system-call-filter.py";
const TRIED = [
  "ip",
  "link",
  "set",
  "lo",
  "up",
  "&&",
  "setpriv",
  "--reuid",
  NOBODY,
  "true",
  "&&",
  "/usr/bin/python3",
  FILTER,
  "''",
  "true",
];
const possible = spawnSync("unshare", ["--mount", "--net", "sh", "-c", TRIED.join(" ")], { cwd: ROOT }).status === 0;
if (!possible)
  console.warn("skipped: the restrictions of docs/quorate.service need root, iproute2, python3 and libseccomp");

/** The unit's settings. Each is a list, because a setting may be repeated. */
function unit(): ReadonlyMap<string, readonly string[]> {
  const text = readFileSync(join(ROOT, "docs/quorate.service"), "utf8");
  const settings = new Map<string, string[]>();
  for (const [, name = "", value = ""] of text.matchAll(/^(\w+)=(.*)$/gm)) {
    settings.set(name, [...(settings.get(name) ?? []), value]);
  }
  return settings;
}

/**
 * What systemd sets up before it starts the program. `home` is the folder that the unit's header says to copy to
 * /var/lib/quorate.
 */
function script(home: string): string {
  const settings = unit();
  const one = (name: string): string => settings.get(name)?.join("\n") ?? "";
  expect([one("ProtectSystem"), one("ProtectHome"), one("PrivateTmp")]).toEqual(["strict", "yes", "yes"]);
  const state = `/var/lib/${one("StateDirectory")}`;
  return `
set -e
mount --make-rprivate /
mount -t tmpfs tmpfs /opt
mkdir /opt/package /opt/bin /opt/home
# The checkout's own folder may be closed to other users.
cp "${ROOT}/package.json" /opt/package
for part in dist node_modules test; do mkdir /opt/package/$part; mount --bind "${ROOT}/$part" /opt/package/$part; done
mount --bind "${dirname(process.execPath)}" /opt/bin
mount --bind "${home}" /opt/home
mount -t tmpfs tmpfs /var/lib
mkdir "${state}"
mount --move /opt/home "${state}"
for hidden in /home /root /run /tmp /var/tmp; do mount -t tmpfs -o mode=1777 tmpfs $hidden; done
for place in / /opt /opt/package/*/ /opt/bin /var/lib /home /root /run; do mount -o remount,bind,ro $place; done
mkdir /tmp/dev
for device in null zero full random urandom tty; do cp -a /dev/$device /tmp/dev/; done
mount --bind /tmp/dev /dev
mount --bind /proc/sys /proc/sys
for place in /proc/sys /sys $(grep -o ' /sys/fs/cgroup[^ ]*' /proc/mounts); do mount -o remount,bind,ro $place; done
cd /
ulimit -n ${one("LimitNOFILE")} 2>/dev/null || true
mkdir /tmp/bin
ln -s /opt/package/dist/server/main.js /tmp/bin/kv-server
export PATH=/tmp/bin:/opt/bin:/usr/bin:/bin ${settings.get("Environment")?.join(" ")}
umask ${one("UMask")}
exec setpriv --reuid=${NOBODY} --regid=${NOBODY} --clear-groups --no-new-privs --bounding-set=-all --inh-caps=-all \\
  /usr/bin/python3 /opt/package/${FILTER} "${one("RestrictAddressFamilies")}" ${one("ExecStart")}
`;
}

test.skipIf(!possible)(
  "a replica in the systemd unit's sandbox rotates its keys, and erases them when it is removed",
  async () => {
    compiled("server/main");
    const cluster = await TestCluster.create({ replicas: 2 });
    execFileSync("chown", ["-R", `${NOBODY}:${NOBODY}`, cluster.directory]);
    const server = new Program("unshare", ["--mount", "sh", "-c", script(cluster.directory)]);
    onTestFinished(() => void server.kill("SIGKILL"));
    await cluster.startOne(1);
    await server.line((line) => line.startsWith("ready replica=0 "), 30_000);

    const key = join(cluster.home(0), "replica.key");
    const before = readFileSync(key, "utf8");
    const rotated = await cluster.kv(["init", "--rotate-key", join(cluster.home(0), "node.yaml")]);
    expect(rotated.code, rotated.stderr).toBe(0);
    expect(statSync(`${key}.next`).uid).toBe(NOBODY);
    const change = await cluster.kv(["view", "rotate-key", join(cluster.home(0), "rotate.json"), "--yes"]);
    expect(change.code, change.stderr).toBe(0);
    await eventually(() => (existsSync(`${key}.next`) ? null : true));
    expect(readFileSync(key, "utf8")).not.toBe(before);

    const removed = await cluster.kv(["view", "remove", "0", "--yes"]);
    expect(removed.code, removed.stderr).toBe(0);
    expect(await server.exited, server.stderr).toEqual({ code: 0, signal: null });
    expect(server.stdout).toContain("its secret keys were erased");
    expect([existsSync(key), existsSync(`${key}.retired`)]).toEqual([false, true]);
  },
);

test.skipIf(!possible)(
  "a party's replica runs in the systemd unit's sandbox after the setup steps in the unit's header",
  async () => {
    const alice = new Party("alice", { folder: temporaryFolder(), index: 0, ownUser: false });
    const state = join(alice.home, "state");
    const steps = readFileSync(join(ROOT, "docs/quorate.service"), "utf8").match(/(?<=^# {5})\S.*/gm) ?? [];
    for (const command of [
      `kv party init alice --host ${alice.host} --base-port ${await freeBasePort(1)} --dir q`,
      "kv party found --dir q --faults 0 q/alice.party.json",
      ...steps.map((step) => step.replaceAll("/var/lib/quorate", state)),
      `chown -R ${NOBODY}:${NOBODY} ${state}`,
    ]) {
      expect(await alice.run(command), command).toMatchObject({ code: 0 });
    }
    const server = new Program("unshare", ["--mount", "sh", "-c", script(state)]);
    onTestFinished(() => void server.kill("SIGKILL"));
    await server.line((line) => line.startsWith("ready replica=0 "), 30_000);
    expect(await alice.run("kv put alice/a b --cluster q/cluster.json")).toMatchObject({ code: 0 });
  },
);

test("the systemd unit has exactly the sandbox settings that the sandbox tests know about", () => {
  const restrictions = [...unit().keys()].filter((name) =>
    /^(Protect|Restrict|Private|Lock|SystemCall|Memory|IPAddress|Proc|Device)/.test(name),
  );
  expect(restrictions.join(" ")).toBe(
    "ProtectSystem ProtectHome PrivateTmp PrivateDevices ProtectKernelTunables ProtectKernelModules ProtectControlGroups RestrictAddressFamilies RestrictNamespaces RestrictSUIDSGID LockPersonality",
  );
});

test.skipIf(!possible).each([
  ["192.0.2.1", "192.0.2.1"],
  ["2001:db8::1", "[2001:db8::1]"],
])(
  "a replica in the systemd unit's sandbox serves on its machine's address %s, and prints it in URLs as %s",
  async (host, printed) => {
    const directory = join(temporaryFolder(), "cluster");
    const made = await run(compiled("cli/main"), ["init", "--replicas", "1", "--dir", directory, "--host", host]);
    expect(made.code, made.stderr).toBe(0);
    execFileSync("chown", ["-R", `${NOBODY}:${NOBODY}`, directory]);
    // The replica has a network of its own.
    const network = `ip link set lo up; ip address add ${host} dev lo`;
    const server = new Program("unshare", ["--mount", "--net", "sh", "-c", network + script(directory)]);
    onTestFinished(() => void server.kill("SIGKILL"));
    expect(await server.line((line) => line.startsWith("ready "), 30_000)).toBe(
      `ready replica=0 clients=ws://${printed}:7000/ peers=${printed}:7001 http=http://${printed}:7002/`,
    );
    const there = async (...args: string[]): Promise<string> => {
      const program = new Program("nsenter", ["--target", `${server.pid}`, "--net", process.execPath, ...args]);
      expect((await program.exited).code, program.stderr).toBe(0);
      return program.stdout;
    };
    const kv = (...args: string[]) =>
      there(
        fileURLToPath(compiled("cli/main")),
        "--cluster",
        join(directory, "cluster.json"),
        "--timeout",
        "20s",
        ...args,
      );
    expect(
      await there("-e", `fetch("http://${printed}:7002/metrics").then(({ status }) => console.log(String(status)))`),
    ).toBe("200\n");
    expect(await kv("status")).toContain("reachable=1");
  },
);
