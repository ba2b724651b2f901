import { expect, test } from "vitest";
import { RAISED_REVISION_MAX } from "../../../protocol/base/limits.ts";
import { revisionOffsetAt } from "../../../protocol/membership/cluster.ts";
import { revisionOffsetSchema } from "../../../protocol/membership/cluster-schemas.ts";

const NOW_MS = Date.UTC(2030, 0);
const firstRevision = (ms: number, snapshot: number): number =>
  snapshot + revisionOffsetSchema.parse(revisionOffsetAt(ms, snapshot));

test("a second restore of one snapshot begins above what the first wrote at 100,000 revisions a second", () => {
  expect(firstRevision(NOW_MS + 10_000, 7)).toBeGreaterThan(firstRevision(NOW_MS, 7) + 1_000_000);
});

test.each([0, 86_400_000])(
  "five restores in a chain, %i ms apart, each skip 2^32 revisions and leave room",
  (apartMs) => {
    let revision = 7;
    for (let restore = 0; restore < 5; restore++) {
      const next = firstRevision(NOW_MS + restore * apartMs, revision);
      expect(next - revision).toBeGreaterThanOrEqual(2 ** 32);
      revision = next + 1_000;
    }
    expect(revision).toBeLessThan(RAISED_REVISION_MAX / 2);
  },
);

test("that also holds for the snapshot of a cluster that was just restored, up to nine times in a row", () => {
  let revision = 7;
  for (let restore = 0; restore < 10; restore++) {
    const first = firstRevision(NOW_MS, revision);
    expect(firstRevision(NOW_MS + 10_000, revision), `restore ${restore}`).toBeGreaterThan(first + 1_000_000);
    revision = first + 1_000;
  }
});
