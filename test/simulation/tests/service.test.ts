// Tier: simulation
/**
 * The throughput shares that docs/concepts/guarantees.md promises, with each kind of faulty member and disruptive
 * client.
 */

import { expect, it } from "vitest";
import { SOAK, sampled, variants } from "../../support/soak.ts";
import { MEMBER_FAULTS, type MemberFault } from "../service/faulty-members.ts";
import { judgeService, type ServicePlan, SHARES, serviceWorld } from "../service/judge.ts";
import { ODD_CLIENTS, type OddClientKind } from "../service/odd-clients.ts";

const HEALTHY: ServicePlan = {
  ...{ seed: 2, n: 4, f: 1, mode: "bft", rotation: 0, delayUs: 2_000, sessions: 1 },
  ...{ followers: [], leader: null, client: null },
};

const FOLLOWER_THAT: Record<MemberFault, string> = {
  silent: "is frozen",
  crashed: "has crashed",
  flapping: "keeps freezing and resuming",
  slow: "delays all its messages",
  mute: "votes but answers no client",
  "false MACs": "sends false MACs for its replies",
  "split votes": "sends its ACCEPTs to one member and its WRITEs to the others",
  replays: "keeps forwarding old requests",
  "some votes": "drops some of its votes",
};

const CLIENT_THAT: Record<OddClientKind, string> = {
  "shows a backlog to the leader": "sends bursts of requests to the leader only",
  "shows a backlog to the leader and a follower": "sends bursts of requests to the leader and one follower only",
  "hides a backlog from the leader": "sends bursts of requests to the followers only",
  "shows a backlog to all": "sends bursts of requests to all replicas",
  "shows a large request to the leader": "sends requests of 1,000 puts to the leader only",
  "counts, ordered": "keeps counting large ranges through consensus",
  "counts, unordered": "keeps counting large ranges without consensus",
  "lists, ordered": "keeps listing a large range through consensus",
  "lists, unordered": "keeps listing a large range without consensus",
  "fills and deletes": "keeps writing and deleting 500 keys",
  "writes now and then": "writes now and then",
  "cannot reach the leader": "cannot reach the leader",
  "shows the leader its requests late": "sends its requests to the followers first and to the leader late",
  "deceives the leader": "sends requests that only the leader can authenticate",
};

function describeFaults({ client, followers = [] }: Partial<ServicePlan>): string {
  return client
    ? `a client that ${CLIENT_THAT[client]}`
    : followers.map((fault) => `a follower that ${FOLLOWER_THAT[fault]}`).join(" and ");
}

function share(faults: Partial<ServicePlan>): Promise<number> {
  const plan = { ...HEALTHY, ...faults };
  return judgeService(serviceWorld(plan), plan);
}

it.each(sampled(8, Object.keys(MEMBER_FAULTS) as MemberFault[]).map((fault) => [FOLLOWER_THAT[fault], fault] as const))(
  "clients keep most of their write throughput with a follower that %s",
  async (_, fault) => {
    expect(await share({ followers: [fault] })).toBeGreaterThan(SHARES.one);
  },
);

it.each(
  sampled(4, Object.keys(ODD_CLIENTS) as OddClientKind[]).map((client) => [CLIENT_THAT[client], client] as const),
)("other clients keep most of their write throughput with a client that %s", async (_, client) => {
  expect(await share({ client })).toBeGreaterThan(SHARES.one);
});

it("with rotating leaders, other clients keep 70% of their write throughput if one client cannot reach the leader", async () => {
  expect(await share({ client: "cannot reach the leader", rotation: 1_000 })).toBeGreaterThan(SHARES.one);
});

const DISTANT = { delayUs: 25_000, slowness: [2, 1, 0.5, 2] };

it.each(
  variants<Partial<ServicePlan>, Partial<ServicePlan>>(
    [{ followers: ["replays"], delayUs: 10_000 }],
    [
      { client: "shows a backlog to the leader" },
      { client: "shows a backlog to all" },
      { client: "shows a large request to the leader" },
      { client: "shows a backlog to the leader and a follower", delayUs: 10_000 },
      { client: "lists, ordered", rotation: 1_000, delayUs: 10_000 },
    ],
  ).map((faults) => [describeFaults(faults), faults] as const),
)(
  "on a wide-area network with unequal replicas, clients keep most of their write throughput with %s",
  async (_, faults) => {
    expect(await share({ ...DISTANT, ...faults })).toBeGreaterThan(SHARES.one);
  },
);

if (SOAK)
  it("clients keep 70% of their write throughput after a silent leader is replaced", async () => {
    expect(await share({ leader: "silent" })).toBeGreaterThan(SHARES.one);
  });

it("the simulator's throughput check reports a failure when more than f members are slow", async () => {
  await expect(share({ followers: ["slow", "slow"] })).rejects.toThrow(/of the writes remain|changes of the leader/);
});
