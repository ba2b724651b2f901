/** A leader withholds from a recovering replica what it needs for an accept record of its own. */
import { expect, test } from "vitest";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { CoreCluster, GENESIS } from "../../../simulation/core-cluster.ts";

const VICTIM = 4;
const CASES = [
  { mode: "cft", n: 5, withholds: (to: number, { type }: Message) => to === VICTIM && type === "PROPOSE" },
  {
    mode: "bft",
    n: 7,
    // Without replica 6, every certificate needs the leader's WRITE.
    withholds: (to: number, { type }: Message) =>
      (to === VICTIM && type === "WRITE") || (to === 6 && type === "PROPOSE"),
  },
] as const;

test.each(CASES.flatMap((each) => [false, true].map((isBusy) => ({ ...each, isBusy }))))(
  "a replica that sees only the ACCEPTs of each batch recovers under the same leader ($mode, busy: $isBusy)",
  ({ mode, n, withholds, isBusy }) => {
    let isStarved = false;
    const cluster = new CoreCluster({
      n,
      mode,
      seed: 1,
      recoversVotes: true,
      liar(from, to, message) {
        if (isStarved && from === 0 && withholds(to, message)) return [];
        if (from === 0 && to === VICTIM && message.type === "HISTORY") return [{ ...message, proof: null }];
        // In a busy cluster, the last STATUS is older than the last batch of an answer, and cannot prove it.
        if (isStarved && isBusy && to === VICTIM && message.type === "STATUS") {
          const earlier = statuses.get(from);
          statuses.set(from, message);
          return earlier ? [earlier] : [];
        }
        return [message];
      },
    });
    const statuses = new Map<number, Message>();
    cluster.settle(10);
    cluster.request();
    cluster.settle(2);
    cluster.crash(VICTIM);
    cluster.replaceDisk(VICTIM, null);
    cluster.restart(VICTIM);
    isStarved = true;
    const state = () => cluster.replicas[VICTIM]?.core.state;
    expect(state()?.forgotten).toBe(true);
    for (let step = 0; step < 60; step++) {
      if (isBusy) cluster.request();
      cluster.settle(1);
    }
    expect(state()).toMatchObject({ forgotten: false, regency: 0 });
  },
);

test("a replica recovers although the leader spoils each of its certificates with a forged WRITE", () => {
  let isStarved = false;
  const askedFrom: number[] = [];
  const cluster = new CoreCluster({
    n: 7,
    mode: "bft",
    seed: 1,
    recoversVotes: true,
    liar(from, to, message) {
      if (isStarved && from === VICTIM && to === 0 && message.type === "FETCH_HISTORY") askedFrom[0] = message.from;
      if (!isStarved || from !== 0) return [message];
      if (to === 6 && ["PROPOSE", "WRITE", "ACCEPT", "STATUS"].includes(message.type)) return [];
      if (to === VICTIM && ["WRITE", "ACCEPT", "HISTORY"].includes(message.type)) return [];
      // By claiming to be ahead, the leader remains the source of the log.
      return [to === VICTIM && message.type === "STATUS" ? { ...message, decided: message.decided + 20 } : message];
    },
  });
  cluster.settle(10);
  cluster.request();
  cluster.settle(2);
  cluster.crash(VICTIM);
  cluster.replaceDisk(VICTIM, null);
  cluster.restart(VICTIM);
  isStarved = true;
  const [leader, victim] = [cluster.replicas[0], cluster.replicas[VICTIM]];
  if (!leader || !victim) throw new Error("the cluster has seven replicas");
  const log = leader.disk.instances;
  const deliver = (...messages: Message[]): void => {
    for (const message of messages) cluster.receive(victim, 0, message);
    for (let pass = 0; pass < 5; pass++) {
      while (victim.verifying.length > 0) cluster.verifyOne(victim);
      while (victim.journaling.length > 0) cluster.journalOne(victim);
      for (let left = victim.toExecute.length; left > 0; left--) cluster.executeOne(victim);
    }
  };
  for (let step = 0; step < 60 && victim.core.state.forgotten; step++) {
    cluster.request();
    cluster.settle(1);
    const [from, instance] = [askedFrom[0], leader.core.lastDecided];
    const { certificate, batchDigest, digest } = log.get(instance) ?? {};
    if (!from || !certificate || !batchDigest || !digest) continue;
    if (instance <= Math.max(from, victim.core.lastDecided + 1)) continue;
    askedFrom.pop();
    const batches = Array.from({ length: instance - from }).flatMap((_, at) => log.get(from + at)?.batch ?? []);
    const [place, previous] = [{ view: 0, regency: 0 }, log.get(from - 1)?.digest ?? GENESIS];
    deliver({ type: "HISTORY", ...place, from, previous, batches, proof: { links: [batchDigest], certificate } });
    // The ACCEPT decides the batch before the WRITE's signature has been checked.
    const vote = { ...place, instance, digest };
    deliver({ type: "WRITE", ...vote, signature: new Uint8Array(64) }, { type: "ACCEPT", ...vote });
  }
  expect(cluster.misbehaviour.map(({ code }) => code)).toContain("WRITE_SIGNATURE");
  expect(victim.core.state).toMatchObject({ forgotten: false, regency: 0 });
});
