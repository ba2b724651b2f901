import { describe, expect, it } from "vitest";
import { LeaderTimeout } from "../../../../server/consensus/deadlines/leader-timeout.ts";

/**
 * Events: "i" installs a regency, "d" is a decision. Returns the timeout after each, as a multiple of the base timeout.
 */
function timeouts(events: string): number[] {
  const timeout = new LeaderTimeout({ self: 0, requestTimeoutMs: 300, statusIntervalMs: 100 });
  return [...events].map((event) => {
    if (event === "i") timeout.installed();
    else timeout.decided();
    return timeout.doubledUs / 300_000;
  });
}

describe("the timeout for suspecting a leader", () => {
  it("starts at the configured request timeout", () => {
    expect(new LeaderTimeout({ self: 0, requestTimeoutMs: 300, statusIntervalMs: 100 }).doubledUs).toBe(300_000);
  });

  const ROWS: readonly (readonly [string, string, readonly number[]])[] = [
    ["does not grow at the first leader change", "i", [1]],
    ["doubles with each leader term that decides nothing", "iiii", [1, 2, 4, 8]],
    ["is capped at 32 times the base timeout", "iiiiiiiii", [1, 2, 4, 8, 16, 32, 32, 32, 32]],
    ["does not grow after a leader term with a decision", "idid", [1, 1, 1, 1]],
    ["halves with each decision", "iiiiddd", [1, 2, 4, 8, 4, 2, 1]],
    ["never falls below the base timeout", "ddd", [1, 1, 1]],
    ["doubles after a leader term without a decision, even if the term before had one", "idiii", [1, 1, 1, 2, 4]],
    [
      "doubles from the halved value, not from its earlier peak, if leaders fail again after a decision",
      "iiiidii",
      [1, 2, 4, 8, 4, 4, 8],
    ],
  ];
  for (const [rule, events, expected] of ROWS) {
    it(rule, () => {
      expect(timeouts(events)).toEqual(expected);
    });
  }

  it("ignores its backoff for a silent peer until that peer is heard again, but never for the replica itself", () => {
    const timeout = new LeaderTimeout({ self: 0, requestTimeoutMs: 300, statusIntervalMs: 100 });
    for (let count = 0; count < 3; count++) timeout.installed();
    expect(timeout.timeoutOfUs(1, 1_000_000)).toBe(1_200_000);
    timeout.heard(2, 1_500_000);
    expect(timeout.timeoutOfUs(1, 2_199_999)).toBe(1_200_000);
    expect(timeout.timeoutOfUs(1, 2_200_000)).toBe(300_000);
    expect(timeout.timeoutOfUs(2, 2_200_000)).toBe(1_200_000);
    expect(timeout.timeoutOfUs(2, 2_700_000)).toBe(300_000);
    expect(timeout.timeoutOfUs(0, 2_700_000)).toBe(1_200_000);
    timeout.heard(1, 2_700_000);
    expect(timeout.timeoutOfUs(1, 2_700_000)).toBe(1_200_000);
  });

  it("treats a peer as silent only after eight heartbeat intervals if heartbeats are slower than the timeout", () => {
    const timeout = new LeaderTimeout({ self: 0, requestTimeoutMs: 50, statusIntervalMs: 250 });
    for (let count = 0; count < 3; count++) timeout.installed();
    timeout.heard(1, 0);
    expect(timeout.timeoutOfUs(1, 1_999_999)).toBe(200_000);
    expect(timeout.timeoutOfUs(1, 2_000_000)).toBe(50_000);
  });
});
