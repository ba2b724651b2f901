// Tier: component
/** The shell preamble of kv-server (server/launch.sh), which sizes node's heap from the available memory. */
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { temporaryFolder } from "../../unit/cli/streams.ts";

const GIB = 1024 ** 3;
const MACHINE = "MemTotal:       16777216 kB\nMemFree:         1024 kB\n";
const NO_LIMIT_V1 = "9223372036854771712";

let folder: ReturnType<typeof temporaryFolder>;
beforeEach(() => {
  folder = temporaryFolder();
});
afterEach(() => folder.remove());

/** Runs the script against fake /proc and cgroup files, with a stub node that prints how it was started. */
function launched(files: Readonly<Record<string, string>>, env: Readonly<Record<string, string>> = {}) {
  for (const [name, text] of Object.entries({ "proc/meminfo": MACHINE, ...files })) {
    mkdirSync(dirname(folder.in(name)), { recursive: true });
    writeFileSync(folder.in(name), text);
  }
  const bin = folder.in("bin");
  mkdirSync(bin);
  writeFileSync(
    join(bin, "node"),
    '#!/bin/sh\necho "$$ $MALLOC_ARENA_MAX $*"\necho "$QUORATE_MEMORY_MIB" >"$0.memory"\nexit 7\n',
    { mode: 0o755 },
  );
  const text = readFileSync("server/launch.sh", "utf8")
    .replaceAll("/proc/", `${folder.in("proc")}/`)
    .replaceAll("/sys/fs/cgroup", folder.in("cgroup"));
  const options = { env: { PATH: `${bin}:${process.env.PATH}`, ...env }, encoding: "utf8" } as const;
  const { pid, status, stdout, stderr } = spawnSync("/bin/sh", ["-c", text, "kv-server", "--config", "a b"], options);
  return { pid, status, stdout, stderr };
}

function heapOf(files: Readonly<Record<string, string>>, env: Readonly<Record<string, string>> = {}): number | null {
  const { stdout } = launched(files, env);
  const heap = /--max-old-space-size=(\d+) /.exec(stdout)?.[1];
  return heap === undefined ? null : Number(heap);
}

const heapFor = (memoryMib: number): number => Math.floor(((memoryMib - 256) * 3) / 4);

test.each<[string, Record<string, string>, number]>([
  ["the machine's memory without cgroups", {}, heapFor(16_384)],
  [
    "the machine's memory under cgroup v2 without a limit",
    { "proc/self/cgroup": "0::/\n", "cgroup/memory.max": "max\n" },
    heapFor(16_384),
  ],
  ["a cgroup v2 limit", { "proc/self/cgroup": "0::/a/b\n", "cgroup/a/b/memory.max": `${2 * GIB}\n` }, heapFor(2_048)],
  [
    "the limit of a parent cgroup v2",
    { "proc/self/cgroup": "0::/a/b\n", "cgroup/a/memory.max": `${GIB}\n`, "cgroup/a/b/memory.max": "max\n" },
    heapFor(1_024),
  ],
  [
    "a cgroup v2 memory.high below memory.max",
    {
      "proc/self/cgroup": "0::/a\n",
      "cgroup/a/memory.max": `${4 * GIB}\n`,
      "cgroup/a/memory.high": `${3 * GIB}\n`,
    },
    heapFor(3_072),
  ],
  [
    "a cgroup v1 limit in a container that sees its own group as the root",
    {
      "proc/self/cgroup": "5:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n0::/\n",
      "cgroup/memory/memory.limit_in_bytes": `${GIB}\n`,
    },
    heapFor(1_024),
  ],
  [
    "the machine's memory under cgroup v1 without a limit",
    { "proc/self/cgroup": "4:memory:/\n", "cgroup/memory/memory.limit_in_bytes": `${NO_LIMIT_V1}\n` },
    heapFor(16_384),
  ],
  [
    "the machine's memory if the cgroup limit is higher",
    { "proc/self/cgroup": "0::/\n", "cgroup/memory.max": `${64 * GIB}\n` },
    heapFor(16_384),
  ],
  ["a fixed minimum on a machine with very little memory", { "proc/meminfo": "MemTotal: 262144 kB\n" }, 128],
])("the kv-server launcher derives the heap size from %s", (_, files, expected) => {
  expect(heapOf(files)).toBe(expected);
});

test("the kv-server launcher divides memory among replicas on one machine, and respects an explicit heap size", () => {
  expect(heapOf({}, { QUORATE_REPLICAS_HERE: "4" })).toBe(heapFor(4_096));
  folder.remove();
  folder = temporaryFolder();
  expect(heapOf({}, { QUORATE_HEAP_MIB: "700", NODE_OPTIONS: "--max-old-space-size=900" })).toBe(700);
  folder.remove();
  folder = temporaryFolder();
  expect(heapOf({}, { NODE_OPTIONS: "--max-old-space-size=900" })).toBe(null);
});

