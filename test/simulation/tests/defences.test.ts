// Tier: simulation
/**
 * Loads under which a correct client suffers if one defence is missing (protocol section 8, "What each defence
 * prevents").
 */
import { expect, onTestFinished, test, vi } from "vitest";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { decodeClientFrame } from "../../../protocol/gateway/client-frames.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { encodeCommand } from "../../../protocol/store/commands.ts";
import { Refusals } from "../../../server/requests/refusals.ts";
import type { Screening } from "../../../server/service/screening.ts";
import { SOAK } from "../../support/soak.ts";
import type { Machine } from "../machine.ts";
import { spoiled } from "../mallory.ts";
import {
  countForwards,
  counts,
  cutFromLeader,
  limitSites,
  slowDisks,
  slowExecution,
  storeKeys,
  teachPace,
  timePuts,
  times,
} from "../service/bystander.ts";
import { connectPlainly } from "../service/crowd.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { limitedWorld } from "../service/limited-writes.ts";
import { rawClient } from "../service/raw-client.ts";
import { chargeForWork } from "../service/work-time.ts";
import { provingTo } from "../strangers.ts";

/** From now on, this check takes `us` on every machine, for the requests that `isCostly` selects. */
function slowDown(
  world: FaultFreeWorld,
  check: "refusal" | "settled" | "takes",
  us: number,
  isCostly: (request: Request) => boolean,
): void {
  for (const machine of world.machines) {
    const screening = machine.executor?.screening as Screening;
    const plain = screening[check].bind(screening);
    const slow = (request: Request): unknown => {
      if (isCostly(request)) machine.spend(us);
      return plain(request);
    };
    Object.assign(screening, { [check]: slow });
  }
}

interface Stream {
  readonly count: number;
  readonly everyUs: number;
  readonly valueBytes?: number;
  readonly kind?: Request["kind"];
  /** Instead of a put. */
  readonly command?: Uint8Array;
  /** By default, all replicas. */
  readonly to?: readonly number[];
}

/** Connects a raw client, and returns the function that sends its requests. */
async function connectStream(world: FaultFreeWorld, name: string, stream: Stream): Promise<() => Promise<void>> {
  const { channels, frameOf, put } = await rawClient(world, name);
  const { command, valueBytes = 0, kind, to = [...channels.keys()] } = stream;
  return async () => {
    for (let sequence = 1; sequence <= stream.count; sequence++) {
      const frame = command ? frameOf(sequence, [command]) : put(sequence, new Uint8Array(valueBytes), kind);
      for (const id of to) channels[id]?.send(frame);
      await world.scheduler.sleep(stream.everyUs);
    }
  };
}

/** A correct client's writes per second during the stream. */
function measureWritesDuring(stream: Stream, prepare: (world: FaultFreeWorld) => void): Promise<number> {
  const world = new FaultFreeWorld({});
  return world.play(120, async () => {
    const kv = await world.connect("writer", 0);
    await kv.put("key", "v");
    const send = await connectStream(world, "hostile", stream);
    prepare(world);
    void send();
    return world.writeRate([kv], stream.count * stream.everyUs);
  });
}

const partsOf = (frame: Uint8Array) => decodeClientFrame(frame) as { request: Uint8Array; envelope: Uint8Array };
const pendingAt = ({ machines }: FaultFreeWorld): number[] =>
  machines.map(({ replica }) => replica?.core.queue.pending ?? 0);
const isLarge = ({ bytes }: Request): boolean => bytes.length > 1_000;

test("a client keeps writing while another's requests take 200 ms each to screen", async () => {
  const stream = { count: 10, everyUs: 200_000, valueBytes: 30_000 };
  expect(await measureWritesDuring(stream, (world) => slowDown(world, "refusal", 200_000, isLarge))).toBeGreaterThan(
    50,
  );
});

test("a client keeps writing while another sends false statements that take 5 ms each to verify", async () => {
  const stream = { count: 200, everyUs: 5_000, valueBytes: 1_000, kind: "administer" } as const;
  expect(await measureWritesDuring(stream, (world) => slowDown(world, "takes", 5_000, isLarge))).toBeGreaterThan(100);
});

test("a silent leader is replaced in time although the pending requests take 20 ms each to check again", async () => {
  const world = new FaultFreeWorld({});
  const tookUs = await world.play(120, async () => {
    const kv = await world.connect("writer", 0);
    await kv.put("key", "v");
    const send = await connectStream(world, "hostile", { count: 100, everyUs: 1_000, valueBytes: 1_000 });
    slowDown(world, "settled", 20_000, isLarge);
    world.machines[0]?.pause();
    await send();
    const sinceUs = world.nowUs;
    await kv.put("key", "v");
    return world.nowUs - sinceUs;
  });
  expect(tookUs).toBeLessThan(6 * SECOND_US);
});

