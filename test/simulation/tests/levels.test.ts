// Tier: simulation
/** The level rises while clients write (protocol section 9): whole replicas of two releases, on a virtual clock. */

import { describe, expect, it, onTestFinished, vi } from "vitest";
import { EMPTY, fromHex } from "../../../protocol/base/bytes.ts";
import type { QuorateError } from "../../../protocol/base/errors.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import { decodeRequest, type Request } from "../../../protocol/ordering/request.ts";
import { faultsTolerated, type Mode } from "../../../protocol/ordering/view.ts";
import { Proposer } from "../../../server/consensus/agreement/proposer.ts";
import { foundingUpgradesText } from "../../../server/process/founding-upgrades.ts";
import { SOAK, variants } from "../../support/soak.ts";
import { Administrator, addressAt, administratorIn } from "../administration.ts";
import { AgreementChecker } from "../checkers/agreement.ts";
import { StateRootsChecker } from "../checkers/state-roots.ts";
import type { Machine } from "../machine.ts";
import { drawOddPlan } from "../plan.ts";
import { foundingUpgradesOf } from "../release.ts";
import { runUntil } from "../service/steps.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;
const MODES = variants([{ mode: "bft", n: 4 }], [{ mode: "cft", n: 3 }]);

function worldOf(options: { n?: number; mode?: Mode; checkpointPeriod?: number } = {}) {
  const { n = 4, mode = "bft", checkpointPeriod = 1_000 } = options;
  const { workload, consensus } = drawOddPlan(9);
  const world = new World({
    seed: 9,
    n,
    f: faultsTolerated({ n, mode }),
    mode,
    clients: 3,
    // The gate has a lighter load, which is most of the cost.
    workload: { ...workload, commands: 5_000, callers: 2, thinkUs: SOAK ? 100_000 : 300_000 },
    consensus,
    checkpointPeriod,
    signedRequests: false,
    observers: ({ crypto, cluster: { id, genesis } }) => [
      new AgreementChecker({ crypto, cluster: id, genesis }),
      new StateRootsChecker(),
    ],
  });
  /** The errors with which processes exited by themselves. */
  const ended: { replica: number; code: string }[] = [];
  world.onFailed = ({ self }, error) => ended.push({ replica: self, code: (error as QuorateError).code });
  return { world, administrator: new Administrator(world), ended };
}
type At = ReturnType<typeof worldOf>;

const machineOf = ({ world }: At, id: number): Machine => world.machines[id] as Machine;
const levels = ({ world }: At) => world.machines.map(({ executor }) => executor?.level ?? null);

const until = ({ world }: At, done: () => boolean, seconds = 30) => runUntil(world, seconds, done);

/** Waits until more instances are decided. */
function progress(at: At, instances = 5): Promise<void> {
  const before = at.world.decided;
  return until(at, () => at.world.decided >= before + instances);
}

/** Orders an UPGRADE to level 1, and waits until it is in force at these replicas. */
async function raised(at: At, ids = at.world.machines.map(({ self }) => self)): Promise<void> {
  at.administrator.raise(1);
  await until(at, () => ids.every((id) => machineOf(at, id).executor?.level === 1));
}

/** Expects that no store was repaired and no message was rejected. */
function expectNoRepairsOrRejections({ world }: At): void {
  const { counts } = world.trace;
  expect([...counts.keys()].filter((name) => name === "repaired" || name.startsWith("rejected"))).toEqual([]);
}

