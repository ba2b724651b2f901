// Tier: smoke
/** What `kv get`, `kv put` and the SDK load for their work (decision 038), seen in real processes. */
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { TestCluster } from "../support/cluster.ts";
import { compiled, Program } from "../support/programs.ts";

const ROOT = new URL("../../", import.meta.url).href;

/** Prints all modules at the exit, also those that were imported dynamically. */
const RECORDER = `data:text/javascript,${encodeURIComponent(`
  const urls = [];
  process.getBuiltinModule("node:module").registerHooks({ load: (url, context, next) => (urls.push(url), next(url, context)) });
  process.on("exit", () => console.error(JSON.stringify([...urls, ...process.moduleLoadList])));`)}`;

async function loadedBy(args: readonly string[]): Promise<string[]> {
  const program = new Program(process.execPath, ["--import", RECORDER, ...args]);
  expect(await program.exited, program.stderr).toMatchObject({ code: 0 });
  const loaded: string[] = JSON.parse(program.stderr.trimEnd().split("\n").at(-1) ?? "");
  return loaded.map((name) => name.replace(/^file:.*\/node_modules\//, "node_modules/").replace(ROOT, ""));
}

/** Everything else in these folders is for other commands or calls. */
const RESTRICTED = /^(?:admin|apps|cli|server|storage|node_modules)\//;
const PACKAGES = /^node_modules\/(?:@noble\/hashes|cbor-x|jsonc-parser|tweetnacl|ws)\//;
const OF_EVERY_COMMAND = [
  /^node_modules\/commander\//,
  /^admin\/members\/network\.ts$/,
  /^cli\/(?:main|program|command-table|cluster\/session|cluster\/alarms-behind)\.ts$/,
  /^cli\/(?:input|terminal)\//,
];

async function restrictedIn(args: readonly string[], allowed: readonly RegExp[]): Promise<string[]> {
  const isAllowed = (name: string): boolean => [PACKAGES, ...allowed].some((pattern) => pattern.test(name));
  return (await loadedBy(args)).filter((name) => RESTRICTED.test(name) && !isAllowed(name)).sort();
}

const KV = fileURLToPath(new URL("cli/main.ts", ROOT));

/** A program that imports the SDK from `entry`, and reads a key. */
function firstGet(entry: string, cluster: string): string[] {
  const options = JSON.stringify({ cluster, timeoutMs: 60_000 });
  const code = `const { connect } = await import(${JSON.stringify(entry)});
    await using kv = await connect(${options});
    await kv.get("key");`;
  return ["--input-type=module", "--eval", code];
}

test("kv put, kv get and the SDK's first get load neither zod nor the modules of other commands", async () => {
  const { clusterPath } = await TestCluster.start({ replicas: 1 });
  const kv = [KV, "--cluster", clusterPath, "--timeout", "60s"];
  expect(await restrictedIn([...kv, "put", "key", "value"], OF_EVERY_COMMAND)).toEqual([
    "cli/cluster/settled-write.ts",
    "cli/commands/put.ts",
    "cli/proposal/joint.ts",
    "cli/proposal/options.ts",
    "cli/receipt/write-option.ts",
  ]);
  expect(await restrictedIn([...kv, "get", "key"], OF_EVERY_COMMAND)).toEqual([
    "cli/cluster/writer-names.ts",
    "cli/commands/get.ts",
    "cli/mirror/read-options.ts",
  ]);
  expect(await restrictedIn(firstGet(`${ROOT}client/index.ts`, clusterPath), [])).toEqual([
    "admin/connect.ts",
    "admin/signers/signer.ts",
  ]);
});

test("kv --version loads no command", async () => {
  expect(await restrictedIn([KV, "--version"], OF_EVERY_COMMAND)).toEqual([]);
});

test("the built kv and SDK work without Node's modules for TLS, compression and child processes", async () => {
  const { clusterPath } = await TestCluster.start({ replicas: 1 });
  const sdk = compiled("client/index").href;
  const kv = [fileURLToPath(compiled("cli/main")), "--cluster", clusterPath, "--timeout", "60s"];
  const programs = [
    [...kv, "put", "key", "value"],
    [...kv, "get", "key"],
    firstGet(sdk, clusterPath),
    firstGet(sdk.replace(/js$/, "cjs"), clusterPath),
  ];
  for (const args of programs) {
    const watched = /^NativeModule (?:http|https|tls|zlib|child_process|readline)$/;
    expect((await loadedBy(args)).filter((name) => watched.test(name))).toEqual(["NativeModule http"]);
  }
});
