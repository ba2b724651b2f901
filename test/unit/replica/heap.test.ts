/** When a replica considers its heap nearly full (protocol section 8, "Memory"). */
import { expect, test } from "vitest";
import { REQUEST_HEAP_BYTES } from "../../../protocol/ordering/packed-request.ts";
import { Heap } from "../../../server/replica/heap.ts";
import { ProcessMemory } from "../../../server/replica/process-memory.ts";

const MIB = 1024 * 1024;

/** A heap of 1,000 MiB that a test fills and collects. */
class Fake {
  readonly bytesMax = 1_000 * MIB;
  live = 0;
  garbage = 0;
  ms = 0;
  #then: () => void = () => undefined;

  used = (): number => (this.live + this.garbage) * MIB;

  nowMs = (): number => this.ms;

  collected = (then: () => void): (() => void) => {
    this.#then = then;
    return () => undefined;
  };

  collect(): void {
    this.garbage = 0;
    this.#then();
  }
}

function guarded(heap: Heap, heldBytes: number): { memoryLow: boolean; ended: unknown } {
  const seen = { memoryLow: false, ended: null as unknown };
  const halt = (error: unknown): void => {
    seen.ended = error;
  };
  const replica = { space: { memoryLow: false }, halt };
  heap.guard(replica, heldBytes);
  return { ...seen, memoryLow: replica.space.memoryLow };
}

test("a replica's low-memory check does not count uncollected garbage as heap usage", () => {
  const fake = new Fake();
  const heap = new Heap(fake);
  fake.live = 300;
  fake.garbage = 650;
  expect(heap.measure(250 * MIB).low).toBe(false);
  fake.collect();
  expect(heap.measure(250 * MIB)).toMatchObject({ heapBytes: 300 * MIB, low: false });
  fake.live = 750;
  fake.collect();
  expect(heap.measure(700 * MIB)).toMatchObject({ heapBytes: 750 * MIB, low: true });
});

test("a replica's heap estimate reflects at once the data added or removed since the last garbage collection", () => {
  const fake = new Fake();
  const heap = new Heap(fake);
  fake.live = 600;
  fake.collect();
  expect(heap.measure(500 * MIB).low).toBe(false);
  fake.live = 720;
  expect(heap.measure(620 * MIB).low).toBe(true);
  // The keys are deleted, and V8 has collected nothing.
  expect(heap.measure(400 * MIB).low).toBe(false);
});

test("a replica that is low on memory forces a garbage collection to notice freed space", () => {
  const fake = new Fake();
  const heap = new Heap(fake);
  // The last collection found messages that are not needed any more, and an idle replica collects nothing by itself.
  fake.live = 800;
  fake.collect();
  fake.live = 300;
  fake.garbage = 500;
  fake.ms += 10_000;
  expect(guarded(heap, 200 * MIB).memoryLow).toBe(true);
  expect(guarded(heap, 200 * MIB).memoryLow).toBe(false);
});

test("a replica leaves its low-memory state within seconds after live data becomes garbage", () => {
  const fake = new Fake();
  const heap = new Heap(fake);
  fake.live = 800;
  fake.collect();
  for (; fake.ms < 60_000; fake.ms += 500) expect(guarded(heap, 200 * MIB).memoryLow).toBe(true);
  fake.live = 300;
  fake.garbage = 500;
  for (; fake.ms < 66_000; fake.ms += 500) guarded(heap, 200 * MIB);
  expect(guarded(heap, 200 * MIB).memoryLow).toBe(false);
});

test("a replica that is low on memory spends at most 1% of its time on forced garbage collections", () => {
  const fake = new Fake();
  const heap = new Heap(fake);
  const collect = fake.collect.bind(fake);
  let collections = 0;
  fake.collect = () => {
    collections++;
    fake.ms += 2_000;
    collect();
  };
  fake.live = 800;
  collect();
  for (; fake.ms < 2_000_000; fake.ms += 500) guarded(heap, 200 * MIB);
  expect(collections).toBeGreaterThan(5);
  expect(collections).toBeLessThanOrEqual(11);
});

test("the MEMORY_LOW alarm clears only when heap usage is well below the threshold", () => {
  const fake = new Fake();
  const heap = new Heap(fake);
  fake.live = 710;
  fake.collect();
  expect(guarded(heap, 600 * MIB)).toEqual({ memoryLow: true, ended: null });
  expect(heap.alarm?.code).toBe("MEMORY_LOW");
  fake.live = 670;
  expect(guarded(heap, 560 * MIB).memoryLow).toBe(true);
  fake.live = 640;
  expect(guarded(heap, 530 * MIB).memoryLow).toBe(false);
  expect(heap.alarm).toBe(null);
});

test("a replica halts with MEMORY_FULL when its heap stays nearly full, before V8 runs out of memory", () => {
  const fake = new Fake();
  const heap = new Heap(fake);
  fake.live = 900;
  fake.collect();
  // A brief spike is tolerated.
  expect(guarded(heap, 700 * MIB).ended).toBe(null);
  fake.live = 700;
  fake.collect();
  fake.live = 900;
  fake.collect();
  expect(guarded(heap, 700 * MIB).ended).toBe(null);
  fake.collect();
  expect(guarded(heap, 700 * MIB).ended).toMatchObject({ code: "MEMORY_FULL" });
  expect(() => heap.require()).toThrow(expect.objectContaining({ code: "MEMORY_FULL" }));
});

test("a high memory estimate from the key-value service neither halts a replica nor marks it low on memory if the heap has room", () => {
  const fake = new Fake();
  const heap = new Heap(fake);
  fake.live = 600;
  fake.collect();
  expect(guarded(heap, 990 * MIB)).toEqual({ memoryLow: false, ended: null });
});

