// Tier: slow-unit
/** Added clients share their parent's place in the request queue (protocol section 8, "Accounts"). */
import { expect, it } from "vitest";
import type { Digest } from "../../../../protocol/base/bytes.ts";
import { RESULTS_FREE_COST } from "../../../../protocol/base/limits.ts";
import { NO_COSTS } from "../../../../server/consensus/queue/debts.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import { clientOf, confirm, type Load, QueueModel, requestOf } from "./queue-model.ts";

const [OTHER, PARENT, SECOND_PARENT, ADDED, SIBLING] = [0, 1, 2, 3, 4];
const ENVELOPE = new Uint8Array(10);
const LIMITS = { requestsMax: 100, bytesMax: 1_000_000, overheadBytes: 4, timestampMs: 0, nowUs: 0 };

function setUp() {
  const parents = new Map([ADDED, SIBLING].map((client) => [clientOf(client), clientOf(PARENT)]));
  let version = 0;
  const queue = new RequestQueue({ of: (client: Digest) => parents.get(client) ?? client, version: () => version });
  const add = (client: number, sequence: number) => {
    const request = requestOf(client, sequence, 100);
    queue.add(request, ENVELOPE, 0, 0);
    return request;
  };
  const charge = (cost: number, ...clients: number[]): void => {
    const requests = [OTHER, ...clients].map((client) => requestOf(client, 1_000, 100));
    queue.executed({ requests, costs: new Map(clients.map((client) => [clientOf(client), cost])), timestampMs: 0 }, 0);
  };
  const move = (client: number, parent: number): void => {
    parents.set(clientOf(client), clientOf(parent));
    version++;
    queue.executed({ requests: [], costs: NO_COSTS, timestampMs: 0 }, 0);
  };
  return { queue, add, charge, move };
}

it.each([0, 200_000])(
  "20 flooding clients of one parent client slow another client about as little as a single one (results of %i bytes)",
  (resultBytes) => {
    const served = (keys: number, parent?: number): number => {
      const flood: Load = { type: "closed", underWay: 160 / keys, bytes: 100, resultBytes };
      const clients: Load[] = [{ type: "closed", underWay: 32, bytes: 100 }, ...Array(keys).fill(flood)];
      const options = { instanceUs: 10_000, usPerCost: 0.2, seconds: 2, clients, ...(parent ? { parent } : {}) };
      const result = new QueueModel(options).run();
      if (parent) expect(result.passedOver).toBe(false);
      return result.served[0] ?? 0;
    };
    const againstOne = served(1);
    expect(served(20, 1)).toBeGreaterThan(0.9 * againstOne);
    expect(served(20), "against 20 accounts").toBeLessThan(0.8 * againstOne);
  },
);

it("the request queue throttles a parent client and the clients that it added together, by the sum of their result sizes", () => {
  const { queue, add, charge } = setUp();
  add(PARENT, 1);
  charge(RESULTS_FREE_COST, ADDED, SIBLING);
  add(ADDED, 1);
  const other = add(OTHER, 1);
  expect(queue.take(LIMITS).map(({ request }) => request)).toEqual([other]);
});

it("the request queue admits one request from a parent client while the clients that it added fill their shared limit", () => {
  const { queue, add, charge } = setUp();
  charge(1e7, ADDED);
  for (let sequence = 1; sequence <= 64; sequence++) add(ADDED, sequence);
  const room = (client: number) => queue.room({ client: clientOf(client), bytes: 100, cost: 1_400, lot: 0 }, "client");
  expect([room(SIBLING), room(PARENT)]).toEqual([false, true]);
  add(PARENT, 1);
  expect(room(PARENT)).toBe(false);
});

it("the request queue blocks a client that must sign its requests, but not other clients with the same parent client", () => {
  const { queue, add } = setUp();
  add(ADDED, 1);
  const sibling = add(SIBLING, 1);
  queue.mustSign(clientOf(ADDED));
  expect(queue.take(LIMITS).map(({ request }) => request)).toEqual([sibling]);
});

for (const members of [1, 3]) {
  const mode = members > 1 ? `, if ${members} members must hold each` : "";
  it(`the request queue moves pending requests when their client gets a new parent client, and leaks nothing${mode}`, () => {
    const { queue, add, charge, move } = setUp();
    queue.demandMembers(members);
    charge(1e7, PARENT);
    const requests = [add(ADDED, 1), add(SIBLING, 1), add(ADDED, 2)] as const;
    for (const replica of [1, 2]) queue.addHolder(requests[2].digest, replica, "forwarded", 0);
    confirm(queue, [requests[2]]);
    expect(queue.confirmed()[0]?.sinceUs).toBeGreaterThan(0);
    move(ADDED, SECOND_PARENT);
    expect(queue.confirmed()[0]?.sinceUs).toBe(0);
    expect(queue.take(LIMITS).map(({ request }) => request.sequence)).toEqual(members === 1 ? [2, 1] : [2]);
    move(ADDED, PARENT);
    queue.proposalsDropped();
    expect(queue.take(LIMITS)).toEqual([]);
    queue.decided(requests, 0);
    expect([queue.pending, queue.waiting, queue.clients, queue.pendingCost, queue.pendingBytes]).toEqual([
      0, 0, 0, 0, 0,
    ]);
  });
}
