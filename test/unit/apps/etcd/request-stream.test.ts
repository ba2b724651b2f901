/** A client that floods a stream of the etcd API. */
import { setImmediate } from "node:timers/promises";
import Long from "long";
import { expect, test } from "vitest";
import { inTurns, UNANSWERED_MAX } from "../../../../apps/etcd/calls.ts";
import { LeaseService } from "../../../../apps/etcd/lease-service.ts";
import { serveWatches } from "../../../../apps/etcd/watch-service.ts";
import { startApiServer } from "./fixture.ts";

const FLOOD = 3 * UNANSWERED_MAX;

function flood<T>(request: T): AsyncIterable<T> & { taken: number } {
  return {
    taken: 0,
    async *[Symbol.asyncIterator]() {
      while (this.taken < FLOOD) {
        this.taken++;
        yield request;
      }
    },
  };
}

test("Watch and LeaseKeepAlive stop reading while their requests are unanswered", async () => {
  const { store } = await startApiServer();
  const send = (): Promise<void> => new Promise(() => undefined);
  const call = { signal: new AbortController().signal, address: "", requiresLeader: false, send };
  const emptyRange = { key: Buffer.from("b"), range_end: Buffer.from("a") };
  const [watches, renewals] = [flood({ create_request: emptyRange } as never), flood({ ID: Long.ONE })];
  void serveWatches(store, watches, call);
  store.newestHeader = () => new Promise(() => undefined);
  void new LeaseService(store).leaseKeepAlive(renewals, call);
  await setImmediate();
  expect([watches.taken, renewals.taken]).toEqual([UNANSWERED_MAX, UNANSWERED_MAX]);
});

test("a flooded stream lets the event loop run, and ends with its call", async () => {
  const over = new AbortController();
  void setImmediate().then(() => over.abort());
  const requests = flood({});
  for await (const _ of inTurns(requests, over.signal)) expect(over.signal.aborted).toBe(false);
  expect(requests.taken).toBeLessThan(UNANSWERED_MAX);
});
