// Tier: simulation
/**
 * A replica that loses data after a view change must not contradict its votes in the new view (protocol sections 4 and
 * 7).
 */

import { describe, expect, it } from "vitest";
import type { Forgotten } from "../../../server/consensus/agreement/restart.ts";
import type { JournalRecord, Storage } from "../../../storage/base/contract.ts";
import { Administrator, addressAt } from "../administration.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { runUntil } from "../service/steps.ts";

const SELF = 3;

/** An idle cluster in view 1, in which nothing is decided yet. `end` is the last instance of view 0. */
async function afterViewChange() {
  const world = new FaultFreeWorld({});
  await world.play(5, () => world.scheduler.sleep(SECOND_US));
  new Administrator(world).order({ type: "setAddress", id: 1, address: addressAt("elsewhere") });
  const votes = ({ replica }: Machine): boolean => replica?.core.state.view === 1 && replica.core.state.heard;
  await runUntil(world, 20, () => world.machines.every(votes));
  return { world, machine: world.machines[SELF] as Machine, end: world.decided };
}

async function crashAfterJournaling(world: FaultFreeWorld, machine: Machine, record: JournalRecord): Promise<void> {
  let written = false;
  void (machine.storage as Storage).journal.append([record]).then(() => {
    written = true;
  });
  await runUntil(world, 20, () => written);
  machine.crash({ keep: "all", linger: false });
}

/** Starts the replica and runs until it is in view 1. Returns what it had forgotten on entering each view. */
async function restart(world: FaultFreeWorld, machine: Machine): Promise<Map<number, Forgotten | null>> {
  const entered = new Map<number, Forgotten | null>();
  machine.start();
  await runUntil(world, 20, () => {
    const core = machine.replica?.core;
    if (core && !entered.has(core.state.view)) entered.set(core.state.view, core.forgotten);
    return entered.has(1);
  });
  return entered;
}

describe("recovery after a membership (view) change", () => {
  it("a replica that lost its disk replays the old view, and still knows in the new one that its earlier votes are lost", async () => {
    const { world, machine } = await afterViewChange();
    machine.crash({ keep: "all", linger: false });
    machine.disk.lose();
    const entered = await restart(world, machine);
    expect([...entered.keys()]).toEqual([0, 1]);
    expect(entered.get(1)).toEqual({ until: null, regency: 0 });
  });

  it("a restarted replica with lost votes discards the old view's limit on how long it must abstain from voting", async () => {
    const { world, machine, end } = await afterViewChange();
    await crashAfterJournaling(world, machine, { type: "forgotten", until: end + 1, regency: 0 });
    expect([...(await restart(world, machine))]).toEqual([[1, { until: null, regency: 0 }]]);
  });

  it("a replica that lost its state store, but whose journal is in the new view, waits for that view's proof and does not run in the old one", async () => {
    const { world, machine } = await afterViewChange();
    await crashAfterJournaling(world, machine, { type: "regency", view: 1, regency: 1 });
    machine.disk.loseState();
    machine.disk.loseViews();
    const others = world.machines.filter((other) => other !== machine);
    for (const other of others) other.pause();
    machine.start();
    await world.run({ untilUs: world.nowUs + 3 * SECOND_US });
    expect(machine.host?.views.chain.newest.id, "the view link was lost with the state").toBe(0);
    expect(machine.replica?.core.state.view).toBeUndefined();
    for (const other of others) other.resume();
    await runUntil(world, 20, () => machine.replica?.core.state.view === 1);
  });
});

it("a replica that is stopped cleanly while it replays the end of a view abstains in the next one, where it may have voted", async () => {
  const { world, machine, end } = await afterViewChange();
  machine.stop(0);
  await runUntil(world, 20, () => machine.state === "down");
  machine.disk.loseState();
  machine.disk.loseViews();
  world.onEffects = (at, effects) => {
    if (at === machine && effects.some(({ type }) => type === "decide")) machine.stop(0);
  };
  machine.start();
  await runUntil(world, 20, () => machine.state === "down");
  world.onEffects = () => undefined;
  expect([...(await restart(world, machine)).keys()]).toEqual([1]);
  expect(machine.replica?.core.state.abstainingUntil).toBe(end + 1);
});
