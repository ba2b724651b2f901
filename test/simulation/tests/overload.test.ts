// Tier: simulation
/**
 * Without a faulty replica the cluster comes back (protocol section 8, "Waiting creates no work"). The soak runs the
 * whole grid.
 */
import { describe, expect, it } from "vitest";
import { type Cell, listCells, nameOf, pairsOf, VALUES } from "../overload/grid.ts";
import { BASELINES, CURRENT, readRecords } from "../overload/records.ts";
import { CellRun } from "../overload/run.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const PLAIN: Cell = { disks: "5ms", links: "fast", load: "steady", event: "none", cluster: "bft4" };
const measure = (cell: Partial<Cell>) => new CellRun({ cell: { ...PLAIN, ...cell }, seed: 1 }).measure();

describe("the overload grid", () => {
  it("covers every pair of values", () => {
    const sizes = Object.values(VALUES).map(({ length }) => length);
    const pairs = sizes.flatMap((first, at) => sizes.slice(at + 1).map((second) => first * second));
    expect(new Set(listCells().flatMap(pairsOf)).size).toBe(pairs.reduce((sum, count) => sum + count));
  });

  it.each([...BASELINES, CURRENT])("has a record of %s for exactly its cells", (tree) => {
    expect([...readRecords(tree).keys()].sort()).toEqual(listCells().map(nameOf).sort());
  });
});

describe("a cluster without a faulty replica", () => {
  it("recovers from a burst on lossy links, without sending the backlog again and again", async () => {
    const { sentMB, recoveryS } = await measure({ links: "lossy", load: "burst30" });
    expect(sentMB).toBeLessThan(15);
    expect(recoveryS).toBeLessThan(5);
  });

  it("does not relay what it has forwarded to all when clients resend a burst to a new leader", async () => {
    const cell: Cell = { ...PLAIN, links: "4.2Mbit", load: "burst3", cluster: "malicious" };
    // The checker of repetitions rejects a run with too many copies.
    const { answered, leaderChanges } = await new CellRun({ cell, seed: 2 }).measure();
    expect(answered).toBe(660);
    expect(leaderChanges).toBeGreaterThan(0);
  });

  it.each<Partial<Cell>>([{ disks: "8s" }, { disks: "30s" }, { links: "delay20s" }])(
    "keeps the successor of a crashed leader with %j",
    async (slow) => {
      const { leaderChanges, answered } = await measure({ ...slow, event: "crash" });
      expect(leaderChanges).toBe(1);
      expect(answered).toBeGreaterThan(45);
    },
  );

  it("finds a leader although the replicas with fast disks do not see why the others are slow", async () => {
    const { leaderChanges, answered } = await measure({ disks: "15s-some" });
    expect(leaderChanges).toBeLessThanOrEqual(3);
    expect(answered).toBeGreaterThan(45);
  });

  it("gets few copies of a session's requests while it answers none", async () => {
    const world = new FaultFreeWorld({});
    await world.play(60, async () => {
      const kv = await world.connect("waiting", 0);
      await kv.put("first", "1");
      for (const machine of world.machines) machine.diskUs = { min: 10 * SECOND_US, max: 10 * SECOND_US };
      const before = world.gateways.bytes.up;
      const put = (at: number) => world.scheduler.sleep(at * 1_000).then(() => kv.put("k", "v".repeat(1_000)));
      const puts = Array.from({ length: 60 }, (_, at) => put(at));
      await world.scheduler.sleep(9 * SECOND_US);
      const copiesToEach = (world.gateways.bytes.up - before) / (4 * 60 * 1_200);
      expect(copiesToEach).toBeLessThan(2);
      await Promise.all(puts);
    });
  });
});
