/** The level rises while clients write (protocol section 9): whole replicas of two releases, on a virtual clock. */
import { describe, expect, it } from "vitest";
import { fromHex } from "../../../protocol/base/bytes.ts";
import type { QuorateError } from "../../../protocol/base/errors.ts";
import { decodeRequest } from "../../../protocol/ordering/request.ts";
import { faultsTolerated, type Mode } from "../../../protocol/ordering/view.ts";
import { foundingUpgradesText } from "../../../server/process/founding-upgrades.ts";
import { Administrator, addressAt, administratorIn } from "../administration.ts";
import { AgreementChecker } from "../checkers/agreement.ts";
import { StateRootsChecker } from "../checkers/state-roots.ts";
import type { Machine } from "../machine.ts";
import { drawOddPlan } from "../plan.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;
const MODES = [
  { mode: "bft", n: 4 },
  { mode: "cft", n: 3 },
] as const;

function worldOf(options: { n?: number; mode?: Mode; checkpointPeriod?: number } = {}) {
  const { n = 4, mode = "bft", checkpointPeriod = 1_000 } = options;
  const { workload, consensus } = drawOddPlan(9);
  const world = new World({
    seed: 9,
    n,
    f: faultsTolerated({ n, mode }),
    mode,
    clients: 3,
    workload: { ...workload, commands: 5_000, callers: 2, thinkUs: 100_000 },
    consensus,
    checkpointPeriod,
    signedRequests: false,
    observers: ({ crypto, cluster: { id, genesis } }) => [
      new AgreementChecker({ crypto, cluster: id, genesis }),
      new StateRootsChecker(),
    ],
  });
  /** Why processes ended by themselves. */
  const ended: { replica: number; code: string }[] = [];
  world.onFailed = ({ self }, error) => ended.push({ replica: self, code: (error as QuorateError).code });
  return { world, administrator: new Administrator(world), ended };
}
type At = ReturnType<typeof worldOf>;

const machineOf = ({ world }: At, id: number): Machine => world.machines[id] as Machine;
const levels = ({ world }: At) => world.machines.map(({ executor }) => executor?.level ?? null);

async function until({ world }: At, done: () => boolean, seconds = 30): Promise<void> {
  await world.run({ untilUs: world.nowUs + seconds * SECOND_US, done });
  expect(done(), world.machines.map((machine) => world.standing(machine)).join("; ")).toBe(true);
}

/** Clients go on to have answers. */
function progress(at: At, instances = 5): Promise<void> {
  const before = at.world.decided;
  return until(at, () => at.world.decided >= before + instances);
}

/** It is ordered, and in force at all these. */
async function raised(at: At, ids = at.world.machines.map(({ self }) => self)): Promise<void> {
  at.administrator.raise(1);
  await until(at, () => ids.every((id) => machineOf(at, id).executor?.level === 1));
}

/** No store was set aside or begun anew, and nobody was blamed for anything. */
function untouched({ world }: At): void {
  const { counts } = world.trace;
  expect([...counts.keys()].filter((name) => name === "repaired" || name.startsWith("rejected"))).toEqual([]);
}