test("a client with cheap requests gets as much time for screening as one with costly requests", async () => {
  const world = new FaultFreeWorld({});
  const leader = world.machines[0] as Machine;
  const spentUs = { cheap: 0, costly: 0 };
  await world.play(60, async () => {
    const stream = { count: 200, everyUs: 1, to: [0] };
    const sendCostly = await connectStream(world, "costly", { ...stream, valueBytes: 2_000 });
    const sendCheap = await connectStream(world, "cheap", stream);
    const refusal = (request: Request): string => {
      const [kind, us] = isLarge(request) ? (["costly", 10_000] as const) : (["cheap", 1_000] as const);
      spentUs[kind] += us;
      leader.spend(us);
      return "NOT_PERMITTED";
    };
    Object.assign(leader.executor?.screening as Screening, { refusal });
    await Promise.all([sendCostly(), sendCheap(), world.scheduler.sleep(400_000)]);
  });
  expect(spentUs.cheap / spentUs.costly).toBeGreaterThan(0.6);
});

test("a large put gets its turn although another client has sent more than the turns can hold", async () => {
  const world = new FaultFreeWorld({});
  for (const machine of world.machines) machine.inFlightBytesMax = 2 * 1024 * 1024;
  const { longestMs } = await world.play(60, async () => {
    const kv = await connectPlainly(world, "writer");
    const send = await connectStream(world, "hostile", { count: 50, everyUs: 1_000, valueBytes: 100_000 });
    slowDown(world, "refusal", 100_000, ({ bytes }) => bytes.length > 100_000 && bytes.length < 150_000);
    await send();
    return timePuts(world, kv, { seconds: 0.1, valueBytes: 1_000_000 });
  });
  expect(longestMs).toBeLessThan(400);
});

test("a client keeps writing while another floods a leader that needs 0.2 ms for each BUSY", async () => {
  const world = new FaultFreeWorld({});
  const { adviseBusy } = Refusals.prototype;
  const slow = vi.spyOn(Refusals.prototype, "adviseBusy").mockImplementation(function (this: Refusals, ...given) {
    world.machines[0]?.spend(200);
    return adviseBusy.apply(this, given);
  });
  onTestFinished(() => slow.mockRestore());
  const { longestMs } = await world.play(60, async () => {
    const kv = await teachPace(world);
    const send = await connectStream(world, "hostile", { count: 4_000, everyUs: 100, valueBytes: 1_000, to: [0] });
    void send();
    return timePuts(world, kv, { seconds: 0.6, pauseUs: 1_000 });
  });
  expect(longestMs).toBeLessThan(200);
});

test("a put does not wait for the whole backlog of another client on a thin link", async () => {
  const world = limitedWorld({ rttMs: 10 });
  const { meanMs } = await world.play(60, async () => {
    const [kv, greedy] = [await world.connect("writer", 0), await world.connect("greedy", 1)];
    limitSites(world, 10);
    const write = async (at: number): Promise<void> => {
      await world.scheduler.sleep(at * 1_000);
      for (;;) await greedy.put(`k/${at}`, "v".repeat(5_000));
    };
    Promise.all(times(40, write)).catch((error: unknown) => world.scheduler.fail(error));
    return timePuts(world, kv, { seconds: 4 });
  });
  expect(meanMs).toBeLessThan(250);
});

test("a put goes between another client's requests that exceed the batch limit", async () => {
  const world = limitedWorld({ rttMs: 10 });
  const { longestMs } = await world.play(60, async () => {
    const kv = await world.connect("writer", 0);
    const stream = { count: 20, everyUs: 1_000, valueBytes: 200_000, to: [1, 2, 3] };
    await (await connectStream(world, "hostile", stream))();
    limitSites(world, 5);
    return timePuts(world, kv, { seconds: 25, pauseUs: 300_000, valueBytes: 20_000 });
  });
  expect(longestMs).toBeLessThan(2_500);
});

test("a correct leader is not replaced for a backlog that exceeds its client's share of many batches", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const writers = await Promise.all(times(6, (at) => world.connect(`writer ${at}`, 0)));
    const send = await connectStream(world, "greedy", { count: 300, everyUs: 10 });
    slowDisks(world, 400_000);
    world.writeRate(writers, 60 * SECOND_US).catch((error: unknown) => world.scheduler.fail(error));
    await world.scheduler.sleep(1_600_000).then(send);
    do await world.scheduler.sleep(400_000);
    while (Math.max(...pendingAt(world)) > writers.length);
  });
  expect(world.highestRegency).toBe(0);
});

test("a request that only one follower can authenticate does not stay in its queue", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const kv = await world.connect("hostile", 0, provingTo(new Set([1]), world.transport(0)));
    await expect(kv.put("key", "v", { timeoutMs: 2_000 })).rejects.toMatchObject({ code: "UNKNOWN_OUTCOME" });
    expect(pendingAt(world)).toEqual([0, 1, 0, 0]);
    await world.scheduler.sleep(15 * SECOND_US);
    expect(pendingAt(world)).toEqual([0, 0, 0, 0]);
  });
});

