/** When the leader proposes its next batch (protocol section 4.1, "PROPOSE"). */

import { expect, test } from "vitest";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import { batchingOf, clientOf, requestOf } from "../queue/queue-model.ts";

const INSTANCE_US = 5_000;

/** A leader's batching over a fake queue. Each client has one session. */
function leader({ batchWaitUs = 1_000_000, rotation = 0 } = {}) {
  const queue = { waiting: 0, clients: 0, readyUs: () => 0, take: () => [], eligible: (): object => queue };
  Object.assign(queue, { accounts: new RequestQueue().accounts });
  const batching = batchingOf(queue as never, { batchWaitUs }, rotation);
  let nowUs = 1;
  return {
    /**
     * Proposes and decides a batch with a request of each of these clients, while `waiting` of them have sent the next
     * one.
     */
    instance(clients: number, waiting: number): void {
      queue.waiting = waiting;
      queue.clients = waiting;
      batching.take(1, nowUs);
      nowUs += INSTANCE_US;
      const requests = Array.from({ length: clients }, (_, client) => ({
        session: client,
        client: `${client}`,
        bytes: [],
      }));
      batching.decided(requests as never, nowUs);
    },
    /** How many instances the leader waits for more requests, from the time at which the last one ended. */
    waits(waiting: number): number {
      queue.waiting = waiting;
      queue.clients = waiting;
      const dueUs = batching.due(nowUs, nowUs, LEVEL_NEWEST) ?? Number.NaN;
      return dueUs === 0 ? 0 : (dueUs - nowUs) / INSTANCE_US;
    },
  };
}

test("an idle leader proposes a single request at once, without waiting to fill the batch", () => {
  expect(leader().waits(1)).toBe(0);
});

test("under load, the leader delays a batch by at most two consensus rounds, until most recent clients have sent again", () => {
  const busy = leader();
  busy.instance(100, 10);
  busy.instance(100, 10);
  expect(busy.waits(79)).toBe(2);
  expect(busy.waits(80)).toBe(0);
});

test("the leader delays a batch by up to four consensus rounds as long as waiting fills the batches", () => {
  const busy = leader();
  for (let count = 0; count < 20; count++) busy.instance(100, 100);
  expect(busy.waits(50)).toBe(4);
  for (let count = 0; count < 4; count++) busy.instance(100, 50);
  expect(busy.waits(50)).toBe(3);
  for (let count = 0; count < 20; count++) busy.instance(100, 50);
  expect(busy.waits(50)).toBe(2);
});

test("a rotating leader waits at most two consensus rounds to fill a batch, so that it is not suspected", () => {
  const busy = leader({ rotation: 100 });
  for (let count = 0; count < 20; count++) busy.instance(100, 100);
  expect(busy.waits(50)).toBe(2);
});

test("the leader never waits longer than `batchWaitUs` to fill a batch", () => {
  const busy = leader({ batchWaitUs: INSTANCE_US });
  for (let count = 0; count < 20; count++) busy.instance(100, 100);
  expect(busy.waits(50)).toBe(1);
});

test("a throttled client's pending requests do not count toward filling a batch", () => {
  const queue = new RequestQueue();
  const batching = batchingOf(queue, { batchWaitUs: 1_000_000 });
  const add = (client: number, sequence: number) => queue.add(requestOf(client, sequence, 100), new Uint8Array(), 0, 0);
  const requests = [1, 2, 3, 4, 5].map((client) => requestOf(client, 1, 100));
  batching.take(1, 1);
  batching.decided(requests, INSTANCE_US);
  queue.executed({ requests, costs: new Map([[clientOf(0), 1e7]]), timestampMs: 1 }, INSTANCE_US);
  for (const client of [0, 1, 2, 3]) add(client, 2);
  expect(batching.due(INSTANCE_US, INSTANCE_US, LEVEL_NEWEST)).toBeGreaterThan(INSTANCE_US);
  add(4, 2);
  expect(batching.due(INSTANCE_US, INSTANCE_US, LEVEL_NEWEST)).toBe(0);
});
