/** The time left that a transfer shows (docs/reference/status-and-metrics.md, `recovery`). */
import { expect, it } from "vitest";
import { Pace } from "../../../server/transfer/pace.ts";

const SECOND_US = 1_000_000;
const TOTAL = 500_000_000;

function after(
  receivedBytes: number,
  more: { missingBytes?: number; replays?: boolean } = {},
): Parameters<Pace["sample"]>[1] {
  const missingBytes = TOTAL - receivedBytes;
  return { bytesTotal: TOTAL, receivedBytes, missingBytes, fetched: missingBytes === 0, replays: false, ...more };
}

const TRANSFERS = [
  { name: "a slow link", fetch: 200, writing: 5, votes: 205, replays: false },
  { name: "a fast link", fetch: 6, writing: 5, votes: 11, replays: false },
  { name: "a log to replay", fetch: 20, writing: 8, votes: 37, replays: true },
];
for (const { name, fetch, writing, votes, replays } of TRANSFERS) {
  it(`a state transfer with ${name} estimates its remaining time to within 2 s`, () => {
    const pace = new Pace();
    pace.sample(0, after(0));
    expect(pace.secondsLeft).toBeNull();
    for (let second = 1; second < votes - 2; second++) {
      if (second <= fetch) pace.wrote({ bytes: TOTAL / fetch, tookUs: (writing / fetch) * SECOND_US });
      pace.sample(second * SECOND_US, after(TOTAL * Math.min(1, second / fetch), { replays }));
      expect(Math.abs((pace.secondsLeft ?? Number.NaN) - (votes - second))).toBeLessThanOrEqual(2);
    }
  });
}

it("the estimate of a state transfer's remaining time excludes chunks that are already on disk", () => {
  const pace = new Pace();
  pace.sample(0, after(0, { missingBytes: 10_000 }));
  pace.sample(SECOND_US, after(1_000, { missingBytes: 9_000 }));
  expect(pace.secondsLeft).toBe(9);
});

it("a state transfer gives no time estimate while nothing arrives, and measures a new source's rate from scratch", () => {
  const pace = new Pace();
  pace.sample(0, after(50_000_000));
  pace.sample(SECOND_US, after(50_000_000));
  expect(pace.secondsLeft).toBeNull();
  pace.restart();
  pace.sample(2 * SECOND_US, after(0));
  pace.sample(3 * SECOND_US, after(1_000_000));
  expect(pace.bytesPerSecond).toBe(1_000_000);
});