test("a client that cannot reach the leader writes although strangers fill each follower's queue with requests for it alone", async () => {
  const world = new FaultFreeWorld({});
  const commands = times(100, () => encodeCommand({ type: "put", key: utf8("k"), value: EMPTY, ifRevision: null }));
  const { longestMs } = await world.play(60, async () => {
    const near = await teachPace(world);
    cutFromLeader(world, 0);
    const kv = await connectPlainly(world, "cut off");
    const strangers = await Promise.all(times(90, (at) => rawClient(world, `stranger ${at}`)));
    for (const { channels, frameOf } of strangers)
      for (const id of [1, 2, 3]) channels[id]?.send(spoiled(partsOf(frameOf(id, commands)), (other) => other !== id));
    timePuts(world, near, { seconds: 60 }).catch((error: unknown) => world.scheduler.fail(error));
    await world.scheduler.sleep(SECOND_US / 2);
    return timePuts(world, kv, { seconds: 0.1, valueBytes: 120_000 });
  });
  expect(longestMs).toBeLessThan(3_000);
});

test("a leader that has learned how many of a client's heavy requests fit has few of them deferred", async () => {
  const world = new FaultFreeWorld({});
  const { deferred } = await world.play(60, async () => {
    const kv = await world.connect("heavy", 0);
    await storeKeys(kv, 1_000);
    const seen = slowExecution(world, 4_000);
    const call = (at: number) => world.scheduler.sleep(at * 100).then(() => kv.service.invokeOrdered(counts(400)));
    await Promise.all(times(20, call));
    return seen;
  });
  expect(deferred).toBeLessThan(40);
});

if (SOAK) {
  test("a correct leader is not replaced although a member forwards more than it can hold", async () => {
    const world = limitedWorld({ rttMs: 10 });
    await world.play(60, async () => {
      cutFromLeader(world, 0);
      const kv = await world.connect("cut off", 0);
      await kv.put("key", "v");
      const accomplices = await Promise.all(times(5, (at) => rawClient(world, `accomplice ${at}`)));
      limitSites(world, 20);
      const flood = async (): Promise<void> => {
        for (let sequence = 1; ; sequence++) {
          for (const { put } of accomplices) {
            const { request, envelope } = partsOf(put(sequence, new Uint8Array(200_000)));
            world.machines[0]?.replica?.onMessage(3, { type: "FORWARD", view: 0, regency: 0, request, envelope });
            await world.scheduler.sleep(sequence <= 36 ? 1_000 : 100_000);
          }
        }
      };
      void flood();
      await world.scheduler.sleep(180_000);
      await kv.put("key", "v".repeat(500_000));
    });
    expect(world.highestRegency).toBe(0);
  });

  test("under overload, followers forward few of the requests that the leader has refused", async () => {
    const world = new FaultFreeWorld({});
    const { forwards } = await world.play(60, async () => {
      await teachPace(world);
      const greedy = await Promise.all(times(2, (at) => rawClient(world, `greedy ${at}`)));
      slowExecution(world, 8_000);
      const seen = countForwards(world);
      for (let sequence = 1; sequence <= 700; sequence++, await world.scheduler.sleep(10_000)) {
        for (const { channels, frameOf } of greedy) {
          const frame = frameOf(sequence, [counts(100)]);
          // Each replica gets it at another time, so they refuse different requests.
          for (const [id, channel] of channels.entries()) world.scheduler.after(id * 25_000, () => channel.send(frame));
        }
      }
      return seen;
    });
    expect(forwards).toBeLessThan(450);
  });

  test("a put waits less than 1.5 s while two clients send twice what the cluster can execute", async () => {
    const world = new FaultFreeWorld({});
    const { longestMs } = await world.play(60, async () => {
      const kv = await teachPace(world);
      const stream = { count: 600, everyUs: 5_000, valueBytes: 8_000 };
      const senders = await Promise.all(times(2, (at) => connectStream(world, `greedy ${at}`, stream)));
      slowExecution(world, 5_000);
      for (const send of senders) void send();
      return timePuts(world, kv, { seconds: 3 });
    });
    expect(longestMs).toBeLessThan(1_500);
  });

  test("a client in debt cannot queue so much work that it is served despite its debts", async () => {
    const world = new FaultFreeWorld({});
    const { meanMs, longestMs } = await world.play(60, async () => {
      const kv = await world.connect("writer", 0);
      await storeKeys(kv, 10_000);
      chargeForWork(world);
      const { channels, frameOf } = await rawClient(world, "heavy");
      const puts = timePuts(world, kv, { seconds: 18 });
      for (let sequence = 1; sequence <= 250; sequence++) {
        for (const channel of channels) channel.send(frameOf(sequence, [counts(4)]));
        // The first requests make the debt.
        await world.scheduler.sleep(sequence < 3 ? 100_000 : 1_000);
      }
      return puts;
    });
    expect(meanMs).toBeLessThan(8);
    // A second batch can be proposed before the first has made its debt. Each has up to four requests of 12 ms.
    expect(longestMs).toBeLessThan(100);
  });
}
