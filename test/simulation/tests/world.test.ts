// Tier: simulation
/**
 * The simulator's building blocks: attackers that control replicas, twins that share one identity, and machines that
 * crash and pause.
 */
import { describe, expect, it } from "vitest";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { noteSettled } from "../../../server/replica/settled.ts";
import type { Storage } from "../../../storage/base/contract.ts";
import { searched } from "../../support/soak.ts";
import type { RunObserver } from "../checkers/events.ts";
import type { Attacker } from "../contract.ts";
import type { DiskCopy } from "../disk.ts";
import type { Machine } from "../machine.ts";
import { RELIABLE } from "../network.ts";
import { drawOddPlan, type Plan } from "../plan.ts";
import { runSeed } from "../run.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;

/** A plan with no faults except those that the test injects. */
function faultFreePlan(seed: number): Plan {
  const faultFree = { everyUs: new Map(), profile: RELIABLE, drift: 0, deadAtLast: 0, byzantine: 0, mallory: false };
  return { ...drawOddPlan(seed), n: 4, f: 1, clients: 2, safetyUs: 6 * SECOND_US, ...faultFree };
}

function worldOf(
  options: {
    twins?: readonly ReplicaId[];
    observer?: RunObserver;
    commands?: number;
    exceedsFaultBound?: boolean;
  } = {},
): World {
  const { seed, n, f, clients, workload, consensus } = faultFreePlan(9);
  const { twins = [], observer = {}, commands = workload.commands, exceedsFaultBound = false } = options;
  const sizes = { seed, n, f, clients, workload: { ...workload, commands }, consensus, twins, exceedsFaultBound };
  return new World({ ...sizes, checkpointPeriod: 1_000, signedRequests: false, observers: () => [observer] });
}

const MUTE: Attacker = { rewrite: () => [], observe: () => undefined, idle: () => [] };

describe("a simulated Byzantine replica", () => {
  it("does not stop the others from completing every call by dropping all its outgoing messages", async () => {
    let made = 0;
    const attackers = [
      () => {
        made++;
        return MUTE;
      },
    ];
    const report = await runSeed({ seed: 9, plan: { ...faultFreePlan(9), byzantine: 1 }, attackers });
    expect(report.failure).toBeNull();
    expect(made).toBe(1);
    expect(report.counts["calls: unknown"] ?? 0).toBe(0);
  });

  it("is replaced as leader if it stays silent", async () => {
    const world = worldOf();
    world.corrupt(0, () => MUTE);
    world.start();
    await world.run({ untilUs: 8 * SECOND_US });
    expect(world.highestRegency).toBeGreaterThan(0);
    expect(world.decided).toBeGreaterThan(3);
  });

  it("observes incoming messages, is polled regularly, and is hidden from the checkers", async () => {
    const heard = new Set<string>();
    const told = new Set<ReplicaId>();
    let idles = 0;
    const attacker: Attacker = {
      rewrite: (outgoing) => [outgoing],
      observe: (_from, message) => heard.add(message.type),
      idle: () => {
        idles++;
        return [];
      },
    };
    const tell = ({ replica }: { replica: ReplicaId }) => void told.add(replica);
    const world = worldOf({ observer: { decided: tell, executed: tell, voted: tell, memory: tell, restarted: tell } });
    world.corrupt(2, () => attacker);
    world.start();
    await world.run({ untilUs: 3 * SECOND_US });
    expect(heard).toContain("WRITE");
    expect(idles).toBeGreaterThanOrEqual(35);
    expect([...told].sort()).toEqual([0, 1, 3]);
  });
});

describe("simulated twins (a duplicated replica)", () => {
  it("are two machines with one member's identity, each talking to the peers that can reach it", async () => {
    const world = worldOf({ twins: [1] });
    expect(world.machines.map((machine) => machine.self)).toEqual([0, 1, 2, 3, 1]);
    const [, first, , , second] = world.machines;
    // Replica 3 reaches only the second copy, and all others only the first.
    world.network.block(
      [
        [3, 1],
        [1, 3],
        [0, 4],
        [4, 0],
        [2, 4],
        [4, 2],
      ],
      SECOND_US,
    );
    world.start();
    await world.run({ untilUs: 5 * SECOND_US });
    expect(world.decided).toBeGreaterThan(3);
    expect(first?.replica?.core.lastDecided).toBeGreaterThan(3);
    expect(first?.replica?.core.statusOf(3)).toBeUndefined();
    expect(second?.replica?.core.statusOf(3)).toBeDefined();
    expect(second?.replica?.core.statusOf(0)).toBeUndefined();
  });
});

