/**
 * The simulator end to end: a fixed set of seeds and a fresh one are clean, the same seed is the same run, every kind of
 * fault really happens, and a run without faults has none.
 */
import { fork } from "node:child_process";
import { randomInt } from "node:crypto";
import { describe, expect, it } from "vitest";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { SEARCH_MS_MAX, SOAK, searched } from "../../support/soak.ts";
import { CALM } from "../network.ts";
import { drawOddPlan, drawPlan, RECURRING } from "../plan.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { type Report, runSeed } from "../run.ts";
import { replayOf, Totals } from "../totals.ts";

const FIXED_SEEDS = searched(100);
/** Seeds that found what no other test did, and why. */
const KEPT_SEEDS: readonly (readonly [number, string])[] = [
  [3002802, "the last three up: one fetches a state, the others stand one instance apart (decision 021)"],
  [8004724, "a synchronizer whose state came with a checkpoint of the very instance that its SYNC has to carry"],
  [8007060, "a clean stop while a replica leaves for a transfer"],
  [9000183, "crash mode: a view of three begins while one is down"],
  [9000715, "a liar shows a replica that is no member a vote of its own"],
  [9001895, "the journal is lost in a later view than the one in which the replica starts again"],
  [9002897, "the state is lost, and with it that the replica was in the next view already"],
  [22009401, "one view behind, with the log at members of the next view alone"],
  [23002715, "a client that was away while all the members it knew of were replaced"],
  [25000456, "a STOPDATA that nobody took, of a replica that lost its journal"],
  [25000540, "in crash mode a checkpoint with log above it that only a dead replica had"],
  [28003933, "a client cut off while every member it knew of was replaced, and nobody of them is left to tell it"],
  [
    29000140,
    "a disk rolled back to when an earlier loss was still remembered, and nobody left who saw the votes since",
  ],
  [36015756, "in crash mode a damaged journal shows it, or the disk would have gone back in time by its newest write"],
  [33006341, "a regency that a lost replica had installed, and all others asked for and forgot in their restarts"],
  [32015151, "a certificate came with a fetched state, and the only one that held its batch is dead"],
  [26000073, "two leaders in turn that are dead, when T has doubled several times"],
  [25000808, "a write that is needed to settle, still under way when all else has"],
  [21003886, "a vote that the bound of a lost journal covered is shown again when nothing is forgotten any more"],
  [20000672, "two fetch a state from the only one that has it, and each waits for the other to bear witness"],
  [37000613, "a disk rolled back, and full when that was to be written down"],
  [37008720, "the same, and whoever showed it has restarted since"],
  [42001798, "a disk rolled back, which matters no more by the time that it is full"],
  [43003213, "a fetched state whose witness stands where the log was provable as long as a dead replica lived"],
  [44014428, "a fetched state, and a journal whose newest accept record names another batch than was decided"],
  [49002430, "a regency that was told of before it was on disk, and forgotten in a restart by who told of it"],
  [49001732, "a process learns that its disk was rolled back, cannot write that down, and takes it with it"],
  [47007944, "the only replica with a checkpoint is dead, and whoever fetches it has what the others need to go on"],
  [42001009, "an ACCEPT sent again after its instance went to another batch"],
  [80018103, "a client whose clock was ahead, set right while there are as many clients as there may be"],
  [9010718, "the last batch of a view is decided by a replica that waits to hear what it may have said"],
  [830004630, "agreed time begins more than an hour before the time of the administrator who raises the level"],
];
const FRESH_SEED_MAX = 1_000_000_000;

function explained(report: Report): string {
  return report.failure ? `${report.failure.message}; ${replayOf(report)}` : "clean";
}

describe("seeds", () => {
  it("are at least 80 % clusters as users run them, and most of these have a liar", () => {
    const plans = Array.from({ length: 2_000 }, (_, seed) => drawPlan(seed));
    const released = plans.filter((plan) => plan.released && plan.sessionsMax === null);
    expect(released.length / plans.length).toBeGreaterThan(0.8);
    expect(released.filter(({ byzantine }) => byzantine > 0).length / released.length).toBeGreaterThan(0.6);
    expect(released.every(({ consensus, storeUs }) => consensus === RELEASE_CONSENSUS && storeUs === 0)).toBe(true);
    expect(plans.filter(({ upgradeUs }) => upgradeUs !== null).length).toBeGreaterThan(20);
  });

  it(`${FIXED_SEEDS} fixed ones are clean`, { timeout: SEARCH_MS_MAX }, async () => {
    const totals = new Totals();
    const happened = new Set<string>();
    for (let seed = 1; seed <= FIXED_SEEDS; seed++) {
      const report = await runSeed({ seed });
      expect(explained(report), `seed ${seed}`).toBe("clean");
      totals.add(report);
      for (const name of Object.keys(report.counts)) happened.add(name);
    }
    if (SOAK) expect(RECURRING.filter((kind) => !happened.has(`fault: ${kind}`))).toEqual([]);
    expect(happened).toContain(`seeds by level: ${LEVEL_NEWEST} from the start`);
    expect(totals.lines(1).join("\n")).toMatch(/[1-9]\d* instances decided, [1-9]\d* regency changes/);
  });

  it.each(KEPT_SEEDS.filter((_, index) => index < searched(KEPT_SEEDS.length)))(
    "%i, which was red once, is clean: %s",
    async (seed) => {
      const report = await runSeed({ seed, plan: drawOddPlan(seed) });
      expect(report.failure, `${replayOf(report)} --odd`).toBeNull();
    },
  );

  it("a fresh one is clean", async () => {
    const seed = randomInt(FRESH_SEED_MAX);
    console.log(`fresh seed ${seed}`);
    expect(explained(await runSeed({ seed }))).toBe("clean");
  });

  it("run twice give the same trace digest, and others give others", async () => {
    const digests = new Set<string>();
    for (const seed of [3, 11, 17]) {
      const lines: string[][] = [[], []];
      const reports = [];
      for (const seen of lines) reports.push(await runSeed({ seed, listener: (line) => seen.push(line) }));
      const [first, second] = reports;
      expect(lines[1]).toEqual(lines[0]);
      expect(second).toEqual(first);
      digests.add(first?.digest ?? "");
    }
    expect(digests.size).toBe(3);
  });

  it("are the same runs in a process of their own, whatever ran there before", async () => {
    const child = fork(new URL("../worker.ts", import.meta.url), { execArgv: ["--import", "tsx"] });
    const elsewhere = (seed: number): Promise<Report> =>
      new Promise((resolve) => {
        child.once("message", (report) => resolve(report as Report));
        child.send({ task: { seed } });
      });
    for (const seed of [21, 4]) expect(await elsewhere(seed)).toEqual(await runSeed({ seed }));
    child.disconnect();
  });

  it("hold at sites with long and uneven delays", async () => {
    for (const seed of [1, 2, 3]) expect(explained(await runSeed({ seed, distant: true }))).toBe("clean");
  }, 120_000);

  it("without faults decide everything under the first leader", async () => {
    const drawn = drawPlan(5);
    const calm = { ...drawn, everyUs: new Map(), profile: CALM, drift: 0, deadAtLast: 0, byzantine: 0, mallory: false };
    const report = await runSeed({ seed: 5, plan: calm });
    expect(explained(report)).toBe("clean");
    expect(report.counts["calls: ok"]).toBe(report.calls);
    expect(report.regencyChanges).toBe(0);
    expect(Object.keys(report.counts).filter((name) => name.startsWith("fault:"))).toEqual([]);
  });
});
