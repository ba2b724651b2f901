// Tier: slow-unit
import { expect, test } from "vitest";
import { followViews } from "../../../../cli/cluster/follow.ts";
import type { Globals } from "../../../../cli/input/globals.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import type { Transport } from "../../../../client/base/ports.ts";
import { knownView } from "../../../../client/files/known-cluster.ts";
import { encodeLink } from "../../../../protocol/membership/view-chain.ts";
import { FakeCluster } from "../../client/fake-replicas.ts";
import { folderPerTest, testIo } from "../streams.ts";
import { inVirtualTime } from "../virtual-time.ts";

const folder = folderPerTest();

/** Follows a cluster in view 2, whose member 0 admits only view `admitted`. Returns the view that was learned. */
async function follow(admitted: number, delayMsOf: (replica: number, frame: number) => number): Promise<number> {
  return await inVirtualTime(async () => {
    const cluster = new FakeCluster({ n: 4, mode: "bft", clock: systemClock() });
    for (const f of [0, 1]) cluster.reconfigure(() => ({ type: "setF", f }));
    cluster.replica(0).hello = { view: admitted };
    cluster.replica(0).links = (from) => cluster.links.slice(from, admitted).map(encodeLink);
    const open: Transport["open"] = (member, events) => {
      let frames = 0;
      return cluster.open(member, {
        onFrame: (bytes) => void setTimeout(() => events.onFrame(bytes), delayMsOf(member.id, frames++)),
        onClosed: (closed) => events.onClosed(closed),
      });
    };
    const choice = { path: folder.in("cluster.json"), file: cluster.file };
    await followViews({} as Globals, testIo({ network: { transport: { open }, fetch } }), choice);
    return (await knownView(choice)).id;
  });
}

test.each([0, 1])("kv learns the newest view although the fastest member admits only view %i", async (admitted) => {
  expect(await follow(admitted, (replica, frame) => (replica === 0 || frame === 0 ? 0 : 300))).toBe(2);
});

test("kv learns the newest view from a single member if the others are silent", async () => {
  expect(await follow(2, (replica) => (replica === 0 ? 0 : 3_600_000))).toBe(2);
});