describe("a simulated replica", () => {
  it("loses its unsynced writes in a crash, keeps the synced ones, and catches up after a restart", async () => {
    /** The same run up to a crash during a write. */
    const crashed = async (keep: "none" | "all") => {
      const world = worldOf();
      const machine = world.machines[2] as Machine;
      const records = (): number => machine.disk.records("journal") + machine.disk.records("state");
      world.start();
      await world.run({ untilUs: 3 * SECOND_US, done: () => world.decided >= 3 && machine.disk.pendingWrites > 0 });
      const synced = records();
      machine.crash({ keep, linger: false });
      return { world, machine, synced, kept: records() };
    };
    const { world, machine, synced, kept } = await crashed("none");
    expect(machine.state).toBe("down");
    expect(synced).toBeGreaterThan(0);
    expect(kept).toBe(synced);
    expect((await crashed("all")).kept).toBeGreaterThan(kept);
    const missed = world.decided + 1;
    await world.run({ untilUs: 4 * SECOND_US, done: () => world.decided >= missed });
    machine.start();
    await world.run({ untilUs: 6 * SECOND_US });
    expect(machine.state).toBe("up");
    expect(machine.replica?.core.lastDecided).toBeGreaterThanOrEqual(missed);
  });

  it("serves no reads and takes no checkpoint until its peers confirm the state that it fetched, also after a restart", async () => {
    const world = worldOf();
    world.start();
    await world.run({ untilUs: 1_150_000 });
    const machine = world.machines[2] as Machine;
    const settled = world.decided + 4;
    const noted = noteSettled((machine.storage as Storage).state, settled);
    await world.run({ untilUs: 1_170_000 });
    await noted;
    machine.crash({ keep: "all", linger: false });
    machine.start();
    const seen: { executed: number; reads: boolean; roots: number }[] = [];
    for (let untilUs = 1_175_000; untilUs < 6 * SECOND_US; untilUs += 5_000) {
      await world.run({ untilUs });
      const { replica } = machine;
      if (!replica) continue;
      const { newest } = replica.archive.status.checkpoints;
      seen.push({
        executed: replica.executedInstance,
        reads: replica.readiness.recovered,
        roots: newest?.instance ?? settled,
      });
    }
    const before = seen.filter(({ executed }) => executed < settled);
    const after = seen.filter(({ executed }) => executed >= settled);
    expect(before.length).toBeGreaterThan(1);
    expect(after.length).toBeGreaterThan(1);
    expect(before.some(({ reads }) => reads)).toBe(false);
    expect(after.every(({ reads }) => reads)).toBe(true);
    expect(Math.min(...seen.map(({ roots }) => roots))).toBeGreaterThanOrEqual(settled);
  });

  it("raises ROLLED_BACK if restarted from an older copy of its disk, and keeps the alarm after recovering", async () => {
    const world = worldOf();
    world.start();
    const machine = world.machines[2] as Machine;
    await world.run({ untilUs: 2 * SECOND_US, done: () => machine.replica?.executedInstance === 3 });
    const copy = machine.disk.copy();
    await world.run({ untilUs: 4 * SECOND_US });
    machine.crash({ keep: "all", linger: false });
    machine.disk.restore(copy);
    machine.start();
    await world.run({ untilUs: 10 * SECOND_US });
    expect(machine.replica?.core.state).toMatchObject({ forgotten: false, heard: true });
    expect(machine.host?.alarms.map(({ code }) => code)).toEqual(["ROLLED_BACK"]);
    machine.host?.checkRecovery();
    expect(machine.host?.alarms[0]?.detail).toContain("recovery is complete");
  });

  it("raises OTHER_HISTORY if its peers were rolled back, keeps its own history as evidence, and adopts theirs", async () => {
    const world = worldOf({ exceedsFaultBound: true });
    world.start();
    const others = world.machines.slice(0, 3);
    const alone = world.machines[3] as Machine;
    const reached = (instance: number) => (machine: Machine) => (machine.replica?.executedInstance ?? 0) >= instance;
    await world.run({ untilUs: 2 * SECOND_US, done: () => world.machines.every(reached(2)) });
    const copies = others.map((machine) => machine.disk.copy());
    const copied = Math.max(...others.map(({ replica }) => replica?.executedInstance ?? 0));
    await world.run({ untilUs: 4 * SECOND_US, done: () => reached(copied + 4)(alone) });
    for (const machine of world.machines) machine.crash({ keep: "all", linger: false });
    for (const [index, machine] of others.entries()) {
      machine.disk.restore(copies[index] as DiskCopy);
      machine.start();
    }
    await world.run({ untilUs: 10 * SECOND_US });
    alone.start();
    await world.run({ untilUs: 30 * SECOND_US });
    const codes = () => alone.host?.alarms.map(({ code }) => code);
    expect(codes()).toEqual(["OTHER_HISTORY"]);
    expect(alone.disk.aside).toEqual(["aside/journal-1", "aside/state-1"]);
    expect(new Set(world.machines.map(({ replica }) => replica?.core.state.lastDecided.digest)).size).toBe(1);
    alone.crash({ keep: "all", linger: false });
    alone.start();
    await world.run({ untilUs: 32 * SECOND_US });
    expect(codes()).toEqual(["OTHER_HISTORY"]);
    alone.disk.forgetKeptHistory();
    await alone.host?.checkStores();
    expect(codes()).toEqual([]);
  });

  it("raises OTHER_HISTORY while it is still ahead of its rolled-back peers", async () => {
    const world = worldOf({ commands: 2_000, exceedsFaultBound: true });
    world.start();
    const others = world.machines.slice(0, 3);
    const alone = world.machines[3] as Machine;
    const executed = (machine: Machine) => machine.replica?.executedInstance ?? 0;
    await world.run({ untilUs: 2 * SECOND_US, done: () => world.machines.every((machine) => executed(machine) >= 2) });
    const copies = others.map((machine) => machine.disk.copy());
    const copied = Math.max(...others.map(executed));
    await world.run({ untilUs: searched(12, 6) * SECOND_US });
    const most = executed(alone);
    for (const machine of world.machines) machine.crash({ keep: "all", linger: false });
    for (const [index, machine] of others.entries()) {
      machine.disk.restore(copies[index] as DiskCopy);
      machine.start();
    }
    await world.run({ untilUs: 20 * SECOND_US, done: () => others.every((machine) => executed(machine) > copied + 2) });
    alone.start();
    const noticed = () => alone.host?.alarms.some(({ code }) => code === "OTHER_HISTORY") ?? false;
    await world.run({ untilUs: 40 * SECOND_US, done: noticed });
    expect(noticed()).toBe(true);
    expect(Math.max(...others.map(executed))).toBeLessThan(most);
  });

  it("still shuts down if it retires (leaves the cluster) while it is being stopped", async () => {
    const world = worldOf();
    world.start();
    await world.run({ untilUs: 3 * SECOND_US });
    const machine = world.machines[2] as Machine;
    machine.replica?.leave({ type: "retired" });
    machine.stop(0);
    await world.run({ untilUs: 5 * SECOND_US });
    expect(machine.state).toBe("down");
  });

  it("decides nothing while paused, and catches up after it resumes", async () => {
    const world = worldOf();
    world.start();
    await world.run({ untilUs: 2 * SECOND_US });
    const machine = world.machines[3];
    const decided = machine?.replica?.core.lastDecided;
    machine?.pause();
    await world.run({ untilUs: 5 * SECOND_US });
    expect(machine?.replica?.core.lastDecided).toBe(decided);
    machine?.resume();
    await world.run({ untilUs: 7 * SECOND_US });
    expect(machine?.replica?.core.lastDecided).toBe(world.decided);
  });
});
