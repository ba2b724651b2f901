/** What a start in a later view remembers of the ones before (protocol sections 4 and 7). */
import { describe, expect, it } from "vitest";
import { forgottenFrom, startInView } from "../../../../server/consensus/agreement/restart.ts";
import { GENESIS } from "../../../simulation/core-replica.ts";

const LAST = { instance: 9, digest: GENESIS, timestampMs: 0 };
const UNBOUNDED = { until: null, regency: 0 };

describe("a starting replica's stored upper bound on the votes that it lost with its journal", () => {
  it("is discarded if it may have come from an earlier view's members", () => {
    expect(forgottenFrom(10, { until: 3, regency: 2 })).toEqual(UNBOUNDED);
    expect(forgottenFrom(10, { until: 10, regency: 2 })).toEqual(UNBOUNDED);
  });

  it("is kept if it came from the current view's members", () => {
    expect(forgottenFrom(10, { until: 11, regency: 2 })).toEqual({ until: 11, regency: 2 });
    expect(forgottenFrom(1, { until: 1, regency: 2 })).toEqual({ until: 1, regency: 2 });
    expect(forgottenFrom(10, null)).toBeNull();
  });
});

describe("a replica that enters the next view after a membership change", () => {
  const at = { lastDecided: LAST, newest: null, hear: 2 };

  it("votes at once if it has not restarted since the previous view ended", () => {
    expect(startInView({ ...at, returning: null })).toMatchObject({ regency: 0, abstainUntil: 9, fresh: true });
  });

  it("does not vote in the first instance if it has restarted since the previous view ended", () => {
    const start = startInView({ ...at, returning: { regency: 3, wanted: 4 } });
    expect(start).toMatchObject({ regency: 3, wanted: 4, abstainUntil: 10, fresh: false });
  });
});
