/** When a replica acts on an executed MOVE (protocol section 5, "Moving the leader"). */
import { expect, test } from "vitest";
import { LeaderMove, type MoveParts } from "../../../../server/consensus/leader-change/leader-move.ts";
import type { CoreContext } from "../../../../server/consensus/state/context.ts";
import { Claims, type Status } from "../../../../server/recovery/claims.ts";
import { coreView } from "../../../simulation/core-replica.ts";

const PROPOSED = { leader: 2, startedUs: null, requests: 1, bytes: 1 };

/** Replica 3 in regency 6, which replica 2 leads. All have just said that they have decided instance 5,000. */
function follower() {
  const view = coreView(4);
  const claims = new Claims(view);
  const says = (replica: number, decided: number) => claims.onStatus(replica, { decided } as Status, 0);
  for (const replica of [0, 1, 2]) says(replica, 5_000);
  const context = { view, self: 3, nowUs: 0, options: { statusIntervalMs: 250 }, emit: () => undefined };
  const chain = { leader: 2, lastDecided: { instance: 5_000 } };
  let asked: number | null = null;
  const synchronization = { askFor: (regency: number) => (asked = regency) };
  const parts = { regency: { number: 6 }, chain, synchronization, catchUp: claims };
  const move = new LeaderMove(context as unknown as CoreContext, parts as unknown as MoveParts);
  const decide = (led: typeof PROPOSED | null): void => {
    chain.lastDecided.instance++;
    move.onDecided(led);
  };
  /** The regency that it asks for when the last decided batch has a MOVE. */
  const execute = (leader: number): number | null => {
    asked = null;
    move.executed({ instance: chain.lastDecided.instance, leader });
    return asked;
  };
  return { context, move, says, decide, execute };
}

test("on a leadership transfer (MOVE), a replica requests the next term that the target leads, unless it already leads", () => {
  const { decide, execute } = follower();
  decide(PROPOSED);
  expect([0, 1, 2, 3].map(execute)).toEqual([8, 9, null, 7]);
});

test("a replica ignores a leadership transfer (MOVE) that it replays, learns after the fact, or decided in an earlier term", () => {
  const { move, decide, execute } = follower();
  expect(execute(0)).toBeNull();
  decide(null);
  expect(execute(0)).toBeNull();
  decide(PROPOSED);
  move.onRegency();
  expect(execute(0)).toBeNull();
});

test("a replica ignores a leadership transfer (MOVE) to a member that is far behind or silent", () => {
  const { context, says, decide, execute } = follower();
  decide(PROPOSED);
  says(0, 4_000);
  says(1, 4_001);
  expect([execute(0), execute(1)]).toEqual([null, 9]);
  context.nowUs = 1_000_001;
  expect(execute(1)).toBeNull();
});
