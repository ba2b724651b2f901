/** Runs the workloads on four built replicas: in lockstep under callgrind, or freely for their CPU time. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
import { bundled } from "../../support/bundled.ts";
import { LocalCluster, writeLocalCluster } from "../../support/local-cluster.ts";
import { Program } from "../../support/programs.ts";
import type { LoadOptions } from "./load.ts";
import { createRing } from "./ring.ts";
import { type Figures, ROLES, type Role, WORKLOADS } from "./workloads.ts";

const RUN_MS_MAX = 30 * 60_000;
/** A free run has this many times the operations, because CPU time has a coarse resolution. */
const FREE_TIMES = 6;
/** The order of the ring. */
const PLACES = [...ROLES, "third", "fourth"] as const;

/**
 * Not `--predictable`: it compiles synchronously, which leaves many functions unoptimized that a real replica
 * optimizes.
 */
const V8_OPTIONS = [
  "--single-threaded-gc",
  "--v8-pool-size=1",
  "--random-seed=1",
  "--hash-seed=1",
  "--no-incremental-marking",
  "--no-flush-bytecode",
];
/**
 * Compilations, full collections and compactions are so rare and large that one more in a count would hide every other
 * change.
 */
const NOT_COUNTED = [
  "v8::internal::Compiler::CompileOptimized*",
  "v8::platform::DefaultJobWorker::Run*",
  "*Dispatcher::FinalizeFinishedJobs*",
  "*Dispatcher::InstallOptimizedFunctions*",
  "v8::internal::Heap::MarkCompact()",
  "leveldb::DBImpl::BackgroundCompaction()",
];
/**
 * Overrides the launcher's option. A full collection discards optimized code, which adds a tenth to whichever counts
 * come next.
 */
const AVOID_FULL_COLLECTIONS =
  'for word; do shift; case $word in --initial-old-space-size=*) word=--initial-old-space-size=512;; esac; set -- "$@" "$word"; done';
const CALLGRIND = [
  "valgrind",
  "--quiet",
  "--tool=callgrind",
  "--instr-atstart=no",
  ...NOT_COUNTED.map((name) => `--toggle-collect=${name}`),
  "--collect-atstart=yes",
];

/** `profiles` is a folder that receives callgrind's files, and the addresses of the JavaScript functions. */
export function countInstructions(server: URL, profiles?: string): Promise<Figures> {
  return inFolder(async (folder) => {
    const [library, ring] = [join(folder, "lockstep.so"), join(folder, "ring")];
    const source = fileURLToPath(new URL("lockstep.c", import.meta.url));
    execFileSync("cc", ["-O2", "-shared", "-fPIC", "-o", library, source]);
    createRing(ring);
    const counts = profiles ?? folder;
    mkdirSync(counts, { recursive: true });
    await runLoad({ folder, server, ring, times: 1 }, (place) => [
      ...["env", `LD_PRELOAD=${library}`, "UV_THREADPOOL_SIZE=1", "UV_USE_IO_URING=0"],
      ...[`LOCKSTEP_FILE=${ring}`, `LOCKSTEP_PLACE=${place}`, `LOCKSTEP_PLACES=${PLACES.length}`],
      ...(place < ROLES.length
        ? [...CALLGRIND, `--dump-instr=${profiles ? "yes" : "no"}`, `--callgrind-out-file=${counts}/${PLACES[place]}`]
        : []),
      ...[process.execPath, ...V8_OPTIONS, ...(profiles ? ["--perf-basic-prof"] : [])],
    ]);
    const figures = WORKLOADS.map(({ name, clients, counted }, at) => {
      const perOperation = (role: Role): number => readTotal(join(counts, `${role}.${at + 1}`)) / (clients * counted);
      return [name, Object.fromEntries(ROLES.map((role) => [role, Math.round(perOperation(role))]))];
    });
    return Object.fromEntries(figures);
  });
}

/** Microseconds in user mode, since callgrind does not see the kernel. */
export function measureCpuTime(server: URL): Promise<Figures> {
  return inFolder((folder) => runLoad({ folder, server, ring: null, times: FREE_TIMES }, () => [process.execPath]));
}

function readTotal(path: string): number {
  const total = /^totals: (\d+)/m.exec(readFileSync(path, "latin1"))?.[1];
  if (total === undefined) throw new Error(`callgrind wrote no total into ${path}`);
  return Number(total);
}

async function inFolder<T>(use: (folder: string) => Promise<T>): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), "quorate-count-"));
  return await use(folder).finally(() => rmSync(folder, { recursive: true, force: true }));
}

/** Each process finds its command as `node` on its PATH, so that the launcher of `kv-server` adds its usual options. */
async function runLoad(
  { folder, server, ring, times }: { folder: string; server: URL } & Pick<LoadOptions, "ring" | "times">,
  commandAt: (place: number) => readonly string[],
): Promise<Figures> {
  const [clientHome, ...homes] = PLACES.map((name, place) => {
    const home = join(folder, `bin-${name}`);
    const command = commandAt(place).map((word) => `'${word}'`);
    mkdirSync(home);
    writeFileSync(
      join(home, "node"),
      `#!/bin/sh\n${AVOID_FULL_COLLECTIONS}\ncd '${home}' && exec ${command.join(" ")} "$@"\n`,
      { mode: 0o755 },
    );
    return home;
  });
  await writeLocalCluster(folder, { clients: "listed" });
  const program = fileURLToPath(await bundled(new URL("load.ts", import.meta.url)));
  const cluster = new LocalCluster(folder);
  const replicas = homes.map((home, id) =>
    cluster.launch(id, {
      program: fileURLToPath(server),
      env: { PATH: `${home}${delimiter}${process.env.PATH}`, QUORATE_WORKERS: "0" },
    }),
  );
  const sdk = new URL("../client/index.js", server).href;
  const pids = { leader: cluster.server(0).pid, follower: cluster.server(1).pid };
  const options: LoadOptions = { sdk, cluster: cluster.clusterPath, ring, times, pids };
  const load = new Program(join(clientHome as string, "node"), [program, JSON.stringify(options)]);
  try {
    // A replica never prints such a line, but its exit would stop the ring.
    const lines = [load, ...replicas].map((one) => one.line((line) => line.startsWith("{"), RUN_MS_MAX));
    return JSON.parse(await Promise.race(lines)) as Figures;
  } finally {
    await Promise.all([load.kill("SIGKILL"), cluster.killAll()]);
  }
}
