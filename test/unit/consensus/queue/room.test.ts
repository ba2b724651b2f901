/** What members and other accounts cannot keep out of the queue (protocol section 8, "Admission"). */
import { describe, expect, it } from "vitest";
import { type Digest, EMPTY } from "../../../../protocol/base/bytes.ts";
import { PENDING_STATEMENTS_MAX, UNSEEN_MAX } from "../../../../protocol/base/limits.ts";
import type { Request } from "../../../../protocol/ordering/request.ts";
import { costOf } from "../../../../server/consensus/queue/client-queue.ts";
import type { ClientSource } from "../../../../server/consensus/queue/quotas.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import { clientOf, confirm, forwardOverdue, requestOf } from "./queue-model.ts";

const VICTIM = 0;

function send(queue: RequestQueue, request: Request, source: ClientSource = "client"): boolean {
  const wanted = { client: request.client, bytes: request.bytes.length, cost: costOf(request), lot: 0 };
  return queue.room(wanted, source) && queue.add(request, EMPTY, 0, 0, source);
}

function forward(queue: RequestQueue, request: Request, id: number): boolean {
  const source = queue.roomForForwarded(request, { id, peers: 3 }, false);
  return source !== null && queue.add(request, EMPTY, 0, 0, source, id);
}

function costly(client: number, sequence: number): Request {
  return { ...requestOf(client, sequence, 20_000), commands: Array(10_000).fill(EMPTY) };
}

/** Far above its capacity, from nine accounts. */
function overloaded(): RequestQueue {
  const queue = new RequestQueue();
  for (let client = 1; client <= 9; client++) {
    for (const sequence of [1, 2, 3, 4]) queue.add(costly(client, sequence), EMPTY, 0, 0);
  }
  expect(queue.pendingCost).toBeGreaterThan(4 * queue.capacity);
  return queue;
}

describe("a queue that other accounts have filled", () => {
  it("admits one large and eight small requests of an account", () => {
    const queue = overloaded();
    const small = Array.from({ length: 9 }, (_, at) => requestOf(VICTIM, at + 2, 100));
    const admitted = [costly(VICTIM, 1), ...small, costly(VICTIM, 11)].map((request) => send(queue, request));
    expect(admitted).toEqual([true, ...Array(8).fill(true), false, false]);
  });

  it("admits only a cheap first request while more than 64 accounts have pending ones", () => {
    const queue = overloaded();
    for (let client = 10; client < 100; client++) expect(send(queue, requestOf(client, 1, 100))).toBe(true);
    expect(send(queue, costly(VICTIM, 1))).toBe(false);
  });

  it("admits an account's first statement", () => {
    const queue = new RequestQueue();
    for (let sequence = 1; sequence <= PENDING_STATEMENTS_MAX; sequence++)
      send(queue, requestOf(1, sequence, 100), "statement");
    expect([1, 2].map((sequence) => send(queue, requestOf(VICTIM, sequence, 100), "statement"))).toEqual([true, false]);
  });

  it("evicts unseen requests of the account that has the most", () => {
    const queue = new RequestQueue();
    queue.demandMembers(3);
    const oldest = requestOf(VICTIM, 1, 10);
    queue.add(oldest, EMPTY, 0, 0);
    for (let sequence = 1; sequence <= UNSEEN_MAX + 10; sequence++)
      queue.add(requestOf(1 + (sequence % 3), sequence, 10), EMPTY, 0, 0);
    expect([queue.pending, queue.find(oldest.key)?.state]).toEqual([UNSEEN_MAX, "unseen"]);
  });
});

it("what one member forwards takes no room from clients or from other members", () => {
  const queue = new RequestQueue();
  let client = 1;
  while (forward(queue, requestOf(client, 1, 2_000_000), 3)) client++;
  expect([client - 1, queue.pendingCost]).toEqual([5, 0]);
  expect(forward(queue, requestOf(client, 1, 2_000_000), 2)).toBe(true);
  queue.decided([requestOf(1, 1, 2_000_000)], 0);
  expect(forward(queue, requestOf(client + 1, 1, 2_000_000), 3), "after a decision").toBe(true);
});

