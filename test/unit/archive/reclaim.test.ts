/** When a replica gives disk space back (protocol section 6, "Reclaiming space"). */

import { expect, test } from "vitest";
import { BANDWIDTH_MBIT_MIN } from "../../../protocol/ordering/progress.ts";
import { Reclaim, type ReclaimParts } from "../../../server/archive/reclaim.ts";

const MIB = 1024 * 1024;

/** A replica whose disk holds the state, the log, and garbage that a pass removes. */
class World {
  space = { storedBytes: 100 * MIB, currentBytes: 60 * MIB, compactions: 0 };
  readonly applied = { instance: 1_000 };
  readonly journal = { logBytes: 100 * MIB, tailFrom: () => this.applied.instance };
  readonly status = { newest: null, computing: false, period: 1 };
  readonly images = { inUse: false };
  garbageBytes = 0;
  /** Space that no pass can free. */
  overheadBytes = 0;
  renews = true;
  hasSpace = true;
  releases = 0;
  /** For each pass, the first instance that it kept. */
  readonly passes: number[] = [];
  #us = 0;
  readonly reclaim = new Reclaim({
    bandwidthMbitMin: BANDWIDTH_MBIT_MIN,
    executor: this,
    clock: { nowUs: () => this.#us },
    checkpoints: {
      status: this.status,
      images: this.images,
      release: () => void this.releases++,
      renew: async (keptFrom, meanwhile) => {
        this.passes.push(keptFrom);
        this.journal.logBytes = 0;
        if (this.renews) await meanwhile();
        return this.renews;
      },
    },
    storage: {
      journal: this.journal as unknown as ReclaimParts["storage"]["journal"],
      diskUse: async () => ({
        journalBytes: this.journal.logBytes,
        stateBytes: this.stateBytes,
        stagingBytes: 0,
        asideBytes: 0,
      }),
      shrink: async () => {
        if (this.hasSpace) this.garbageBytes = 0;
        return this.hasSpace;
      },
    },
  });

  get stateBytes(): number {
    return this.space.storedBytes + this.garbageBytes + this.overheadBytes;
  }

  remove(bytes: number): void {
    this.space = { ...this.space, storedBytes: this.space.storedBytes - bytes };
    this.garbageBytes += bytes;
  }

  async pass(seconds: number, { low = false, each = () => undefined as unknown } = {}): Promise<this> {
    for (let second = 0; second < seconds; second++) {
      this.#us += 1_000_000;
      each();
      await this.reclaim.check(low);
    }
    return this;
  }
}

const started = () => new World().pass(20);

test("disk space reclamation does not start for a large log or a small deletion", async () => {
  const world = await started();
  world.journal.logBytes = 1_000 * MIB;
  world.remove(10 * MIB);
  await world.pass(60);
  expect(world.passes).toEqual([]);
});

test("disk space reclamation runs once after a deletion, when the state stops shrinking and no checkpoint is running", async () => {
  const world = await started();
  await world.pass(9, { each: () => world.remove(10 * MIB) });
  world.status.computing = true;
  await world.pass(5);
  expect(world.passes).toEqual([]);
  world.status.computing = false;
  await world.pass(60);
  expect([world.passes, world.garbageBytes]).toEqual([[1_000], 0]);
});

test("disk space reclamation keeps the last few seconds of batches in the log", async () => {
  const world = await started();
  world.space.compactions++;
  await world.pass(1, { each: () => (world.applied.instance += 500) });
  expect(world.passes).toEqual([1_000]);
});

test("disk space reclamation reports freeable space before it runs, and none afterwards", async () => {
  const world = await started();
  world.overheadBytes = 30 * MIB;
  const freeable = () => world.reclaim.freeable(world.stateBytes + world.journal.logBytes);
  expect(freeable()).toBeGreaterThan(130 * MIB);
  world.remove(40 * MIB);
  await world.pass(5);
  expect([world.passes.length, freeable()]).toEqual([1, 0]);
});

test("disk space reclamation runs once on a nearly full disk, and does not keep repeating", async () => {
  const world = await started();
  world.overheadBytes = 300 * MIB;
  await world.pass(120, { low: true });
  expect(world.passes).toHaveLength(1);
});

test.each([
  ["waits about 10 minutes for a replica that is fetching a checkpoint", false, 642],
  ["on a nearly full disk does not wait for a replica that is fetching a checkpoint", true, 0],
])("disk space reclamation %s", async (_, low, seconds) => {
  const world = await started();
  world.images.inUse = true;
  world.remove(90 * MIB);
  await world.pass(seconds, { low });
  expect(world.passes).toEqual([]);
  await world.pass(5, { low });
  expect(world.passes).toHaveLength(1);
});

test("disk space reclamation is retried if it could not replace the checkpoint", async () => {
  const world = await started();
  world.renews = false;
  world.remove(90 * MIB);
  await world.pass(3);
  world.renews = true;
  await world.pass(60);
  expect([world.passes.length, world.garbageBytes]).toEqual([2, 0]);
});

test("disk space reclamation frees the space of deletions from before a restart", async () => {
  const world = new World();
  world.remove(99 * MIB);
  await world.pass(20);
  expect(world.garbageBytes).toBe(0);
});

test("disk space reclamation is retried if there was too little free space to compact the store", async () => {
  const world = await started();
  world.hasSpace = false;
  world.remove(10 * MIB);
  await world.pass(30, { low: true });
  world.hasSpace = true;
  await world.pass(30, { low: true });
  expect(world.garbageBytes).toBe(0);
});

test("a replica drops its checkpoints if a nearly full disk keeps filling, but not while free space is stable", () => {
  const world = new World();
  for (const free of [900, 300]) world.reclaim.guard(false, free * MIB);
  for (const free of [250, 240, 240]) world.reclaim.guard(true, free * MIB);
  expect(world.releases).toBe(0);
  for (const free of [200, 200]) world.reclaim.guard(true, free * MIB);
  expect(world.releases).toBe(1);
});

test("disk space reclamation on a nearly full disk runs again after a history compaction, even if it freed nothing before", async () => {
  const world = await started();
  world.overheadBytes = 50 * MIB;
  await world.pass(30, { low: true });
  world.overheadBytes = 0;
  world.remove(10 * MIB);
  world.space.compactions++;
  await world.pass(30, { low: true });
  expect(world.garbageBytes).toBe(0);
});
