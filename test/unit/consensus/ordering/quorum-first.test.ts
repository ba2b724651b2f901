import { expect, it } from "vitest";
import type { Chain } from "../../../../server/consensus/agreement/chain.ts";
import { QuorumFirst } from "../../../../server/consensus/policy/quorum-first.ts";
import type { CoreContext } from "../../../../server/consensus/state/context.ts";

const ORDINARY_US = 1_000_000;
const TIMER_US = 50_000;
const BATCHES = 200;

/**
 * The mean duration of an instance, relative to the ordinary one. After a failed attempt, the whole transfer is still
 * to come.
 */
function meanDuration(attemptUs: (attempt: number) => number): number {
  const throttled = new Set<number>();
  const context = {
    nowUs: 0,
    self: 0,
    view: { n: 4, quorum: 3, rotation: 0, members: [0, 1, 2, 3].map((id) => ({ id })) },
    arrivals: { usPerByte: 6 },
    links: () => ({ knows: () => true, traffic: () => ({ windowBytes: 100_000 }), queuedBytes: () => 0 }),
    emit: ({ peer, bytes }: { peer: number; bytes: number | null }) =>
      bytes === null ? throttled.delete(peer) : throttled.add(peer),
  };
  const accepts = { of: () => [3, 1, 2].map((sender) => ({ sender })) };
  const chain = {
    previous: { round: { accepts } },
    lastDecided: {},
    running: { instance: 2, round: { regency: 0 } },
  };
  const sender = new QuorumFirst(context as unknown as CoreContext, chain as unknown as Chain, { waiting: 0 });
  for (let batch = 0, attempts = 0; batch < BATCHES; batch++) {
    sender.onProposing(1_000_000);
    if (throttled.size > 0) expect([...throttled]).toEqual([2]);
    const untilUs = context.nowUs + (throttled.size > 0 ? attemptUs(attempts++) : 0);
    while (throttled.size > 0 && context.nowUs < untilUs) {
      context.nowUs += TIMER_US;
      sender.onTimers();
    }
    if (throttled.size === 0) context.nowUs += ORDINARY_US;
    sender.onNextInstance();
    expect(throttled.size).toBe(0);
  }
  return context.nowUs / BATCHES / ORDINARY_US;
}

it("the leader sends almost all large proposals to a quorum first, before the other members, as long as that saves time", () => {
  expect(meanDuration(() => 0.7 * ORDINARY_US)).toBeLessThan(0.73);
});

for (const period of [1, 2, 5, 17]) {
  it(`sending large proposals to a quorum first slows consensus by under 5% if a member stalls 1 in ${period} attempts`, () => {
    expect(
      meanDuration((attempt) => (attempt % period === 0 ? Number.POSITIVE_INFINITY : 0.9 * ORDINARY_US)),
    ).toBeLessThan(1.05);
  });
}
