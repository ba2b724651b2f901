/** Requests that execution defers (protocol section 8, "Deferred requests"). */
import { describe, expect, it } from "vitest";
import type { Digest } from "../../../../protocol/base/bytes.ts";
import { ACCOUNT_WORK_MAX, BATCH_WORK_MAX } from "../../../../protocol/base/limits.ts";
import type { Request } from "../../../../protocol/ordering/request.ts";
import { costOf } from "../../../../server/consensus/queue/client-queue.ts";
import { NO_COSTS } from "../../../../server/consensus/queue/debts.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import { Inclusion } from "../../../../server/consensus/suspicion/inclusion.ts";
import { request } from "../../service/fixtures.ts";
import { clientOf, confirm, PRIORITY, requestOf } from "./queue-model.ts";

const ENVELOPE = new Uint8Array(10);
const LIMITS = { requestsMax: 4_000, bytesMax: 4_000_000, overheadBytes: 4, timestampMs: 0 };
const T_US = 1_000_000;

const times = <T>(length: number, make: (n: number) => T): T[] => Array.from({ length }, (_, n) => make(n));

function setUp() {
  const queue = new RequestQueue();
  const clock = { nowUs: 0 };
  const add = (client: number, sequence: number): Request => {
    const request = requestOf(client, sequence, 100);
    queue.add(request, ENVELOPE, 0, clock.nowUs);
    return request;
  };
  const take = (): Request[] =>
    queue.take({ ...LIMITS, nowUs: ++clock.nowUs, priority: PRIORITY }).map(({ request }) => request);
  /** Executes the first `count` requests, and defers the others. */
  const execute = (requests: readonly Request[], count: number, full: Map<Digest, number> | null = null): void => {
    const deferred = count < requests.length ? new Set(requests.slice(count).map(({ digest }) => digest)) : null;
    queue.executed({ requests, costs: NO_COSTS, timestampMs: 0, deferred, full }, clock.nowUs);
  };
  const order = (requests: readonly Request[], count: number, full: Map<Digest, number> | null = null): void => {
    queue.decided(requests, clock.nowUs);
    execute(requests, count, full);
  };
  return { queue, clock, add, take, execute, order };
}

describe("a deferred request", () => {
  it("is proposed again before its account's later requests, and leaves nothing behind", () => {
    const { queue, add, take, execute, order } = setUp();
    const early = times(3, (n) => add(0, n + 1));
    queue.decided(take(), 0);
    const later = add(0, 4);
    execute(early, 1);
    const next = take();
    expect(next).toEqual([...early.slice(1), later]);
    order(next, 3);
    expect([queue.pending, queue.waiting, queue.pendingBytes, queue.clients, take()]).toEqual([0, 0, 0, 0, []]);
  });

  it("keeps its confirmation, also while a leader has it decided in every batch", () => {
    const { queue, clock, add, execute, order } = setUp();
    const request = add(0, 1);
    confirm(queue, [request], 5);
    order([request], 0);
    for (; clock.nowUs < 10; clock.nowUs++) {
      queue.decided([request], clock.nowUs);
      expect(queue.confirmed()).toMatchObject([{ request, confirmedUs: 5, sinceUs: 5 }]);
      expect(queue.waiting).toBe(0);
      execute([request], 0);
    }
    order([request], 1);
    expect([queue.confirmed(), queue.pending]).toEqual([[], 0]);
  });

  it.each(["client", "member"])("is taken from a %s although it is always decided before its copy arrives", (from) => {
    const { queue, execute } = setUp();
    const request = requestOf(0, 1, 100);
    const offer = (): boolean =>
      (from !== "client" || !queue.askedAgain(request)) && queue.add(request, ENVELOPE, 0, 0);
    const taken = times(2, () => {
      queue.decided([request], 0);
      const isTaken = offer();
      execute([request], 0);
      return isTaken;
    });
    expect([taken, queue.waiting]).toEqual([[false, true], 1]);
  });
});

