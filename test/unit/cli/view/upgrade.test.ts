/** `kv view upgrade`, and the level check of `kv view add`, on fake replicas and fake admin ports. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import type { Network } from "../../../../admin/members/network.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import { crypto, FakeCluster } from "../../client/fake-replicas.ts";
import { folderPerTest, kv as run } from "../streams.ts";

const folder = folderPerTest();
let cluster: FakeCluster;
/** The newest supported level by admin port. Missing: the port does not respond. */
let newest: Map<number, number>;
let path: string;

beforeEach(() => {
  cluster = new FakeCluster({ clock: systemClock(), n: 4 });
  newest = new Map([7002, 7012, 7022, 7032].map((port) => [port, LEVEL_NEWEST]));
  cluster.statusOf = ({ member }) => {
    const levelNewest = newest.get(member.adminPort);
    return levelNewest === undefined ? null : { level: cluster.level, levelNewest };
  };
  path = folder.in("cluster.json");
  writeFileSync(path, clusterFileText(cluster.file));
  const [administrator] = cluster.world.administrators;
  if (!administrator) throw new Error("no administrator");
  writeFileSync(folder.in("admin.key"), keyFileText("admin", administrator), { mode: 0o600 });
  writeFileSync(folder.in("client.key"), keyFileText("client", newIdentity(crypto)), { mode: 0o600 });
});

const network: Network = {
  transport: { open: (member, events) => cluster.open(member, events) },
  fetch: async (input) => {
    const { port, pathname } = new URL(String(input));
    const levelNewest = newest.get(Number(port));
    if (levelNewest === undefined) throw new TypeError("fetch failed");
    if (pathname !== "/status") return new Response("", { status: 404 });
    const known = { level: cluster.level, levelNewest };
    const at = { view: 0, regency: 0, leader: 0, decided: 0, executed: 0, revision: "0", historyDigest: "" };
    const replica = (Number(port) - 7002) / 10;
    return new Response(JSON.stringify({ replica, cluster: cluster.file.clusterId, ...at, ...known }));
  },
};

const upgrade = (...argv: string[]) =>
  run(["--cluster", path, "--timeout", "5s", "view", "upgrade", ...argv], { network });

test("kv view upgrade raises the protocol level if every member supports it, and a second run does nothing", async () => {
  expect(await upgrade("--dry-run")).toEqual({
    code: 0,
    out: expect.stringMatching(`^level 0 -> ${LEVEL_NEWEST}\n[^]*note: afterwards no replica can go back`),
    err: "",
  });
  expect(cluster.level).toBe(0);
  expect(await upgrade("--yes", "-o", "json")).toMatchObject({
    code: 0,
    out: `{"change":"raise the level","applied":true,"before":{"level":0},"after":{"level":${LEVEL_NEWEST}}}\n`,
  });
  expect(cluster.level).toBe(LEVEL_NEWEST);
  expect((await upgrade("--yes")).out).toBe(`level ${LEVEL_NEWEST} is already active; nothing to do\n`);
});

test("kv view upgrade refuses to raise the protocol level if members run an older release, and names them", async () => {
  newest.set(7012, 11).set(7032, 1);
  const { code, err } = await upgrade("--yes");
  expect({ code, err }).toEqual({
    code: 2,
    err: expect.stringContaining(
      `kv: replicas 1, 3 run a release that does not support level ${LEVEL_NEWEST}; install the new one there first [LEVEL_UNKNOWN]\n`,
    ),
  });
  expect(cluster.level).toBe(0);
});

test("kv view upgrade fails and names a member that does not respond, and --without can skip at most f members", async () => {
  newest.delete(7032);
  expect(await upgrade("--yes")).toMatchObject({
    code: 3,
    err: expect.stringContaining("replica 3 is not responding"),
  });
  expect((await upgrade("--yes", "--without", "2", "--without", "3")).err).toContain("at most 1 may be missing (f)");
  expect((await upgrade("--yes", "--without", "7")).err).toContain("is not a member");
  expect(cluster.level).toBe(0);
  const { code, err } = await upgrade("--yes", "--without", "3");
  expect({ code, level: cluster.level }).toEqual({ code: 0, level: LEVEL_NEWEST });
  expect(err).toContain("note: replica 3 must be restarted with this release\n");
});

test("kv view add refuses a replica whose release does not support the cluster's protocol level", async () => {
  await upgrade("--yes");
  const directory = folder.in("joiner");
  const init = ["init", "--join", "--dir", directory, "--base-port", "7040"];
  expect((await run(["--cluster", path, ...init], { network })).code).toBe(0);
  newest.set(7042, 11);
  const add = ["view", "add", join(directory, "join.json"), "--yes", "--force"];
  const { code, err } = await run(["--cluster", path, "--timeout", "5s", ...add], { network });
  expect(code, err).toBe(2);
  expect(err).toContain(
    `replica 4 runs a release that supports levels up to 11, and this cluster is at level ${LEVEL_NEWEST}`,
  );
});
