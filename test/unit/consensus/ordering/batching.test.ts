/** When the leader proposes its next batch (protocol section 4.1, "PROPOSE"). */
import { expect, test } from "vitest";
import { Batching } from "../../../../server/consensus/ordering/batching.ts";

const INSTANCE_US = 5_000;

/** A leader whose clients, one session each, have sent so many requests. */
function leader({ batchWaitUs = 1_000_000, rotation = 0 } = {}) {
  const queue = { waiting: 0, clients: 0, readyUs: () => 0, take: () => [] };
  const batching = new Batching(queue as never, { batchWaitUs, farUs: 20_000 } as never, rotation);
  let nowUs = 1;
  return {
    /** Proposes and decides a batch with a request of each of these clients, while `waiting` of them have sent the next one. */
    instance(clients: number, waiting: number): void {
      queue.waiting = waiting;
      queue.clients = waiting;
      batching.take({ instance: 1, timestampMs: 1 }, nowUs);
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
      const dueUs = batching.due(nowUs, nowUs) ?? Number.NaN;
      return dueUs === 0 ? 0 : (dueUs - nowUs) / INSTANCE_US;
    },
  };
}

test("an idle leader proposes at once", () => {
  expect(leader().waits(1)).toBe(0);
});

test("under load, it waits for most clients of the last two batches, and for at most two instances", () => {
  const busy = leader();
  busy.instance(100, 10);
  busy.instance(100, 10);
  expect(busy.waits(79)).toBe(2);
  expect(busy.waits(80)).toBe(0);
});

test("it waits for up to four instances while this fills the batches", () => {
  const busy = leader();
  for (let count = 0; count < 20; count++) busy.instance(100, 100);
  expect(busy.waits(50)).toBe(4);
  for (let count = 0; count < 4; count++) busy.instance(100, 50);
  expect(busy.waits(50)).toBe(3);
  for (let count = 0; count < 20; count++) busy.instance(100, 50);
  expect(busy.waits(50)).toBe(2);
});

test("leaders in turn never wait longer than two instances, because a slow one is blamed", () => {
  const busy = leader({ rotation: 100 });
  for (let count = 0; count < 20; count++) busy.instance(100, 100);
  expect(busy.waits(50)).toBe(2);
});

test("it never waits longer than `batchWaitUs`", () => {
  const busy = leader({ batchWaitUs: INSTANCE_US });
  for (let count = 0; count < 20; count++) busy.instance(100, 100);
  expect(busy.waits(50)).toBe(1);
});
