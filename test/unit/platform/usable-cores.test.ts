import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { expect, test } from "vitest";
import { usableCores } from "../../../platform/usable-cores.ts";
import { folderPerTest } from "../cli/streams.ts";

const folder = folderPerTest();
const V1 = "5:cpuset:/\n4:cpu,cpuacct:/docker/1\n0::/\n";
const quota = (group: string, quotaUs: number): Record<string, string> => ({
  [`${group}/cpu.cfs_quota_us`]: `${quotaUs}\n`,
  [`${group}/cpu.cfs_period_us`]: "100000\n",
});

test.each<[string, number, string | null, Record<string, string>]>([
  ["no cgroups", 16, null, {}],
  ["cgroup v2 without a limit", 16, "0::/\n", { "cpu.max": "max 100000\n" }],
  ["a cgroup v2 limit", 2, "0::/\n", { "cpu.max": "100000 50000\n" }],
  ["a limit of 3.5 cores", 3, "0::/a\n", { "a/cpu.max": "350000 100000\n" }],
  ["a limit of half a core", 1, "0::/\n", { "cpu.max": "50000 100000\n" }],
  ["a limit above the machine's cores", 16, "0::/\n", { "cpu.max": "6400000 100000\n" }],
  [
    "a lower limit on a parent",
    2,
    "0::/a/b:c\n",
    { "a/cpu.max": "200000 100000\n", "a/b:c/cpu.max": "800000 100000\n" },
  ],
  ["a limit on another group", 16, "0::/a\n", { "b/cpu.max": "100000 100000\n" }],
  ["an unreadable limit", 16, "0::/\n", { "cpu.max": "100000\n" }],
  ["cgroup v1 without a limit", 16, V1, quota("cpu,cpuacct/docker/1", -1)],
  ["a cgroup v1 limit", 3, V1, quota("cpu,cpuacct/docker/1", 300_000)],
  ["a cgroup v1 limit in a container that sees its own group as the root", 2, V1, quota("cpu", 200_000)],
])("with %s, a process on 16 cores can use %i", (_, cores, groups, limits) => {
  const files = Object.entries(limits).map(([name, text]) => [`sys/fs/cgroup/${name}`, text] as const);
  for (const [name, text] of groups === null ? files : [...files, ["proc/self/cgroup", groups] as const]) {
    mkdirSync(dirname(folder.in(name)), { recursive: true });
    writeFileSync(folder.in(name), text);
  }
  expect(usableCores(16, folder.path)).toBe(cores);
});
