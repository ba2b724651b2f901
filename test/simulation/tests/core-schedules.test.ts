// Tier: simulation

import { describe, expect, it } from "vitest";
import { FOUNDING_LEVEL, LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { SEARCH_MS_MAX, SOAK, searched, variants } from "../../support/soak.ts";
import type { CoreCluster } from "../core-cluster.ts";
import { runCoreSchedule } from "../core-schedules.ts";
import { scheduleName, scheduleOf } from "../schedule-random.ts";

const FIXED = searched(300, 10);

/** Runs a schedule. A failure names the command that replays it. */
function run(seed: number): ReturnType<typeof runCoreSchedule> {
  try {
    return runCoreSchedule(seed);
  } catch (error) {
    throw new Error(`core schedule ${seed} fails; replay it: npm run sim -- --core --seed ${seed} --trace`, {
      cause: error,
    });
  }
}

describe("random fault schedules, simulated on the consensus state machines alone", () => {
  it(`preserve safety, and liveness once at most f replicas are faulty, for ${FIXED} fixed seeds`, {
    timeout: SEARCH_MS_MAX,
  }, () => {
    const counts = new Map<string, number>();
    let changed = 0;
    let lied = 0;
    let turns = 0;
    let pipelined = 0;
    const levels = new Set<number>();
    for (let seed = 1; seed <= FIXED; seed++) {
      const report = run(seed);
      for (const [name, count] of report.counts) counts.set(name, (counts.get(name) ?? 0) + count);
      if (report.regency > 0) changed++;
      if (report.earlyProposals > 0) pipelined++;
      levels.add(report.level);
      if (report.liars > 0) lied++;
      if (report.rotation > 0 && report.handovers > 1) turns++;
      if (report.rotation === 0) expect(report.handovers).toBe(0);
    }
    expect(levels).toEqual(new Set([FOUNDING_LEVEL, LEVEL_NEWEST]));
    expect(pipelined).toBeGreaterThan(FIXED / 20);
    if (!SOAK) return;
    expect([...counts.keys()].sort()).toEqual([
      "ambush",
      "clean stop",
      "clock skew",
      "crash",
      "cut",
      "duplicate",
      "false request",
      "leader isolated",
      "one-way cut",
      "power loss",
      "reorder",
      "restart",
      "slow journal",
    ]);
    expect(changed).toBeGreaterThan(FIXED / 2);
    expect(lied).toBeGreaterThan(FIXED / 3);
    expect(turns).toBeGreaterThan(FIXED / 8);
  });

  it("give the same trace for the same seed, and a different trace when reseeded partway", () => {
    for (const seed of variants([3], [8, 21])) {
      const { digest } = run(seed);
      expect(run(seed).digest).toBe(digest);
      const pieces = [{ from: 150, seed: 99 }];
      const changed = runCoreSchedule(seed, { pieces });
      expect(changed.digest).not.toBe(digest);
      expect(runCoreSchedule(seed, { pieces }).digest).toBe(changed.digest);
    }
  });

  it("can be reconstructed from their names for a replay", () => {
    const schedule = {
      seed: 17,
      pieces: [
        { from: 240, seed: 99 },
        { from: 310, seed: 5 },
      ],
    };
    expect(scheduleOf(scheduleName(schedule.seed, schedule.pieces))).toEqual(schedule);
    expect(() => scheduleOf("17+a")).toThrow("no schedule");
  });
});

it("replicas agree, and decide only authentic requests, whatever the queue and policy answer", {
  timeout: SEARCH_MS_MAX,
}, () => {
  let decided = 0;
  for (let seed = 1; seed <= FIXED; seed++) {
    let highest = 0;
    const step = ({ replicas }: CoreCluster) => {
      highest = Math.max(highest, ...replicas.map(({ core }) => core.lastDecided));
    };
    runCoreSchedule(seed, { randomPolicy: true, watch: { sent() {}, step } });
    decided += highest;
  }
  expect(decided, "instances decided under random answers").toBeGreaterThan(2 * FIXED);
});
