/** When the driver may leave out the tick after an input (`Core.voting`). */
import { expect, test } from "vitest";
import { encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { MessageFor } from "../../../protocol/ordering/message-routes.ts";
import type { Effect } from "../../../server/consensus/state/contract.ts";
import { CoreCluster, type SimulatedReplica } from "../../simulation/core-cluster.ts";

const PLACE = { view: 0, regency: 0 } as const;

/** Replica 3 of an idle cluster, whose further inputs come from the test. */
function follower() {
  const cluster = new CoreCluster({ n: 4, seed: 1 });
  cluster.request();
  cluster.settle(4);
  const { core } = cluster.replicas[3] as SimulatedReplica;
  const receive = (from: number, message: MessageFor<"core">): readonly Effect[] =>
    core.step({ type: "message", from, message });
  const instance = core.lastDecided + 1;
  const batch = encodeBatch({ instance, timestampMs: core.time.nowMs, requests: [] });
  const propose = (): readonly Effect[] => receive(0, { type: "PROPOSE", ...PLACE, instance, batch, envelopes: [] });
  return { core, instance, receive, propose };
}

test("a follower schedules its own wake-up when it votes on a PROPOSE, because timer ticks are skipped during voting", () => {
  const { core, propose } = follower();
  expect(core.voting).toBe(false);
  expect(propose()).toMatchObject([{ type: "wake" }, { type: "broadcast", message: { type: "WRITE" } }]);
  expect(core.voting).toBe(true);
});

test("a follower leaves its voting state when the batch is decided, so that it gets timer ticks again", () => {
  const { core, instance, receive, propose } = follower();
  const [write] = propose().flatMap((effect) => (effect.type === "broadcast" ? [effect.message] : []));
  if (write?.type !== "WRITE") throw new Error("the replica has not voted");
  for (const from of [0, 1, 2]) receive(from, { type: "ACCEPT", ...PLACE, instance, digest: write.digest });
  expect([core.lastDecided, core.voting]).toEqual([instance, false]);
});
