// Tier: system
/** Below the disk reserve, writes get STORAGE_FULL while deletes and reads go on (protocol section 8). */

import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { RequestId } from "../../../client/base/errors.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { encodeStoreCommand } from "../../../protocol/store/store-commands.ts";
import { FAILOVER, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { randomBytes } from "../../support/random.ts";
import { SOAK } from "../../support/soak.ts";

function fillDisk(cluster: TestCluster, replica: number): void {
  appendFileSync(join(cluster.home(replica), "node.yaml"), `diskReserveBytes: ${Number.MAX_SAFE_INTEGER}\n`);
}

test("with free disk space below the reserve, the cluster rejects puts but serves deletes and reads", async () => {
  const cluster = await TestCluster.start(FAILOVER);
  const before = await cluster.connect();
  await before.put("a", "1");
  for (const replica of cluster.ids) {
    expect(await cluster.kill(replica, "SIGTERM")).toMatchObject({ code: 0 });
    fillDisk(cluster, replica);
  }
  await cluster.startAll();
  for (const replica of cluster.ids) {
    await eventually(async () => expect((await cluster.status(replica)).alarms).toMatchObject([{ code: "DISK_LOW" }]));
  }
  const kv = await cluster.connect();
  await expect(kv.put("b", "2")).rejects.toMatchObject({ code: "REFUSED", detail: { reason: "STORAGE_FULL" } });
  expect((await kv.get("a"))?.value).toBe("1");
  expect(await kv.delete("a")).toMatchObject({ deleted: true });
  expect(await kv.get("b")).toBeNull();
  await Promise.all([2, 3].map((replica) => cluster.kill(replica, "SIGKILL")));
  const { code, stderr } = await cluster.kv(["--timeout", "3s", "get", "b"]);
  expect(code).toBe(3);
  expect(stderr).toMatch(
    /^kv: [^\n]*\[QUORUM_UNAVAILABLE\]\nkv: replica 0: ALARM DISK_LOW: .*\nkv: replica 1: ALARM DISK_LOW: .*\n$/,
  );
});

if (SOAK)
  test("at level 6, a put that followers reject for low disk space is still executed, and kv.outcome reports that", async () => {
    // Replica 0, the only one with free space, stays the leader even on a busy machine.
    const cluster = await TestCluster.create({ level: 6 });
    for (const replica of [1, 2, 3]) fillDisk(cluster, replica);
    await cluster.startAll();
    const kv = await cluster.connect();
    // A replica that gets the put from the leader before it gets it from the client replies with the result, so retry.
    const { key, error } = await eventually(async () => {
      const key = randomBytes(16).toString("hex");
      // `kv.put` would ask for the outcome itself.
      const put = encodeStoreCommand({ type: "put", key: utf8(key), value: utf8("1"), ifRevision: null });
      const error = await kv.service.invokeOrdered(put).then(
        () => null,
        (refused) => refused,
      );
      return error && { key, error };
    });
    expect(error).toMatchObject({ code: "REFUSED", detail: { reason: "STORAGE_FULL", outcome: "unknown" } });
    const { requestId } = error.detail as { requestId: RequestId };
    await eventually(() => kv.get(key));
    // Meanwhile the client loses its connections to three replicas, and reconnects.
    for (const replica of [1, 2, 3]) await cluster.kill(replica, "SIGTERM");
    await Promise.all([1, 2, 3].map((replica) => cluster.startOne(replica)));
    expect(await kv.outcome(requestId, { timeoutMs: 30_000 })).toMatchObject({
      type: "replied",
      status: "OK",
      result: { type: "written", version: 1 },
    });
    expect((await kv.get(key))?.value).toBe("1");
    expect(await cluster.kv(["put", "b", "1"])).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^revision \d+\n$/),
    });
  });
