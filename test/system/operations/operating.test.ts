// Tier: system
/** `kv` in unusual environments: behind TLS-only proxies, on Windows, and with an edited cluster file. */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { createServer } from "node:tls";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { connectAdministration, connectGovernance } from "../../../client/index.ts";
import { clusterFileText } from "../../../protocol/membership/cluster.ts";
import { madeCertificate } from "../../component/network/certificates.ts";
import { PROXY_WORKS, TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, Program, run } from "../../support/programs.ts";

function succeeding(options: Parameters<typeof run>[2], ...first: string[]) {
  return async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await run(compiled("cli/main"), [...first, "--timeout", "20s", ...args], options);
    expect(code, `kv ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
    return stdout;
  };
}

test.skipIf(!PROXY_WORKS)("client and administrator commands work through TLS-only proxies", async () => {
  const cluster = await TestCluster.start({ replicas: 1, proxied: true, clients: "listed" });
  const certificate = madeCertificate(cluster.folder, "proxy");
  const { host, clientPort, adminPort } = cluster.member(0);
  const [, adminProxy] = [clientPort, adminPort].map((port) => {
    const proxy = createServer(certificate, (socket) => pipeline(socket, connect(port, host), socket, () => undefined));
    onTestFinished(() => void proxy.close());
    return proxy.listen(port, "127.0.0.1");
  });
  const env = { NODE_EXTRA_CA_CERTS: certificate.certFile, KV_CLUSTER: join(cluster.directory, "cluster.json") };
  const kv = succeeding({ env }, "--secure");
  await kv("put", "a", "1");
  expect(await succeeding({ env: { ...env, KV_SECURE: "1" } })("get", "a")).toBe("1\n");
  expect(await kv("status")).toContain("reachable=1");
  expect(await kv("view", "show")).toMatch(/level \d/);
  await kv("client", "limit", "77");
  await kv("snapshot", "save", join(cluster.folder, "saved.qsnap"));
  expect(await kv("retention", "set", "--seconds", "7200")).toContain("7200 seconds of history, 1000000 changes");

  const untrusted = await run(compiled("cli/main"), ["get", "a", "--secure", "--timeout", "2s"], {
    env: { KV_CLUSTER: env.KV_CLUSTER },
  });
  expect(untrusted).toMatchObject({ code: 3, stderr: expect.stringMatching(/self.signed certificate/) });
  const administrators = [join(cluster.directory, "admin.key")];
  await expect(
    connectAdministration({ cluster: env.KV_CLUSTER, administrators, secure: true, timeoutMs: 2_000 }),
  ).rejects.toThrow(/self.signed/);

  // The status also comes through the proxy of the client port.
  adminProxy?.close();
  expect(await kv("status")).toContain("reachable=1");
});

test("kv retention set changes only the given history limit, also during a concurrent change or without a client key", async () => {
  const cluster = await TestCluster.start({ replicas: 1, clients: "listed" });
  const kv = succeeding({}, "--cluster", cluster.clusterPath);
  await using governance = await connectGovernance({
    cluster: cluster.clusterPath,
    identity: join(cluster.directory, "admin.key"),
  });
  const client = await cluster.connect();
  let asked = 0;
  const reread = async () => {
    const limits = await client.historyState();
    if (asked++ === 0) await kv("retention", "set", "--changes", "2000000");
    return { type: "limitHistory", limits: { ...limits, seconds: 7_200 } } as const;
  };
  await governance.route.apply(reread, { rereads: true, timeoutMs: 20_000 });
  expect(asked).toBe(2);
  rmSync(join(cluster.directory, "client.key"));
  await kv("retention", "set", "--bytes", "2000000000");
  expect(await client.historyState()).toMatchObject({ seconds: 7_200, changes: 2_000_000, bytes: 2_000_000_000 });
  expect(await cluster.kv(["retention", "set"])).toMatchObject({ code: 2 });
});

test("if cluster.json was edited by hand, the errors of kv-server and kv name the edit and the command to use instead", async () => {
  const cluster = await TestCluster.start({ replicas: 1, clients: "listed" });
  const kv = succeeding({}, "--cluster", cluster.clusterPath);
  const snapshot = join(cluster.folder, "saved.qsnap");
  await kv("put", "a", "1");
  await kv("snapshot", "save", snapshot);
  const stranger = join(cluster.folder, "stranger.key");
  const { id } = JSON.parse(await kv("client-key", stranger, "-o", "json")) as { id: string };
  const first = readFileSync(cluster.clusterPath);
  writeFileSync(cluster.clusterPath, clusterFileText({ ...cluster.file, clients: [...cluster.file.clients, id] }));
  const edit = `client ${id.slice(0, 8)} was added (kv client grant)`;
  for (const args of [["get", "a", "--identity", stranger], ["status"], ["snapshot", "verify", snapshot]]) {
    await eventually(async () => expect((await cluster.kv(args)).stderr, args[0] ?? "").toContain(edit));
  }
  await cluster.kill(0, "SIGTERM");
  const refused = async (): Promise<string> => {
    const server = cluster.launch(0);
    expect((await server.exited).code).toBe(2);
    return server.stderr;
  };
  expect(await refused()).toContain(`was edited after this replica first started: ${edit}`);
  const copy = join(cluster.home(0), "data/founded-with.json");
  expect(readFileSync(copy)).toEqual(first);
  // As in a data directory of an earlier release.
  rmSync(copy);
  expect(await refused()).toMatch(/was edited .* kv view/);
});

/**
 * What Windows refuses: to sync a directory or a file that is open only for reading, and to send most signals. It has
 * no user ids.
 */
const LIKE_WINDOWS = `
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
const refused = (code) => Object.assign(new Error(code), { code, syscall: "windows" });
const isWritable = (fd) => (Number.parseInt(/flags:\\s*(\\d+)/.exec(fs.readFileSync("/proc/self/fdinfo/" + fd, "utf8"))[1], 8) & 3) > 0;
const { fsync } = fs;
fs.fsync = (fd, done) => (isWritable(fd) ? fsync(fd, done) : done(refused("EPERM")));
const kill = process.kill.bind(process);
process.kill = (pid, signal) => {
  if (pid < 0 || !["SIGINT", "SIGTERM", "SIGKILL", 0].includes(signal)) throw refused("ENOSYS");
  return kill(pid, signal);
};
process.getuid = undefined;
syncBuiltinESMExports();
// The loader of native code must still find the binary for Linux.
const { platform } = process;
Object.defineProperty(process, "platform", { get: () => (/node-gyp-build|uws|sodium/i.test(new Error().stack) ? platform : "win32") });
`;

test.skipIf(process.platform !== "linux")(
  "kv creates, runs, saves and restores a cluster under emulated Windows restrictions",
  async () => {
    const cwd = temporaryFolder();
    writeFileSync(join(cwd, "windows.mjs"), LIKE_WINDOWS);
    const options = { cwd, env: { NODE_OPTIONS: `--import=${pathToFileURL(join(cwd, "windows.mjs"))}` } };
    const kv = succeeding(options);
    await kv("init", "--replicas", "1", "--base-port", String(await freeBasePort(1)));
    const dev = new Program(compiled("cli/main"), ["dev"], options);
    onTestFinished(async () => void (await dev.kill("SIGTERM")));
    await dev.line((line) => line.includes("kv ui"), 60_000);
    await kv("put", "a", "1");
    await kv("snapshot", "save", "saved.qsnap");
    const steps = await kv("init", "--dir", "re stored", "--replicas", "1", "--from-snapshot", "saved.qsnap");
    expect(steps).toContain('--cluster "re stored/cluster.json"');
    expect(existsSync(join(cwd, "re stored/cluster.json"))).toBe(true);
    expect(await dev.kill("SIGINT")).toEqual({ code: 0, signal: null });
    expect(readFileSync(join(cwd, ".kv/replica-0/server.log"), "utf8")).toContain('"stopped"');
  },
);
