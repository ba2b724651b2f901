/**
 * A follower that gives its votes to some members only cannot make the others replace their leader
 * (docs/internals/protocol 4.4 and 4.7).
 */
import { expect, it } from "vitest";
import { MESSAGE_NUMBERS, type Message } from "../../../protocol/ordering/messages.ts";
import { CoreCluster } from "../../simulation/core-cluster.ts";
import { LEVEL_5, LEVEL_6 } from "../../support/levels.ts";

const LIAR = 3;

/** Does everything that needs no time. The disk of `stuck` completes no write. */
function deliver(cluster: CoreCluster, stuck?: number): void {
  for (let round = 0; round < 20; round++) {
    cluster.tick(0);
    for (const [name, queue] of cluster.links) while (queue.length > 0) cluster.deliverOne(name);
    for (const replica of cluster.replicas) {
      if (replica.id !== stuck) cluster.journalOne(replica);
      cluster.verifyOne(replica);
      cluster.executeOne(replica);
    }
  }
}

function withLiar(says: (to: number, message: Message) => boolean): CoreCluster {
  const liar = (from: number, to: number, message: Message) => (from !== LIAR || says(to, message) ? [message] : []);
  const cluster = new CoreCluster({ n: 4, seed: 1, liar });
  deliver(cluster);
  return cluster;
}

it("after a reconnect, a replica resends its votes for the last decided instance, so that a lagging peer can decide it", () => {
  const cluster = withLiar((to, { type }) => type === "WRITE" || (type === "ACCEPT" && to === 0));
  for (const other of [0, 1, LIAR]) cluster.cut(2, other);
  cluster.request();
  deliver(cluster);
  expect(cluster.heights().slice(0, 3)).toEqual([1, 0, 0]);
  for (const other of [0, 1]) cluster.reconnect(2, other);
  deliver(cluster);
  expect(cluster.heights().slice(0, 3)).toEqual([1, 1, 1]);
});

it("a replica that decides a batch without voting sends a STATUS heartbeat at once, which peers count as its ACCEPT", () => {
  const cluster = withLiar((to, message) => {
    if (message.type !== "WRITE" && message.type !== "ACCEPT") return false;
    return message.instance === 1 || (message.type === "ACCEPT") === (to === 2);
  });
  for (let requests = 0; requests < 2; requests++) {
    cluster.request();
    deliver(cluster, 2);
  }
  expect(cluster.heights().slice(0, 3)).toEqual([2, 2, 2]);
});

it("a replica does not decide an instance on the STATUS heartbeats of only f members", () => {
  const cluster: CoreCluster = withLiar((_, { type }) => type === "STATUS" || type === "WRITE");
  cluster.block(2, 0);
  cluster.block(1, 0);
  cluster.request();
  deliver(cluster);
  cluster.tick(260_000);
  deliver(cluster);
  expect(cluster.heights()[0]).toBe(0);
});

const IDLE_STATUSES = [
  { level: LEVEL_5, abstainingUntil: 1, says: "claims to abstain from voting, for compatibility with older leaders" },
  { level: LEVEL_6, abstainingUntil: 0, says: "does not claim to abstain from voting" },
];
for (const expected of IDLE_STATUSES) {
  it(`at protocol level ${expected.level}, an idle replica's STATUS heartbeat ${expected.says}`, () => {
    let status: Message | undefined;
    const sent = (_from: number, _to: number, message: Message) => {
      if (message.type === "STATUS") status = message;
    };
    const cluster = new CoreCluster({ n: 4, seed: 1, level: expected.level, probe: { sent } });
    cluster.request();
    cluster.settle();
    expect(status).toMatchObject({ decided: 1, abstainingUntil: expected.abstainingUntil });
  });
}

it("no replica message type reuses the wire number 27 of the removed PASSIVE message", () => {
  expect(Object.values(MESSAGE_NUMBERS)).not.toContain(27);
});
