/** What a start in a later view remembers of the ones before (protocol sections 4 and 7). */
import { describe, expect, it } from "vitest";
import { forgottenAfter, forgottenFrom, startInView } from "../../../../server/consensus/state/restart.ts";
import { GENESIS } from "../../../simulation/core-replica.ts";

const LAST = { instance: 9, digest: GENESIS, timestampMs: 0 };
const UNBOUNDED = { until: null, regency: 0 };

describe("section 7: a replica with a lost journal at the end of a view", () => {
  it("may vote again if its abstention bound is not beyond the view's last instance", () => {
    expect(forgottenAfter(9, { until: 9, regency: 4 })).toBeNull();
    expect(forgottenAfter(9, null)).toBeNull();
  });

  it("must ask the next view's members if its abstention bound is unknown or beyond the view's last instance", () => {
    expect(forgottenAfter(9, { until: 10, regency: 4 })).toEqual(UNBOUNDED);
    expect(forgottenAfter(9, UNBOUNDED)).toEqual(UNBOUNDED);
  });
});

describe("section 4: startup with a persisted abstention bound after a lost journal", () => {
  it("discards a bound that may have come from an earlier view's members", () => {
    expect(forgottenFrom(10, { until: 3, regency: 2 })).toEqual(UNBOUNDED);
    expect(forgottenFrom(10, { until: 10, regency: 2 })).toEqual(UNBOUNDED);
  });

  it("keeps a bound that came from the current view's members", () => {
    expect(forgottenFrom(10, { until: 11, regency: 2 })).toEqual({ until: 11, regency: 2 });
    expect(forgottenFrom(1, { until: 1, regency: 2 })).toEqual({ until: 1, regency: 2 });
    expect(forgottenFrom(10, null)).toBeNull();
  });
});

describe("section 7: a replica that enters the next view", () => {
  const at = { lastDecided: LAST, newest: null, hear: 2, forgotten: null };

  it("does not abstain if it journaled the end of the previous view since its last restart", () => {
    expect(startInView({ ...at, returning: null })).toMatchObject({ regency: 0, abstainUntil: 9, fresh: true });
  });

  it("abstains as after a crash if the end of the previous view was journaled before its restart", () => {
    const start = startInView({ ...at, returning: { regency: 3, wanted: 4 } });
    expect(start).toMatchObject({ regency: 3, wanted: 4, abstainUntil: 10, fresh: false });
  });
});
