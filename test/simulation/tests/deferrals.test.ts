// Tier: simulation
/** Deferred requests, with the SDK and whole replicas (protocol section 8, "Deferred requests"). */
import { expect, it, onTestFinished, vi } from "vitest";
import type { Kv } from "../../../client/kv/kv.ts";
import { op } from "../../../client/kv/operations.ts";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../protocol/store/store-commands.ts";
import type { RequestQueue } from "../../../server/consensus/queue/request-queue.ts";
import { WriteBehind } from "../../../server/replica/write-behind.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const KEYS = 1_000;
/** What a request that fills a batch takes each replica. */
const HEAVY_US = 300_000;

const times = <T>(length: number, make: (n: number) => T): T[] => Array.from({ length }, (_, n) => make(n));
const encoded = (command: StoreCommand): Uint8Array => Uint8Array.from(encodeStoreCommand(command));

const COUNT = encoded({ type: "count", from: utf8("a/"), to: utf8("a0"), revision: 0 });
const INCREMENT = encoded({ type: "put", key: utf8("counter"), value: EMPTY, ifRevision: null });
const HEAVY = encoded({ type: "txn", conditions: [], success: [...times(250, () => COUNT), INCREMENT], failure: [] });
const isHeavy = ({ bytes }: Request): boolean => bytes.length > HEAVY.length;

/** Stores the keys, and makes heavy requests take time. The result counts the deferrals at one replica. */
async function prepare(world: FaultFreeWorld, kv: Kv<string>): Promise<{ deferred: number }> {
  await kv
    .txn()
    .do(...times(KEYS, (n) => op.put(`a/${n}`, "")))
    .commit();
  await world.scheduler.sleep(SECOND_US);
  const seen = { deferred: 0 };
  for (const machine of world.machines) {
    const { executor } = machine;
    if (!executor) continue;
    const execute = executor.execute.bind(executor);
    executor.execute = (batch, digest) => {
      const outcome = execute(batch, digest);
      const heavy = outcome.replies.filter(({ request, status }) => status === "OK" && isHeavy(request));
      if (heavy.length > 0) machine.spend(heavy.length * HEAVY_US);
      if (machine.self === 1) seen.deferred += outcome.deferred?.size ?? 0;
      return outcome;
    };
  }
  return seen;
}

it("a backlog that takes longer than a backstop runs once, keeps the leader, and lets another client write", async () => {
  const world = new FaultFreeWorld({});
  await world.play(600, async () => {
    const sessions = await Promise.all(times(6, (n) => world.connect("heavy", n, undefined, { timeoutMs: 500_000 })));
    const other = await world.connect("other", 7);
    const seen = await prepare(world, other);
    const calls: Promise<unknown>[] = [];
    for (let round = 0; round < 15; round++) {
      for (const kv of sessions) calls.push(kv.service.invokeOrdered(HEAVY));
      await world.scheduler.sleep(100);
    }
    let isOver = false;
    const all = Promise.all(calls).finally(() => {
      isOver = true;
    });
    let longestUs = 0;
    while (!isOver) {
      const sinceUs = world.nowUs;
      await other.put("other", "1");
      longestUs = Math.max(longestUs, world.nowUs - sinceUs);
      await world.scheduler.sleep(1.7 * SECOND_US);
    }
    await all;
    expect(seen.deferred).toBeGreaterThan(0);
    expect(Number((await other.get("counter"))?.version)).toBe(calls.length);
    expect(longestUs).toBeLessThan(3 * HEAVY_US);
    expect(world.highestRegency).toBe(0);
  });
});

it("a leader keeps its regency while deferred requests wait for a stalled state store", async () => {
  const world = new FaultFreeWorld({});
  await world.play(120, async () => {
    const sessions = await Promise.all(times(6, (n) => world.connect("heavy", n)));
    const other = await world.connect("other", 7);
    await prepare(world, other);
    // Execution stalls once for longer than a deadline, when a deferred request is confirmed, and decided again.
    const queue = world.machines[1]?.replica?.core.queue as RequestQueue;
    let untilUs: number | null = null;
    const isStalled = (): boolean => {
      const isDecided = ({ request }: { request: Request }): boolean => queue.find(request.key)?.state === "proposed";
      if (queue.confirmed().some(isDecided)) untilUs ??= world.nowUs + 6 * SECOND_US;
      return world.nowUs < (untilUs ?? 0);
    };
    const full = vi.spyOn(WriteBehind.prototype, "full", "get").mockImplementation(isStalled);
    onTestFinished(() => full.mockRestore());
    const calls: Promise<unknown>[] = [];
    for (let round = 0; round < 3; round++) {
      for (const kv of sessions) calls.push(kv.service.invokeOrdered(HEAVY));
      await world.scheduler.sleep(1);
    }
    await Promise.all([...calls, other.put("other", "1")]);
    expect([world.highestRegency, untilUs !== null]).toEqual([0, true]);
  });
});

