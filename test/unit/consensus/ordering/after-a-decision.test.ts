/**
 * What a replica must not do in the step in which it decides (protocol sections 4.4 and 9). Its peers' messages are
 * scripted.
 */

import { expect, test } from "vitest";
import { encodeBatch, historyDigest } from "../../../../protocol/ordering/batch.ts";
import { type MessageOf, statusStatement, stopDataStatement } from "../../../../protocol/ordering/messages.ts";
import type { JournaledInstance } from "../../../../server/consensus/state/contract.ts";
import { CLUSTER, CoreCluster, ENVELOPE, type SimulatedReplica, signerOf } from "../../../simulation/core-cluster.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";
import { ADMINISTRATOR, upgradeTo } from "../../../simulation/upgrades.ts";

const recordOf = ({ disk }: SimulatedReplica, instance: number) => disk.instances.get(instance) as JournaledInstance;

function sync(cluster: CoreCluster, replica: SimulatedReplica): void {
  while (replica.journaling.length > 0) cluster.journalOne(replica);
}

test("in cft mode, a held proposal that becomes timely does not replace the batch that was just learned", () => {
  const cluster = new CoreCluster({ n: 5, mode: "cft", seed: 1 });
  cluster.request();
  cluster.settle(2);
  const follower = cluster.replicas[4] as SimulatedReplica;
  const wallMs = cluster.wallMsOf(follower);
  const propose = (regency: number, timestampMs: number): void => {
    const batch = encodeBatch({ instance: 2, timestampMs, requests: [], outlined: true, elapsedMs: 0 });
    cluster.receive(follower, regency, { type: "PROPOSE", view: 0, regency, instance: 2, batch, envelopes: [] });
    sync(cluster, follower);
  };
  propose(0, wallMs);
  const [first, second] = [recordOf(follower, 1), recordOf(follower, 2)];

  // Regency 1 votes on instance 1 again, and its leader's clock is ahead.
  const stopData = [1, 2, 3].map((replica) => {
    const statement = stopDataStatement(CLUSTER, { view: 0, regency: 1, replica }, first.certificate);
    return { replica, record: first.certificate, signature: signerOf(replica)(statement) };
  });
  cluster.receive(follower, 1, { type: "SYNC", view: 0, regency: 1, stopData, batch: first.batch, envelopes: [] });
  cluster.verifyOne(follower);
  sync(cluster, follower);
  propose(1, wallMs + 5_005);
  expect(follower.core.state).toMatchObject({ regency: 1, holding: true });

  // Regency 2 has decided the batch of regency 0. Its log arrives while its STATUS is being verified.
  const place = { view: 0, regency: 2 };
  const status = { ...place, decided: 20, digest: CLUSTER, abstainingUntil: 0 };
  cluster.receive(follower, 0, { type: "STATUS", ...status, signature: signerOf(0)(statusStatement(CLUSTER, status)) });
  follower.verifying.shift();
  cluster.tick(10_000);
  const { batchDigest, batch, digest: previous } = second;
  const digest = historyDigest(fastCrypto, { cluster: CLUSTER, instance: 3, previous, batchDigest });
  const proof = { links: [batchDigest], certificate: { ...place, instance: 3, digest, votes: [] } };
  cluster.receive(follower, 0, { type: "HISTORY", ...place, from: 2, previous: first.digest, batches: [batch], proof });
  cluster.verifyOne(follower);
  sync(cluster, follower);
  expect(follower.core.state.lastDecided.digest).toBe(second.digest);
  expect(recordOf(follower, 2).digest).toBe(second.digest);
});

test("a leader that restarts without its state executes an UPGRADE before it decides its saved proposal", () => {
  const cluster = new CoreCluster({ n: 4, seed: 1, administrators: [ADMINISTRATOR] });
  const stopped = cluster.replicas[0] as SimulatedReplica;
  cluster.input(stopped, { type: "request", request: upgradeTo(1), envelope: ENVELOPE, replier: 0 });
  cluster.settle(2);
  for (const id of [1, 2, 3]) cluster.block(id, 0);
  cluster.request();
  cluster.settle(2);
  cluster.stopCleanly(0);
  cluster.restart(0);
  expect(cluster.heights()).toEqual([0, 2, 2, 2]);

  const [leader, follower] = cluster.replicas as [SimulatedReplica, SimulatedReplica];
  const accept = (instance: number): MessageOf<"ACCEPT"> => {
    return { type: "ACCEPT", view: 0, regency: 0, instance, digest: recordOf(follower, instance).digest };
  };
  // Replica 2 decided the UPGRADE without an ACCEPT of its own. Only replica 3 sends out of order.
  cluster.receive(leader, 1, accept(1));
  for (const id of [1, 2, 3]) cluster.receive(leader, id, accept(2));
  cluster.receive(leader, 3, accept(1));
  expect(leader.core.lastDecided).toBe(1);
  cluster.executeOne(leader);
  expect(leader.core.lastDecided).toBe(2);
});
