// Tier: component
/** Background work inherits no store of an `AsyncLocalStorage`, in the builds for Node.js and for browsers. */
import { AsyncLocalStorage } from "node:async_hooks";
import { expect, onTestFinished, test, vi } from "vitest";
import { systemClock } from "../../../../client/base/clock.ts";
import type { Transport } from "../../../../client/base/ports.ts";
import { open } from "../../../../client/open.ts";
import { LEASE_SECONDS_MIN } from "../../../../protocol/base/limits.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { crypto } from "../../../unit/client/fake-replicas.ts";
import { serviceCluster } from "../../../unit/client/real-store.ts";

function newStorage(): AsyncLocalStorage<string> {
  const storage = new AsyncLocalStorage<string>();
  onTestFinished(() => storage.disable());
  return storage;
}

test("connections, batches, renewals, shared grants, caches and held locks run outside the context of their first caller", async () => {
  const storage = newStorage();
  const seen = new Set<string>();
  const note = (what: string): void => void seen.add(`${what}: ${storage.getStore() ?? "nobody"}`);
  const { cluster } = serviceCluster(systemClock());
  const transport: Transport = {
    open(member, events) {
      note("dial");
      const channel = cluster.open(member, events);
      const send = (frame: Uint8Array): void => {
        note("send");
        channel.send(frame);
      };
      return { queuedBytes: 0, send, close: () => channel.close() };
    },
  };
  const trace = { hasSubscribers: true, publish: ({ operation }: { operation: string }) => note(operation) };
  const ends = { cluster: cluster.file, identity: newIdentity(crypto), crypto, transport, trace, timeoutMs: 60_000 };
  const kv = await storage.run("connect", () => open<string>(ends));
  onTestFinished(() => kv.close());

  await storage.run("put", () => kv.put("k", "v", { ttl: 3_600 }));
  expect([...seen]).toEqual(expect.arrayContaining(["put: put"]));
  expect([...seen].filter((each) => each !== "put: put" && !each.endsWith("nobody"))).toEqual([]);

  const [cache, lock] = await storage.run("caller", () =>
    Promise.all([kv.cache(), kv.lock("l"), kv.lease(LEASE_SECONDS_MIN)]),
  );
  seen.clear();
  cache.onChange(() => note("change"));
  lock.signal.addEventListener("abort", () => note("lost"));
  cluster.disconnect(cluster.replica(0));
  await kv.delete(lock.held.of as Uint8Array);
  const expected = ["dial", "send", "keepLeases", "change", "lost"].map((what) => `${what}: nobody`);
  await expect.poll(() => [...seen]).toEqual(expect.arrayContaining(expected));
  expect([...seen].filter((each) => !each.endsWith("nobody"))).toEqual([]);
});

test("the clock of browsers, which lack setImmediate, also runs its callbacks outside the caller's context", async () => {
  const storage = newStorage();
  const channels: InstanceType<typeof MessageChannel>[] = [];
  vi.stubGlobal("setImmediate", undefined);
  vi.stubGlobal(
    "MessageChannel",
    class extends MessageChannel {
      constructor() {
        super();
        channels.push(this);
      }
    },
  );
  const path = "../../../../client/base/clock.ts?browser";
  const loaded = (await import(path)) as { systemClock: typeof systemClock };
  const clock = storage.run("connect", () => loaded.systemClock());
  const stores = await storage.run("caller", () =>
    Promise.all([
      new Promise((resolve) => clock.turnEnd(() => resolve(storage.getStore()))),
      new Promise((resolve) => clock.after(0, () => resolve(storage.getStore()))),
    ]),
  );
  vi.unstubAllGlobals();
  for (const { port1 } of channels) port1.close();
  expect([channels.length, stores]).toEqual([1, [undefined, undefined]]);
});
