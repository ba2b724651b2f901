// Tier: simulation
/** Administrators move the leader of whole replicas, with the SDK and in virtual time (protocol section 5). */

import { expect, test } from "vitest";
import type { Administration } from "../../../admin/administration.ts";
import { awaitLeader } from "../../../admin/route/leader-move.ts";
import { followToNewest } from "../../../client/session/newest-view.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { encodeMove } from "../../../protocol/ordering/move.ts";
import { Administrator } from "../administration.ts";
import type { Machine } from "../machine.ts";
import { Connector, sendUnreviewed } from "../progress/connector.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import type { WorldOptions } from "../world.ts";

function simulate(
  options: Partial<WorldOptions>,
  program: (world: FaultFreeWorld, admin: Pick<Administration, "moveLeader">) => Promise<void>,
) {
  const world = new FaultFreeWorld(options);
  return world.play(120, async () => {
    await world.scheduler.sleep(SECOND_US);
    const route = await new Connector(world).openRoute();
    await program(world, {
      async moveLeader(leader) {
        await followToNewest(route.session, 2_000);
        const previous = route.session.leader;
        await sendUnreviewed(route, { type: "moveLeader", replica: leader }, world.level);
        await awaitLeader(route, leader, { timeoutMs: 2_000 });
        return { previous, leader };
      },
    });
  });
}

const POWER_OFF = { keep: "none", linger: false } as const;
const machineOf = (world: FaultFreeWorld, id: number): Machine => world.machines[id] as Machine;

/** The regencies that the running replicas have installed or want, after three idle seconds. */
async function regencies(world: FaultFreeWorld): Promise<number[]> {
  await world.scheduler.sleep(3 * SECOND_US);
  const states = world.machines.flatMap(({ replica }) => replica?.core.state ?? []);
  return [...new Set(states.flatMap(({ regency, wantedRegency }) => [regency, wantedRegency]))];
}

test.each([
  { n: 4, f: 1, mode: "bft" },
  { n: 7, f: 2, mode: "bft" },
  { n: 3, f: 1, mode: "cft" },
] as const)(
  "$n replicas in mode $mode transfer leadership to any member in one leader change, with puts under 100 ms",
  (sizes) =>
    simulate(sizes, async (world, admin) => {
      const writers = await Promise.all([1, 2, 3].map((endpoint) => world.connect(`writer ${endpoint}`, endpoint)));
      let [moving, longestUs, puts, changes] = [true, 0, 0, 0];
      world.effectWatchers.push(({ self }, { type }) => void (type === "regency" && self === 0 && changes++));
      const writing = writers.map(async (kv) => {
        for (; moving; puts++) {
          const sinceUs = world.nowUs;
          await kv.put("k", "v");
          longestUs = Math.max(longestUs, world.nowUs - sinceUs);
        }
      });
      const last = sizes.n - 1;
      let previous = 0;
      for (const leader of [last, 1, 1, 0, 1, last]) {
        expect(await admin.moveLeader(leader)).toEqual({ previous, leader });
        previous = leader;
      }
      moving = false;
      await Promise.all(writing);
      expect(longestUs).toBeLessThan(100_000);
      expect(await regencies(world)).toEqual([2 * sizes.n + last]);
      expect([changes, machineOf(world, 0).executor?.revision]).toEqual([5, puts]);
    }),
);

test("in a leadership transfer, the old leader does not start the leader change early, and each replica sends one STOP", () =>
  simulate({}, async (world, admin) => {
    const stops: number[] = [];
    const wantedAtMove: (number | undefined)[] = [];
    world.effectWatchers.push(({ self }, effect) => {
      if (effect.type === "broadcast" && effect.message.type === "STOP") stops.push(self);
      if (self !== 0 || effect.type !== "move") return;
      wantedAtMove.push(machineOf(world, 0).replica?.core.state.wantedRegency);
    });
    await admin.moveLeader(3);
    expect(wantedAtMove).toEqual([0]);
    expect(stops.sort()).toEqual([0, 1, 2, 3]);
  }));

test("a leadership transfer to a member that is down times out, and a transfer to a running member still works", () =>
  simulate({}, async (world, admin) => {
    machineOf(world, 2).crash(POWER_OFF);
    await world.scheduler.sleep(2 * SECOND_US);
    const message = expect.stringContaining("replica 2 has not taken over, and replica 0 leads");
    await expect(admin.moveLeader(2)).rejects.toMatchObject({ code: "TIMEOUT", message });
    expect(await regencies(world)).toEqual([0]);
    expect(await admin.moveLeader(3)).toEqual({ previous: 0, leader: 3 });
  }));

test("a leader chosen by a leadership transfer that crashes is replaced, and does not regain leadership after its restart", () =>
  simulate({}, async (world, admin) => {
    const kv = await world.connect("writer", 1);
    const down = machineOf(world, 3);
    down.crash(POWER_OFF);
    await admin.moveLeader(1);
    await admin.moveLeader(2);
    down.start();
    await regencies(world);
    machineOf(world, 2).crash(POWER_OFF);
    await kv.put("k", "v");
    machineOf(world, 2).start();
    expect(await regencies(world)).toEqual([3]);
    expect(world.trace.counts.get("moves: followed")).toBe(6);
  }));

test("replaying an administrator's signed leadership transfer (MOVE) does not change the leader", () =>
  simulate({}, async (world, admin) => {
    const nowMs = Math.floor(world.clock.wallMs());
    const order = { type: "move", number: nowMs * 1_000, notAfterMs: nowMs + 3_600_000, body: encodeMove(2) } as const;
    const send = (): void => new Administrator(world).send(order, world.crypto.sha256(utf8("carrier")));
    send();
    expect(await regencies(world)).toEqual([2]);
    await admin.moveLeader(3);
    send();
    expect(await regencies(world)).toEqual([3]);
  }));

test("moveLeader rejects a non-member, and any target when leaders rotate", async () => {
  await simulate({}, async (_, admin) => {
    await expect(admin.moveLeader(4)).rejects.toThrow("replica 4 is not a member; the members are 0, 1, 2, 3");
    await expect(admin.moveLeader(0.5)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });
  await simulate({ rotation: 100 }, (_, admin) => expect(admin.moveLeader(1)).rejects.toThrow("lead in turn"));
});