describe.each(MODES)("in $mode mode", (sizes) => {
  it("rises everywhere at the same instance, and everybody goes on", async () => {
    const at = worldOf(sizes);
    at.world.start();
    await progress(at);
    expect(new Set(levels(at))).toEqual(new Set([0]));
    await raised(at);
    await progress(at);
    expect(at.ended).toEqual([]);
  });

  it("old-member-sleeps-through: it stops before the level, its data are sound, and the new release goes on with them", async () => {
    const at = worldOf(sizes);
    const sleeper = machineOf(at, 2);
    at.world.start();
    await progress(at);
    // Else the one that starts last may lack the last decision, and then the others need the sleeper for the next.
    await until(at, () => at.world.machines.every(({ replica }) => (replica?.executedInstance ?? 0) >= 5));
    sleeper.crash({ keep: "all", linger: false });
    await raised(
      at,
      at.world.machines.map(({ self }) => self).filter((id) => id !== 2),
    );
    await progress(at);
    sleeper.levelNewest = 0;
    for (let start = 1; start <= 2; start++) {
      sleeper.start();
      await until(at, () => at.ended.length === start);
      await progress(at);
    }
    expect(at.ended).toEqual([1, 2].map(() => ({ replica: 2, code: "LEVEL_UNKNOWN" })));
    untouched(at);
    sleeper.levelNewest = 1;
    sleeper.start();
    await until(at, () => sleeper.executor?.level === 1 && at.world.converged(at.world.machines));
  });

  it("links-are-encrypted: from level 3 on a replica that cannot encrypt has no links, until it has the new release", async () => {
    const at = worldOf(sizes);
    const old = machineOf(at, 2);
    old.levelNewest = 2;
    at.world.start();
    await progress(at);
    const others = at.world.machines.filter((machine) => machine !== old);
    for (let level = 1; level <= 3; level++) {
      // It must not learn of level 3 from the others, because it would stop then.
      if (level === 3) old.crash({ keep: "all", linger: false });
      at.administrator.raise(level);
      await until(at, () => others.every(({ executor }) => executor?.level === level));
    }
    const linksOf = ({ parts, number }: Machine) => parts.links.connected(number).length;
    old.start();
    await progress(at);
    // One that starts again knows the rule from its state.
    const again = machineOf(at, 0);
    again.crash({ keep: "all", linger: false });
    again.start();
    await until(at, () => linksOf(again) === others.length - 1);
    await at.world.run({ untilUs: at.world.nowUs + 5 * SECOND_US });
    expect([linksOf(old), at.ended]).toEqual([0, []]);
    old.crash({ keep: "all", linger: false });
    old.levelNewest = 3;
    old.start();
    await until(at, () => old.executor?.level === 3 && at.world.converged(at.world.machines), 60);
    await progress(at);
    untouched(at);
  });

  it("leader-is-the-old-one: another one orders the UPGRADE, and it stops", async () => {
    const at = worldOf(sizes);
    machineOf(at, 0).levelNewest = 0;
    at.world.start();
    await progress(at);
    await raised(
      at,
      at.world.machines.map(({ self }) => self).filter((id) => id !== 0),
    );
    await until(at, () => at.ended.length === 1);
    expect(at.ended).toEqual([{ replica: 0, code: "LEVEL_UNKNOWN" }]);
    await progress(at);
  });

  it("crash-between-journal-and-state: all lose power when the UPGRADE is journaled and no state knows of it", async () => {
    const at = worldOf(sizes);
    at.world.start();
    await progress(at);
    at.administrator.raise(1);
    await until(at, () => levels(at).includes(1));
    for (const machine of at.world.machines) machine.crash({ keep: "none", linger: false });
    for (const machine of at.world.machines) machine.start();
    await until(at, () => levels(at).every((level) => level === 1), 60);
    await progress(at);
    untouched(at);
  });

  it("upgrade-and-reconfigure, in either order", async () => {
    for (const first of ["upgrade", "reconfigure"]) {
      const at = worldOf(sizes);
      const { administrator, world } = at;
      const move = (): void => administrator.order({ type: "setAddress", id: 1, address: addressAt("elsewhere") });
      world.start();
      await progress(at);
      if (first === "reconfigure") move();
      administrator.raise(1);
      if (first === "upgrade") move();
      const moved = () => world.machines.every(({ replica }) => replica?.core.state.view === 1);
      // Like any client the administrator says it again: what waited in the view before is gone with it.
      for (let again = 0; again < 5 && !(moved() && levels(at).every((level) => level === 1)); again++) {
        await world.run({ untilUs: world.nowUs + 3 * SECOND_US });
        if (administrator.view.id === 0) move();
        if (levels(at).includes(0)) administrator.raise(1);
      }
      await until(at, () => moved() && levels(at).every((level) => level === 1));
      await progress(at);
      expect(at.ended).toEqual([]);
    }
  });

  it("level-1-checkpoint-for-a-level-0-state: who missed the log takes the level with the state, or stops", async () => {
    const at = worldOf({ ...sizes, checkpointPeriod: 3 * sizes.n });
    const late = machineOf(at, 2);
    at.world.start();
    await progress(at);
    late.crash({ keep: "all", linger: false });
    await raised(
      at,
      at.world.machines.map(({ self }) => self).filter((id) => id !== 2),
    );
    const { last } = machineOf(at, 0).storage?.journal ?? { last: 0 };
    const truncated = (): boolean =>
      at.world.machines.every((machine) => machine === late || (machine.storage?.journal.base.instance ?? 0) > last);
    await until(at, truncated, 120);
    late.levelNewest = 0;
    late.start();
    await until(at, () => at.ended.length === 1, 60);
    expect(at.ended).toEqual([{ replica: 2, code: "LEVEL_UNKNOWN" }]);
    untouched(at);
    late.levelNewest = 1;
    late.start();
    await until(at, () => late.executor?.level === 1 && at.world.converged(at.world.machines), 60);
  });

  it("9.7: a new cluster answers no read before its level is raised, so no client sees a lower one", async () => {
    const at = worldOf(sizes);
    const { crypto, cluster, machines } = at.world;
    const text = foundingUpgradesText(crypto, { cluster, administrator: administratorIn(0), from: 0, to: 1 });
    const { upgrades } = JSON.parse(text) as { upgrades: string[] };
    const foundingUpgrades = upgrades.map((each) => decodeRequest(crypto, fromHex(each)));
    for (const machine of machines) machine.foundingUpgrades = foundingUpgrades;
    const answering = new Set<number | undefined>();
    at.world.start();
    await until(at, () => {
      for (const { replica, executor } of machines) if (replica?.answersReads) answering.add(executor?.level);
      return at.world.decided >= 5;
    });
    expect([...answering]).toEqual([1]);
  });
});
