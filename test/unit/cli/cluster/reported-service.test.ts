/** Which service the replicas' reports prove. */
import { expect, test } from "vitest";
import { identifyService } from "../../../../client/admin/reported-service.ts";
import type { ReportedStatus } from "../../../../protocol/status.ts";

const [STORE, OTHER] = [{ service: "store" }, { service: "other" }];

test.for<[string, string | null, (object | null)[]]>([
  ["one false claim of the store", "other", [STORE, OTHER, OTHER, OTHER]],
  ["one false claim of another service", "store", [OTHER, STORE, STORE, null]],
  ["a single report", null, [STORE, null, null, null]],
  ["a wrapped store", "other", Array(4).fill({ ...OTHER, history: {} })],
  ["an older release that has a history", "store", Array(4).fill({ level: 2, history: {} })],
  ["an older release that has no history", "other", Array(4).fill({ level: 2, history: null })],
  ["an older release below level 2", null, Array(4).fill({ level: 1, history: null })],
])("with %s, the cluster's service is %s", ([, service, statuses]) => {
  const reports = statuses.map((status) => ({ status: status as ReportedStatus | null }));
  expect(identifyService({ f: 1, mode: "bft" }, reports)).toBe(service);
});
