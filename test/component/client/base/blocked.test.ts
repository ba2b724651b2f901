// Tier: component
/** A program whose event loop was blocked does not blame the cluster. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { expect, test } from "vitest";
import { systemClock } from "../../../../client/base/clock.ts";
import type { Kv } from "../../../../client/kv/kv.ts";
import { behaviours, FakeClock, FakeCluster } from "../../../unit/client/fake-replicas.ts";
import { awaitResult, connectedToStore, errorOf, opened } from "../../../unit/client/fixture.ts";

const CALLS: [string, (kv: Kv<string>) => Promise<unknown>][] = [
  ["put", (kv) => kv.put("a", "1")],
  ["get", (kv) => kv.get("a")],
  ["put with its own timeout", (kv) => kv.put("a", "1", { timeoutMs: 1_000 })],
  ["single-replica (local) get", (kv) => kv.get("a", { consistency: "local" })],
];

test.each(CALLS)(
  "the SDK's %s does not time out if the event loop is blocked for 10 s before or after it is sent",
  async (_, call) => {
    for (const sent of [false, true]) {
      const { clock, cluster, kv } = await connectedToStore();
      for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(80);
      const result = call(kv);
      if (sent) await clock.settle();
      clock.now += 10_000;
      await expect(awaitResult(clock, result, 1_000)).resolves.toBeDefined();
    }
  },
);

test("the SDK's connect() keeps trying after the event loop was blocked for longer than its timeout", async () => {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ clock });
  for (const replica of cluster.replicas) replica.down = true;
  const connecting = opened(cluster, clock);
  await clock.settle();
  clock.now += 10_000;
  await clock.advance(0);
  for (const replica of cluster.replicas) replica.down = false;
  expect((await awaitResult(clock, connecting, 2_000)).replicas()[0]?.connected).toBe(true);
});

test("an SDK call still times out if the event loop is blocked repeatedly, and the error mentions the blocking", async () => {
  const { clock, cluster, kv } = await connectedToStore();
  cluster.paused = true;
  const failed = kv.put("a", "1").catch((error: unknown) => error);
  for (let round = 0; round < 4; round++) {
    await clock.advance(60);
    clock.now += 3_000;
  }
  expect(await awaitResult(clock, failed, 60)).toMatchObject({
    message: expect.stringContaining("event loop was blocked"),
  });
});

test("if the SDK loses a lease because the event loop was blocked, the error names the blocking as the reason", async () => {
  const { clock, kv } = await connectedToStore();
  const lease = await awaitResult(clock, kv.lease(30));
  clock.now += 25_000;
  await clock.advance(0);
  expect(lease.signal.reason.message).toMatch(/event loop was blocked, for at least 15.0 s/);
  expect(await errorOf(clock, kv.lock("l", { lease }))).toBe(lease.signal.reason);
});

test("after the event loop was blocked, the client reads pending socket data before it runs a due timer", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const near = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [[far]] = (await Promise.all([once(server, "connection"), once(near, "connect")])) as [[Socket], unknown];
  const order: string[] = [];
  near.on("data", () => order.push("answer"));
  await new Promise(setImmediate);
  await new Promise<void>((resolve) => {
    systemClock().after(1, () => resolve(void order.push("timer")));
    far.write("x");
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
  });
  for (const socket of [near, far]) socket.destroy();
  server.close();
  expect(order).toEqual(["answer", "timer"]);
});
