// Tier: node, soak only
/** The programs work on the oldest Node.js of each line that `engines` allows. npm's package `node` provides them. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { TestCluster, temporaryFolder } from "../support/cluster.ts";
import { callTwice, DATA, OLD_AUTHORITY, plain } from "../support/http2-frames.ts";
import { compiled, Program } from "../support/programs.ts";

const START_MS = 60_000;
const { engines } = JSON.parse(readFileSync("package.json", "utf8")) as { engines: { node: string } };
const OLDEST = `${engines.node.replace(">=", "")}.0.0`;
const NPM_ENV = { ...process.env, NODE_EXTRA_CA_CERTS: process.env.NPM_CA_CERTS };
const NEWEST = execFileSync("npm", ["view", "node", "dist-tags.latest"], { encoding: "utf8", env: NPM_ENV });
const VERSIONS = [OLDEST];
for (let line = Number.parseInt(OLDEST, 10) + 1; line <= Number.parseInt(NEWEST, 10); line++)
  VERSIONS.push(`${line}.0.0`);

const USE_SDK = `connect({ cluster: process.env.KV_CLUSTER }).then(async (kv) => {
  await kv.put("k", (await kv.get("k")).value + "+");
  await kv.close();
});`;

function install(version: string): string {
  const folder = temporaryFolder();
  execFileSync("npm", ["install", "--prefix", folder, "--no-audit", `node@${version}`], {
    stdio: "pipe",
    env: NPM_ENV,
  });
  return join(folder, "node_modules", "node", "bin");
}

test.each(VERSIONS)("kv-server, kv, kv etcd and the SDK work on Node.js %s", { timeout: 600_000 }, async (version) => {
  const cluster = await TestCluster.create({ replicas: 1, settings: { workers: 1 } });
  const env = { PATH: `${install(version)}:${process.env.PATH}`, KV_CLUSTER: cluster.clusterPath, KV_TIMEOUT: "60s" };
  const start = (command: string, ...args: string[]): Program => {
    const program = new Program(command, args, { env });
    onTestFinished(async () => void (await program.kill("SIGKILL")));
    return program;
  };
  const runNode = async (...args: string[]): Promise<string> => {
    const program = start("node", ...args);
    expect({ ...(await program.exited), stderr: program.stderr }).toEqual({ code: 0, signal: null, stderr: "" });
    return program.stdout;
  };
  const kv = fileURLToPath(compiled("cli/main"));
  expect(await runNode("--version")).toBe(`v${version}\n`);

  const server = start(fileURLToPath(compiled("server/main")), "--config", join(cluster.home(0), "node.yaml"));
  await server.line((line) => line.startsWith("ready "), START_MS);
  await cluster.formed(cluster.ids);
  await runNode(kv, "put", "k", "v");
  await runNode(
    "--input-type=module",
    "-e",
    `import "quorate/server"; import { connect } from "quorate/client"; ${USE_SDK}`,
  );
  await runNode("-e", `const { connect } = require("quorate/client"); ${USE_SDK}`);
  await runNode(
    "-e",
    `delete globalThis.TextEncoder; const { connect } = require("./dist/client/index.cjs"); ${USE_SDK}`,
  );
  expect((await runNode(kv, "get", "k")).trim()).toBe("v+++");

  const ready = await start("node", kv, "etcd", "--listen", "127.0.0.1:0").line(
    (line) => line.startsWith("ready "),
    START_MS,
  );
  for (const authority of [plain("etcd:2379"), OLD_AUTHORITY]) {
    const socket = connect(Number(ready.split(":").at(-1)), "127.0.0.1");
    expect(await callTwice(socket, authority)).toEqual([DATA, DATA]);
    socket.destroy();
  }

  expect(await server.kill("SIGTERM")).toEqual({ code: 0, signal: null });
  // V8 complains outside the log about options that it does not know.
  expect(server.stderr.split("\n").filter((line) => !line.startsWith("{"))).toEqual([""]);
});
