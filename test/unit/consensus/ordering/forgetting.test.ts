/**
 * Schedules in which a replica that has forgotten something could break agreement or serve a stale read (protocol
 * section 4, "Restart rules").
 */
import { expect, it } from "vitest";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import type { Mode } from "../../../../protocol/ordering/view.ts";
import { boot, copyOfDisk } from "../../../simulation/core-replica.ts";
import { DirectedCores } from "../../../simulation/directed-cores.ts";

function afterOneDecision(n: number, mode: Mode = "cft"): DirectedCores {
  const cores = new DirectedCores(n, mode);
  cores.cluster.request();
  cores.run(2_000, () => cores.cluster.replicas.every(({ executedUpTo }) => executedUpTo === 1));
  cores.run(300);
  return cores;
}

it.each([
  ["cft", 3],
  ["bft", 4],
] as const)(
  "in %s mode, a replica that lost its disk serves no reads until it has executed what it had acknowledged",
  (mode, n) => {
    const LOST = 2;
    const cores = afterOneDecision(n, mode);
    cores.loseDisk(LOST);
    cores.holdsExecution = (id) => id === LOST;
    cores.restart(LOST);
    cores.run(3_000);
    expect(cores.core(LOST).offerFacts.newest?.instance, "it has a certificate beyond its lost votes").toBeGreaterThan(
      2,
    );
    expect(cores.core(LOST).current).toBe(false);

    cores.holdsExecution = () => false;
    cores.run(3_000);
    expect(cores.core(LOST).current).toBe(true);
  },
);

it("in crash mode, a new leader that crashes after its SYNC sends no second one after a later clean restart", () => {
  const [OLD_LEADER, SYNCHRONIZER, THIRD] = [0, 1, 2];
  const cores = afterOneDecision(3);
  const { cluster } = cores;
  cores.connect([OLD_LEADER, THIRD]);
  cluster.request({ to: [OLD_LEADER] });
  cores.run(500);
  // Only the third replica accepts instance 3.
  cores.holdsWrite = (id) => id === OLD_LEADER;
  cluster.request({ to: [OLD_LEADER] });
  cores.run(500, () => cores.replica(THIRD).disk.instances.has(3));
  cores.crash(OLD_LEADER);

  // The SYNC is for instance 3, and leaves before instance 2 is on the synchronizer's disk.
  cores.holdsWrite = (id, records) => id === SYNCHRONIZER && records.some(({ type }) => type === "instance");
  cores.connect([SYNCHRONIZER, THIRD]);
  cores.suspectLeader(SYNCHRONIZER, THIRD);
  expect(cores.run(500, () => cores.replica(THIRD).disk.instances.get(3)?.regency === 1)).toBe(true);
  cores.crash(SYNCHRONIZER);

  // It catches up beyond the instances in which it abstains, but its STOP does not leave.
  cores.holdsWrite = (id) => id === SYNCHRONIZER;
  cores.restart(OLD_LEADER);
  cores.restart(SYNCHRONIZER);
  cores.connect([OLD_LEADER, THIRD]);
  cores.run(1_000, () => cores.core(OLD_LEADER).lastDecided === 2);
  cores.connect([OLD_LEADER, SYNCHRONIZER]);
  const caughtUp = () => cores.core(SYNCHRONIZER).lastDecided === 2 && cores.core(SYNCHRONIZER).state.heard;
  expect(cores.run(900, caughtUp)).toBe(true);
  cores.connect();
  cores.holdsWrite = () => false;
  cores.stop(SYNCHRONIZER);
  cores.restart(SYNCHRONIZER);

  cores.connect([OLD_LEADER, SYNCHRONIZER], [OLD_LEADER, THIRD]);
  cores.drops = (from, to) => from === THIRD || to === THIRD;
  cluster.request({ to: [OLD_LEADER, SYNCHRONIZER] });
  expect(cores.run(30_000, () => cores.core(SYNCHRONIZER).lastDecided > 2)).toBe(true);
  const syncs = cores.sent.filter(({ message }) => message.type === "SYNC" && message.regency === 1);
  expect(new Set(syncs.map(({ message }) => message)).size).toBe(1);
});

function loseDiskAndRecover(cores: DirectedCores, id: number, among: readonly number[]): void {
  cores.loseDisk(id);
  cores.connect(among);
  cores.restart(id);
  expect(cores.run(60_000, () => cores.core(id).forgotten === null)).toBe(true);
  cores.run(300);
}

it("in crash mode, a STOP that its sender has lost cannot make a second replica with a lost disk vote below its STOPDATA", () => {
  const [LEADER, SYNCHRONIZER, FIRST, SECOND, OTHER] = [0, 1, 2, 3, 4];
  const cores = afterOneDecision(5);
  cores.connect([FIRST, SECOND], [FIRST, SYNCHRONIZER], [LEADER, OTHER]);
  cores.suspectLeader(SECOND, SYNCHRONIZER);
  cores.run(10);
  cores.connect([FIRST, SECOND], [LEADER, OTHER]);
  cores.suspectLeader(FIRST);
  cores.run(10);
  loseDiskAndRecover(cores, FIRST, [LEADER, SYNCHRONIZER, FIRST, OTHER]);

  cores.connect([SECOND, SYNCHRONIZER], [LEADER, FIRST, OTHER]);
  cores.run(500);
  const promises = cores.sent.filter(({ from, message }) => from === SECOND && message.type === "STOPDATA");
  expect(promises[0]?.message.regency, "the lost STOP has completed a quorum").toBe(1);

  loseDiskAndRecover(cores, SECOND, [LEADER, FIRST, SECOND, OTHER]);
  expect(cores.core(SECOND).regency).toBeGreaterThanOrEqual(1);
});

