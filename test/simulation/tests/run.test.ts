// Tier: simulation
/** The simulator end to end: fixed seeds pass, the same seed is the same run, and every kind of fault happens. */
import { describe, expect, it } from "vitest";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { SEARCH_MS_MAX, SOAK, variants } from "../../support/soak.ts";
import { RELIABLE } from "../network.ts";
import { drawPlan, RECURRING } from "../plan.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { type Report, runSeed } from "../run.ts";
import { replayOf, Totals } from "../totals.ts";

const FIXED_SEEDS = 100;

function explained(report: Report): string {
  return report.failure ? `${report.failure.message}; ${replayOf(report)}` : "clean";
}

describe("seeded simulator runs", () => {
  it("use production settings for over 80% of the seeds, and most of those include a Byzantine replica", () => {
    const plans = Array.from({ length: 2_000 }, (_, seed) => drawPlan(seed));
    const released = plans.filter((plan) => plan.released && plan.sessionsMax === null);
    expect(released.length / plans.length).toBeGreaterThan(0.8);
    expect(released.filter(({ byzantine }) => byzantine > 0).length / released.length).toBeGreaterThan(0.6);
    expect(released.every(({ consensus, storeUs }) => consensus === RELEASE_CONSENSUS && storeUs === 0)).toBe(true);
    expect(plans.filter(({ upgradeUs }) => upgradeUs !== null).length).toBeGreaterThan(20);
  });

  // In the gate, test/smoke/simulator.test.ts runs such seeds.
  if (SOAK)
    it(`pass all checks for seeds 1 to ${FIXED_SEEDS}, and give different traces`, {
      timeout: SEARCH_MS_MAX,
    }, async () => {
      const totals = new Totals();
      const happened = new Set<string>();
      const digests = new Set<string>();
      for (let seed = 1; seed <= FIXED_SEEDS; seed++) {
        const report = await runSeed({ seed });
        expect(explained(report), `seed ${seed}`).toBe("clean");
        totals.add(report);
        digests.add(report.digest);
        for (const name of Object.keys(report.counts)) happened.add(name);
      }
      expect(digests.size).toBe(FIXED_SEEDS);
      // These need two faults in a row, so they have their own tests below.
      const rare = ["transfer-ambush", "rollback"];
      const missing = RECURRING.filter((kind) => !rare.includes(kind) && !happened.has(`fault: ${kind}`));
      expect(missing).toEqual([]);
      expect(happened).toContain(`seeds by level: ${LEVEL_NEWEST} from the start`);
      expect(totals.lines(1).join("\n")).toMatch(/[1-9]\d* instances decided, [1-9]\d* regency changes/);
    });

  if (SOAK)
    it("pass all checks for a seed that saturates the network links", async () => {
      const report = await runSeed({ seed: 59 });
      expect(explained(report)).toBe("clean");
      expect(report.counts).toHaveProperty(["seeds by bandwidth: saturated, without faults"]);
    });

  it("pass all checks when replicas lose their disks and crash during the state transfer", {
    timeout: SEARCH_MS_MAX,
  }, async () => {
    const everyUs = new Map([
      ["lost-disk", 1_000_000],
      ["transfer-ambush", 300_000],
    ] as const);
    let crashes = 0;
    for (const seed of variants([5], [1, 2, 4, 7, 8, 9])) {
      const plan = { ...drawPlan(seed), checkpointPeriod: 16, byzantine: 0, deadAtLast: 0, everyUs };
      const report = await runSeed({ seed, plan });
      expect(explained(report), `seed ${seed}`).toBe("clean");
      crashes += report.counts["fault: transfer-ambush"] ?? 0;
    }
    expect(crashes).toBeGreaterThan(SOAK ? 20 : 0);
  });

  it("pass all checks when disks are rolled back", { timeout: SEARCH_MS_MAX }, async () => {
    const everyUs = new Map([["rollback", 500_000]] as const);
    let rollbacks = 0;
    for (const seed of variants([2], [1, 3, 4, 5, 7, 8, 9])) {
      const report = await runSeed({ seed, plan: { ...drawPlan(seed), byzantine: 0, deadAtLast: 0, everyUs } });
      expect(explained(report), `seed ${seed}`).toBe("clean");
      rollbacks += report.counts["fault: rollback"] ?? 0;
    }
    expect(rollbacks).toBeGreaterThan(SOAK ? 40 : 0);
  });

  it("pass all checks when batches defer requests and statements", { timeout: SEARCH_MS_MAX }, async () => {
    const report = await runSeed({ seed: 125 });
    expect(explained(report)).toBe("clean");
    expect(Object.keys(report.counts)).toEqual(expect.arrayContaining(["deferred: requests", "deferred: statements"]));
  });

  it("are deterministic: the same seed gives the same trace", async () => {
    for (const seed of variants([3], [11, 17])) {
      const lines: string[][] = [[], []];
      const reports = [];
      for (const seen of lines) reports.push(await runSeed({ seed, listener: (line) => seen.push(line) }));
      const [first, second] = reports;
      expect(lines[1]).toEqual(lines[0]);
      expect(second).toEqual(first);
    }
  });

  if (SOAK)
    it("pass all checks with long and uneven network delays", async () => {
      for (const seed of [1, 2, 3]) expect(explained(await runSeed({ seed, distant: true }))).toBe("clean");
    }, 120_000);

  it("complete every call with no leader change if there are no faults", async () => {
    const drawn = drawPlan(5);
    const faultFree = {
      ...drawn,
      everyUs: new Map(),
      profile: RELIABLE,
      drift: 0,
      deadAtLast: 0,
      byzantine: 0,
      mallory: false,
    };
    const report = await runSeed({ seed: 5, plan: faultFree });
    expect(explained(report)).toBe("clean");
    expect(report.counts["calls: ok"]).toBe(report.calls);
    expect(report.regencyChanges).toBe(0);
    expect(Object.keys(report.counts).filter((name) => name.startsWith("fault:"))).toEqual([]);
  });
});
