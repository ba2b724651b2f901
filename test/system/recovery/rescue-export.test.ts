// Tier: system
/** The export of survivors without a quorum (docs/operating/recovery.md, "Rescue data without a quorum"). */
import { expect, test } from "vitest";
import { TestCluster } from "../../support/cluster.ts";

test("a local export has the writes that only one of two survivors has", async () => {
  const cluster = await TestCluster.start();
  const kv = await cluster.connect();
  await kv.put("early", "1");
  await cluster.agreement();
  await cluster.kill(3, "SIGTERM");
  await kv.put("late", "2");
  await cluster.agreement([0, 1, 2]);
  for (const id of [0, 1, 2]) await cluster.kill(id, "SIGTERM");
  await Promise.all([cluster.startOne(2), cluster.startOne(3)]);
  for (let run = 0; run < 4; run++)
    expect((await cluster.kv(["export", "--consistency", "local"])).stdout).toContain('"late"');
});