test.each([
  [
    "a quarter of the machine's memory with QUORATE_REPLICAS_HERE=4",
    { QUORATE_REPLICAS_HERE: "4" },
    4_096,
    heapFor(4_096),
  ],
  ["1024 MiB with QUORATE_MEMORY_MIB=1024", { QUORATE_MEMORY_MIB: "1024" }, 1_024, heapFor(1_024)],
  [
    "1024 MiB if the variables come from a .env file with CRLF",
    { QUORATE_MEMORY_MIB: "1024 \r", QUORATE_HEAP_MIB: "300\r", QUORATE_REPLICAS_HERE: "\r" },
    1_024,
    300,
  ],
  ["the machine's memory if QUORATE_MEMORY_MIB exceeds it", { QUORATE_MEMORY_MIB: "99999" }, 16_384, heapFor(16_384)],
  [
    "the machine's whole memory if QUORATE_HEAP_MIB is set, despite QUORATE_REPLICAS_HERE",
    { QUORATE_REPLICAS_HERE: "4", QUORATE_HEAP_MIB: "8000" },
    16_384,
    8_000,
  ],
])("the kv-server launcher sets a replica's memory budget to %s", (_, env, memory, heap) => {
  expect(heapOf({}, env)).toBe(heap);
  expect(readFileSync(folder.in("bin/node.memory"), "utf8")).toBe(`${memory}\n`);
});

test("the kv-server launcher leaves the young generation to NODE_OPTIONS if they set its size", () => {
  const { stdout } = launched({}, { NODE_OPTIONS: "--max-semi-space-size=32" });
  expect(stdout).toContain(`=${heapFor(16_384)} --initial-old-space-size`);
});

test.each<[Record<string, string>, string]>([
  [{ NODE_OPTIONS: "--max-heap-size=1024" }, ""],
  [{ NODE_OPTIONS: "--max_heap_size=1024 --max-semi-space-size=8" }, ""],
  [{ NODE_OPTIONS: "--max-heap-size=1024 --max-old-space-size=900" }, ""],
  [{ NODE_OPTIONS: "--max-heap-size=1024 --max-old-space-size-percentage=10" }, ""],
  [{ NODE_OPTIONS: "--max-old-space-size-percentage=10" }, "--max-semi-space-size=16 "],
  [
    { NODE_OPTIONS: "--max-heap-size=1024", QUORATE_HEAP_MIB: "512" },
    "--max-heap-size=0 --max-old-space-size=512 --max-semi-space-size=16 ",
  ],
  [
    { NODE_OPTIONS: "--max-heap-size=1024 --max-old-space-size=900 --max-semi-space-size=8", QUORATE_HEAP_MIB: "512" },
    "--max-heap-size=0 --max-old-space-size=512 ",
  ],
])("the kv-server launcher adds to %j only sizes with which node starts", (env, sizes) => {
  const { pid, stdout } = launched({}, env);
  expect(stdout).toBe(`${pid} 2 ${sizes}--initial-old-space-size=48 kv-server --config a b\n`);
  expect(spawnSync(process.execPath, [...stdout.split(" ").slice(2, -4), "-e", "0"], { env }).status).toBe(0);
});

test.each(["--max-old-space-size=900", "--max-old-space-size-percentage=10"])(
  "the kv-server launcher refuses --max-heap-size with the size of the young generation and %s",
  (old) => {
    const { status, stderr } = launched({}, { NODE_OPTIONS: `--max-semi-space-size=8 ${old} --max-heap-size=1024` });
    expect(status).toBe(2);
    expect(stderr).toMatch(/^kv-server: NODE_OPTIONS: --max-heap-size cannot .* \[CONFIG_INVALID\]\n$/);
  },
);

test("the kv-server launcher execs node, preserving the process id, arguments and exit code", () => {
  const { pid, status, stdout, stderr } = launched({});
  expect(stdout).toBe(
    `${pid} 2 --max-old-space-size=${heapFor(16_384)} --max-semi-space-size=16 --initial-old-space-size=48 kv-server --config a b\n`,
  );
  expect({ status, stderr }).toEqual({ status: 7, stderr: "" });
});

test.each([
  { QUORATE_HEAP_MIB: "4G" },
  { QUORATE_HEAP_MIB: "0" },
  { QUORATE_REPLICAS_HERE: "four" },
  { QUORATE_REPLICAS_HERE: "0" },
])("the kv-server launcher rejects the environment %j, whose value is not a positive number", (env) => {
  const { status, stderr } = launched({}, env);
  expect(status).toBe(2);
  expect(stderr).toMatch(/^kv-server: QUORATE_\w+: .* \[CONFIG_INVALID\]\n$/);
});