it("urgent requests beyond a member's quota take no memory from clients, and do not lengthen their account's backstop", () => {
  const queue = new RequestQueue();
  for (let sequence = 1; sequence <= 20; sequence++) {
    const request = requestOf(VICTIM, sequence, 2_000_000);
    queue.add(request, EMPTY, 0, 0, queue.roomForForwarded(request, { id: 3, peers: 3 }, true) ?? "client", 3);
  }
  const own = requestOf(VICTIM, 21, 300_000);
  expect(send(queue, own)).toBe(true);
  expect(queue.room({ client: own.client, bytes: 300_000, cost: 1, lot: 0, bytesMax: 1_000_000 }, "client")).toBe(true);
  confirm(queue, [own]);
  expect(queue.confirmed()).toMatchObject([{ place: { rank: 1, backlog: 21 } }]);
});

it("a cautious replica forwards a request that too few members have, however many newer ones it holds", () => {
  const queue = new RequestQueue();
  queue.demandMembers(3);
  const oldest = requestOf(VICTIM, 1, 10);
  queue.add(oldest, EMPTY, 0, 0);
  for (let sequence = 1; sequence <= 900; sequence++)
    queue.add(requestOf(1 + (sequence % 9), sequence, 10), EMPTY, 0, 1);
  expect(forwardOverdue(queue, 3_000_000)[0]?.request).toBe(oldest);
});

it("neither revoked clients nor the keys that wrap statements count as accounts for a backstop", () => {
  let revoked = false;
  const isAdded = (client: Digest) => client !== clientOf(VICTIM) && !revoked;
  const queue = new RequestQueue({ of: (client) => (isAdded(client) ? clientOf(1) : client), version: () => +revoked });
  const add = (request: Request): void => {
    queue.add(request, EMPTY, 0, 0);
    confirm(queue, [request]);
  };
  for (let client = 2; client < 12; client++) add(requestOf(client, 1, 10));
  revoked = true;
  queue.executed({ requests: [], costs: new Map(), timestampMs: 0 }, 0);
  for (let client = 12; client < 22; client++) add({ ...requestOf(client, 1, 10), kind: "administer" });
  add(requestOf(VICTIM, 1, 10));
  expect(queue.confirmed().at(-1)?.place.accounts).toBe(3);
});

it("a queue with as many requests as the heap has room for admits only assured ones, of any kind", () => {
  const queue = new RequestQueue();
  for (let sequence = 1; sequence <= 10; sequence++) queue.add(requestOf(1, sequence, 100), EMPTY, 0, 0, "reserved");
  const fits = (client: number, countMax: number): boolean =>
    queue.room({ client: clientOf(client), bytes: 100, cost: 1_024, lot: 0, countMax }, "reserved");
  expect([fits(1, 11), fits(1, 10), fits(VICTIM, 10)]).toEqual([true, false, true]);
});

it("counts decided requests against the heap's limit until they are executed", () => {
  const queue = new RequestQueue();
  const requests = [1, 2, 3, 4].map((sequence) => requestOf(1, sequence, 100));
  for (const request of requests.slice(0, 3)) queue.add(request, new Uint8Array(10), 0, 1, "reserved");
  queue.decided(requests.slice(1), 2);
  const fits = (countMax: number): boolean =>
    queue.room({ client: clientOf(1), bytes: 100, cost: 1_024, lot: 0, countMax }, "reserved");
  expect([fits(5), fits(4)]).toEqual([true, false]);
  queue.executed({ requests: requests.slice(1), costs: new Map(), timestampMs: 0 }, 3);
  expect([fits(2), fits(1)]).toEqual([true, false]);
});