describe.each(MODES)("a protocol level upgrade in $mode mode", (sizes) => {
  it("takes effect on every replica, and the cluster keeps deciding", async () => {
    const at = worldOf(sizes);
    at.world.start();
    await progress(at);
    expect(new Set(levels(at))).toEqual(new Set([0]));
    await raised(at);
    await progress(at);
    expect(at.ended).toEqual([]);
  });

  it("stops an old-release replica that missed it with LEVEL_UNKNOWN, and the new release resumes from its data", async () => {
    const at = worldOf(sizes);
    const sleeper = machineOf(at, 2);
    at.world.start();
    await progress(at);
    // Otherwise the replica that starts last may lack the last decision, and the others would need the sleeper for the
    // next one.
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
    expectNoRepairsOrRejections(at);
    sleeper.levelNewest = 1;
    sleeper.start();
    await until(at, () => sleeper.executor?.level === 1 && at.world.converged(at.world.machines));
  });

  it("succeeds although the leader runs the old release, and that leader exits with LEVEL_UNKNOWN", async () => {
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

  it("survives a power loss of all replicas right after the first one executes the UPGRADE", async () => {
    const at = worldOf(sizes);
    at.world.start();
    await progress(at);
    at.administrator.raise(1);
    await until(at, () => levels(at).includes(1));
    for (const machine of at.world.machines) machine.crash({ keep: "none", linger: false });
    for (const machine of at.world.machines) machine.start();
    await until(at, () => levels(at).every((level) => level === 1), 60);
    await progress(at);
    expectNoRepairsOrRejections(at);
  });

  it("takes effect together with a concurrent membership change, in either order", async () => {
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
      // The administrator retries like any client, because a view change drops pending requests.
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

  it("reaches a lagging replica by state transfer, or stops it with LEVEL_UNKNOWN if it runs the old release", async () => {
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
    expectNoRepairsOrRejections(at);
    late.levelNewest = 1;
    late.start();
    await until(at, () => late.executor?.level === 1 && at.world.converged(at.world.machines), 60);
  });

  it("completes before any replica answers reads, when it is part of a new cluster's first start", async () => {
    const at = worldOf(sizes);
    const { crypto, cluster, machines } = at.world;
    const text = foundingUpgradesText(crypto, { cluster, administrator: administratorIn(0), from: 0, to: 1 });
    const { upgrades } = JSON.parse(text) as { upgrades: string[] };
    const foundingUpgrades = upgrades.map((each) => decodeRequest(crypto, fromHex(each)));
    for (const machine of machines) machine.foundingUpgrades = foundingUpgrades;
    const answering = new Set<number | undefined>();
    at.world.start();
    await until(at, () => {
      for (const { replica, executor } of machines) if (replica?.readiness.answersReads) answering.add(executor?.level);
      return at.world.decided >= 5;
    });
    expect([...answering]).toEqual([1]);
  });
});

describe.each([{ mode: "bft", n: 1 } as const, ...MODES])("a new cluster of $n in $mode mode", (sizes) => {
  const stops = variants([0, 4], [1, LEVEL_NEWEST - 1]).flatMap((decided) =>
    ["stopped", "killed"].map((how) => [how, decided] as const),
  );

  it.each(stops)("reaches the newest level, although it is %s twice after %i UPGRADEs", async (how, decided) => {
    const at = worldOf(sizes);
    const { crypto, cluster, machines } = at.world;
    for (const machine of machines) machine.foundingUpgrades = foundingUpgradesOf(crypto, cluster);
    at.world.start();
    for (const _ of [1, 2]) {
      await until(at, () => at.world.decided >= decided && machines.every(({ state }) => state === "up"));
      for (const machine of machines)
        how === "stopped" ? machine.stop(0) : machine.crash({ keep: "none", linger: false });
      await until(at, () => machines.every(({ state }) => state === "down"));
      for (const machine of machines) machine.start();
    }
    await until(at, () => levels(at).every((level) => level === LEVEL_NEWEST));
    await progress(at);
  });
});

describe("a new cluster serves its clients at a lower level", () => {
  function founded(): At {
    const at = worldOf();
    for (const machine of at.world.machines)
      machine.foundingUpgrades = foundingUpgradesOf(at.world.crypto, at.world.cluster);
    return at;
  }
  const served = (at: At) =>
    until(at, () => at.world.machines.every(({ executor }) => executor?.governed.hasServedClients), 120);

  it("if too few members know the next one, and stays there after they have learned it", async () => {
    const at = founded();
    for (const id of [2, 3]) machineOf(at, id).levelNewest = LEVEL_NEWEST - 1;
    at.world.start();
    await served(at);
    for (const machine of at.world.machines) {
      machine.crash({ keep: "all", linger: false });
      machine.levelNewest = LEVEL_NEWEST;
      machine.start();
    }
    await progress(at, 10);
    expect(new Set(levels(at))).toEqual(new Set([LEVEL_NEWEST - 1]));
  });

  it("if its first leader spoils the series by ordering the last UPGRADE first", async () => {
    const at = founded();
    const last = machineOf(at, 0).foundingUpgrades.at(-1) as Request;
    const { freeBatch } = Proposer.prototype;
    const take = vi.spyOn(Proposer.prototype, "freeBatch").mockImplementationOnce(function (this: Proposer) {
      const { instance, timestampMs } = decodeBatch(at.world.crypto, freeBatch.call(this).batch);
      const batch = encodeBatch({ instance, timestampMs, requests: [last.bytes], upgrades: true });
      return { batch, requests: [last], envelopes: [EMPTY] };
    });
    onTestFinished(() => take.mockRestore());
    at.world.start();
    await served(at);
    expect(new Set(levels(at))).toEqual(new Set([0]));
  });
});
