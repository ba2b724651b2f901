/** Throttling of clients that received large results (protocol section 8, "Work and results"). */

import { describe, expect, it } from "vitest";
import type { Digest } from "../../../../protocol/base/bytes.ts";
import {
  DEBT_MS_MAX,
  LATE_BATCHES,
  LATE_MS,
  RESULTS_FREE_COST,
  RESULTS_PACE,
} from "../../../../protocol/base/limits.ts";
import { Debts, NO_COSTS, resultCosts } from "../../../../server/consensus/queue/debts.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import type { ResultCosts } from "../../../../server/consensus/state/contract.ts";
import { clientOf, confirm, forwardOverdue, PRIORITY, requestOf } from "./queue-model.ts";

const [GREEDY, OTHER, THIRD] = [clientOf(0), clientOf(1), clientOf(2)];
/** The cost of 100 ms of work. */
const COST = 100 * RESULTS_PACE;

function batch(clients: readonly number[], costs: ResultCosts, timestampMs: number) {
  return { requests: clients.map((client) => requestOf(client, timestampMs + 1, 100)), costs, timestampMs };
}

const greedy = (cost: number): ResultCosts => new Map([[GREEDY, cost]]);

describe("throttling of clients with large results", () => {
  it("never delays the only active client", () => {
    const debts = new Debts();
    debts.executed(batch([0], greedy(COST), 10), 10_000);
    expect([debts.owes(GREEDY), debts.paidUs(GREEDY)]).toEqual([false, 10_000]);
  });

  it("applies a pause that execution explicitly demands, even to the only active client", () => {
    const debts = new Debts();
    debts.executed({ ...batch([0], greedy(0), 10), pausesMs: greedy(50) }, 10_000);
    expect(debts.paidUs(GREEDY)).toBe(60_000);
  });

  it("delays a client in proportion to the size of its results and the number of recently served clients", () => {
    const debts = new Debts();
    debts.executed(batch([0, 1, 2, 3, 4], NO_COSTS, 0), 7_000_000);
    debts.executed(batch([0], greedy(COST), 10), 7_010_000);
    expect(debts.paidUs(GREEDY)).toBe(7_010_000 + 500_000);
    debts.executed(batch([0], greedy(COST), 20), 7_020_000);
    expect(debts.paidUs(GREEDY)).toBe(7_010_000 + 1_000_000);
    expect([OTHER, THIRD].map((client) => debts.paidUs(client))).toEqual(Array(2).fill(Number.NEGATIVE_INFINITY));
  });

  it("caps the delay, and imposes none for small results", () => {
    const debts = new Debts();
    debts.executed(batch([0, 1], new Map([[OTHER, RESULTS_FREE_COST]]), 10), 0);
    expect(debts.debtors.size).toBe(0);
    for (let count = 0; count < 50; count++) debts.executed(batch([0, 1], greedy(COST), 20), 5_000);
    expect(debts.paidUs(GREEDY)).toBe(5_000 + 1_000 * DEBT_MS_MAX);
  });

  it("computes the same delay on replicas that execute the same batches at different times", () => {
    const [early, late] = [new Debts(), new Debts()];
    for (let instance = 0; instance < 20; instance++) {
      const executed = batch([0, 1], greedy(COST / 8), instance * 7);
      early.executed(executed, instance * 7_000);
      late.executed(executed, 400_000 + instance * 100);
    }
    const last = 19;
    expect(late.paidUs(GREEDY) - (400_000 + last * 100)).toBe(early.paidUs(GREEDY) - last * 7_000);
  });

  it("delays a client more the more often others were served recently, and ignores inactive clients", () => {
    const waitMs = (others: readonly (readonly number[])[], eachMs = 1): number => {
      const debts = new Debts();
      let atMs = 0;
      for (const clients of others) {
        atMs += eachMs;
        debts.executed(batch(clients, NO_COSTS, atMs), 0);
      }
      debts.executed(batch([0], greedy(COST), atMs), 0);
      return debts.paidUs(GREEDY) / 1_000;
    };
    const mostly = (count: number): number[][] => [
      ...Array(LATE_BATCHES - 1 - count).fill([0]),
      ...Array(count).fill([1]),
    ];
    expect(waitMs(mostly(31))).toBe(400);
    expect(waitMs(mostly(LATE_BATCHES / 4))).toBe(400);
    expect(waitMs(mostly(LATE_BATCHES / 8))).toBe(200);
    expect(waitMs(mostly(1))).toBe(50);
    expect(waitMs([[1], ...Array(LATE_BATCHES).fill([0])])).toBe(0);
    expect(waitMs([[1], ...Array(4).fill([0])], LATE_MS / 4)).toBe(0);
    expect(waitMs([[1], [2], [0]], LATE_MS / 4)).toBe(400);
  });

  it("stops tracking a client once its delay has passed", () => {
    const debts = new Debts();
    debts.executed(batch([0, 1], greedy(COST), 0), 0);
    for (const [atMs, none] of [
      [399, false],
      [400, true],
    ] as const) {
      debts.executed(batch([1], NO_COSTS, atMs), 1_000 * atMs);
      expect(debts.debtors.size === 0).toBe(none);
    }
  });

  it("charges each batch the same delay, even if the timestamps of batches do not advance", () => {
    const debts = new Debts();
    for (let nowUs = 0; nowUs < 5_000_000; nowUs = debts.paidUs(GREEDY)) {
      debts.executed(batch([0, 1], greedy(COST), 10_000), nowUs);
      expect(debts.paidUs(GREEDY)).toBe(nowUs + 400_000);
    }
  });

  it("sums large results per client, counting only newly executed requests", () => {
    const EXECUTED = 7;
    const reply = (client: number, bytes: number | null, instance = EXECUTED) => ({
      request: requestOf(client, 1, 100),
      instance,
      result: bytes === null ? null : new Uint8Array(bytes),
    });
    expect(resultCosts([reply(0, 100), reply(1, null)], EXECUTED)).toBe(NO_COSTS);
    expect(resultCosts([reply(0, 40_000, 3)], EXECUTED), "ordered again").toBe(NO_COSTS);
    const costs = resultCosts([reply(0, 40_000), reply(1, 8_000), reply(0, 40_000), reply(2, 100)], EXECUTED);
    expect([...costs]).toEqual([
      [GREEDY, 20_000],
      [OTHER, 2_000],
    ]);
    expect([...resultCosts([reply(0, 40_000)], EXECUTED, new Map([[GREEDY, 7]]))]).toEqual([[GREEDY, 10_007]]);
  });
});