it("after a replica has recovered from a lost disk, one other follower's STOP still replaces no leader", () => {
  const cores = afterOneDecision(4, "bft");
  loseDiskAndRecover(cores, 3, [0, 1, 2, 3]);
  cores.suspectLeader(2);
  cores.run(5_000);
  expect([0, 1, 2, 3].map((id) => cores.core(id).state.wantedRegency)).toEqual([0, 0, 1, 0]);
});

it.each([
  ["cft", 3],
  ["cft", 5],
  ["bft", 4],
  ["bft", 7],
] as const)(
  "in %s mode, %i replicas recover from losing their disks one after the other, and keep their leader",
  (mode, n) => {
    const cores = afterOneDecision(n, mode);
    const all = cores.cluster.replicas.map(({ id }) => id);
    for (const id of [...all.slice(1), ...all.slice(1)]) loseDiskAndRecover(cores, id, all);
    expect(all.map((id) => cores.core(id).leader)).toEqual(all.map(() => 0));
  },
);

it("in crash mode, a replica that restarts during its recovery does not take its regency floor from a single answer", () => {
  const [LEADER, SYNCHRONIZER, LOST] = [0, 1, 2];
  const cores = afterOneDecision(3);
  cores.connect([SYNCHRONIZER, LOST]);
  cores.drops = (from, _, { type }) => from === LOST && (type === "STOP" || type === "STATUS");
  cores.suspectLeader(SYNCHRONIZER, LOST);
  cores.run(100);
  expect([cores.core(LOST).regency, cores.core(SYNCHRONIZER).regency]).toEqual([1, 0]);

  cores.loseDisk(LOST);
  cores.drops = (_from, _to, { type }) => type === "STOP";
  cores.connect([LEADER, LOST], [SYNCHRONIZER, LOST]);
  cores.restart(LOST);
  expect(cores.run(3_000, () => cores.core(LOST).state.heard)).toBe(true);
  cores.crash(LOST);
  cores.connect([LEADER, LOST]);
  cores.restart(LOST);
  cores.run(3_000);

  // The second member takes part again, but its answer does not arrive.
  const before = cores.sent.length;
  cores.drops = (from, _, { type }) => type === "STOP" || (from === SYNCHRONIZER && type === "OFFER");
  cores.connect([LEADER, SYNCHRONIZER, LOST]);
  for (let request = 0; request < 4; request++) {
    cores.cluster.request();
    cores.run(500);
  }
  expect(cores.core(LEADER).lastDecided).toBeGreaterThan(3);
  expect(cores.sent.slice(before).filter(({ from, message }) => from === LOST && message.type === "ACCEPT")).toEqual(
    [],
  );
});

it("a joining replica does not count its own accept record towards a quorum after a restart", () => {
  const cores = new DirectedCores(4, "bft");
  cores.drops = (_from, _to, { type }) => type === "ACCEPT";
  cores.cluster.request();
  cores.run(300);
  const accepts = cores.sent.filter(({ message }) => message.type === "ACCEPT");
  const { core } = boot({
    view: cores.cluster.view,
    id: 9,
    slot: 9,
    disk: copyOfDisk(cores.replica(3).disk),
    authenticate: () => "authentic",
    requestTimeoutMs: 1_000,
    hear: 0,
    levelNewest: LEVEL_NEWEST,
    level: LEVEL_NEWEST,
    wakeMs: () => null,
    foundingUpgrades: [],
  });
  const decidedAfterEach = accepts.slice(0, 3).map(({ from, message }) => {
    if (message.type === "ACCEPT") core.step({ type: "message", from, message });
    return core.lastDecided;
  });
  expect(decidedAfterEach).toEqual([0, 0, 1]);
});

it("a replica repeats no vote from a restored journal once it knows of the restore", () => {
  const RESTORED = 3;
  const cores = afterOneDecision(4, "bft");
  const copy = copyOfDisk(cores.replica(RESTORED).disk);
  for (let request = 0; request < 3; request++) {
    cores.cluster.request();
    cores.run(300);
  }
  cores.crash(RESTORED);
  cores.cluster.replaceDisk(RESTORED, copy);
  cores.restart(RESTORED);
  expect(cores.run(1_000, () => cores.core(RESTORED).forgotten !== null)).toBe(true);
  const before = cores.sent.length;
  cores.connect();
  cores.connect([0, 1, 2, RESTORED]);
  const resent = cores.sent.slice(before).filter(({ from }) => from === RESTORED);
  expect(resent.map(({ message }) => message.type)).not.toContain("ACCEPT");
});
