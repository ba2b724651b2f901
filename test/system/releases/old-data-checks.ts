/** Data that released versions stored opens intact with the current programs (docs/internals/formats.md). */

import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { RELEASE, RELEASES } from "../../support/released-cache.ts";
import type { Release } from "../../support/released-package.ts";
import { dumpedKeys, linesOf, salvaged } from "../../support/salvage.ts";
import { setDateOfPrograms } from "../../support/shifted-clock.ts";
import { kv, type Ran } from "../../unit/cli/streams.ts";
import { stampsOptionOf } from "./old-data.ts";

/** Soon after the stored clusters stopped, and a week before their pending proposal expires. */
const SOON_AFTER_THE_STOP: Partial<Record<Release, string>> = {
  [RELEASE.v0_2_0]: "2026-12-27T15:00:00Z",
  [RELEASE.v0_3_0]: "2026-12-29T15:00:00Z",
  [RELEASE.v0_4_0]: "2026-12-30T20:00:00Z",
  [RELEASE.v0_5_0]: "2026-12-31T21:00:00Z",
  [RELEASE.v0_6_0]: "2027-01-01T22:00:00Z",
  [RELEASE.v0_7_0]: "2027-01-02T14:00:00Z",
  [RELEASE.v0_8_0]: "2027-01-04T02:00:00Z",
  [RELEASE.v0_8_0_level11]: "2027-01-05T10:00:00Z",
  [RELEASE.v0_9_0]: "2027-01-09T03:00:00Z",
};

/** True for the samples since 0.2.0, which several parties founded. */
const hasPendingProposal = (cluster: TestCluster): boolean => existsSync(join(cluster.directory, "pending.json"));

/** Runs in this process, unless it needs the shifted clock. */
async function command(cluster: TestCluster, words: readonly string[]): Promise<Ran> {
  const args = ["--timeout", "60s", ...words];
  if (!hasPendingProposal(cluster)) return kv(["--cluster", cluster.clusterPath, ...args]);
  const { code, stdout, stderr } = await cluster.kv(args);
  return { code: code ?? -1, out: stdout, err: stderr };
}

async function printed(cluster: TestCluster, ...args: string[]): Promise<string> {
  const { code, out, err } = await command(cluster, [...args, "-o", "json", "--utf8"]);
  expect(code, err).toBe(0);
  return out;
}

const keyOf = (cluster: TestCluster, party: number): string => join(cluster.home(party), "admin.key");

/** One party signs the exported file, and the others approve what the replicas have stored. */
async function finishPendingProposal(cluster: TestCluster): Promise<void> {
  const file = join(cluster.directory, "pending.json");
  const { id } = JSON.parse(readFileSync(file, "utf8")) as { id: string };
  const shown = async (): Promise<unknown> => JSON.parse(await printed(cluster, "proposal", "show", id));
  expect(await shown()).toMatchObject({ state: "pending", approvals: [{ name: "p0" }] });
  if (cluster.file.mode === "bft")
    await printed(cluster, "proposal", "approve", id, "--yes", "--admin-key", keyOf(cluster, 2));
  await printed(cluster, "sign", file, "--yes", "--admin-key", keyOf(cluster, 1));
  await printed(cluster, "proposal", "import", file);
  expect(await shown()).toMatchObject({ state: "done" });
}

/** The archive continues across the upgrade, and confirms the receipt. */
async function checkProofs(cluster: TestCluster): Promise<void> {
  const [receipt, archive] = [join(cluster.directory, "user-7.receipt"), join(cluster.directory, "archive")];
  expect(JSON.parse(await printed(cluster, "verify", receipt))).toMatchObject({
    valid: true,
    files: [{ entries: [{ key: "user/7", value: "name 357 é" }] }],
  });
  await printed(cluster, "audit", "follow", archive, "--once");
  await printed(cluster, "audit", "check", archive, receipt);
  expect(await printed(cluster, "audit", "log", archive, "--key", "alice/today")).toContain("p0/alice");
}