describe("the request queue with a client throttled for large results", () => {
  const LIMITS = { requestsMax: 100, bytesMax: 1_000_000, overheadBytes: 4, timestampMs: 0 };
  const ENVELOPE = new Uint8Array(10);
  const paidUs = 1_000 * 400;

  /** GREEDY is throttled until `paidUs` and has one pending request. With `withOther`, OTHER has one too. */
  function indebted({ withOther }: { withOther: boolean }): RequestQueue {
    const queue = new RequestQueue();
    queue.executed(batch([0, 1], greedy(COST), 0), 0);
    queue.add(requestOf(0, 5, 100), ENVELOPE, 0, 0);
    if (withOther) queue.add(requestOf(1, 5, 100), ENVELOPE, 0, 0);
    return queue;
  }

  const clientsOf = (queue: RequestQueue, nowUs: number): Digest[] =>
    queue.take({ ...LIMITS, nowUs }).map(({ request }) => request.client);

  it("releases the client's request only after its delay, even if nothing else is pending", () => {
    const queue = indebted({ withOther: false });
    expect(queue.readyUs(10)).toBe(paidUs);
    expect(clientsOf(queue, paidUs - 1)).toEqual([]);
    expect(queue.waiting).toBe(1);
    expect(queue.readyUs(paidUs)).toBe(paidUs);
    expect(clientsOf(queue, paidUs)).toEqual([GREEDY]);
  });

  it("does not delay other clients", () => {
    const queue = indebted({ withOther: true });
    expect(queue.readyUs(10)).toBe(10);
    expect(clientsOf(queue, 10)).toEqual([OTHER]);
    expect(clientsOf(queue, paidUs)).toEqual([GREEDY]);
  });

  it("starts the leader's deadline for ordering the client's request only after the delay", () => {
    const queue = indebted({ withOther: false });
    expect(queue.oldestReadyUs).toBe(paidUs);
    confirm(queue, [requestOf(0, 5, 100)]);
    expect(queue.confirmed()).toMatchObject([{ sinceUs: paidUs }]);
    expect(queue.waitingSinceUs([requestOf(0, 5, 100)], { nowUs: paidUs, doubtUs: 1_000 })).toBe(paidUs);
  });

  it("admits at most 64 of the client's requests until its delay has passed", () => {
    const queue = indebted({ withOther: false });
    const room = (client: Digest): boolean => queue.room({ client, bytes: 100, cost: 1_400, lot: 0.5 }, "client");
    for (let sequence = 6; sequence < 69; sequence++) {
      expect(room(GREEDY)).toBe(true);
      queue.add(requestOf(0, sequence, 100), ENVELOPE, 0, 0);
      queue.add(requestOf(1, sequence, 100), ENVELOPE, 0, 0);
    }
    expect([room(GREEDY), room(OTHER)]).toEqual([false, true]);
    queue.executed(batch([1], NO_COSTS, 1_000), 1_000_000);
    expect(room(GREEDY), "paid").toBe(true);
  });

  it("keeps the postponed deadline of the client's request after later batches with small results", () => {
    const queue = indebted({ withOther: false });
    queue.executed(batch([1], NO_COSTS, 300), 300_000);
    expect(queue.oldestReadyUs).toBe(paidUs);
    queue.executed(batch([0], greedy(RESULTS_FREE_COST), 400), 400_000);
    expect(queue.oldestReadyUs).toBe(paidUs);
  });

  it("starts the leader's deadline for another client's request on time, however large the throttled backlog", () => {
    const queue = indebted({ withOther: false });
    for (let sequence = 6; sequence < 4_000; sequence++) queue.add(requestOf(0, sequence, 100), ENVELOPE, 0, 0);
    queue.add(requestOf(1, 5, 100), ENVELOPE, 0, 1_000);
    expect(queue.oldestReadyUs).toBe(1_000);
  });

  it("keeps the leader's deadline running for another client's request that is behind a throttled one", () => {
    const queue = indebted({ withOther: false });
    for (let sequence = 100; sequence < 1_500; sequence++) {
      queue.add(requestOf(1, sequence, 100), ENVELOPE, 0, 1_000);
      queue.decided([requestOf(1, sequence, 100)], 2_000);
    }
    queue.add(requestOf(2, 1, 100), ENVELOPE, 0, 10_000);
    for (let atMs = 100; atMs < 30_000; atMs += 100) {
      queue.decided([requestOf(0, 1_000 + atMs, 100), requestOf(1, 10_000 + atMs, 100)], 1_000 * atMs);
      queue.executed(batch([0, 1], greedy(20 * COST), atMs), 1_000 * atMs);
    }
    expect(queue.oldestReadyUs).toBeLessThan(11_000_000);
  });

  it("forwards a starved request until all followers have it, even if each has a different oldest request", () => {
    const followers = [new RequestQueue(), new RequestQueue(), new RequestQueue()];
    const starved = [5, 6, 7];
    for (const [at, queue] of followers.entries()) {
      queue.executed(batch([0, 1], greedy(COST), 0), 0);
      for (const offset of starved.keys()) {
        queue.add(requestOf(0, starved[(at + offset) % starved.length] as number, 100), ENVELOPE, 0, 0);
      }
    }
    let overdue = false;
    for (let atMs = 50; atMs < 3_500 && !overdue; atMs += 50) {
      const nowUs = 1_000 * atMs;
      for (const [at, queue] of followers.entries()) {
        queue.decided([requestOf(0, 1_000 + atMs, 100), requestOf(1, atMs, 100)], nowUs);
        queue.executed(batch([0, 1], greedy(COST), atMs), nowUs);
        for (const { request } of forwardOverdue(queue, nowUs)) {
          for (const other of followers) if (other !== queue) other.addHolder(request.digest, at + 1, "forwarded", 0);
        }
        const oldest = queue.find(requestOf(0, starved[at] as number, 100).key);
        overdue ||= oldest?.holders.size === 2;
      }
    }
    expect(overdue).toBe(true);
  });

  it("orders an urgent request despite the client's debts after 10 s, and none of its newer ones", () => {
    const queue = indebted({ withOther: false });
    const [old, newer] = [requestOf(0, 5, 100), requestOf(0, 6, 100)];
    queue.add(newer, ENVELOPE, 0, 0);
    confirm(queue, [old], 0);
    confirm(queue, [newer], 5_000_000);
    queue.executed(batch([0, 1], greedy(20 * COST), 9_500), 9_500_000);
    const { debtsWaivedUs } = PRIORITY;
    expect(queue.readyUs(9_600_000, 0, debtsWaivedUs)).toBe(10_000_000);
    const take = (nowUs: number) => {
      const limits = { requestsMax: 10, bytesMax: 1e6, overheadBytes: 0, timestampMs: 0, priority: PRIORITY };
      return queue.take({ ...limits, nowUs }).map(({ request }) => request.sequence);
    };
    expect([take(9_999_999), take(10_000_000)]).toEqual([[], [5]]);
  });

  it("starts the leader's deadline for a request only after the client's earlier requests are served", () => {
    const queue = indebted({ withOther: false });
    for (let sequence = 6; sequence < 56; sequence++) queue.add(requestOf(0, sequence, 100), ENVELOPE, 0, 0);
    for (let sequence = 5; sequence < 55; sequence++) {
      const atUs = 1_000_000 * sequence;
      queue.decided([requestOf(0, sequence, 100)], atUs);
      queue.executed(batch([0, 1], greedy(2.5 * COST), atUs / 1_000), atUs);
      expect(queue.oldestReadyUs).toBe(atUs + 1_000_000);
    }
  });
});
