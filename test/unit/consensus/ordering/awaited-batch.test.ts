import { expect, it } from "vitest";
import { AwaitedBatch } from "../../../../server/consensus/ordering/awaited-batch.ts";
import { Arrivals } from "../../../../server/consensus/state/arrivals.ts";

const STEP_US = 50_000;
const STEPS = 20_000;

/** The part of the time in which a replica waits for a member that always sends pieces, and needs 10 s for a batch. */
function waitingShare(batchBytes: number): number {
  const clock = { nowUs: 0 };
  const context = Object.assign(clock, { arrivals: new Arrivals(clock, 100_000) });
  const awaited = new AwaitedBatch(context);
  let waited = 0;
  for (let step = 1; step <= STEPS; step++) {
    clock.nowUs += STEP_US;
    context.arrivals.progressed(1, { type: "BATCH", bytes: 1 });
    if (!awaited.waits(1, "BATCH") || ++waited % 200 === 0) awaited.decided(batchBytes);
  }
  return waited / STEPS;
}

it("a member that sends at the minimum rate is always awaited", () => {
  expect(waitingShare(1_000_000)).toBe(1);
});

it("a member that trickles small batches is awaited for less than a fifth of the time", () => {
  expect(waitingShare(1_000)).toBeLessThan(0.2);
});
