import { expect, test } from "vitest";
import { BatchFetcher } from "../../../../server/consensus/policy/batch-fetcher.ts";
import { Arrivals } from "../../../../server/consensus/state/arrivals.ts";
import { coreView, GENESIS } from "../../../simulation/core-replica.ts";

/** How long replica 1 waits for a source that trickles, as a share of the time for the largest request. */
function waitedShare(acting: number): number {
  const asked: number[] = [];
  const clock = { nowUs: 0, self: 1, view: coreView(4, 1), links: () => null, emit() {} };
  const arrivals = new Arrivals(clock, 100_000);
  const context = Object.assign(clock, { arrivals, send: (to: number) => asked.push(to) });
  const chain = { acting, lastDecided: { instance: 0 }, running: { instance: 1, round: { arrival: null } } };
  const fetcher = new BatchFetcher(context as never, { number: 1 } as never, chain as never, { sourceOf: () => null });
  for (; asked.length < 2 && clock.nowUs < 2 * arrivals.transferUsMax; clock.nowUs += 50_000) {
    arrivals.progressed(0, { type: "BATCH", bytes: 1 } as never);
    fetcher.onBatchMissing(1, GENESIS, [0, 1, 3]);
  }
  expect(asked).toEqual([0, 3]);
  return clock.nowUs / arrivals.transferUsMax;
}

test("a follower asks the next source of a trickling batch after the time for the largest request", () => {
  expect(waitedShare(2)).toBeCloseTo(1, 1);
});

test("a new leader, for which everybody waits, asks the next source after a third of that time", () => {
  expect(waitedShare(1)).toBeCloseTo(1 / 3, 1);
});
