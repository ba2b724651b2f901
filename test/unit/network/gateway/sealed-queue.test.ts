/** What sealed requests may cost a replica (protocol section 2, "Sealed requests"). */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { isRejection } from "../../../../protocol/base/errors.ts";
import { decodeGatewayFrame } from "../../../../protocol/gateway/client-frames.ts";
import {
  BLOCKED_TIMES,
  BURST_MS,
  BYTES_PER_MS,
  REQUEST_MS,
  SealedQueue,
  WAITING_MAX,
} from "../../../../server/network/gateway/sealed-queue.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const TIME = {
  nowMs: () => Date.now(),
  every(periodMs: number, run: () => void) {
    const timer = setInterval(run, periodMs);
    return () => clearInterval(timer);
  },
};

/** A connection. With `greedy`, it sends the next request as soon as it has an answer. */
class Sender {
  readonly outcomes: string[] = [];
  closed = false;
  administers = false;
  turnedAwayBytes = 0;
  readonly account: string;
  readonly #queue: SealedQueue;
  readonly #greedy: boolean;

  constructor(queue: SealedQueue, client: string, greedy = false) {
    this.#queue = queue;
    this.account = client;
    this.#greedy = greedy;
  }

  ask(message = Uint8Array.of(1)): boolean {
    return this.#queue.add(this, { type: "SEALED", id: 7, message });
  }

  send(bytes: Uint8Array): boolean {
    const frame = decodeGatewayFrame(bytes);
    if (isRejection(frame) || frame.type !== "SEALED_ANSWER") throw new Error("no answer");
    this.outcomes.push(frame.outcome);
    if (this.#greedy && frame.outcome === "answered") this.ask();
    return true;
  }

  turnedAway(bytes: number): void {
    this.turnedAwayBytes += bytes;
  }
}

const never = (): Promise<null> => new Promise(() => undefined);

test("the gateway's admin request queue allows at most two unanswered requests per connection", async () => {
  const sender = new Sender(new SealedQueue(async () => null, TIME), "a");
  expect([sender.ask(), sender.ask(), sender.ask()]).toEqual([true, true, false]);
  await vi.advanceTimersByTimeAsync(0);
  expect([sender.outcomes, sender.ask()]).toEqual([["unreadable", "unreadable"], true]);
});

test.each([
  [1, REQUEST_MS],
  [20 * BYTES_PER_MS, REQUEST_MS + 20],
])(
  "the gateway's admin request queue limits %i-byte responses to one per %i ms across all clients",
  async (bytes, costMs) => {
    let answers = 0;
    // Without this cap, a queue that does not pace itself would never let fake time advance.
    const queue = new SealedQueue(async () => (++answers > 1_000 ? await never() : new Uint8Array(bytes)), TIME);
    for (const client of ["a", "b", "c"]) new Sender(queue, client, true).ask();
    await vi.advanceTimersByTimeAsync(1_000);
    queue.close();
    expect(Math.abs(answers - (1_000 + BURST_MS) / costMs)).toBeLessThanOrEqual(4);
  },
);

test("the gateway's admin request queue does not let a client with many connections starve another", async () => {
  const queue = new SealedQueue(async (message) => message, TIME);
  for (let count = 0; count < WAITING_MAX; count++) new Sender(queue, "greedy", true).ask();
  await vi.advanceTimersByTimeAsync(500);
  const modest = new Sender(queue, "modest");
  modest.ask();
  await vi.advanceTimersByTimeAsync(2 * REQUEST_MS + 2);
  queue.close();
  expect(modest.outcomes).toEqual(["answered"]);
});

test("the admin request queue runs two requests per client, and when full rejects the client with the most", () => {
  const begun: number[] = [];
  const queue = new SealedQueue(([first = 0]) => {
    begun.push(first);
    return never();
  }, TIME);
  const many = Array.from({ length: WAITING_MAX + 3 }, () => new Sender(queue, "greedy"));
  for (const sender of many) sender.ask();
  const modest = new Sender(queue, "modest");
  modest.ask(Uint8Array.of(2));
  expect(begun).toEqual([1, 1, 2]);
  const refused = many.filter(({ outcomes }) => outcomes.includes("busy"));
  expect(refused).toEqual(many.slice(-2));
  expect([refused[0]?.turnedAwayBytes, modest.outcomes]).toEqual([1, []]);
});

test("the gateway's admin request queue still serves an administrator when clients have filled it", async () => {
  const queue = new SealedQueue(async (message) => message, TIME);
  for (let count = 0; count < 2 * WAITING_MAX; count++) new Sender(queue, `client ${count}`, true).ask();
  await vi.advanceTimersByTimeAsync(0);
  const [client, administrator] = [new Sender(queue, "late"), new Sender(queue, "administrator")];
  administrator.administers = true;
  for (const sender of [client, administrator]) sender.ask();
  await vi.advanceTimersByTimeAsync((WAITING_MAX + 2) * (REQUEST_MS + 1));
  queue.close();
  expect([client.outcomes, administrator.outcomes]).toEqual([["busy"], ["answered"]]);
});

test("the gateway's admin request queue copies waiting requests, and drops those of closed connections", async () => {
  const begun: number[] = [];
  const queue = new SealedQueue(async ([first = 0]) => {
    begun.push(first);
    return null;
  }, TIME);
  const senders = [1, 2, 3, 4].map(() => new Sender(queue, "a"));
  const reused = new Uint8Array(1);
  for (const [index, sender] of senders.entries()) sender.ask(reused.fill(index));
  (senders[2] as Sender).closed = true;
  reused.fill(9);
  await vi.advanceTimersByTimeAsync(0);
  expect(begun).toEqual([0, 1, 3]);
});

test("the gateway's admin request queue gives slow answers only a third of the time", async () => {
  let answers = 0;
  const queue = new SealedQueue(async (message) => {
    vi.setSystemTime(Date.now() + 300);
    return ++answers > 100 ? await never() : message;
  }, TIME);
  for (const client of "abcdefgh") new Sender(queue, client, true).ask();
  expect(answers).toBe(1);
  const startMs = Date.now();
  await vi.advanceTimersByTimeAsync(10_000);
  queue.close();
  expect(300 * (answers - 2)).toBeLessThan((Date.now() - startMs) / BLOCKED_TIMES);
});