/** Pauses the execution of all replicas, as a slow write of the state does. */
function stallExecution(world: FaultFreeWorld, us: number): void {
  const untilUs = world.nowUs + us;
  const full = vi.spyOn(WriteBehind.prototype, "full", "get").mockImplementation(() => world.nowUs < untilUs);
  onTestFinished(() => full.mockRestore());
}

it("heavy requests that arrive while execution pauses delay another's put by three full batches at most", async () => {
  const world = new FaultFreeWorld({});
  await world.play(120, async () => {
    const [heavy, other] = [await world.connect("heavy", 0), await world.connect("other", 7)];
    await prepare(world, other);
    stallExecution(world, 150_000);
    const calls: Promise<unknown>[] = [];
    for (let n = 0; n < 15; n++, await world.scheduler.sleep(10_000)) calls.push(heavy.service.invokeOrdered(HEAVY));
    const before = await other.put("other", "1").then(({ revision }) => other.get("counter", { revision }));
    expect(Number(before?.version)).toBeLessThanOrEqual(3);
    await Promise.all(calls);
  });
});

it.each([0, 1_000])(
  "a leader that holds back while all execution pauses keeps its regency (rotation %i)",
  async (rotation) => {
    const world = new FaultFreeWorld(rotation ? { rotation } : {});
    await world.play(120, async () => {
      const writers = await Promise.all(times(5, (n) => world.connect(`writer ${n}`, n)));
      stallExecution(world, 8 * SECOND_US);
      const puts: Promise<unknown>[] = [];
      for (const kv of writers) {
        puts.push(kv.put("key", "v"));
        await world.scheduler.sleep(50_000);
      }
      await Promise.all(puts);
      await world.writeRate(writers, SECOND_US / 10);
      expect(world.highestRegency).toBe(0);
    });
  },
);

it("a leader that holds back while only its own execution pauses is replaced", async () => {
  const world = new FaultFreeWorld({});
  await world.play(120, async () => {
    const kv = await world.connect("writer", 0);
    Object.defineProperty(world.machines[0]?.replica?.execution, "due", { value: false });
    const sinceUs = world.nowUs;
    for (let left = 5; left > 0; left--) await kv.put("key", "v");
    expect(world.highestRegency).toBe(1);
    expect(world.nowUs - sinceUs).toBeLessThan(3 * SECOND_US);
  });
});

it("a leader that has a request deferred in every batch is replaced, and the request runs once", async () => {
  const world = new FaultFreeWorld({});
  await world.play(120, async () => {
    const [heavy, victim] = (await Promise.all(times(2, (n) => world.connect("one", n)))) as [Kv<string>, Kv<string>];
    const seen = await prepare(world, victim);
    // The leader proposes other requests only behind a heavy one of the same account.
    const queue = world.machines[0]?.replica?.core.queue as RequestQueue;
    const [take, readyUs] = [queue.take.bind(queue), queue.readyUs.bind(queue)];
    const waits = (request: Request): boolean => queue.find(request.key)?.state === "waiting";
    queue.readyUs = (nowUs) => (queue.pendingRequests().filter(waits).some(isHeavy) ? readyUs(nowUs) : null);
    queue.take = (limits) => {
      const taken = [0, 1, 2].flatMap(() => take(limits));
      return taken.sort((a, b) => Number(isHeavy(b.request)) - Number(isHeavy(a.request)));
    };
    const load = (async () => {
      while (world.highestRegency === 0) await heavy.service.invokeOrdered(HEAVY);
    })();
    await victim.put("victim", "1");
    expect([world.highestRegency, seen.deferred > 10]).toEqual([1, true]);
    expect(Number((await victim.get("victim"))?.version)).toBe(1);
    await load;
  });
});
