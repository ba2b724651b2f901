/** How members retire, and the list of former members, which may reconnect some day (protocol section 7). */

import { expect, test } from "vitest";
import type { Change } from "../../../protocol/membership/reconfiguration.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import { formerMembers, retireWhenDone } from "../../../server/membership/retirement.ts";
import { coreView } from "../../simulation/core-replica.ts";
import { crypto, Reconfigured } from "../protocol/view-fixture.ts";

/** The chain of views after these changes, applied in order. */
function chainOf(world: Reconfigured, changes: readonly ((view: View) => Change)[]): ViewChain {
  let chain = ViewChain.of(world.genesis);
  changes.forEach((change, at) => {
    const { link } = world.step(chain.newest, change, 100 * (at + 1));
    chain = chain.extended(crypto, link) as ViewChain;
  });
  return chain;
}

const idsOf = (chain: ViewChain): number[] => formerMembers(chain, chain.newest).map(({ id }) => id);

test("the list of former members is empty in the first view, and later has the removed members, most recent first", () => {
  const world = new Reconfigured();
  expect(idsOf(chainOf(world, []))).toEqual([]);
  const chain = chainOf(world, [
    (view) => world.replacing(view, 0, 4),
    (view) => world.replacing(view, 2, 5),
    (view) => world.rotating(view, 3),
  ]);
  expect(idsOf(chain)).toEqual([2, 0]);
});

test("the list of former members has at most 16 entries, and none whose address a current member uses", () => {
  const world = new Reconfigured();
  const place = { host: "127.0.0.1", clientPort: 7000, peerPort: 7001, adminPort: 7002 };
  const moved = chainOf(world, [
    (view) => world.replacing(view, 0, 4),
    () => ({ type: "setAddress", id: 1, address: place }),
  ]);
  expect(idsOf(moved)).toEqual([]);
  const many = chainOf(
    world,
    Array.from({ length: 20 }, (_, at) => (view: View) => world.replacing(view, at, at + 4)),
  );
  expect(idsOf(many)).toEqual(Array.from({ length: 16 }, (_, at) => 19 - at));
});

test("a removed member names the new view to each member that has not reached it, and retires when n-f have", () => {
  const [view, arrived, told] = [coreView(4), new Set([0]), [] as number[]];
  const timers: (() => void)[] = [];
  let left: unknown = null;
  const replica = {
    halted: false,
    readiness: { draining: false },
    core: { statusOf: (id: number) => (arrived.has(id) ? {} : undefined) },
    send: (id: number, message: { type: string }) => message.type === "FETCH_LINKS" && told.push(id),
    leave: (why: unknown) => {
      left = why;
    },
  };
  const clock = { nowUs: () => 0, at: (_: number, run: () => void) => timers.push(run) };
  retireWhenDone(replica as never, view, { view } as never, clock as never);
  timers.shift()?.();
  expect([told, left]).toEqual([[1, 2, 3], null]);

  arrived.add(1).add(2);
  timers.shift()?.();
  expect([told, left, timers]).toEqual([[1, 2, 3, 3], { type: "retired" }, []]);
});
