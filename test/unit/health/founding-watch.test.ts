/** A cluster whose data directories are missing reports that it cannot start (protocol section 4, "Lost journal"). */
import { expect, test } from "vitest";
import { FoundingWatch, type Observation } from "../../../server/health/founding-watch.ts";
import { GENESIS, viewOfSize } from "../archive/fixture.ts";

/** What replica 0 of four, which has lost its journal, knows of the others at `nowMs`. */
const at = (
  nowMs: number,
  decided: readonly (number | undefined)[],
  core: Partial<Observation["core"]> = {},
): Observation => ({
  core: { forgotten: true, heard: false, lastDecided: { instance: 0, digest: GENESIS, timestampMs: 0 }, ...core },
  view: viewOfSize(4),
  decidedBy: (replica) => decided[replica],
  nowMs,
});
const ignored = (): void => undefined;
const LOST = expect.objectContaining({ code: "STORAGE_UNFOUNDED" });

test("a replica without a journal fails with STORAGE_UNFOUNDED if its reachable peers show no sign of one either for 5 s", () => {
  const watch = new FoundingWatch(0, ignored);
  expect(watch.judge(at(0, [0, undefined, undefined, undefined]))).toBe("unknown");
  expect(watch.judge(at(20_000, [0, 0, 0, undefined]))).toBe("unknown");
  expect(watch.judge(at(24_000, [0, 0, 0, undefined]))).toBe("unknown");
  expect(watch.judge(at(25_000, [0, 0, 0, undefined]))).toEqual(LOST);
  expect(watch.judge(at(25_000, [0, 0, 0, undefined]))).toMatchObject({
    message: expect.stringMatching(/ 3 of its 4 /),
  });
});

test("a replica without a journal fails with STORAGE_UNFOUNDED if only one of three peers has one, but not if two do", () => {
  const watch = new FoundingWatch(0, ignored);
  watch.onOffer(1);
  watch.judge(at(0, [0, 0, 0, 0]));
  expect(watch.judge(at(9_000, [0, 0, 0, 0]))).toEqual(LOST);
  watch.onOffer(2);
  expect(watch.judge(at(9_000, [0, 0, 0, 0]))).toBe("unknown");
  expect(watch.judge(at(9_000, [0, 0, 0, 0], { heard: true }))).toBe("begun");
});

test("the check for missing data directories regards the cluster as started if any peer has decided an instance, or this replica has its journal", () => {
  expect(new FoundingWatch(0, ignored).judge(at(0, [0, undefined, 7, undefined]))).toBe("begun");
  expect(new FoundingWatch(0, ignored).judge(at(0, [0], { forgotten: false }))).toBe("begun");
});
