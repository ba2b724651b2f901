// Tier: simulation
/** Recovery uses a slow link fully, and fetches each byte once (protocol section 6, "Slow links"). */

import { expect, test } from "vitest";
import { SOAK, sampled, variants } from "../../support/soak.ts";
import { type LimitedRecovery, limitedRecovery, type RecoveryOutcome } from "../service/limited-recovery.ts";
import { rateUnderLoss } from "../tcp-loss.ts";

test.each(
  sampled<[string, LimitedRecovery]>(3, [
    ["from a checkpoint with large values", { mbit: 4, valueBytes: 1_400_000, megabytes: 8 }],
    ["from the others' logs", { keepsDisk: true }],
    ["in crash mode", { mode: "cft", replicas: 3, megabytes: 5 }],
  ]),
)("a replica recovers %s at the full speed of its link", async (_, options) => {
  const { seconds, linkSeconds, amplification, leaderChanges, estimateErrors } = await limitedRecovery(options);
  expect(seconds).toBeLessThan(1.1 * linkSeconds + 3);
  expect(amplification).toBeLessThan(1.1);
  expect(leaderChanges).toBe(0);
  expect(Math.abs(estimateErrors[estimateErrors.length >> 1] ?? Number.NaN)).toBeLessThan(3);
});

if (SOAK)
  test.each([
    ["downtime", true],
    ["a lost disk", false],
  ])(
    "concurrent writes slow a replica's recovery from %s only by their share of the link's bandwidth",
    async (_, keepsDisk) => {
      const plan = { keepsDisk, mbit: 100, siteMbit: { 3: 5 }, megabytes: 6, writeBytes: 30_000 };
      const outcomes = [];
      // Seeds differ by most of a second, so the median counts.
      for (const seed of [1, 2, 3]) outcomes.push(await limitedRecovery({ ...plan, seed }));
      const outcome = outcomes.toSorted((a, b) => a.seconds - b.seconds)[1] as RecoveryOutcome;
      // The writes take a quarter of the link.
      expect(outcome.seconds).toBeLessThan(outcome.linkSeconds / 0.75 + 3.5);
    },
  );

test.each(variants([["a lost disk", false]], [["downtime", true]]))(
  "a replica recovers from %s nearly as fast as one TCP connection allows at 2 percent packet loss and 300 ms round-trip time",
  async (_, keepsDisk) => {
    const path = { lossRate: 0.02, roundTripUs: 300_000 };
    const outcome = await limitedRecovery({ keepsDisk, mbit: 20, rttMs: 300, lossRate: path.lossRate, megabytes: 3 });
    expect(outcome.seconds).toBeLessThan((1.3 * 3) / rateUnderLoss(path));
    expect(outcome.amplification).toBeLessThan(1.3);
  },
);

test.each(
  sampled<[string, LimitedRecovery, number]>(3, [
    ["from the others' logs", { keepsDisk: true }, 1.5],
    ["from a checkpoint", { megabytes: 3 }, 1.5],
    // Large batches that follow many small ones are requested from two members.
    ["from an old checkpoint and its log in crash mode", { mode: "cft", replicas: 3 }, 2.5],
  ]),
)("a replica recovers %s over a link with a tenth of the minimum supported bandwidth", async (_, options, times) => {
  const siteMbit = { [(options.replicas ?? 4) - 1]: 0.4 };
  const { seconds, linkSeconds } = await limitedRecovery({ mbit: 100, siteMbit, megabytes: 2, ...options });
  expect(seconds).toBeLessThan(times * linkSeconds);
});
