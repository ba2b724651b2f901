/** The choice of a source for a reader that stays behind (protocol section 3, "Slow sources"). */
import { expect, test } from "vitest";
import { SourceRates } from "../../../../client/base/source-rates.ts";

/** Measures every 2 s, and returns the source that is chosen each time. */
function choose(seconds: number, rateOf: (source: number, second: number) => number): number[] {
  const rates = new SourceRates<number>();
  let current = 0;
  return Array.from({ length: seconds / 2 }, (_, at) => {
    current = rates.choose([0, 1, 2, 3], { current, rate: rateOf(current, 2 * at), now: 2_000 * at });
    return current;
  });
}

test("a reader on a slow and uneven link switches sources fewer than 30 times in a day", () => {
  const chosen = choose(86_400, (_, second) => 2 + Math.sin(second));
  expect(chosen.filter((source, at) => source !== chosen[at - 1]).length).toBeLessThan(30);
});

test("a reader returns to the fastest source after it has tried all", () => {
  expect(choose(12, (source) => (source === 1 ? 10 : 1))).toEqual([1, 2, 3, 1, 1, 1]);
});

test("a reader leaves a source at once that was the fastest and begins to trickle", () => {
  expect(choose(12, (source, second) => (source !== 3 ? 10 : second < 10 ? 1_000 : 1))).toEqual([1, 2, 3, 3, 3, 0]);
});

test("a source cannot keep a reader at the rate of a past congestion", () => {
  expect(choose(64, (source, second) => (source === 3 || second < 10 ? 1 : 100)).slice(-3)).toEqual([3, 0, 0]);
});
