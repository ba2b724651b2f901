/** Checks consensus.pml exhaustively. The gate has small bounds; `npm run soak -- model` has the large ones, and prints each result. */
import { describe, expect, test } from "vitest";
import { SEARCH_MS_MAX, SOAK, variants } from "../support/soak.ts";
import { type Bounds, check, SPIN_MISSING } from "./check.ts";

const bounds = (
  mode: Bounds["mode"],
  fault: Bounds["fault"],
  [regencies, instances, crashes]: readonly [number, number, number],
): Bounds => ({ mode, fault, regencies, instances, crashes });

const SAFE = variants(
  [bounds("bft", "liar", [2, 1, 1]), bounds("cft", "lost journal", [2, 2, 1])],
  [
    bounds("bft", "liar", [2, 2, 1]),
    bounds("bft", "liar", [3, 1, 1]),
    bounds("bft", "lost journal", [1, 2, 1]),
    bounds("bft", "lost journal", [2, 2, 0]),
    bounds("cft", "lost journal", [3, 2, 1]),
  ],
);

/** Bounds at which removing a rule breaks agreement. Two rules only keep a replica from equivocating. */
const NEEDED = variants<[string, Bounds], [string, Bounds]>(
  [["ABSTAIN", bounds("bft", "liar", [2, 1, 1])]],
  [
    ["ONE_WRITE", bounds("bft", "liar", [2, 1, 0])],
    ["TWO_PHASES", bounds("bft", "liar", [2, 1, 0])],
    ["JOURNAL_ACCEPT", bounds("bft", "liar", [2, 1, 1])],
    ["JOURNAL_DECISION", bounds("bft", "liar", [2, 2, 1])],
    ["JOURNAL_REGENCY", bounds("bft", "liar", [2, 1, 1])],
    ["ENOUGH_STOPDATA", bounds("bft", "liar", [2, 1, 0])],
    ["VALID_CERTIFICATE", bounds("bft", "liar", [2, 1, 0])],
    ["NEWEST_INSTANCE", bounds("cft", "none", [2, 2, 0])],
    ["NEWEST_REGENCY", bounds("cft", "none", [3, 1, 0])],
    ["ABOVE_SYNC", bounds("bft", "liar", [2, 1, 0])],
    ["ONE_SYNC", bounds("cft", "none", [3, 1, 1])],
    ["EARLY_AFTER_ACCEPT", { ...bounds("bft", "none", [1, 2, 1]), onlyAgreement: false }],
    ["EARLY_ONLY_BFT", bounds("cft", "lost journal", [2, 2, 0])],
    ["ENOUGH_ANSWERS", bounds("cft", "lost journal", [2, 2, 0])],
    ["ONE_BEYOND", bounds("cft", "lost journal", [1, 1, 0])],
    ["REGENCY_FLOOR", bounds("cft", "lost journal", [2, 2, 0])],
    ["NO_TESTIMONY", bounds("cft", "lost journal", [2, 1, 0])],
    ["SKIP_EARLY", { ...bounds("bft", "lost journal", [1, 2, 0]), onlyAgreement: false }],
    ["SYNC_FIRST", bounds("cft", "lost journal", [3, 2, 0])],
  ],
);

const textOf = ({ mode, fault, regencies, instances, crashes }: Bounds): string =>
  `${mode}, fault: ${fault}, regencies: ${regencies}, instances: ${instances}, crashes: ${crashes}`;

const titleOf = ({ mode, fault, regencies, instances, crashes }: Bounds): string =>
  `in ${mode} mode with a ${fault} (leader terms: ${regencies}, instances: ${instances}, crashes: ${crashes})`;

async function reported(checked: Bounds) {
  const large = SOAK && (!checked.without || checked.regencies * checked.instances > 3);
  const verdict = await check(checked, { large, timeoutMs: SEARCH_MS_MAX });
  const lines = [
    `${checked.without ?? "all rules"}; ${textOf(checked)}; ${verdict.states} states`,
    ...(verdict.counterexample ?? []),
  ];
  if (SOAK) process.stdout.write(`${lines.join("\n  ")}\n`);
  return verdict;
}

describe.skipIf(SPIN_MISSING)(
  `the Spin model of consensus${SPIN_MISSING ? ` (skipped: ${SPIN_MISSING})` : ""}`,
  { timeout: SEARCH_MS_MAX },
  () => {
    test.each(SAFE.map((each) => [titleOf(each), each] as const))(
      "keeps agreement, and no correct replica equivocates, %s",
      async (_, each) => {
        const { states, counterexample } = await reported(each);
        expect(counterexample).toBeNull();
        expect(states).toBeGreaterThan(10_000);
      },
    );

    test.each(NEEDED)("finds a safety violation if the protocol rule %s is switched off", async (without, each) => {
      const { counterexample } = await reported({ onlyAgreement: true, without, ...each });
      expect(counterexample?.at(-1)).toMatch(/accepts|writes|proposes/);
    });
  },
);
