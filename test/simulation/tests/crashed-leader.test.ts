// Tier: simulation
/**
 * A leader whose process is gone is replaced without a timeout, and a running one never is (protocol section 5, "A
 * crashed leader").
 */
import { expect, test } from "vitest";
import { variants } from "../../support/soak.ts";
import { Administrator, addressAt } from "../administration.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import type { WorldOptions } from "../world.ts";

const KILLED = { keep: "all", linger: true } as const;
const POWER_OFF = { keep: "none", linger: false } as const;
const BFT = { n: 4, f: 1, mode: "bft" } as const;
const CFT = { n: 3, f: 1, mode: "cft" } as const;
const SEEDS = variants([1], [2, 3, 4]);
/** A fifth of the request timeout, and far below every timeout that could replace the leader. */
const AT_ONCE_US = 200_000;

const machineOf = (world: FaultFreeWorld, id: number): Machine => world.machines[id] as Machine;
const wanted = (world: FaultFreeWorld): number[] =>
  world.machines.flatMap(({ replica }) => replica?.core.state.wantedRegency ?? []);

/** `put` resolves with the time that a put took. */
function simulate(
  options: Partial<WorldOptions>,
  program: (world: FaultFreeWorld, put: () => Promise<number>) => Promise<void>,
  prepare: (world: FaultFreeWorld) => void = () => undefined,
) {
  const world = new FaultFreeWorld(options);
  prepare(world);
  return world.play(120, async () => {
    const kv = await world.connect("writer", 0);
    const put = async (): Promise<number> => {
      const sinceUs = world.nowUs;
      await kv.put("k", "v");
      return world.nowUs - sinceUs;
    };
    await put();
    await world.scheduler.sleep(SECOND_US);
    await program(world, put);
  });
}

test.each([BFT, CFT].flatMap((sizes) => SEEDS.map((seed) => ({ seed, ...sizes }))))(
  "in mode $mode, each successive leader is replaced within 200 ms of being killed (seed $seed)",
  (options) =>
    simulate(options, async (world, put) => {
      for (let leader = 0; leader < options.n; leader++) {
        machineOf(world, leader).crash(KILLED);
        expect(await put()).toBeLessThan(AT_ONCE_US);
        machineOf(world, leader).start();
        await world.scheduler.sleep(3 * SECOND_US);
        expect(world.highestRegency).toBe(leader + 1);
      }
    }),
);

test.each([
  { n: 7, f: 2, mode: "bft" },
  { n: 5, f: 2, mode: "cft" },
] as const)("in mode $mode, a leader change immediately skips a successor that was killed earlier", (sizes) =>
  simulate(sizes, async (world, put) => {
    machineOf(world, 1).crash(KILLED);
    await world.scheduler.sleep(10 * SECOND_US);
    expect(world.highestRegency).toBe(0);
    machineOf(world, 0).crash(KILLED);
    expect(await put()).toBeLessThan(AT_ONCE_US);
    expect(world.highestRegency).toBe(2);
  }),
);

test("with rotating leaders, a killed member is skipped as leader immediately, and it leads again after a restart", () =>
  simulate({ rotation: 5 }, async (world, put) => {
    machineOf(world, 2).crash(KILLED);
    for (let puts = 0; puts < 60; puts++) expect(await put()).toBeLessThan(AT_ONCE_US / 2);
    machineOf(world, 2).start();
    await world.scheduler.sleep(3 * SECOND_US);
    const regency = world.highestRegency;
    for (let puts = 0; puts < 60; puts++) await put();
    expect(world.highestRegency).toBe(regency);
  }));

test.each([BFT, CFT])(
  "in mode $mode, a leader that lost power is replaced by timeout, not by crash detection",
  (sizes) =>
    simulate(sizes, async (world, put) => {
      machineOf(world, 0).crash(POWER_OFF);
      expect(await put()).toBeGreaterThan(SECOND_US);
      expect(world.trace.counts.get("suspected: LEADER_DOWN")).toBeUndefined();
    }),
);

test.each(
  [BFT, CFT].flatMap((sizes) => [
    { port: "accepts connections", rejects: false, ...sizes },
    { port: "is blocked by a firewall", rejects: true, ...sizes },
  ]),
)(
  "followers do not treat a live leader as crashed when its peer links are reset (mode $mode, client port $port)",
  ({ rejects, n, f, mode }) =>
    simulate(
      { n, f, mode },
      async (world, put) => {
        for (let round = 0; round < 3; round++) {
          for (let follower = 1; follower < n; follower++) world.network.breakBetween(0, follower);
          await world.scheduler.sleep(SECOND_US);
          await put();
        }
        expect(new Set(wanted(world))).toEqual(new Set([0]));
      },
      (world) => {
        world.links.rejects = () => rejects;
      },
    ),
);

test.each([BFT, CFT])("in mode $mode, a clean stop of the leader causes one leader change", (sizes) =>
  simulate(sizes, async (world, put) => {
    machineOf(world, 0).stop(1_000);
    await world.scheduler.sleep(3 * SECOND_US);
    await put();
    expect(new Set(wanted(world))).toEqual(new Set([1]));
  }),
);

test.each([BFT, CFT].flatMap((sizes) => SEEDS.map((seed) => ({ seed, ...sizes }))))(
  "in mode $mode, a leader with a slow disk is not replaced when it reopens its ports after a membership change (seed $seed)",
  (options) =>
    simulate(options, async (world, put) => {
      const administrator = new Administrator(world);
      machineOf(world, 0).diskUs = { min: 20_000, max: 100_000 };
      for (let view = 1; view <= 3; view++) {
        administrator.order({ type: "setAddress", id: 2, address: addressAt(`site-${view}`) });
        await world.scheduler.sleep(3 * SECOND_US);
        await put();
        expect(world.view.id).toBe(view);
      }
      expect([...world.regencies]).toEqual([]);
      expect(new Set(wanted(world))).toEqual(new Set([0]));
    }),
);
