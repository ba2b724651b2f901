// Tier: smoke
/** The built programs work together. The system tests have the variations. */
import { expect, test } from "vitest";
import { FAILOVER, TestCluster } from "../support/cluster.ts";

test("a real cluster keeps its data through a leader crash, a restart of all replicas and a lost disk", async () => {
  const cluster = await TestCluster.start(FAILOVER);
  const kv = await cluster.connect({ timeoutMs: 60_000 });
  expect(await cluster.kv(["put", "first", "1", "--timeout", "60s"])).toMatchObject({
    code: 0,
    stdout: "revision 1\n",
  });

  const { leader, regency } = await cluster.leadership();
  await cluster.kill(leader);
  await kv.put("second", "2");
  const others = cluster.ids.filter((id) => id !== leader);
  expect((await cluster.leadership({ from: regency + 1, ids: others })).leader).not.toBe(leader);

  await cluster.killAll();
  await cluster.startAll();
  await kv.put("third", "3");

  const [wiped, stopped] = [3, 2];
  await cluster.wipe(wiped);
  await cluster.startOne(wiped);
  await cluster.isBack(wiped);
  // Every quorum now needs the recovered replica.
  await cluster.kill(stopped);
  expect(await kv.put("fourth", "4")).toMatchObject({ revision: 4n });
  const entries = await Promise.all(["first", "second", "third", "fourth"].map((key) => kv.get(key)));
  expect(entries.map((entry) => entry?.value)).toEqual(["1", "2", "3", "4"]);
});
