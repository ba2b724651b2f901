/**
 * A synchronizer whose disk was restored may not know that it has sent a SYNC. Votes in its regency show that it has,
 * and it may then propose. A second SYNC could select another batch for the instance of that proposal.
 */
import { expect, it } from "vitest";
import type { Message, MessageOf } from "../../../../protocol/ordering/messages.ts";
import { CoreCluster, type SimulatedReplica } from "../../../simulation/core-cluster.ts";

const CASES = [
  {
    title: "completes the leader change with a SYNC once it has enough STOPDATA reports",
    decidedFirst: false,
    syncs: 1,
  },
  {
    title: "sends no SYNC to start its term if it has already decided a batch in that term",
    decidedFirst: true,
    syncs: 0,
  },
];
for (const { title, decidedFirst, syncs } of CASES) {
  it(`in crash mode, a new leader ${title}`, () => {
    const sent: Message[] = [];
    const cluster = new CoreCluster({
      n: 3,
      mode: "cft",
      seed: 1,
      tap: (_, effect) => void ((effect.type === "send" || effect.type === "broadcast") && sent.push(effect.message)),
    });
    const [, synchronizer, follower] = cluster.replicas as [SimulatedReplica, SimulatedReplica, SimulatedReplica];
    const sentOf = <T extends Message["type"]>(type: T) =>
      sent.filter((each): each is MessageOf<T> => each.type === type);
    const deliver = (to: SimulatedReplica, from: number, message: Message) => {
      cluster.receive(to, from, message);
      while (to.journaling.length + to.verifying.length > 0) {
        cluster.journalOne(to);
        cluster.verifyOne(to);
      }
    };
    cluster.settle(2);
    cluster.request({ to: [0] });
    cluster.tick(60_000);
    deliver(synchronizer, 0, sentOf("PROPOSE")[0] as Message);
    const stop: Message = { type: "STOP", view: 0, regency: 1, named: [] };
    deliver(synchronizer, 2, stop);
    deliver(follower, 1, stop);
    expect(synchronizer.core.state).toMatchObject({ regency: 1, synchronized: false });

    const accept = { ...sentOf("ACCEPT")[0], regency: 1 } as Message;
    for (const from of decidedFirst ? [0, 2] : []) deliver(synchronizer, from, accept);
    expect(synchronizer.core.lastDecided).toBe(Number(decidedFirst));
    deliver(synchronizer, 2, sentOf("STOPDATA")[0] as Message);

    expect(sentOf("SYNC")).toHaveLength(syncs);
    expect(synchronizer.core.state.synchronized).toBe(true);
  });
}
