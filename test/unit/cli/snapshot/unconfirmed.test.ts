// Tier: slow-unit
/** `kv snapshot save` replaces a backup only with a snapshot that a quorum has confirmed. */
import { readdirSync, readFileSync } from "node:fs";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { Doubt } from "../../../../apps/backup/index.ts";
import { SnapshotCluster } from "../../../../cli/snapshot/cluster.ts";
import { withVerified } from "../../../../cli/snapshot/verified.ts";
import { folderPerTest, kv, testIo } from "../streams.ts";
import { History, Keys } from "./histories.ts";

const folder = folderPerTest();
let keys: Keys;
let path: string;
let good: string;

beforeEach(async () => {
  path = folder.in("backup.qsnap");
  keys = await Keys.create(folder.in("c"));
  await History.of(keys)
    .put("a", "good")
    .writeSnapshot(path, { roots: { 0: 1, 1: 1 } });
  good = readFileSync(path, "hex");
});
afterEach(() => vi.restoreAllMocks());

function save(doubt: Doubt | null, words: readonly string[], value = "1") {
  vi.spyOn(SnapshotCluster.prototype, "follow").mockResolvedValue(History.of(keys).chain);
  vi.spyOn(SnapshotCluster.prototype, "save").mockImplementation(async ({ path: file }) => {
    await History.of(keys)
      .put("a", value)
      .writeSnapshot(file, { roots: { 0: 1, 1: 1 } });
    const { summary } = await withVerified(testIo(), { file, known: null }, (snapshot) => snapshot);
    return { summary: { ...summary, standing: doubt === null ? "current" : "unconfirmed" }, doubt };
  });
  return kv(["snapshot", "save", ...words, "--cluster", keys.clusterPath, "-o", "json"]);
}

const kept = (): string[] => readdirSync(folder.path).filter((name) => name.endsWith(".unconfirmed"));

test.each<[Doubt, string[]]>([
  ["unconfirmed", []],
  ["disputed", ["--stale"]],
  ["split", ["--stale"]],
])(
  "a snapshot with the doubt %s and the options %j is kept next to the backup, and exits with 3",
  async (doubt, flags) => {
    const { code, out, err } = await save(doubt, [path, ...flags]);
    const file = folder.in(kept()[0] ?? "");
    expect([code, readFileSync(path, "hex")]).toEqual([3, good]);
    expect(JSON.parse(out)).toMatchObject({ file, standing: "unconfirmed" });
    expect(err).toContain(file);
    expect((await kv(["snapshot", "verify", file, "--cluster", keys.clusterPath])).code).toBe(0);
  },
);

test("each unconfirmed state is kept once", async () => {
  for (const value of ["1", "2", "1"]) await save("unconfirmed", [path], value);
  expect(kept()).toHaveLength(2);
});

test("a pipe gets nothing of an unconfirmed snapshot", async () => {
  expect(await save("unconfirmed", ["-"])).toMatchObject({ code: 3, out: "" });
});

test.each<[Doubt | null, string[], string]>([
  [null, [], "current"],
  ["unconfirmed", ["--stale"], "unconfirmed"],
])("a snapshot with the doubt %s and the options %j replaces the backup as %s", async (doubt, flags, standing) => {
  const { code, out } = await save(doubt, [path, ...flags]);
  expect([code, JSON.parse(out).standing, kept()]).toEqual([0, standing, []]);
  expect(readFileSync(path, "hex")).not.toBe(good);
});

test.each<[Doubt | null, string[]]>([
  [null, []],
  ["unconfirmed", ["--stale"]],
])("a snapshot with the doubt %s and the options %j does not replace a newer one", async (doubt, flags) => {
  const newer = folder.in("newer.qsnap");
  await History.of(keys)
    .put("a", "1")
    .put("b", "2")
    .writeSnapshot(newer, { roots: { 0: 2, 1: 2 } });
  const before = readFileSync(newer, "hex");
  expect([(await save(doubt, [newer, ...flags])).code, readFileSync(newer, "hex")]).toEqual([4, before]);
});

test.for([
  [1, 0],
  [2, 4],
] as const)("a save of instance 1 over a backup whose log ends at %i exits with %i", async ([end, code]) => {
  const history = History.of(keys).put("a", "1").put("b", "2").put("c", "3");
  await history.writeSnapshot(path, { checkpoint: 0, end, roots: { 0: end, 1: end } });
  const before = readFileSync(path, "hex");
  const saved = await save("unconfirmed", [path, "--stale"]);
  expect([saved.code, readFileSync(path, "hex") === before]).toEqual([code, code !== 0]);
});

test("an unconfirmed snapshot founds a cluster only with --stale", async () => {
  await save("unconfirmed", [path]);
  const init = [
    "init",
    "--dir",
    folder.in("new"),
    "--cluster",
    keys.clusterPath,
    "--from-snapshot",
    folder.in(kept()[0] ?? ""),
  ];
  expect([(await kv(init)).code, (await kv([...init, "--stale"])).code]).toEqual([4, 0]);
});
