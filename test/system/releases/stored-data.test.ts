/** Data that released versions stored opens whole with today's programs (docs/internals/formats.md). */

import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { isBack } from "../../support/leadership.ts";
import { storedCluster } from "../../support/released.ts";
import { MISSING, RELEASES, SKIPPED } from "../../support/released-package.ts";
import { setDateOfPrograms } from "../../support/shifted-clock.ts";

const TIMEOUT_MS = 240_000;
/** An hour after the clusters of b39d6f0e stopped, and a week before their pending proposal expires. */
const SOON_AFTER_THE_STOP = "2026-12-27T15:00:00Z";

async function printed(cluster: TestCluster, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.kv([...args, "-o", "json", "--timeout", "60s"]);
  expect(code, stderr).toBe(0);
  return stdout;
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

const STORED = RELEASES.flatMap((release) => (["bft", "cft"] as const).map((mode) => ({ release, mode })));

test.skipIf(MISSING !== null).each(STORED)(
  `a $mode cluster of $release: entries, history, snapshot, rights, a higher level, restart, state transfer${SKIPPED}`,
  async ({ release, mode }) => {
    const cluster = await storedCluster(release, mode);
    const file = (name: string): string => join(cluster.directory, name);
    const hasParties = release === "b39d6f0e";
    if (hasParties) setDateOfPrograms(SOON_AFTER_THE_STOP);
    const stamps = hasParties ? ["--stamps"] : [];
    const isWhole = async (): Promise<void> => {
      expect(await printed(cluster, "range", ...stamps)).toBe(readFileSync(file("entries.jsonl"), "utf8"));
      if (release === "3b6550c") return;
      expect(await printed(cluster, "history", "user/7", ...stamps)).toBe(
        readFileSync(file("history-user-7.jsonl"), "utf8"),
      );
    };
    await cluster.startAll();
    await isWhole();
    expect(await cluster.kv(["snapshot", "verify", file("backup.qsnap")])).toMatchObject({ code: 0 });

    const user = release === "3b6550c" ? "user/0001" : "user/7";
    const alice = (...args: string[]) => cluster.kv([...args, "--identity", file("alice.key")]);
    expect(await alice("get", "alice/a")).toMatchObject({ code: 4 });
    expect(await alice("get", user)).toMatchObject({ code: 0 });
    expect(await alice("put", user, "x")).toMatchObject({ code: 4 });
    expect(await alice("put", "alice/today", "x")).toMatchObject({ code: 0 });
    expect(await cluster.kv(["delete", "alice/today"])).toMatchObject({ code: 0 });

    if (hasParties) {
      const record = JSON.parse(readFileSync(file("record.jsonl"), "utf8")) as object;
      expect(JSON.parse(await printed(cluster, "proposal", "log"))).toMatchObject(record);
    }
    const signers = hasParties ? ["--admin-key", ...cluster.ids.map((id) => keyOf(cluster, id))] : [];
    expect(await printed(cluster, "view", "upgrade", "--yes", ...signers)).toContain(
      `"after":{"level":${LEVEL_NEWEST}}`,
    );
    if (hasParties) await finishPendingProposal(cluster);
    if (hasParties && mode === "bft") await checkProofs(cluster);
    await isWhole();

    for (const id of cluster.ids) expect(await cluster.kill(id, "SIGTERM")).toMatchObject({ code: 0 });
    rmSync(join(cluster.home(1), "data"), { recursive: true });
    await cluster.startAll();
    await isBack(cluster, 1);
    await cluster.agreement();
    await isWhole();
    for (const id of cluster.ids) expect(await cluster.metric(id, "quorate_root_mismatches_total")).toBe(0);
  },
  TIMEOUT_MS,
);
