/** The budgets for what timers send (protocol section 8, "Waiting creates no work"). */
import { describe, expect, it } from "vitest";
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import { ForwardScheduler, forwardedBytes } from "../../../../server/consensus/forwarding/scheduler.ts";
import type { PendingRequest } from "../../../../server/consensus/queue/client-queue.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import { LINK_SHARES, LinkBudget, Repeats } from "../../../../server/consensus/state/link-budget.ts";
import { clientOf, requestOf } from "../queue/queue-model.ts";

const BYTES_PER_S = 160_000;

function senderOf() {
  return { nowUs: 1, linkBytesPerSMin: BYTES_PER_S };
}

describe("the scheduler of FORWARDs", () => {
  function forwardFor(seconds: number, queue: RequestQueue): PendingRequest[] {
    const sender = senderOf();
    const scheduler = new ForwardScheduler(new LinkBudget(sender, "forward"));
    const all = queue.pendingRequests().flatMap(({ key }) => queue.find(key) ?? []);
    const taken = new Set<PendingRequest>();
    for (; sender.nowUs < seconds * 1e6; sender.nowUs += 50_000)
      for (const entry of scheduler.take(all.filter((each) => !taken.has(each)))) taken.add(entry);
    return [...taken];
  }

  function backlogOf(accounts: number, bytes: number): RequestQueue {
    const queue = new RequestQueue();
    for (let client = 1; client <= accounts; client++)
      for (let sequence = 1; sequence <= 900 / accounts; sequence++)
        queue.add(requestOf(client, sequence, bytes), EMPTY, 0, 0, "replica", 3);
    return queue;
  }

  it.each([1, 900])("use their share of a link and no more, with a backlog of %i accounts", (accounts) => {
    const bytes = forwardFor(10, backlogOf(accounts, 1_000)).reduce((sum, entry) => sum + forwardedBytes(entry), 0);
    expect(bytes / (10 * BYTES_PER_S)).toBeCloseTo(LINK_SHARES.forward, 1);
  });

  it("reach an account's own requests in one round, before those that a member has forwarded in its name", () => {
    const queue = backlogOf(10, 3_900);
    for (const sequence of [101, 102, 103]) queue.add(requestOf(10, sequence, 10), EMPTY, 0, 0);
    queue.add(requestOf(10, 104, 10), EMPTY, 0, 0, "replica", 3);
    queue.askedAgain(requestOf(10, 104, 10));
    const own = forwardFor(1, queue).filter(({ request }) => request.client === clientOf(10));
    expect(own.map(({ request }) => request.sequence)).toEqual([101, 102, 103, 104]);
  });
});

describe("an answer that a member asks for again", () => {
  it("uses up only that member's budget, and is free if the last copy went over an earlier connection", () => {
    const sender = senderOf();
    const repeats = new Repeats(sender);
    expect([1, 1, 2].map((peer) => repeats.tryAnswer(peer, 1e6, 1))).toEqual([true, false, true]);
    expect(repeats.tryAnswer(1, 1_000, 1), "a small answer").toBe(true);
    sender.nowUs++;
    repeats.connected(1);
    expect([1, 1, 2].map((peer) => repeats.tryAnswer(peer, 1e6, 1))).toEqual([true, true, false]);
  });
});
