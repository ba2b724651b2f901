/** When a waiting request counts against the leader (protocol section 5, "Slow leader"). */
import { expect, it } from "vitest";
import { CoreCluster, ENVELOPE } from "../../../simulation/core-cluster.ts";

/** Time passes in steps of 25 ms. What the leader sends to these members waits meanwhile. */
function pass(cluster: CoreCluster, ms: number, kept: readonly number[] = []): void {
  for (let left = ms; left > 0; left -= 25) {
    cluster.tick(25_000);
    for (let round = 0; round < 8; round++) {
      for (const [name, queue] of cluster.links) {
        if (!kept.some((id) => name === `0>${id}`)) while (queue.length > 0) cluster.deliverOne(name);
      }
      for (const replica of cluster.replicas) {
        cluster.journalOne(replica);
        cluster.verifyOne(replica);
        cluster.executeOne(replica);
      }
    }
  }
}

const reasonsOf = ({ suspicions }: CoreCluster): string[] => suspicions.map(({ reason }) => reason);

const CASES = [
  { kept: [1, 2, 3], rotation: 0, executionUs: 0, slow: true },
  { kept: [1, 2, 3], rotation: 1_000, executionUs: 0, slow: true },
  { kept: [1, 2, 3], rotation: 0, executionUs: 100_000, slow: false },
  { kept: [1, 2, 3], rotation: 0, executionUs: 400_000, slow: false },
  { kept: [1, 2, 3], rotation: 1_000, executionUs: 400_000, slow: false },
];
for (const given of CASES) {
  const leader = given.rotation > 0 ? "rotating" : "stable";
  const verdict = given.slow ? "suspected" : "not suspected";
  it(`a ${leader} leader whose proposals arrive 400 ms late is ${verdict} as slow if executing a batch takes ${given.executionUs / 1_000} ms`, () => {
    const cluster = new CoreCluster({ n: 4, seed: 1, rotation: given.rotation });
    cluster.executionUs = given.executionUs;
    pass(cluster, 25);
    for (let round = 0; round < 10 && cluster.installed.length === 0; round++) {
      cluster.request();
      pass(cluster, 400, given.kept);
      pass(cluster, 25);
    }
    expect(reasonsOf(cluster).includes("SLOW_LEADER")).toBe(given.slow);
  });
}

it("the leader is not suspected as slow if a client sends requests to one follower long before the others", () => {
  let shown = false;
  const cluster = new CoreCluster({ n: 4, seed: 1, authentic: () => shown });
  pass(cluster, 25);
  for (let round = 0; round < 10; round++) {
    shown = false;
    const requests = Array.from({ length: 12 }, () => cluster.request({ to: [1] }));
    pass(cluster, 400);
    shown = true;
    const request = requests.at(-1) as (typeof requests)[number];
    cluster.input(cluster.replicas[0] as never, { type: "request", request, envelope: ENVELOPE, replier: 0 });
    pass(cluster, 25);
  }
  expect(cluster.heights()[1]).toBeGreaterThanOrEqual(10);
  expect(reasonsOf(cluster)).toEqual([]);
});
