// Tier: model
/**
 * Removes one rule at a time from the models, and expects a counterexample. `npm run soak -- model` checks all, and
 * prints them.
 */
import { describe, expect, test } from "vitest";
import { SEARCH_MS_MAX, SOAK, variants } from "../support/soak.ts";
import { type Configuration, type Property, refute, SPIN_MISSING } from "./check.ts";

type Row = readonly [rule: string, violated: Property, configuration: Configuration];

const LIAR = { model: "consensus", mode: "bft", liar: true, regencies: 2 } as const;
const CFT = { model: "consensus", mode: "cft", regencies: 2 } as const;
const STOPS = { model: "stops", mode: "cft", regencies: 2 } as const;
const READS = { model: "reads", mode: "cft", instances: 3 } as const;
const JOINS = { model: "joins", mode: "bft", liar: true } as const;

const NEEDED = variants<Row, Row>(
  [
    ["EXECUTED", "fresh reads", READS],
    ["ONE_SYNC_AFTER_CLEAN_STOP", "agreement", { ...CFT, regencies: 3, instances: 2, restarts: 2 }],
    ["CLAIM", "floor lemma", STOPS],
    ["ENOUGH_ANSWERS_AFTER_RESTART", "floor lemma", STOPS],
  ],
  [
    ["ONE_WRITE", "agreement", LIAR],
    ["TWO_PHASES", "agreement", LIAR],
    ["JOURNAL_ACCEPT", "agreement", { ...LIAR, restarts: 1 }],
    ["JOURNAL_DECISION", "agreement", { ...LIAR, instances: 2, restarts: 1 }],
    ["JOURNAL_REGENCY", "agreement", { ...LIAR, restarts: 1 }],
    ["ENOUGH_STOPDATA", "agreement", LIAR],
    ["VALID_CERTIFICATE", "agreement", LIAR],
    ["NEWEST_INSTANCE", "agreement", { ...CFT, instances: 2 }],
    ["NEWEST_REGENCY", "agreement", { ...CFT, regencies: 3 }],
    ["ABOVE_SYNC", "agreement", LIAR],
    ["ABSTAIN", "agreement", { ...LIAR, restarts: 1 }],
    ["EARLY_AFTER_ACCEPT", "one vote", { ...CFT, mode: "bft", regencies: 1, instances: 2, restarts: 1 }],
    ["ONE_SYNC", "agreement", { ...CFT, regencies: 3, restarts: 1 }],
    ["ONE_SYNC_AFTER_RECOVERY", "one vote", { ...CFT, instances: 2, losses: 1 }],
    ["CLEAN_STOP_KNOWS", "agreement", { ...LIAR, restarts: 2 }],
    ["ERASE_CLEAN_STOP", "agreement", { ...LIAR, restarts: 2 }],
    ["PASSIVE", "agreement", { ...CFT, losses: 1 }],
    ["PASSIVE", "floor lemma", { ...STOPS, n: 5 }],
    ["PASSIVE", "fresh reads", READS],
    ["ENOUGH_ANSWERS", "agreement", { ...CFT, instances: 3, losses: 1, stops: true }],
    ["ENOUGH_ANSWERS_AFTER_RESTART", "agreement", { ...CFT, instances: 3, losses: 1, restarts: 1, stops: true }],
    ["FRESH_ANSWERS", "floor lemma", STOPS],
    ["ONE_BEYOND", "one vote", { ...CFT, mode: "bft", regencies: 1, instances: 2, losses: 1 }],
    ["REGENCY_FLOOR", "agreement", { ...CFT, instances: 3, losses: 1 }],
    ["CLAIM", "agreement", { ...CFT, instances: 5, losses: 2, stops: true, focus: "last" }],
    ["CLAIM", "floor lemma", { ...STOPS, n: 5 }],
    ["CLAIM", "floor lemma", { ...STOPS, mode: "bft" }],
    ["ACCEPT_IN_REGENCY", "agreement", { ...CFT, instances: 3, losses: 1 }],
    ["JOURNAL_STOP", "floor lemma", STOPS],
    ["BOUNDED_STOP", "floor lemma", { ...STOPS, regencies: 3 }],
    ["JOURNAL_BEFORE_EXECUTION", "fresh reads", READS],
    ["REPLAY_FIRST", "fresh reads", READS],
    ["JOINER_ANSWERS", "one vote", JOINS],
    ["JOINER_BEFORE_END", "one vote", JOINS],
    ["FRESH_ANSWERS", "one vote", JOINS],
    ["PASSIVE", "one vote", { model: "joins", mode: "cft" }],
  ],
);

describe.skipIf(SPIN_MISSING)(
  `the Spin models${SPIN_MISSING ? ` (skipped: ${SPIN_MISSING})` : ""}`,
  { timeout: SEARCH_MS_MAX },
  () => {
    test.each(NEEDED)("without the rule %s, violate %s in %j", async (without, violated, configuration) => {
      const found = await refute(configuration, {
        without,
        strict: violated === "one vote",
        optimized: configuration.stops ?? false,
        timeoutMs: SEARCH_MS_MAX,
      });
      if (SOAK) process.stdout.write(`${[`without ${without}`, ...(found?.steps ?? [])].join("\n  ")}\n`);
      expect(found?.violated).toBe(violated);
      expect(found?.steps.length).toBeGreaterThan(3);
    });

    // The members that accepted the instance beyond `until` have a newer record than any lost one, and meet every
    // quorum.
    if (SOAK)
      test("keep their properties without the rule NEWER_RECORD, which EXECUTED makes redundant", async () => {
        const search = { without: "NEWER_RECORD", strict: true, optimized: true, timeoutMs: SEARCH_MS_MAX };
        expect(await refute({ ...CFT, instances: 4, losses: 2, focus: "any" }, search)).toBeNull();
      });
  },
);