describe("while a deferred request awaits execution", () => {
  it("its wait does not count as the leader's delay, also if it is decided twice", () => {
    const { queue, clock, add, execute } = setUp();
    const request = add(0, 1);
    confirm(queue, [request], 0);
    const waitingSinceUs = (isDecided = false) =>
      queue.waitingSinceUs([request], { nowUs: 100, doubtUs: 0, isDecided });
    const since = () => [waitingSinceUs(), queue.oldestReadyUs, queue.confirmed()[0]?.proposableUs];
    queue.decided([request], 0);
    expect([waitingSinceUs(), waitingSinceUs(true)]).toEqual([100, 0]);
    queue.decided([request], 1);
    clock.nowUs = 5;
    execute([request], 0);
    expect(since()).toEqual([100, null, Number.POSITIVE_INFINITY]);
    clock.nowUs = 9;
    execute([request], 0);
    expect(since()).toEqual([9, 9, 9]);
  });

  it("as many batches may pass it as execution may lag, but a leader that always has it deferred is suspected", () => {
    const { queue, clock, add, order } = setUp();
    const request = add(0, 1);
    confirm(queue, [request], 0);
    const inclusion = new Inclusion({ graceUs: 0, priorityBatch: LIMITS, executionLagMax: 16 });
    let batches = 0;
    for (; batches < 100 && !inclusion.isMissed(queue.confirmed(), { accounts: 1, fetchUs: 0 }); batches++) {
      inclusion.decided(++clock.nowUs);
      order([request], 0, new Map());
    }
    expect(batches).toBe(2 * (3 + 16) + 1);
  });
});

describe("a correct leader", () => {
  it("serves every account in turn, even if each batch executes only one request", () => {
    const { add, take, order } = setUp();
    times(30, (n) => add(n % 6, n + 1));
    const served = times(12, () => {
      const batch = take();
      order(batch, 1, new Map());
      return batch[0]?.client;
    });
    expect([new Set(served.slice(0, 6)).size, new Set(served.slice(6)).size]).toEqual([6, 6]);
  });

  it.each([
    { accounts: 1, each: 100 },
    { accounts: 10, each: 5 },
    { accounts: 200, each: 1 },
  ])(
    "meets the inclusion rule with $accounts accounts whose $each requests each fill a batch",
    ({ accounts, each }) => {
      const { queue, clock, add, take, order } = setUp();
      const inclusion = new Inclusion({
        executionLagMax: 0,
        graceUs: T_US,
        priorityBatch: { requestsMax: 4_000, bytesMax: PRIORITY.bytesMax },
      });
      confirm(
        queue,
        times(accounts * each, (n) => add(n % accounts, n + 1)),
      );
      for (clock.nowUs = 2 * T_US; queue.pending > 0; clock.nowUs += T_US / 4) {
        expect(inclusion.isMissed(queue.confirmed(), { accounts: queue.urgentAccounts, fetchUs: 0 })).toBe(false);
        const batch = take();
        inclusion.decided(clock.nowUs);
        order(batch, 1, new Map([[batch[0]?.client as Digest, 0]]));
      }
    },
  );

  it("leaves an account that has filled a batch out of the next one if another waits, but not twice in a row", () => {
    const { add, take, order } = setUp();
    const full = new Map([[clientOf(0), 0]]);
    order([add(0, 1)], 1, full);
    add(0, 2);
    const clients = times(2, (n) => {
      add(1, n + 1);
      const batch = take();
      order(batch, batch.length, full);
      return new Set(batch.map(({ client }) => client));
    });
    expect(clients).toEqual([new Set([clientOf(1)]), new Set([clientOf(0), clientOf(1)])]);
  });

  it("proposes only what would have fitted after a deferral, and then more again", () => {
    const { add, take, order } = setUp();
    const [first] = times(100, (n) => add(0, n + 1));
    order(take(), 2, new Map([[clientOf(0), 1.5 * costOf(first as Request)]]));
    const sizes = times(3, () => {
      const batch = take();
      order(batch, batch.length);
      return batch.length;
    });
    expect(sizes).toEqual([2, 4, 8]);
  });

  it.each([
    { accounts: 1, bound: ACCOUNT_WORK_MAX },
    { accounts: 40, bound: BATCH_WORK_MAX },
  ])("proposes nothing for $accounts accounts that its cost alone would get deferred", ({ accounts, bound }) => {
    const { queue, take } = setUp();
    const commands = times(1_000, () => Uint8Array.of(0));
    times(80, (n) => queue.add(request({ client: clientOf(n % accounts), sequence: n + 1, commands }), ENVELOPE, 0, 0));
    const cost = take().reduce((sum, request) => sum + costOf(request), 0);
    expect(cost).toBeGreaterThan(bound / 2);
    expect(cost).toBeLessThan(bound);
  });
});
