// Tier: external
/** Programs with the SDK of the last release and with this one share their locks during a rolling upgrade. */
import { expect, onTestFinished, test } from "vitest";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { LAST_RELEASE, MISSING, releasedSdk, SKIPPED } from "../../support/released-package.ts";

test.skipIf(MISSING)(`the locks of the last release's SDK and of this one exclude each other${SKIPPED}`, async () => {
  const cluster = await TestCluster.start(ANY_SIZE);
  const old = await releasedSdk(LAST_RELEASE).connect({ cluster: cluster.clusterPath });
  onTestFinished(() => old.close());
  const kv = await cluster.connect();
  for (const [first, second] of [
    [old, kv],
    [kv, old],
  ] as const) {
    const held = await first.lock("report");
    expect(await second.tryLock("report")).toBeNull();
    const waiting = second.lock("report");
    await eventually(async () => expect(await kv.count({ prefix: "report/" })).toBe(2));
    expect((await second.leader("report"))?.createRevision).toBe(held.fencingNumber);
    await held.release();
    await (await waiting).release();
  }
});