/** A process with a limit of 1,000 MiB, which the heap alone could fill. */
function inProcess() {
  const fake = new Fake();
  const outside = { mib: 100 };
  const resident = (): number => fake.used() + outside.mib * MIB;
  const process = new ProcessMemory({ limitBytes: 1_000 * MIB, resident, heap: fake.used, nowMs: fake.nowMs });
  return { fake, outside, heap: new Heap(fake, process) };
}

test("sustained off-heap memory use puts a replica into its low-memory state, but a burst does not", () => {
  const { fake, outside, heap } = inProcess();
  fake.live = 400;
  fake.collect();
  const lowAfter = (mib: number): boolean => {
    outside.mib = mib;
    fake.ms += 3_000;
    return guarded(heap, 0).memoryLow;
  };
  expect([100, 100, 400, 100, 400, 400].map(lowAfter)).toEqual([false, false, false, false, false, true]);
  expect(heap.alarm?.detail).toContain("a larger heap does not help");
  expect(lowAfter(100)).toBe(false);
});

test("the newest values take a sixteenth of the process's memory, and give it up before keys are refused", () => {
  const { fake, outside, heap } = inProcess();
  const fillTo = (liveMib: number): { valuesMib: number; memoryLow: boolean } => {
    fake.live = liveMib;
    fake.collect();
    fake.ms += 3_000;
    const { memoryLow } = guarded(heap, 0);
    outside.mib = 100 + heap.newestBytesMax / MIB;
    return { valuesMib: outside.mib - 100, memoryLow };
  };
  // Without any values, the keys could have 650 MiB.
  const steps = Array.from({ length: 66 }, (_, at) => fillTo(10 * at));
  expect(steps[10]?.valuesMib).toBe(62.5);
  expect(steps.slice(0, -1).filter(({ memoryLow }) => memoryLow)).toEqual([]);
  expect(steps.at(-1)?.valuesMib).toBe(0);
});

test("values that a start has cached, or that are dropped but not collected, do not make a replica low on memory", () => {
  const { fake, outside, heap } = inProcess();
  const cache = { newestBytes: 60 * MIB, trim: () => Object.assign(cache, { newestBytes: heap.newestBytesMax }) };
  const replica = { space: { memoryLow: false }, cache, halt: () => expect.unreachable() };
  const lowAfterPeriod = (): boolean => {
    fake.ms += 3_000;
    heap.guard(replica, 0);
    return replica.space.memoryLow;
  };
  fake.live = 630;
  fake.collect();
  outside.mib = 160;
  expect([lowAfterPeriod(), lowAfterPeriod(), lowAfterPeriod(), cache.newestBytes]).toEqual([false, false, false, 0]);
  fake.collect();
  expect(lowAfterPeriod(), "the collection has freed nothing, so the memory was not the cache's").toBe(true);
});

test("near the process's memory limit, a replica collects garbage and lowers its limit on bytes in flight", () => {
  const { fake, heap } = inProcess();
  fake.garbage = 300;
  heap.passed(2 * MIB);
  expect([fake.garbage, heap.inFlightBytesMax > 32 * MIB]).toEqual([300, true]);
  fake.garbage = 800;
  heap.passed(2 * MIB);
  expect([fake.garbage, heap.inFlightBytesMax, heap.unwrittenBytesMax]).toEqual([0, 4 * MIB, 4 * MIB]);
});

test.each([0, 350, 500, 700, 800])(
  "with %i MiB of 1,000 in use, full buffers and caches do not end a replica",
  (live) => {
    const fake = new Fake();
    const heap = new Heap(fake);
    fake.live = live;
    fake.collect();
    const buffersBytes =
      2 * heap.unwrittenBytesMax + 3 * heap.cacheBytesMax + heap.pendingRequestsMax * REQUEST_HEAP_BYTES;
    fake.live += buffersBytes / MIB;
    fake.collect();
    fake.collect();
    expect(guarded(heap, 0).ended).toBeNull();
  },
);

test("the limits of buffers follow the keys between collections, and stay above zero in a full heap", () => {
  const fake = new Fake();
  const heap = new Heap(fake);
  const limitWith = (keysMib: number): number => {
    fake.live = keysMib;
    guarded(heap, keysMib * MIB);
    return heap.unwrittenBytesMax / MIB;
  };
  expect([0, 650, 900, 100].map(limitWith)).toEqual([125, 50, 125 / 16, 125]);
});

test("after bulk changes, a replica starts a background collection once garbage exceeds a quarter of the live heap", () => {
  let usedMib = 400;
  const startedAtMib: number[] = [];
  const reports: (() => void)[] = [];
  const heap = new Heap({
    bytesMax: 4_096 * MIB,
    used: () => usedMib * MIB,
    collected(then) {
      reports.push(then);
      return () => undefined;
    },
    collect: () => expect.unreachable(),
    collectSoon: () => startedAtMib.push(usedMib),
    nowMs: () => 0,
  });
  for (const report of reports) report();
  for (usedMib of [450, 500, 501]) heap.changedInBulk();
  expect(startedAtMib).toEqual([501]);
});

test("watches that fill the room do not make a replica low on memory, but keys that replace them do", () => {
  const fake = new Fake();
  const heap = new Heap(fake);
  const replica = { space: { memoryLow: false }, lentBytes: 500 * MIB, halt: () => expect.unreachable() };
  fake.live = 770;
  fake.collect();
  heap.guard(replica, 700 * MIB);
  expect([heap.roomFor(700 * MIB).freeBytes, replica.space.memoryLow]).toEqual([5 * MIB, false]);
  replica.lentBytes = 60 * MIB;
  heap.executed(replica, 700 * MIB);
  expect(replica.space.memoryLow).toBe(true);
});
