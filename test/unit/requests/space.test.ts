/** What a replica does when members are low on space (protocol section 8, "Space"). */
import { expect, test } from "vitest";
import { LOW_DISK, LOW_MEMORY } from "../../../protocol/ordering/space-report.ts";
import { Space } from "../../../server/requests/space.ts";

const MI = 1024 * 1024;

test.each([
  [0, undefined, Number.POSITIVE_INFINITY],
  [LOW_DISK, 64 * MI, 64 * MI],
  [LOW_MEMORY, undefined, 4 * MI],
  [LOW_MEMORY, 64 * MI, 4 * MI],
  [LOW_MEMORY, MI, MI],
])(
  "with the cluster's shortage %i and its own limit of %s, a leader's batches cost at most %d",
  (shortage, own, max) => {
    const spaceReports = { isShort: (asked: number) => (asked & shortage) !== 0 };
    const space = new Space({ executor: { spaceReports } } as unknown as ConstructorParameters<typeof Space>[0]);
    expect(space.batchCostMax(own)).toBe(max);
  },
);
