/** When a refused connection counts against a leader (protocol section 5, "A crashed leader"). */
import { expect, it } from "vitest";
import { LeaderCrash } from "../../../../server/consensus/leader-change/leader-crash.ts";
import type { CoreContext } from "../../../../server/consensus/state/context.ts";
import type { Listener } from "../../../../server/consensus/state/listener.ts";

function follower() {
  const probed: number[] = [];
  const reasons: string[] = [];
  const context = {
    emit: ({ peer }: { peer: number }) => probed.push(peer),
    tell: (event: (listener: Listener) => void) => event({ onLeaderFailed: (reason) => reasons.push(reason) }),
  };
  const ordering = { acting: 0, ending: false };
  return { crash: new LeaderCrash(context as unknown as CoreContext, ordering), ordering, probed, reasons };
}

it("a follower probes a disconnected member once it becomes the leader, and suspects it if the connection is refused", () => {
  const { crash, ordering, probed, reasons } = follower();
  crash.disconnected(1);
  crash.refused(1);
  crash.onTimers();
  expect([probed, reasons]).toEqual([[], []]);
  ordering.acting = 1;
  crash.onTimers();
  crash.onTimers();
  crash.refused(1);
  expect([probed, reasons]).toEqual([[1], ["LEADER_DOWN"]]);
});

it("a follower does not suspect the leader over a refused connection once the leader has reconnected", () => {
  const { crash, reasons } = follower();
  crash.disconnected(0);
  crash.connected(0);
  crash.refused(0);
  expect(reasons).toEqual([]);
});

it("a follower does not suspect the leader over a refused connection during a membership change", () => {
  const { crash, ordering, reasons } = follower();
  crash.disconnected(0);
  ordering.ending = true;
  crash.refused(0);
  expect(reasons).toEqual([]);
});
