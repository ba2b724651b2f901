// Tier: model
/**
 * Checks the models exhaustively with all rules, and that each search reaches the states that make it worthwhile. The
 * gate has small bounds; `npm run soak -- model` has the large ones, and prints each result.
 */
import { describe, expect, test } from "vitest";
import { SEARCH_MS_MAX, SOAK, variants } from "../support/soak.ts";
import { type Configuration, prove, SPIN_MISSING } from "./check.ts";

type Row = readonly [configuration: Configuration, witnesses: readonly string[]];

// The witnesses of consensus.pml.
const CHANGE = ["secondBatch", "syncOfRecord", "decisionAfterSync"];
const RESTART = ["proposalAfterRestart", "cleanStopWithVote", "earlyProposal"];
const RECOVERY = ["recoveredDecides", "recoveredProposes"];
const RECOVERY_AND_CHANGE = [...CHANGE, ...RECOVERY, "recoveredTestifies"];
const LOSSES = ["lossInRecovery", "recoveredAnswers", "secondRecovery"];
// Those of stops.pml and reads.pml.
const REPEATS = ["restartInRecovery", "lossInRecovery"];
const FLOORS = [...REPEATS, "forgottenStopCounts", "floorFromClaim", "recoveryAboveZero"];
const READS = [
  ...REPEATS,
  "lostReplyCounts",
  "staleAnswer",
  "replayAfterRestart",
  "recoveredReads",
  "recoveredDecides",
];
const JOINS = ["recoveredJoins", "lossAfterJoin"];

const BFT = { model: "consensus", mode: "bft", liar: true, focus: "any" } as const;
const CFT = { model: "consensus", mode: "cft", focus: "any" } as const;

const SAFE = variants<Row, Row>(
  [
    [{ ...BFT, regencies: 2, instances: 2, restarts: 1 }, [...CHANGE, ...RESTART, "decisionWithLiar"]],
    [{ ...CFT, regencies: 2, instances: 3, losses: 1 }, RECOVERY_AND_CHANGE],
    [{ model: "stops", mode: "cft", regencies: 4 }, FLOORS],
    [{ model: "stops", mode: "bft", regencies: 3, liar: true }, [...FLOORS, "liarAfterRecovery"]],
    [{ model: "reads", mode: "cft", instances: 5 }, [...READS, "recoveredAnswers"]],
    [{ model: "joins", mode: "bft", liar: true }, JOINS],
  ],
  [
    [
      { ...BFT, regencies: 2, instances: 2, restarts: 2 },
      [...CHANGE, ...RESTART, "decisionWithLiar", "cleanStopAfterRestart"],
    ],
    [{ ...BFT, regencies: 3, instances: 1, restarts: 1 }, [...CHANGE, "decisionWithLiar", "cleanStopWithVote"]],
    [
      { ...BFT, regencies: 1, instances: 3, restarts: 1, losses: 1 },
      [...RECOVERY, ...RESTART, "decisionWithLiar", "restartInRecovery"],
    ],
    [{ ...BFT, regencies: 2, instances: 2, losses: 1 }, [...CHANGE, "recoveredTestifies"]],
    [{ ...BFT, regencies: 2, instances: 3, losses: 1, focus: "last" }, [...RECOVERY_AND_CHANGE, "decisionWithLiar"]],
    [
      { ...CFT, regencies: 3, instances: 2, restarts: 2, focus: "none" },
      [...CHANGE, ...RESTART, "cleanStopAfterRestart"],
    ],
    [{ ...CFT, regencies: 2, instances: 3, losses: 1, focus: "none" }, RECOVERY_AND_CHANGE],
    [{ ...CFT, regencies: 3, instances: 3, losses: 1 }, RECOVERY_AND_CHANGE],
    [{ ...CFT, regencies: 2, instances: 5, losses: 2 }, [...RECOVERY_AND_CHANGE, ...LOSSES]],
    [
      { ...CFT, regencies: 2, instances: 3, restarts: 1, losses: 1, stops: true },
      [...RECOVERY_AND_CHANGE, ...RESTART, "restartInRecovery"],
    ],
    [
      { ...CFT, regencies: 2, instances: 5, losses: 2, stops: true, focus: "last" },
      [...RECOVERY_AND_CHANGE, ...LOSSES],
    ],
    [{ model: "stops", mode: "cft", regencies: 5, reach: 2 }, FLOORS],
    [{ model: "stops", mode: "bft", regencies: 4, reach: 2, liar: true }, [...FLOORS, "liarAfterRecovery"]],
    [{ model: "stops", mode: "cft", n: 5, regencies: 2 }, [...FLOORS, "twoRecoveries"]],
    [{ model: "joins", mode: "bft", n: 5, liar: true }, JOINS],
    [{ model: "joins", mode: "cft" }, JOINS],
    [{ model: "joins", mode: "cft", n: 5 }, JOINS],
    [{ model: "reads", mode: "bft", instances: 5, liar: true }, [...READS, "recoveredAnswers", "liarAfterRecovery"]],
  ],
);

describe.skipIf(SPIN_MISSING)(
  `the Spin models${SPIN_MISSING ? ` (skipped: ${SPIN_MISSING})` : ""}`,
  { timeout: SEARCH_MS_MAX },
  () => {
    test.each(SAFE)("keep their properties, and reach their witnesses, in %j", async (configuration, witnesses) => {
      const { states, seconds, reached } = await prove(configuration, { optimized: SOAK, timeoutMs: SEARCH_MS_MAX });
      if (SOAK) process.stdout.write(`${JSON.stringify(configuration)}: ${states} states, ${seconds} s\n`);
      expect(reached).toEqual(expect.arrayContaining([...witnesses]));
    });
  },
);
