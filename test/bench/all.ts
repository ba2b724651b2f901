/**
 * Measures every figure of docs/performance.md, one part after the other. Each part is printed with its command, so
 * that it can be repeated alone. A part that fails or misses a target is reported, and the others still run. Nothing
 * else should run on the machine meanwhile.
 *
 *   npm run bench -- all --etcd FILE
 *   npm run bench -- all modes start       only these parts
 *   npm run bench -- all --from overload   this part and those after it
 *   npm run bench -- all --list            the commands, without running them
 */
import { once } from "node:events";
import { cpus, machine, release, totalmem, type } from "node:os";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { commitOf } from "../../build/commit.ts";
import { BUILD, versionText } from "../../platform/version.ts";
import { programOf, startProgram } from "./benchmarks.ts";
import { sitesIn } from "./harness/sites.ts";

/**
 * The most important first. Rounds are shorter and data is smaller than by default, so that all take about an hour
 * on two cores.
 */
const PARTS = [
  "peers --clients 1000,100 --value-bytes 100 --seconds 3 --warmup 3 --rounds 3",
  // One client needs long to make Node.js optimize the path of a put.
  "peers --clients 1 --value-bytes 100 --operations put --seconds 4 --warmup 30 --rounds 1",
  "peers --clients 1 --value-bytes 100 --operations get --seconds 2 --warmup 3 --rounds 1",
  "peers --clients 100 --value-bytes 65536 --seconds 3 --warmup 4 --rounds 1",
  "distance --loads one,ten,thousand,random,read --seconds 3 --warmup 4 --rounds 1",
  "distance --rtt 80 --loss 1 --loads ten,read,large --seconds 10 --warmup 2 --rounds 1",
  "bandwidth --cases one-20,many-100,recovery-20 --seconds 15",
  "modes --sizes 0/0,1024/1024 --seconds 3 --warmup 3 --rounds 1",
  "leader-kill --rounds 1",
  "leader-kill --rounds 1 --mode cft",
  "scale --keys 1000000 --rows count,restart,wiped-writes --rounds 1",
  "scale --keys 100000 --rows list-writes,backup,restore,backup-writes --rounds 3",
  "interfaces",
  "power-cuts --rounds 8",
  "etcd-api --seconds 2 --warmup 2 --rounds 2",
  "etcd-range --rounds 1",
  "one-key --seconds 3 --warmup 2 --rounds 1",
  "watchers --seconds 4 --rounds 1",
  "leases --leases 20000 --seconds 10 --spread 3 --frozen 0",
  "mirror --seconds 3",
  "readers --rounds 3",
  "overload --seconds 8 --rounds 1",
  "timeline --quiet-seconds 8",
  "start --keys 200000 --rounds 1",
  "malicious --seconds 3 --rounds 1 --slow 0.24",
  "stopped --seconds 10 --records 2000",
  "lying-donors --case 0",
  "memory",
].map((part) => part.split(" ") as Part);

type Part = [name: string, ...options: string[]];

const NEED_ETCD = ["peers", "distance", "bandwidth", "etcd-api", "etcd-range", "one-key", "scale", "interfaces"];
const PART_MS_MAX = 1_200_000;
/** Of the progress that a failed part has printed. */
const LAST_LINES = 8;

/** @throws Error if a name is not that of a part */
function chosen(names: readonly string[], from: string | undefined): Part[] {
  const known = PARTS.map(([name]) => name);
  const unknown = [...names, from].find((name) => name !== undefined && !known.includes(name));
  if (unknown !== undefined)
    throw new Error(`there is no part "${unknown}"; choose from ${[...new Set(known)].join(", ")}`);
  const rest = PARTS.slice(from === undefined ? 0 : known.indexOf(from));
  return names.length === 0 ? rest : rest.filter(([name]) => names.includes(name));
}

function heading(): string {
  const commit = commitOf(fileURLToPath(new URL("../..", import.meta.url)));
  const processor = `${cpus().length} x ${cpus()[0]?.model}, ${Math.round(totalmem() / 2 ** 30)} GiB`;
  const system = `${type()} ${release()} ${machine()}, Node.js ${process.version}`;
  return `Quorate ${versionText({ version: BUILD.version, commit })}, ${new Date().toISOString()}\n${processor}, ${system}`;
}

const secondsSince = (ms: number): number => Math.round((performance.now() - ms) / 1_000);

/** Benchmarks print results to stdout and progress to stderr. Resolves to whether the part has passed. */
async function measure([name, ...options]: Part): Promise<boolean> {
  const begunMs = performance.now();
  const { sites, rest } = sitesIn(options);
  const child = startProgram([programOf(name), ...rest], ["ignore", "pipe", "pipe"], sites?.environment);
  const timer = setTimeout(() => child.kill("SIGTERM"), PART_MS_MAX);
  const [results = "", progress = ""] = await Promise.all(
    [child.stdout, child.stderr].map((said) => (said ? text(said) : "")),
  );
  if (child.exitCode === null && child.signalCode === null) await once(child, "exit");
  clearTimeout(timer);
  const passed = child.exitCode === 0;
  const lines = results.split("\n").filter((line) => line !== "");
  if (!passed)
    lines.push(
      ...progress
        .trimEnd()
        .split("\n")
        .slice(-LAST_LINES)
        .map((line) => `! ${line}`),
    );
  console.log([...lines, `(${secondsSince(begunMs)} s${passed ? "" : "; FAILED or missed a target"})`].join("\n"));
  return passed;
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: { etcd: { type: "string" }, from: { type: "string" }, list: { type: "boolean" } },
    allowPositionals: true,
  });
  const etcd = values.etcd === undefined ? [] : ["--etcd", values.etcd];
  const parts = chosen(positionals, values.from).map(
    (part): Part => (NEED_ETCD.includes(part[0]) ? [...part, ...etcd] : part),
  );
  const commandText = (part: Part): string => `npm run bench -- ${part.join(" ")}`;
  if (values.list) {
    console.log(parts.map(commandText).join("\n"));
    return 0;
  }
  const interrupted = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => interrupted.abort());
  const begunMs = performance.now();
  const failed: string[] = [];
  console.log(heading());
  for (const part of parts) {
    console.log(`\n## ${commandText(part)}`);
    if (!(await measure(part))) failed.push(part[0]);
    if (interrupted.signal.aborted) return 1;
  }
  console.log(`\n${secondsSince(begunMs)} s in all; failed or missed a target: ${failed.join(", ") || "none"}`);
  return failed.length === 0 ? 0 : 1;
}

process.exitCode = await main().catch((error: Error) => {
  console.error(`all: ${error.message}`);
  return 2;
});
