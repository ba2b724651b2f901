/** The memory of answers that are kept for other watches (docs/internals/store.md, "Watches"). */
import { expect, test } from "vitest";
import { RANGE_DELETED_KEYS_MAX } from "../../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { filterOf } from "../../../../server/requests/watches/filter.ts";
import { Reports } from "../../../../server/requests/watches/reports.ts";
import { heapUsed } from "../../../support/heap.ts";
import { watchOf } from "./watching.ts";

test("a replica's cached watch notifications for a large range deletion keep only their encoded bytes in memory", () => {
  const names = Array.from({ length: RANGE_DELETED_KEYS_MAX }, (_, at) => `${at}`);
  const changes = names.map((key) => ({ key, revision: 1, version: null }));
  const history = { revision: 1, compacted: 0, changes: () => changes, changesOf: () => [], scanAll: () => [] };
  const reports = new Reports(nodeCrypto);
  const read = (first: number) => {
    const filter = filterOf(nodeCrypto, watchOf({ ranges: [{ from: "\0".repeat(first), to: null }] }));
    return reports.next(history, filter, { told: 0, clean: 0 }).answer.result.length;
  };
  read(0);
  const before = heapUsed();
  const bytes = [1, 2, 3, 4, 5].reduce((sum, first) => sum + read(first), 0);
  expect(heapUsed() - before).toBeLessThan(bytes);
  expect(reports.work).toBe(6 * names.length);
  read(5);
  expect(reports.work).toBe(6 * names.length);
});
