// Tier: simulation
/**
 * Watches from end to end (docs/internals/store.md, "Watches"): the SDK, whole replicas with their stores, and clients
 * that write, on a virtual clock, while replicas lose power one after the other.
 */

import { expect, test } from "vitest";
import type { Kv } from "../../../client/kv/kv.ts";
import { latin1 } from "../../../protocol/base/bytes.ts";
import type { QuorateError } from "../../../protocol/base/errors.ts";
import { LEVEL_2 } from "../../support/levels.ts";
import { SOAK, variants } from "../../support/soak.ts";
import { Administrator } from "../administration.ts";
import { identityOf } from "../crypto.ts";
import { WALL_START_MS } from "../machine.ts";
import { drawOddPlan } from "../plan.ts";
import { runUntil } from "../service/steps.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;
const WRITERS = 3;

function worldOf(seed: number): World {
  const { workload, consensus } = drawOddPlan(9);
  const world = new World({
    seed,
    n: 4,
    f: 1,
    clients: WRITERS,
    workload: { ...workload, commands: 400, callers: 2, thinkUs: SOAK ? 60_000 : 200_000, readShare: 0.2 },
    consensus,
    checkpointPeriod: 1_000,
    signedRequests: false,
    extraEndpoints: 1,
    observers: () => [],
  });
  return world;
}

/** Runs the world until the promise resolves, and returns its value. */
async function settled<T>(world: World, promise: Promise<T>): Promise<T> {
  const outcome: { value?: T } = {};
  promise.then(
    (value) => {
      outcome.value = value;
    },
    (error: unknown) => world.scheduler.fail(error),
  );
  await runUntil(world, 60, () => "value" in outcome);
  return outcome.value as T;
}

function connected(world: World): Promise<Kv<string>> {
  const { scheduler } = world;
  const clock = {
    monotonicMs: () => scheduler.nowUs / 1000,
    wallMs: () => WALL_START_MS + scheduler.nowUs / 1000,
    after: (delayMs: number, run: () => void) => scheduler.after(delayMs * 1000, run),
    turnEnd: (run: () => void) => void scheduler.after(scheduler.random.below(50), run),
    random: () => scheduler.random.next(),
  };
  const identity = identityOf("a watching client");
  const ends = { cluster: world.file, identity, crypto: world.crypto, transport: world.transport(WRITERS) };
  return settled(world, world.open({ ...ends, clock }));
}

/** Records a watch's events as text, and its start revision. */
class Watched {
  readonly prefix: string;
  readonly changes: string[] = [];
  after = -1;

  constructor(world: World, kv: Kv<string>, prefix: string) {
    this.prefix = prefix;
    this.#follow(kv).catch((error: unknown) => world.scheduler.fail(error));
  }

  async #follow(kv: Kv<string>): Promise<void> {
    for await (const change of kv.watch({ prefix: this.prefix, progress: true })) {
      if (change.type === "put") this.changes.push(`${change.revision} ${change.key}=${change.value}`);
      else if (change.type === "delete") this.changes.push(`${change.revision} ${change.key}`);
      else if (this.after < 0) this.after = Number(change.revision);
    }
  }
}

test.each(variants([2], [1]))(
  "a watch delivers every change once and in order while replicas crash and restart (seed %i)",
  async (seed) => {
    const world = worldOf(seed);
    const { machines, scheduler, clients } = world;
    const administrator = new Administrator(world);
    world.start();
    const kv = await connected(world);
    const early = kv.watch().next();
    expect(
      await settled(
        world,
        early.catch((error: QuorateError) => error.code),
      ),
    ).toBe("LEVEL_TOO_LOW");
    for (let level = 1; level <= LEVEL_2; level++) {
      administrator.raise(level);
      await runUntil(world, 60, () => machines.every(({ executor }) => executor?.level === level));
    }
    const watches = ["k0", "k1", ""].map((prefix) => new Watched(world, kv, prefix));
    await runUntil(world, 60, () => watches.every(({ after }) => after >= 0));
    for (let crash = 0; crash < 3; crash++) {
      await world.run({ untilUs: world.nowUs + SECOND_US });
      const machine = scheduler.random.pick(machines);
      machine.crash({ keep: "all", linger: scheduler.random.chance(0.5) });
      await world.run({ untilUs: world.nowUs + SECOND_US });
      machine.start();
    }
    for (const client of clients) client.finish();
    await runUntil(world, 60, () => clients.every(({ finished }) => finished) && world.converged(machines));
    await world.run({ untilUs: world.nowUs + 3 * SECOND_US });
    const history = machines[0]?.executor?.history;
    for (const { prefix, after, changes } of watches) {
      const all = [...(history?.changes(after) ?? [])].filter(({ key }) => key.startsWith(prefix));
      expect(all.length).toBeGreaterThan(10);
      expect(changes).toEqual(
        all.map(({ key, revision, version }) => `${revision} ${key}${version ? `=${latin1(version.value())}` : ""}`),
      );
    }
  },
  240_000,
);
