/** A replica with a fetched state does everything that one with the log does (protocol section 5, "SYNC"). */
import { expect, it } from "vitest";
import type { Mode } from "../../../../protocol/ordering/view.ts";
import { type Disk, emptyDisk } from "../../../simulation/core-replica.ts";
import { DirectedCores } from "../../../simulation/directed-cores.ts";

/**
 * Only leader 0 has decided instance 1, and is dead. Replica `fetched` has its state, and the others have accepted it.
 */
function stalled(mode: Mode, fetched: number, disk: Partial<Disk> = {}, n = mode === "bft" ? 4 : 3) {
  const cores = new DirectedCores(n, mode);
  const { cluster } = cores;
  cores.run(1_000);
  const others = cluster.replicas.map(({ id }) => id).filter((id) => id !== fetched);
  cores.connect(others);
  cores.drops = (from, to, { type, regency }) =>
    (type === "ACCEPT" && regency === 0 && to !== 0) || (type === "STATUS" && from === 0);
  cluster.request({ to: others });
  expect(cores.run(1_000, () => cores.core(0).lastDecided === 1)).toBe(true);
  const installed = cores.core(0).state.lastDecided;
  for (const id of [0, fetched]) cores.crash(id);
  cluster.replaceDisk(fetched, { ...emptyDisk(), cleanStop: null, installed, ...disk });
  cores.restart(fetched);
  cores.connect([...others, fetched]);
  cluster.request();
  const sent = (type: string) => cores.sent.filter(({ from, message }) => from === fetched && message.type === type);
  return { cores, sent };
}

it.each<[Mode, string, number]>([
  ["bft", "a follower", 2],
  ["bft", "the synchronizer", 1],
  ["cft", "a follower", 2],
  ["cft", "the synchronizer", 1],
])("in mode %s, the first leader change decides the last instance of a state that %s has fetched", (mode, _, id) => {
  const { cores } = stalled(mode, id);
  const running = cores.cluster.replicas.slice(1).map(({ id }) => cores.core(id));
  expect(cores.run(30_000, () => running.every(({ lastDecided }) => lastDecided >= 2))).toBe(true);
  expect(running.map(({ regency }) => regency)).toEqual(running.map(() => 1));
});

it("a replica with a fetched state does not vote on it again in the regency in which it has crashed", () => {
  const { cores, sent } = stalled("bft", 2);
  const { drops } = cores;
  cores.drops = (from, to, message) => message.type === "WRITE" || drops(from, to, message);
  expect(cores.run(30_000, () => sent("WRITE").length > 0)).toBe(true);
  cores.crash(2);
  cores.sent.length = 0;
  cores.restart(2);
  expect(cores.run(1_000, () => cores.core(2).state.synchronized)).toBe(true);
  cores.run(500);
  expect(sent("WRITE")).toEqual([]);
});

it("a replica with a fetched state and a lost journal does not vote on it again", () => {
  const { cores, sent } = stalled("bft", 2, { forgotten: { until: null, regency: 0 } });
  // The synchronizer gets its third STOPDATA from the old leader, which says nothing else.
  const { drops } = cores;
  cores.drops = (from, to, message) =>
    (from === 0 && !["STOP", "STOPDATA", "FETCH_OFFER", "OFFER"].includes(message.type)) || drops(from, to, message);
  cores.restart(0);
  expect(cores.run(30_000, () => cores.core(2).regency > 0 && cores.core(2).state.synchronized)).toBe(true);
  cores.run(500);
  expect(sent("WRITE")).toEqual([]);
});

it("a replica with a fetched state gets its last batch from a member that has only accepted it, and serves it", () => {
  const { cores, sent } = stalled("bft", 2);
  const { drops } = cores;
  cores.drops = (from, to, message) => message.type === "STOP" || drops(from, to, message);
  const served = () => sent("HISTORY").flatMap(({ message }) => (message.type === "HISTORY" ? message.batches : []));
  // The dead leader asks in between, which must not steer the fetch away from the only member that answers.
  cores.connect([1, 2], [2, 3]);
  cores.cluster.block(3, 2);
  for (let asked = 0; asked < 6 && served().length === 0; asked++) {
    cores.cluster.receive(cores.replica(2), asked % 2 === 0 ? 3 : 0, {
      type: "FETCH_HISTORY",
      view: 0,
      regency: 0,
      from: 1,
      to: 1,
    });
    cores.run(1_000);
  }
  expect(served()[0]).toEqual(cores.replica(1).disk.instances.get(1)?.batch);
});

it("a replica with a fetched state says that it lacks its last batch only after it has asked all members", () => {
  const { cores } = stalled("bft", 2);
  cores.drops = () => true;
  const answers = [1, 2, 3, 4, 5].map(() => {
    cores.run(1_000);
    const message = { type: "FETCH_HISTORY", view: 0, regency: 0, from: 1, to: 1 } as const;
    const effects = cores.core(2).step({ type: "message", from: 3, message });
    return effects.flatMap((effect) =>
      effect.type === "send" ? effect.to : effect.type === "serveHistory" ? "lacks" : [],
    );
  });
  expect(answers.flat()).toEqual([0, 1, 3, 0, 1, "lacks"]);
});

it("members that trickle the last batch cannot make a replica say that it lacks it before the others were asked", () => {
  const { cores } = stalled("bft", 2, {}, 7);
  cores.drops = () => true;
  const message = { type: "FETCH_HISTORY", view: 0, regency: 0, from: 1, to: 1 } as const;
  const answers: unknown[] = [];
  for (let second = 0; second < 600 && !answers.includes("lacks"); second++) {
    cores.run(1_000);
    for (const from of [0, 1]) cores.core(2).step({ type: "progress", from, progress: { type: "HISTORY", bytes: 1 } });
    // A peer that catches up asks a silent member every 8 s.
    for (const effect of second % 8 === 0 ? cores.core(2).step({ type: "message", from: 3, message }) : []) {
      if (effect.type === "send") answers.push(...[effect.to].flat());
      if (effect.type === "serveHistory") answers.push("lacks");
    }
  }
  expect(answers).toEqual([0, 1, 3, 4, 5, 6, 0, 1, "lacks"]);
});