/** Salvage recovers all data. */
async function checkSalvage(cluster: TestCluster): Promise<void> {
  const file = (name: string): string => join(cluster.directory, name);
  const named = ["--cluster", file("cluster.json")];
  const current = await kv(["snapshot", "verify", file("backup.qsnap"), ...named, "--current"]);
  expect(current).toMatchObject({ code: 0, err: "" });

  await salvaged(file("replica-2/node.yaml"), file("unproven.qsnap"));
  const entries = linesOf(readFileSync(file("entries.jsonl"), "utf8")).map(
    ({ writerName: _, lease: __, ...entry }) => entry,
  );
  expect(await dumpedKeys(file("unproven.qsnap"))).toEqual(entries);

  if (cluster.file.mode === "cft") return;
  const proven = await salvaged(file("replica-2/node.yaml"), file("proven.qsnap"), "--base", file("backup.qsnap"));
  expect(proven).toMatchObject({ standing: "current" });
  expect(await kv(["snapshot", "verify", file("proven.qsnap"), ...named])).toMatchObject({ code: 0 });
}

export async function checkOldData(cluster: TestCluster, release: Release): Promise<void> {
  await checkSalvage(cluster);
  const file = (name: string): string => join(cluster.directory, name);
  const hasParties = hasPendingProposal(cluster);
  const date = SOON_AFTER_THE_STOP[release];
  if (hasParties && date) setDateOfPrograms(date);
  const stamps = stampsOptionOf(release);
  // Since 0.4.0, JSON escapes characters outside ASCII unless `--utf8` is given.
  const saved = (name: string): string => readFileSync(file(name), "utf8").replaceAll("\\u00e9", "é");
  const isWhole = async (): Promise<void> => {
    const listed = await printed(cluster, "range", ...stamps);
    // Before 0.9.0, a range had no leases.
    const hasLeases = RELEASES.indexOf(release) >= RELEASES.indexOf(RELEASE.v0_9_0);
    expect(hasLeases ? listed : listed.replaceAll(/,"lease":"\w{16}"/g, "")).toBe(saved("entries.jsonl"));
    if (release === RELEASE.v0_1_0_level0) return;
    expect(await printed(cluster, "history", "user/7", ...stamps)).toBe(saved("history-user-7.jsonl"));
  };
  await cluster.startAll();
  await isWhole();
  expect(await command(cluster, ["snapshot", "verify", file("backup.qsnap")])).toMatchObject({ code: 0 });

  const user = release === RELEASE.v0_1_0_level0 ? "user/0001" : "user/7";
  const alice = (...args: string[]) => command(cluster, [...args, "--identity", file("alice.key")]);
  expect(await alice("get", "alice/a")).toMatchObject({ code: 4 });
  expect(await alice("get", user)).toMatchObject({ code: 0 });
  expect(await alice("put", user, "x")).toMatchObject({ code: 4 });
  expect(await alice("put", "alice/today", "x")).toMatchObject({ code: 0 });
  expect(await command(cluster, ["delete", "alice/today"])).toMatchObject({ code: 0 });

  if (hasParties) {
    const record = JSON.parse(readFileSync(file("record.jsonl"), "utf8")) as object;
    expect(JSON.parse(await printed(cluster, "proposal", "log", "--values"))).toMatchObject(record);
  }
  const signers = hasParties ? ["--admin-key", ...cluster.ids.map((id) => keyOf(cluster, id))] : [];
  expect(await printed(cluster, "view", "upgrade", "--yes", ...signers)).toContain(`"after":{"level":${LEVEL_NEWEST}}`);
  if (hasParties) await finishPendingProposal(cluster);
  if (hasParties && cluster.file.mode === "bft") await checkProofs(cluster);
  await isWhole();

  for (const { code } of await cluster.killAll("SIGTERM")) expect(code).toBe(0);
  rmSync(join(cluster.home(1), "data"), { recursive: true });
  await cluster.startAll();
  await cluster.isBack(1);
  await cluster.agreement();
  await isWhole();
  for (const id of cluster.ids) expect(await cluster.metric(id, "quorate_root_mismatches_total")).toBe(0);
}
