/** A leader withholds from a recovering replica what it needs for an accept record of its own. */
import { expect, test } from "vitest";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { CoreCluster } from "../../../simulation/core-cluster.ts";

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
