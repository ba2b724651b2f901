/** The time left that a transfer shows (docs/reference/status-and-metrics.md, `recovery`), against recoveries as they were measured. */
import { describe, expect, it } from "vitest";
import { Pace } from "../../../server/transfer/pace.ts";

const SECOND_US = 1_000_000;
const TOTAL = 214_600_000;

interface Run {
  /** Seconds before a donor is chosen, of the fetch, and until the replica votes. */
  readonly offers: number;
  readonly fetch: number;
  readonly votes: number;
  /** Bytes that were here before. */
  readonly held?: number;
}

/** What is shown each second, divided by what was left; null: nothing is shown. */
function shown({ offers, fetch, votes, held = 0 }: Run): readonly (number | null)[] {
  const pace = new Pace();
  const ratios: (number | null)[] = [];
  for (let second = 0; second < votes; second++) {
    const share = Math.min(1, Math.max(0, (second - offers) / fetch));
    const receivedBytes = Math.round((TOTAL - held) * share);
    const chosen = second >= offers;
    pace.sample(second * SECOND_US, {
      bytes: chosen ? held + receivedBytes : 0,
      bytesTotal: chosen ? TOTAL : 0,
      receivedBytes,
      fetched: share === 1,
    });
    ratios.push(pace.secondsLeft === null ? null : pace.secondsLeft / (votes - second));
  }
  return ratios;
}

function withinTwo(ratios: readonly (number | null)[]): boolean {
  return ratios.every((ratio) => ratio !== null && ratio >= 0.5 && ratio <= 2);
}

describe("6: the time left of a transfer", () => {
  it("is right within a factor of two while a checkpoint is fetched under load, and after it", () => {
    const ratios = shown({ offers: 2, fetch: 19, votes: 41 });
    expect(ratios.slice(0, 3)).toEqual([null, null, null]);
    expect(withinTwo(ratios.slice(3, 38))).toBe(true);
  });

  it("and in an idle cluster", () => {
    expect(withinTwo(shown({ offers: 2, fetch: 6, votes: 15 }).slice(3, 12))).toBe(true);
  });

  it("chunks that were here before say nothing about the rate", () => {
    // Half of it is here: nine seconds of fetching are left, and as long as ever after that.
    const ratios = shown({ offers: 2, fetch: 9, votes: 31, held: TOTAL / 2 });
    expect(withinTwo(ratios.slice(3, 28))).toBe(true);
  });

  it("another donor begins anew", () => {
    const pace = new Pace();
    const from = (atUs: number, receivedBytes: number) =>
      pace.sample(atUs, { bytes: receivedBytes, bytesTotal: TOTAL, receivedBytes, fetched: false });
    from(0, 0);
    from(SECOND_US, 50_000_000);
    from(2 * SECOND_US, 0);
    expect(pace.secondsLeft).toBeNull();
    from(3 * SECOND_US, 1_000_000);
    expect(pace.bytesPerSecond).toBe(1_000_000);
  });
});
