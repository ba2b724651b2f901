/** Schedules in which a replica that has forgotten something could break agreement or serve a stale read (protocol section 4, "Restart rules"). */
import { expect, it } from "vitest";
import type { Mode } from "../../../../protocol/ordering/view.ts";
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
