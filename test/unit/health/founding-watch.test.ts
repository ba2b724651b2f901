/** A cluster whose data directories are missing says that it cannot begin (protocol section 4, "Lost journal"). */
import { expect, test } from "vitest";
import { FoundingWatch, type Look } from "../../../server/health/founding-watch.ts";
import { GENESIS, viewOfSize } from "../archive/fixture.ts";

/** How replica 0 of four, without its journal, sees the others after so many milliseconds. */
const at = (nowMs: number, decided: readonly (number | undefined)[], core: Partial<Look["core"]> = {}): Look => ({
  core: { forgotten: true, heard: false, lastDecided: { instance: 0, digest: GENESIS, timestampMs: 0 }, ...core },
  view: viewOfSize(4),
  decidedBy: (replica) => decided[replica],
  nowMs,
});
const ignored = (): void => undefined;
const LOST = expect.objectContaining({ code: "STORAGE_UNFOUNDED" });

test("nobody remembers anything: that is said when the others have been silent for a while", () => {
  const watch = new FoundingWatch(0, ignored);
  expect(watch.look(at(0, [0, undefined, undefined, undefined]))).toBe("unknown");
  expect(watch.look(at(20_000, [0, 0, 0, undefined]))).toBe("unknown");
  expect(watch.look(at(24_000, [0, 0, 0, undefined]))).toBe("unknown");
  expect(watch.look(at(25_000, [0, 0, 0, undefined]))).toEqual(LOST);
  expect(watch.look(at(25_000, [0, 0, 0, undefined]))).toMatchObject({
    message: expect.stringMatching(/ 3 of its 4 /),
  });
});

test("one that remembers is too few, two are enough", () => {
  const watch = new FoundingWatch(0, ignored);
  watch.onOffer(1);
  watch.look(at(0, [0, 0, 0, 0]));
  expect(watch.look(at(9_000, [0, 0, 0, 0]))).toEqual(LOST);
  watch.onOffer(2);
  expect(watch.look(at(9_000, [0, 0, 0, 0]))).toBe("unknown");
  expect(watch.look(at(9_000, [0, 0, 0, 0], { heard: true }))).toBe("begun");
});

test("where anybody has decided anything, the cluster has begun, and so it has for a replica with its journal", () => {
  expect(new FoundingWatch(0, ignored).look(at(0, [0, undefined, 7, undefined]))).toBe("begun");
  expect(new FoundingWatch(0, ignored).look(at(0, [0], { forgotten: false }))).toBe("begun");
});
