import { describe, expect, it } from "vitest";
import { LeaderMonitor } from "../../../../server/consensus/suspicion/leader-monitor.ts";

const T_MS = 1_000;
const QUARTER_US = 250_000;

function times(count: number, delayUs: number): number[] {
  return Array.from({ length: count }, () => delayUs);
}

/** One list of delays per leader, the last of whom is judged. */
function isSlow(leaders: readonly (readonly number[])[]): boolean {
  const monitor = new LeaderMonitor(T_MS);
  leaders.forEach((delays, index) => {
    if (index > 0) monitor.leaderChanged();
    for (const delayUs of delays) monitor.proposed(delayUs);
  });
  return monitor.slow;
}

describe("slow leader detection", () => {
  const slow = QUARTER_US + 1;
  const fast = 1_000;
  const ROWS: readonly (readonly [string, boolean, readonly (readonly number[])[]])[] = [
    ["a leader with only seven late proposals, one short of the required sample,", false, [times(7, slow)]],
    ["a leader with eight proposals later than a quarter of the timeout", true, [times(8, slow)]],
    ["a leader whose proposals take exactly a quarter of the timeout", false, [times(8, QUARTER_US)]],
    [
      "a leader with three very late proposals out of eight",
      false,
      [[...times(3, fast), ...times(3, 9 * slow), ...times(2, fast)]],
    ],
    [
      "a leader with five late proposals out of eight",
      true,
      [[...times(3, slow), ...times(3, fast), ...times(2, slow)]],
    ],
    ["a formerly fast leader whose last eight proposals are late", true, [[...times(50, fast), ...times(8, slow)]]],
    ["a formerly slow leader whose last eight proposals are fast", false, [[...times(50, slow), ...times(8, fast)]]],
    [
      "a new leader with only seven late proposals, whose predecessor was slow too,",
      false,
      [times(8, slow), times(7, 5 * slow)],
    ],
    [
      "a leader that takes exactly four times as long as its slow predecessor",
      false,
      [times(8, slow), times(8, 4 * slow)],
    ],
    [
      "a leader that takes more than four times as long as its slow predecessor",
      true,
      [times(8, slow), times(8, 4 * slow + 1)],
    ],
    [
      "a leader over four times slower than its predecessors' median, though not than the last one,",
      true,
      [times(8, slow), times(8, 3 * slow), times(8, 4 * slow + 1)],
    ],
    [
      "a leader with late proposals that follows one fast and one even slower leader",
      true,
      [times(8, fast), times(8, 3 * slow), times(8, slow)],
    ],
    [
      "a leader with late proposals that follows equally slow leaders, as on a slow network,",
      false,
      [times(8, fast), times(8, 4 * slow), times(8, 4 * slow), times(8, 4 * slow)],
    ],
    [
      "a leader with late proposals whose slower predecessor made too few proposals to count",
      true,
      [times(7, 9 * slow), times(8, slow)],
    ],
    [
      "a leader that takes a quarter of the timeout after a fast predecessor",
      false,
      [times(8, fast), times(8, QUARTER_US)],
    ],
  ];
  for (const [rule, expected, leaders] of ROWS) {
    it(`${rule} is ${expected ? "suspected" : "not suspected"}`, () => {
      expect(isSlow(leaders)).toBe(expected);
    });
  }
});
