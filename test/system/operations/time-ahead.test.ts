// Tier: system
/** A cluster whose clocks were a year ahead and are right again (protocol section 4, "A lead"). */

import { join } from "node:path";
import { expect, test } from "vitest";
import { hex } from "../../../protocol/base/bytes.ts";
import { newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { ANY_SIZE, TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { change, prepared } from "../../support/joining.ts";
import { freeBasePort } from "../../support/ports.ts";
import { shiftableClock } from "../../support/shifted-clock.ts";

const YEAR_S = 365 * 86_400;
const LASTING = /365 days ahead of the clocks, so .* are refused for 365 days, or up to 730 days under steady writes/;

const attempt = (cluster: TestCluster, ...args: string[]) => cluster.kv([...args, "--timeout", "60s"]);

async function printed(cluster: TestCluster, ...args: string[]): Promise<string> {
  const ended = await attempt(cluster, ...args);
  expect(ended, `kv ${args.join(" ")}: ${ended.stdout}${ended.stderr}`).toMatchObject({ code: 0 });
  return ended.stdout;
}

async function clusterAfterJump(): Promise<TestCluster> {
  const shift = shiftableClock();
  shift(YEAR_S);
  const cluster = await TestCluster.start({ ...ANY_SIZE, clients: "listed" });
  await printed(cluster, "put", "deed", "alice");
  shift(0);
  for (const id of cluster.ids)
    await cluster.reports(id, ({ alarms }) => alarms.some(({ code }) => code === "TIME_AHEAD"));
  return cluster;
}

test("after a jump by a year, leases expire, and rights can be granted and revoked, also by a proposal or a file", async () => {
  const cluster = await clusterAfterJump();
  await printed(cluster, "put", "brief", "1", "--ttl", "5");
  const [first, second] = [0, 1].map(() => hex(publicKeysBytes(newIdentity(nodeCrypto)))) as [string, string];
  const grant = async (keys: string, ...more: string[]) =>
    JSON.parse(await printed(cluster, "client", "grant", keys, "--read", "a/", "--yes", "-o", "json", ...more));
  const { id } = (await grant(first, "--expires", "1h")) as { id: string };
  expect(await cluster.status(0)).toMatchObject({ expiring: { count: 1 } });
  await printed(cluster, "client", "revoke", id, "--propose", "--yes", "--force");
  expect(await cluster.status(0)).toMatchObject({ expiring: { count: 0 } });

  const file = join(cluster.folder, "grant.json");
  await grant(second, "--expires", "1h", "--sign-only", file);
  await printed(cluster, "sign", file, "--yes");
  expect(await cluster.status(0)).toMatchObject({ expiring: { count: 1 } });
  await eventually(async () => (await attempt(cluster, "get", "brief")).code === 1);
}, 300_000);

test("after a jump by a year, receipts and joins are refused with the duration, and a restore ends that", async () => {
  const cluster = await clusterAfterJump();
  const at = (name: string): string => join(cluster.folder, name);
  const refused = { code: 4, stderr: expect.stringMatching(LASTING) };
  expect(await attempt(cluster, "status")).toMatchObject({ ...refused, code: 5 });
  expect(await attempt(cluster, "receipt", "deed", "--file", at("deed.receipt"))).toMatchObject(refused);
  const joining = ["--dir", at("joining"), "--base-port", `${await freeBasePort(1)}`];
  await printed(cluster, "init", "--join", ...joining);
  expect(await attempt(cluster, "view", "add", at("joining/join.json"), "--yes", "--force")).toMatchObject(refused);

  await printed(cluster, "put", "later", "bob");
  await printed(cluster, "snapshot", "save", at("backup.qsnap"));
  await cluster.killAll("SIGTERM");
  const folder = temporaryFolder();
  const place = ["--dir", join(folder, "cluster"), "--replicas", "1", "--base-port", `${await freeBasePort(1)}`];
  await printed(cluster, "init", ...place, "--from-snapshot", at("backup.qsnap"));
  const restored = TestCluster.over(folder);
  await restored.startAll();

  expect(await printed(restored, "get", "later")).toContain("bob");
  await printed(restored, "audit", "follow", at("archive"), "--once");
  await printed(restored, "receipt", "deed", "--file", at("deed.receipt"));
  await printed(restored, "verify", at("deed.receipt"));
  await printed(restored, "put", "deed", "carol", "--receipt", at("sale.receipt"));
  await printed(restored, "audit", "follow", at("archive"), "--once");
  await printed(restored, "audit", "check", at("archive"), at("deed.receipt"), at("sale.receipt"));
  await printed(restored, "status", "--check");
  const joiner = await prepared(restored, 1);
  await change(restored, ["add", join(joiner.folder, "join.json"), "--force"]);
}, 300_000);
