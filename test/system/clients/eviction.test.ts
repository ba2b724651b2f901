// Tier: system
/** More clients than a cluster remembers, on real processes (protocol section 3, "Client eviction"). */

import { expect, test } from "vitest";
import { newIdentity } from "../../../client/index.ts";
import { ANY_SIZE, FAILOVER, TestCluster } from "../../support/cluster.ts";

const CLIENTS = 6;

test("a cluster that admits any client serves more clients than its table of client sessions holds, also after a restart", async () => {
  const cluster = await TestCluster.start({ ...FAILOVER, ...ANY_SIZE });
  // A new cluster is at the newest level already; then this changes nothing.
  const upgrade = await cluster.kv(["view", "upgrade", "--yes"]);
  expect(upgrade.code, upgrade.stderr).toBe(0);
  expect(await cluster.kv(["client", "limit", "3"])).toMatchObject({ code: 0, stdout: "at most 3 clients\n" });
  const clients = await Promise.all(
    Array.from({ length: CLIENTS }, () => cluster.connect({ identity: newIdentity() })),
  );
  const everybodyWrites = async (text: string): Promise<void> => {
    for (const [index, kv] of clients.entries()) await kv.put(`key/${index}`, text);
  };
  await everybodyWrites("once");
  await everybodyWrites("again");
  await cluster.killAll("SIGKILL");
  await cluster.startAll();
  await everybodyWrites("after a restart");
  for (const [index, kv] of clients.entries()) expect((await kv.get(`key/${index}`))?.value).toBe("after a restart");
  await cluster.agreement();
  expect(await cluster.status(0)).toMatchObject({ clients: { known: 3, most: 3 } });
});
