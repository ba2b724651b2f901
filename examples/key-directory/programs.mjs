/** Runs `kv` and `kv-server` of the installed package, and stops them. */
import { spawn } from "node:child_process";
import { fileURLToPath } from "node:url";

const PACKAGE = import.meta.resolve("quorate/package.json");
export const KV = fileURLToPath(new URL("dist/cli/main.js", PACKAGE));
export const KV_SERVER = fileURLToPath(new URL("dist/server/main.js", PACKAGE));
const LOG_KEPT = 2_000;

/** @type {Map<import("node:child_process").ChildProcess, Promise<number | null>>} */
const running = new Map();
let ended = false;

/**
 * @param {string} program
 * @param {string[]} args
 */
function launch(program, args) {
  if (ended) throw new Error("the example is ending");
  // The user's own KV_CLUSTER and KV_IDENTITY belong to another cluster.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("KV_")));
  const child = spawn(process.execPath, [program, ...args], { env, stdio: ["ignore", "pipe", "pipe"] });
  const output = { out: "", log: "" };
  child.stdout.setEncoding("utf8").on("data", (text) => {
    output.out += text;
  });
  child.stderr.setEncoding("utf8").on("data", (text) => {
    output.log = (output.log + text).slice(-LOG_KEPT);
  });
  /** @type {Promise<number | null>} */
  const exit = new Promise((resolve) => child.on("close", resolve));
  running.set(child, exit);
  const failure = () => new Error(`${program === KV ? "kv" : "kv-server"} ${args.join(" ")} has ended:\n${output.log}`);
  return { child, output, exit, failure };
}

/**
 * Runs a command of `kv`, and returns its result.
 * @param {string[]} args
 */
export async function kv(...args) {
  const { output, exit, failure } = launch(KV, [...args, "-o", "json"]);
  if ((await exit) !== 0) throw failure();
  return JSON.parse(output.out);
}

/**
 * Starts a server, and waits until it prints `ready`. `failed` is called if it exits later.
 * @param {string} program
 * @param {string[]} args
 * @param {{ ready: RegExp, failed: (error: Error) => void }} options
 * @returns {Promise<void>}
 */
export function start(program, args, { ready, failed }) {
  const { child, output, exit, failure } = launch(program, args);
  void exit.then(() => failed(failure()));
  return new Promise((resolve) => child.stdout.on("data", () => ready.test(output.out) && resolve()));
}

/** Their data is thrown away, so the programs need no time to close it. */
export async function endAll() {
  ended = true;
  for (const child of running.keys()) child.kill("SIGKILL");
  await Promise.all(running.values());
}
