/** Which service the replicas' reports prove. */
import { expect, test } from "vitest";
import { identifyService } from "../../../../admin/members/reported-service.ts";
import { mayHaveOwnClients } from "../../../../cli/party/own-clients.ts";
import type { ReportedStatus } from "../../../../protocol/status.ts";

const [STORE, OTHER] = [{ service: "store" }, { service: "other" }];

test.for<[string, string | null, (object | null)[]]>([
  ["one false claim of the store", "other", [STORE, OTHER, OTHER, OTHER]],
  ["one false claim of another service", "store", [OTHER, STORE, STORE, null]],
  ["a single report", null, [STORE, null, null, null]],
  ["a wrapped store", "other", Array(4).fill({ ...OTHER, history: {} })],
  ["reports without a service", null, Array(4).fill({ level: 1, history: null })],
])("with %s, the cluster's service is %s", ([, service, statuses]) => {
  const reports = statuses.map((status) => ({ status: status as ReportedStatus | null }));
  expect(identifyService({ f: 1, mode: "bft" }, reports)).toBe(service);
});

const HUNG = new Promise<null>(() => undefined);

test.for<[string, boolean, (object | null)[]]>([
  ["the store and a hung member", true, [HUNG, OTHER, STORE, STORE]],
  ["another service and a hung member", false, [HUNG, STORE, OTHER, OTHER]],
  ["a single report", true, [{ ...OTHER, state: "voting" }, null, null, null]],
])("with %s, kv client revoke asks for the party's clients: %s", async ([, asks, statuses]) => {
  const asked = statuses.map(async (status) => status as ReportedStatus | null);
  expect(await mayHaveOwnClients({ f: 1, mode: "bft" }, asked)).toBe(asks);
});
