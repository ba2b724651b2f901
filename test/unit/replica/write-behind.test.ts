import { describe, expect, it, vi } from "vitest";
import { WriteBehind } from "../../../server/replica/write-behind.ts";
import type { StateSnapshot } from "../../../storage/base/contract.ts";
import { MemoryState, settle } from "../archive/fixture.ts";
import { Bench, put, request } from "../service/fixtures.ts";

const INTERVAL_US = 400_000;

class World {
  readonly state = new MemoryState();
  readonly bench = new Bench({ store: this.state.values });
  readonly errors: unknown[] = [];
  readonly snapshots: number[] = [];
  readonly wakes: number[] = [];
  us = 10 * INTERVAL_US;
  readonly heap = { unwrittenBytesMax: Number.POSITIVE_INFINITY, changedInBulk: vi.fn() };
  readonly behind = new WriteBehind(
    {
      executor: this.bench.executor,
      heap: this.heap,
      storage: { state: this.state },
      clock: { nowUs: () => this.us },
      observer: { phase: () => undefined },
    },
    {
      wakeUp: { by: (atUs) => this.wakes.push(atUs) },
      schedule: () => undefined,
      failed: (error) => this.errors.push(error),
    },
  );

  /** Executes one more instance, which the write-behind counts as `bytes` bytes. */
  execute(bytes = 10, requests = true): void {
    const sequence = this.bench.executor.applied.instance + 1;
    this.bench.batch(requests ? [request({ sequence, commands: [put(`key ${sequence}`)] })] : []);
    this.behind.executed(bytes);
  }

  cut(): boolean {
    const { instance } = this.bench.executor.applied;
    return this.behind.cut((snapshot: StateSnapshot) => {
      expect(snapshot.applied.instance).toBe(instance);
      expect(this.state.applied.instance).toBe(instance);
      this.snapshots.push(instance);
    });
  }
}

