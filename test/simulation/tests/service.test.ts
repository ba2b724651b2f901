/** The throughput shares that docs/concepts/guarantees.md promises, with each kind of faulty member and disruptive client. */

import { expect, it } from "vitest";
import { sampled } from "../../support/soak.ts";
import { MEMBER_FAULTS, type MemberFault } from "../service/faulty-members.ts";
import { judgeService, type ServicePlan, SHARES, serviceWorld } from "../service/judge.ts";
import { ODD_CLIENTS, type OddClientKind } from "../service/odd-clients.ts";

const HEALTHY: ServicePlan = {
  ...{ seed: 2, n: 4, f: 1, mode: "bft", rotation: 0, delayUs: 2_000, sessions: 1 },
  ...{ followers: [], leader: null, client: null },
};

function share(faults: Partial<ServicePlan>): Promise<number> {
  const plan = { ...HEALTHY, ...faults };
  return judgeService(serviceWorld(plan), plan);
}

it.each(sampled(4, Object.keys(MEMBER_FAULTS) as MemberFault[]))(
  "clients keep most of their write throughput with a faulty follower (%s)",
  async (fault) => {
    expect(await share({ followers: [fault] })).toBeGreaterThan(SHARES.one);
  },
);

it.each(sampled(4, Object.keys(ODD_CLIENTS) as OddClientKind[]))(
  "other clients keep most of their write throughput with a disruptive client (%s)",
  async (client) => {
    expect(await share({ client })).toBeGreaterThan(SHARES.one);
  },
);

it("with rotating leaders, other clients keep 70% of their write throughput if one client cannot reach the leader", async () => {
  expect(await share({ client: "cannot reach the leader", rotation: 1_000 })).toBeGreaterThan(SHARES.one);
});

const DISTANT = { delayUs: 25_000, slowness: [2, 1, 0.5, 2] };

it.each(
  sampled<Partial<ServicePlan>>(5, [
    { client: "shows a backlog to the leader" },
    { client: "shows a backlog to all" },
    { client: "shows a large request to the leader" },
    { client: "shows a backlog to the leader and a follower", delayUs: 10_000 },
    { client: "lists, ordered", rotation: 1_000, delayUs: 10_000 },
    { followers: ["replays"], delayUs: 10_000 },
  ]),
)("clients keep most of their write throughput on a wide-area network with unequal replicas and %j", async (faults) => {
  expect(await share({ ...DISTANT, ...faults })).toBeGreaterThan(SHARES.one);
});

it("clients keep 70% of their write throughput after a silent leader is replaced", async () => {
  expect(await share({ leader: "silent" })).toBeGreaterThan(SHARES.one);
});

it("the throughput check fails when more than f members are slow", async () => {
  await expect(share({ followers: ["slow", "slow"] })).rejects.toThrow(/of the writes remain|changes of the leader/);
});
