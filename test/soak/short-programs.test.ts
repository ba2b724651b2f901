// Tier: system, soak only
/** Short-lived programs that share a key with a long-running service (protocol section 3, "The end of a session"). */
import { expect, test } from "vitest";
import { connect, newIdentity } from "../../client/index.ts";
import { SESSIONS_MAX } from "../../protocol/base/limits.ts";
import { TestCluster } from "../support/cluster.ts";
import { WireClient } from "../support/wire.ts";

test("a long-lived session is not evicted by more short-lived sessions of the same client than the session limit", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const identity = newIdentity();
  // Unlike the SDK, this client would not open another session.
  const service = await WireClient.open(cluster.file, { replica: 0, identity, session: Date.now() * 1_000 });
  const put = async (sequence: number) => {
    const command = { type: "put", key: Buffer.from("service"), value: Buffer.from("v"), ifRevision: null } as const;
    service.send(service.frameOf(service.request(sequence, command)));
    return (await service.reply()).status;
  };
  expect(await put(1)).toBe("OK");
  let begun = 0;
  const visit = async () => {
    while (begun++ < SESSIONS_MAX + 100) {
      await using kv = await connect({ cluster: cluster.clusterPath, identity, timeoutMs: 60_000 });
      await kv.put("short", "v");
    }
  };
  await Promise.all(Array.from({ length: 16 }, visit));
  expect(await put(2)).toBe("OK");
  service.socket.close();
});
