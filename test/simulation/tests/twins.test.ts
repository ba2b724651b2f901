// Tier: simulation
import { expect, it } from "vitest";
import { FOUNDING_LEVEL } from "../../../protocol/base/levels.ts";
import { searched } from "../../support/soak.ts";
import { seeded } from "../random.ts";
import { mirrored, PARTITIONS, ROLES, runScenario, scenarioName, scenarioOf, scenarios } from "../twins.ts";

const FIXED_LEADER = searched(200, 10);
const ROTATING = searched(100, 10);

it("random Twins scenarios, in which two replicas share one identity, preserve safety and liveness", () => {
  const random = seeded(2);
  let early = 0;
  let pipelined = 0;
  for (let drawn = 0; drawn < FIXED_LEADER; drawn++) {
    const scenario = {
      twin: random.pick(ROLES),
      partitions: Array.from({ length: 4 }, () => random.below(PARTITIONS)),
      ...(drawn % 5 === 0 ? { level: FOUNDING_LEVEL } : {}),
    };
    try {
      const report = runScenario(scenario);
      expect(report.regency).toBeGreaterThanOrEqual(4);
      early += report.decidedEarly;
      if (report.earlyProposals > 0) pipelined++;
      if (scenario.level === FOUNDING_LEVEL) expect(report.earlyProposals).toBe(0);
    } catch (error) {
      const name = scenarioName(scenario);
      throw new Error(`replay it: npm run sim -- --twins --scenario ${name} --trace`, { cause: error });
    }
  }
  expect(early).toBeGreaterThan(FIXED_LEADER);
  expect(pipelined).toBeGreaterThan(FIXED_LEADER / 2);
});

it("random Twins scenarios (two replicas share one identity) preserve safety and liveness with rotating leaders", () => {
  const random = seeded(3);
  let early = 0;
  for (let drawn = 0; drawn < ROTATING; drawn++) {
    const scenario = {
      twin: random.pick([0, 1, 2, 3]),
      partitions: Array.from({ length: 4 }, () => random.below(PARTITIONS)),
      rotation: random.pick([1, 2]),
    };
    try {
      early += runScenario(scenario).decidedEarly;
    } catch (error) {
      const name = scenarioName(scenario);
      throw new Error(`replay it: npm run sim -- --twins --scenario ${name} --trace`, { cause: error });
    }
  }
  expect(early).toBeGreaterThan(ROTATING);
});

it("a simulated Twins scenario (two replicas share one identity) is deterministic, and can be reconstructed from its name", () => {
  const scenario = { twin: 1, partitions: [3, 5, 12, 1] };
  expect(scenarioOf(scenarioName(scenario))).toEqual(scenario);
  expect(scenarioOf("1:3.5.12.1/2")).toEqual({ ...scenario, rotation: 2 });
  expect(scenarioName({ ...scenario, rotation: 2 })).toBe("1:3.5.12.1/2");
  expect(scenarioName(scenarioOf("1:3.5.12.1/2@0"))).toBe("1:3.5.12.1/2@0");
  expect(() => scenarioOf("1:3.5.12.1/0")).toThrow("no scenario of twins");
  expect(runScenario(scenario).digest).toBe(runScenario(scenario).digest);
});

it("the simulator's Twins scenario generator keeps only one of two scenarios that differ by swapping the duplicated replicas", () => {
  for (const twin of ROLES) {
    for (let partition = 0; partition < PARTITIONS; partition++) {
      expect(mirrored(twin, mirrored(twin, partition))).toBe(partition);
    }
  }
  const names = new Set([...scenarios([0], 2)].map(scenarioName));
  expect(names.size).toBe((PARTITIONS ** 2 + 8 ** 2) / 2);
  for (let first = 0; first < PARTITIONS; first++) {
    for (let second = 0; second < PARTITIONS; second++) {
      const partitions = [first, second];
      const mirror = partitions.map((partition) => mirrored(0, partition));
      const kept = [partitions, mirror].filter((rounds) => names.has(scenarioName({ twin: 0, partitions: rounds })));
      expect(new Set(kept.map(String)).size).toBe(1);
    }
  }
});
