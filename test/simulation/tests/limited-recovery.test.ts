/** Recovery uses a slow link fully, and fetches each byte once (protocol section 6, "Slow links"). */
import { expect, test } from "vitest";
import { type LimitedRecovery, limitedRecovery } from "../service/limited-recovery.ts";

test.each<[string, LimitedRecovery]>([
  ["by checkpoint, with large values", { mbit: 4, valueBytes: 1_400_000, megabytes: 8 }],
  ["by the log", { keepsDisk: true }],
  ["in crash mode", { mode: "cft", replicas: 3, megabytes: 5 }],
])("a replica recovers at the speed of its link: %s", async (_, options) => {
  const { seconds, linkSeconds, amplification, leaderChanges, estimateErrors } = await limitedRecovery(options);
  expect(seconds).toBeLessThan(1.1 * linkSeconds + 3);
  expect(amplification).toBeLessThan(1.1);
  expect(leaderChanges).toBe(0);
  expect(Math.abs(estimateErrors[estimateErrors.length >> 1] ?? Number.NaN)).toBeLessThan(3);
});

test.each([false, true])("writes during the recovery cross the link once (disk kept: %s)", async (keepsDisk) => {
  const outcome = await limitedRecovery({ keepsDisk, mbit: 100, siteMbit: { 3: 5 }, megabytes: 6, writeBytes: 30_000 });
  // The writes take a quarter of the link.
  expect(outcome.seconds).toBeLessThan(outcome.linkSeconds / 0.75 + 3.5);
});
