/** Data that released versions stored opens whole with today's programs (docs/internals/formats.md). */

import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import type { TestCluster } from "./cluster.ts";
import { isBack } from "./leadership.ts";
import { storedCluster } from "./released.ts";
import { MISSING, RELEASES, SKIPPED } from "./released-package.ts";

const TIMEOUT_MS = 240_000;

async function printed(cluster: TestCluster, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.kv([...args, "-o", "json", "--timeout", "60s"]);
  expect(code, stderr).toBe(0);
  return stdout;
}

const STORED = RELEASES.flatMap((release) => (["bft", "cft"] as const).map((mode) => ({ release, mode })));

test.skipIf(MISSING !== null).each(STORED)(
  `a $mode cluster of $release: entries, history, snapshot, rights, a higher level, restart, state transfer${SKIPPED}`,
  async ({ release, mode }) => {
    const cluster = await storedCluster(release, mode);
    const file = (name: string): string => join(cluster.directory, name);
    const isWhole = async (): Promise<void> => {
      expect(await printed(cluster, "range")).toBe(readFileSync(file("entries.jsonl"), "utf8"));
      if (release === "3b6550c") return;
      expect(await printed(cluster, "history", "user/7")).toBe(readFileSync(file("history-user-7.jsonl"), "utf8"));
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

    expect(await printed(cluster, "view", "upgrade", "--yes")).toContain(`"after":{"level":${LEVEL_NEWEST}}`);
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
