// Tier: simulation
/** No accepted change strands the cluster (protocol section 7). The soak runs the search with fresh seeds. */

import { expect, it, onTestFinished, vi } from "vitest";
import { absenceWarnings } from "../../../admin/reads/absence.ts";
import { READY_AGE_MS_MAX } from "../../../protocol/base/limits.ts";
import { Views } from "../../../server/membership/views.ts";
import { Administrator, addressAt } from "../administration.ts";
import type { Machine } from "../machine.ts";
import { sourcesIn } from "../members/reports.ts";
import { MembersRun } from "../members/run.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { stepsIn } from "../service/steps.ts";

const CRASH = { keep: "all", linger: false } as const;
const isIn = (view: number) => (machine: Machine) => machine.replica?.core.state.view === view;

it.each([1, 2, 3, 4])("the cluster serves after the changes that kv accepts, with seed %d", async (seed) => {
  const { failure, story } = await new MembersRun({ seed, mode: seed % 2 === 0 ? "cft" : "bft" }).judge();
  expect(failure, story.join("\n")).toBeNull();
});

it("members that all lose their states right after a change start in the new view, without asking anybody", async () => {
  const world = new FaultFreeWorld({});
  const { until, put } = stepsIn(world, 30);
  const kv = await world.play(10, () => world.connect("writer", 0));
  new Administrator(world).order({ type: "setAddress", id: 1, address: addressAt("elsewhere") });
  await until(() => world.machines.every(isIn(1)));
  for (const machine of world.machines) machine.crash(CRASH);
  for (const machine of world.machines) {
    machine.disk.loseState();
    machine.start();
    await until(() => machine.replica !== null);
    expect([machine.replica?.core.state.view, machine.awaitedLinks]).toEqual([1, false]);
  }
  await put(kv, 30);
});

it("the successor of the only member fetches the state from it, if the log no longer reaches", async () => {
  const world = new FaultFreeWorld({ n: 1, f: 0, joining: 1, checkpointPeriod: 8 });
  const [founder, joiner] = world.machines as [Machine, Machine];
  const { until, put } = stepsIn(world, 90);
  const kv = await world.play(10, () => world.connect("writer", 0));
  joiner.crash(CRASH);
  const reached = world.decided;
  for (let left = 30; left > 0; left--) {
    await put(kv, 10);
    await world.run({ untilUs: world.nowUs + SECOND_US / 2 });
  }
  expect(founder.storage?.journal.base.instance).toBeGreaterThan(reached);
  const administrator = new Administrator(world);
  administrator.order(administrator.replacing(0, 1));
  await until(() => isIn(1)(founder));
  joiner.start();
  await until(() => founder.retired);
  await put(kv, 30);
});

it("a joiner without a journal does not recover in a view whose last batch is decided", async () => {
  const world = new FaultFreeWorld({ joining: 1 });
  const joiner = world.machines[4] as Machine;
  const { until } = stepsIn(world, 30);
  await world.play(10, () => world.connect("writer", 0));
  joiner.crash(CRASH);
  joiner.disk.lose();
  // The members stay in the old view, as they would while the view link is incomplete.
  const adopt = vi.spyOn(Views.prototype, "adopt").mockReturnValue();
  onTestFinished(() => adopt.mockRestore());
  const [administrator, end] = [new Administrator(world), world.decided + 1];
  administrator.order(administrator.adding(4));
  await until(() => world.decided === end);
  joiner.start();
  await until(() => joiner.replica?.executedInstance === end);
  await world.run({ untilUs: world.nowUs + 3 * SECOND_US });
  expect(joiner.replica?.core.state).toMatchObject({ view: 0, heard: true, forgotten: true });
});

it.each([1, 4])("a joiner that follows %d members under steady writes is present, and a dead one is not", async (n) => {
  const world = new FaultFreeWorld({ n, f: 0, joining: 1 });
  const [administrator, machine] = [new Administrator(world), world.machines[n] as Machine];
  const { scheduler } = world;
  const check = async () => {
    const changes = [{ expected: world.view.digest, change: administrator.adding(n) }];
    return (await absenceWarnings(sourcesIn(world), changes, { signed: true })).map(({ code }) => code);
  };
  await world.play(30, async () => {
    const kv = await world.connect("writer", 0);
    const writing = world.writeRate([kv], 3 * SECOND_US);
    const checks = [];
    for (let left = 30; left > 0; left--) checks.push(scheduler.sleep(left * 37_000).then(check));
    expect((await Promise.all(checks)).flat()).toEqual([]);
    await writing;
    machine.crash(CRASH);
    expect(await check()).toEqual(["STOPS_CLUSTER", "STRANDS_CLUSTER"]);
  });
});

it.each(["bft", "cft"] as const)(
  "in mode %s, a join with an old READY is dropped, and costs no leader change",
  async (mode) => {
    const world = new FaultFreeWorld({ mode, n: mode === "bft" ? 4 : 3, joining: 1 });
    const { until, put } = stepsIn(world, 30);
    const kv = await world.play(10, () => world.connect("writer", 0));
    const administrator = new Administrator(world);
    const { n } = world.view;
    const send = administrator.sign(administrator.replacing(1, n));
    await world.run({ untilUs: world.nowUs + READY_AGE_MS_MAX * 1_000 + SECOND_US });
    send();
    await world.run({ untilUs: world.nowUs + 120 * SECOND_US });
    const { decided } = world;
    await world.run({ untilUs: world.nowUs + 120 * SECOND_US });
    expect([world.view.id, world.decided]).toEqual([0, decided]);
    expect(world.machines.slice(0, n).map(({ replica }) => replica?.core.regency)).toEqual(Array(n).fill(0));
    await put(kv, 10);
    administrator.order(administrator.replacing(1, n));
    await until(() => world.view.id === 1);
  },
);