describe("a snapshot request to the state's write-behind buffer", () => {
  it("flushes at once regardless of the write interval, and yields a snapshot of exactly that instance", async () => {
    const world = new World();
    world.execute();
    world.behind.write();
    await settle();
    world.execute();
    world.execute();
    world.behind.write();
    await settle();
    expect(world.state.groups).toEqual([1]);
    expect(world.cut()).toBe(true);
    world.execute();
    await settle();
    expect(world.state.groups).toEqual([1, 3]);
    expect(world.snapshots).toEqual([3]);
    world.us += INTERVAL_US;
    world.behind.write();
    await settle();
    expect(world.state.groups).toEqual([1, 3, 4]);
  });

  it("waits for the write in progress, and is served before any later write", async () => {
    const world = new World();
    world.state.held = true;
    world.execute();
    world.behind.write();
    world.execute();
    expect(world.cut()).toBe(true);
    world.execute();
    expect(world.cut()).toBe(true);
    world.execute();
    world.us += INTERVAL_US;
    world.behind.write();
    expect(world.state.pendingWrites).toBe(1);
    await world.state.complete();
    expect([world.state.groups, world.snapshots, world.state.pendingWrites]).toEqual([[1], [], 1]);
    await world.state.complete();
    expect([world.state.groups, world.snapshots, world.state.pendingWrites]).toEqual([[1, 2], [2], 1]);
    await world.state.complete();
    expect([world.state.groups, world.snapshots, world.state.pendingWrites]).toEqual([[1, 2, 3], [2, 3], 0]);
    world.us += INTERVAL_US;
    world.behind.write();
    await world.state.complete();
    expect(world.state.groups).toEqual([1, 2, 3, 4]);
    expect(world.errors).toEqual([]);
  });

  it("yields the exact instance even after an empty batch, and needs no write if the state is on disk", async () => {
    const world = new World();
    world.execute();
    world.execute(1, false);
    world.cut();
    await settle();
    expect(world.snapshots).toEqual([2]);
    world.cut();
    await settle();
    expect(world.snapshots).toEqual([2, 2]);
    world.execute();
    world.us += INTERVAL_US;
    world.state.held = true;
    world.behind.write();
    // All changes are being written, but are not on disk yet.
    world.cut();
    expect(world.snapshots).toEqual([2, 2]);
    await world.state.complete();
    expect(world.snapshots).toEqual([2, 2, 3]);
  });

  it("counts toward the buffer's size limit until its write starts, and is refused if four are queued", async () => {
    const world = new World();
    world.state.held = true;
    world.execute();
    world.behind.write();
    world.execute(100 * 1024 * 1024);
    expect(world.cut()).toBe(true);
    expect(world.behind.full).toBe(false);
    world.execute(100 * 1024 * 1024);
    expect(world.behind.full).toBe(true);
    for (const taken of [true, true, true, false]) expect(world.cut()).toBe(taken);
    expect(world.behind.full).toBe(true);
    await world.state.complete();
    expect(world.behind.full).toBe(false);
    while (world.state.pendingWrites > 0) await world.state.complete();
    expect(world.snapshots).toEqual([2, 3, 3, 3]);
    expect(world.cut()).toBe(true);
  });

  it("is still served when the buffer shuts down, which also writes the remaining changes", async () => {
    const world = new World();
    world.state.held = true;
    world.execute();
    world.cut();
    world.execute();
    world.cut();
    world.execute();
    let finished = false;
    const end = world.behind.finish().then(() => {
      finished = true;
    });
    for (let write = 1; write <= 3; write++) {
      expect(finished).toBe(false);
      await world.state.complete();
    }
    await end;
    expect(world.state.groups).toEqual([1, 2, 3]);
    expect(world.snapshots).toEqual([1, 2]);
  });

  it("is not served after a failed write, which is reported once", async () => {
    const world = new World();
    world.state.write = () => Promise.reject(new Error("disk"));
    world.execute();
    world.cut();
    world.execute();
    world.cut();
    world.us += INTERVAL_US;
    world.behind.write();
    await settle();
    expect(world.errors).toHaveLength(1);
    expect(world.snapshots).toEqual([]);
  });

  it("is needed for an immediate flush: without one, a write waits for the write interval", () => {
    const world = new World();
    world.execute();
    world.behind.write();
    world.execute();
    return settle().then(() => {
      world.behind.write();
      expect(world.wakes).toEqual([world.us + INTERVAL_US]);
      expect(world.state.groups).toEqual([1]);
    });
  });
});

it("the write-behind buffer counts each changed entry once, even if the batch reports no commands for it", () => {
  const { heap, bench, behind } = new World();
  heap.unwrittenBytesMax = 40_000;
  const isFullAfter = (entries: number, at: number): boolean => {
    const commands = Array.from({ length: entries }, (_, index) => put(`${at} ${index}`));
    bench.batch([request({ sequence: at + 1, commands })]);
    behind.executed(0);
    const { full } = behind;
    if (full) behind.write();
    return full;
  };
  expect([100, 1, 100, 200].map(isFullAfter)).toEqual([false, false, true, true]);
});

it.each([
  [100, true],
  [1_000_000, false],
])("60,000 changes from a batch of %i bytes count as bulk changes, which pause execution: %s", (bytes, isBulk) => {
  const { heap, bench, behind } = new World();
  vi.spyOn(bench.executor, "bufferedChanges", "get").mockReturnValue(60_000);
  behind.executed(bytes, 1);
  expect([behind.full, heap.changedInBulk.mock.calls.length]).toEqual([isBulk, Number(isBulk)]);
  behind.write();
  expect(behind.full).toBe(false);
});

it.each([
  ["few changes wait for the whole interval", 10, [1]],
  ["many changes are written after 50 ms", 600_000, [1, 2]],
])("%s", async (_, bytes, groups) => {
  const world = new World();
  for (const afterUs of [0, 50_000]) {
    world.us += afterUs;
    world.execute(bytes);
    world.behind.write();
    await settle();
  }
  expect(world.state.groups).toEqual(groups);
});
