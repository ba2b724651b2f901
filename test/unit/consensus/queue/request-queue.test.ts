import { describe, expect, it } from "vitest";
import { type Digest, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import {
  FORWARDED_BYTES_PER_CLIENT_MAX,
  FORWARDED_BYTES_RESERVE,
  PENDING_BYTES_MAX,
  PENDING_BYTES_PER_CLIENT_MAX,
  PENDING_PER_CLIENT_MAX,
  QUEUE_CLIENTS_ASSURED,
  RESERVED_PER_CLIENT_MAX,
  UNSEEN_MAX,
} from "../../../../protocol/base/limits.ts";
import { decodeRequest, encodeRequest, type Request } from "../../../../protocol/ordering/request.ts";
import { requestCost } from "../../../../server/consensus/queue/admission.ts";
import type { PendingRequest } from "../../../../server/consensus/queue/client-queue.ts";
import { type ExecutedBatch, NO_COSTS } from "../../../../server/consensus/queue/debts.ts";
import type { Source } from "../../../../server/consensus/queue/quotas.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";
import { clientOf, confirm, forwardOverdue, requestOf } from "./queue-model.ts";

const CLUSTER = latin1(new Uint8Array(32).fill(7)) as Digest;
const ENVELOPE = new Uint8Array(10);
const MEMBER = { id: 1, peers: 1 };
const LIMITS = { requestsMax: 100, bytesMax: 1_000_000, overheadBytes: 4, timestampMs: 0, nowUs: 0 };

function request(sequence: number, name = "client"): Request {
  const fields = { session: 1, sequence, ackedBelow: 1, kind: "ordered" as const, deadlineMs: 0 };
  const client = fastCrypto.sha256(utf8(name));
  const bytes = encodeRequest({ cluster: CLUSTER, client, ...fields, commands: [utf8("command")] });
  return decodeRequest(fastCrypto, bytes);
}

function batchOf(...requests: Request[]): ExecutedBatch {
  return { requests, costs: NO_COSTS, timestampMs: 0 };
}

describe("a replica's request queue", () => {
  it("lets go of decided requests behind one that is still pending, and keeps the order of the rest", () => {
    const queue = new RequestQueue();
    const pending = [request(1)];
    queue.add(request(1), ENVELOPE, 0, 0);
    const { entries } = (queue.find(request(1).key) as PendingRequest).queue;
    for (let sequence = 2; sequence <= 500; sequence++) {
      const each = request(sequence);
      queue.add(each, ENVELOPE, 0, 0);
      if (sequence % 100 === 0) pending.push(each);
      else {
        queue.decided([each], 0);
        queue.executed(batchOf(each), 0);
      }
      expect(entries.length).toBeLessThanOrEqual(2 * pending.length);
    }
    expect(queue.take(LIMITS).map((entry) => entry.request.sequence)).toEqual([1, 100, 200, 300, 400, 500]);
  });

  it("keeps a request when a different one with its sequence number is decided, and accepts it meanwhile", () => {
    const queue = new RequestQueue();
    const [pending, late] = [requestOf(1, 1, 10), requestOf(1, 2, 10)];
    const forged = [pending, late].map((each) => ({ ...each, digest: fastCrypto.sha256(utf8(each.key)) }));
    queue.add(pending, ENVELOPE, 0, 0);
    queue.decided(forged, 0);
    expect([queue.askedAgain(late), queue.add(late, ENVELOPE, 0, 0)]).toEqual([false, true]);
    queue.executed(batchOf(...forged), 0);
    expect(queue.take(LIMITS).map((entry) => entry.request)).toEqual([pending, late]);
  });

  it.each([
    ["keeps", "followed", false, "waiting"],
    ["bars", "led", true, "barred"],
  ])("%s an unsigned request that W members forwarded at a leader change, if it %s before", (_, __, led, state) => {
    const queue = new RequestQueue();
    const unsigned = requestOf(1, 1, 10);
    queue.add(unsigned, ENVELOPE, 0, 0);
    queue.vouch(queue.find(unsigned.key) as PendingRequest);
    queue.mustSign(unsigned.client);
    queue.proposalsDropped({ led });
    expect(queue.find(unsigned.key)?.state).toBe(state);
  });

  it("rejects a duplicate that arrives between decision and execution, since nothing would remove it", () => {
    const queue = new RequestQueue();
    const [first, second] = [request(1), request(2)];
    queue.decided([first], 0);
    expect(queue.add(first, ENVELOPE, 0, 1)).toBe(false);
    expect(queue.add(second, ENVELOPE, 0, 2)).toBe(true);
    queue.executed(batchOf(first), 0);
    expect({ pending: queue.pending, waiting: queue.waiting }).toEqual({ pending: 1, waiting: 1 });
    expect(queue.take(LIMITS).map((entry) => entry.request)).toEqual([second]);
    queue.decided([second], 0);
    queue.executed(batchOf(second), 0);
    expect({ pending: queue.pending, waiting: queue.waiting, bytes: queue.pendingBytes }).toEqual({
      pending: 0,
      waiting: 0,
      bytes: 0,
    });
    expect(queue.find(second.key)).toBeUndefined();
    expect(queue.add(first, ENVELOPE, 0, 3), "after execution the client table answers").toBe(true);
  });

  it("drops every forwarded request that turns out to be executed already, however many others precede it", () => {
    const queue = new RequestQueue();
    const requests = Array.from({ length: 3_000 }, (_, at) => requestOf(at < 300 ? 1 : 2, at + 1, 10));
    for (const each of requests) queue.add(each, ENVELOPE, 0, 0);
    confirm(queue, requests.slice(300));
    queue.dropSettled(1, ({ request: { client } }) => client === clientOf(2), 256);
    expect([queue.confirmed(), queue.pending]).toEqual([[], 300]);
  });

  it("counts only undecided requests as pending, even if newer requests are decided first", () => {
    const queue = new RequestQueue();
    const requests = [1, 2, 3, 4].map((sequence) => request(sequence));
    for (const each of requests) queue.add(each, ENVELOPE, 0, 1);
    queue.decided(requests.slice(1), 0);
    expect(queue.pending).toBe(1);
    expect(queue.pendingBytes).toBe(requests[0]?.bytes.length);
    expect(queue.oldestReadyUs).toBe(1);
  });

  it("when told to wait until enough members have a request (cautious mode), neither proposes nor counts it before that", () => {
    const queue = new RequestQueue();
    queue.demandMembers(3);
    const [lone, shared] = [requestOf(1, 1, 100), requestOf(2, 1, 100)];
    for (const each of [lone, shared]) queue.add(each, ENVELOPE, 0, 1);
    expect([queue.waiting, queue.pending, queue.pendingCost, queue.clients]).toEqual([0, 2, 0, 0]);
    queue.addHolder(shared.digest, 1, "named", 0);
    expect(queue.take(LIMITS)).toEqual([]);
    queue.addHolder(shared.digest, 2, "named", 0);
    expect(queue.confirmed(), "HAVE blames no leader").toEqual([]);
    expect([queue.waiting, queue.clients]).toEqual([1, 1]);
    expect(queue.take(LIMITS).map(({ request }) => request)).toEqual([shared]);
    queue.proposalsDropped();
    expect(queue.waiting).toBe(1);
    queue.demandMembers(1);
    expect([queue.waiting, queue.pending, queue.clients]).toEqual([2, 2, 2]);
    expect(queue.pendingBytes).toBe(lone.bytes.length + shared.bytes.length);
  });

  it("evicts the oldest requests that wait for more members to have them (cautious mode), and forwards each once", () => {
    const queue = new RequestQueue();
    queue.demandMembers(3);
    for (let client = 0; client <= UNSEEN_MAX; client++) queue.add(requestOf(client, 1, 100), ENVELOPE, 0, client);
    expect(queue.pending).toBe(UNSEEN_MAX);
    expect(queue.find(requestOf(0, 1, 100).key)).toBeUndefined();
    expect(queue.find(requestOf(UNSEEN_MAX, 1, 100).key)).toBeDefined();
    expect(forwardOverdue(queue, 500_000)).toHaveLength(UNSEEN_MAX);
    expect(forwardOverdue(queue, 900_000)).toEqual([]);
  });

  it("finds an overdue request behind many that still wait for more members to have them (cautious mode)", () => {
    const queue = new RequestQueue();
    queue.demandMembers(3);
    for (let client = 1; client < UNSEEN_MAX; client++) queue.add(requestOf(client, 1, 100), ENVELOPE, 0, 1);
    const shared = requestOf(0, 1, 100);
    queue.add(shared, ENVELOPE, 0, 2);
    for (const replica of [1, 2]) queue.addHolder(shared.digest, replica, "forwarded", 0);
    expect(queue.oldestReadyUs, "it does not blame a leader on probation").toBe(2);
    expect(forwardOverdue(queue, 2_000_000).map(({ request }) => request)).toContain(shared);
    queue.dropSettled(1_000_000, () => true, 256);
    expect(queue.find(shared.key)).toBeUndefined();
  });

  it("puts a request that exceeds the batch size limit in a batch of its own", () => {
    const queue = new RequestQueue();
    const sizes = [100, 5_000, 100, 5_000, 100];
    sizes.forEach((bytes, client) => void queue.add(requestOf(client, 1, bytes), ENVELOPE, 0, 1));
    const batches: number[][] = [];
    while (queue.waiting > 0) {
      const taken = queue.take({ requestsMax: 100, bytesMax: 1_024, overheadBytes: 4, nowUs: 0, timestampMs: 0 });
      batches.push(taken.map((entry) => entry.request.bytes.length));
    }
    expect(batches.flat().sort()).toEqual([...sizes].sort());
    expect(batches.filter((batch) => batch.includes(5_000))).toEqual([[5_000], [5_000]]);
  });

  it.each([
    [2.5, [2, 2, 1]],
    [0.5, [1, 1, 1, 1, 1]],
  ])("with a limit of %d times a request's cost, fills batches of %j requests", (times, lengths) => {
    const queue = new RequestQueue();
    for (let client = 0; client < 5; client++) queue.add(requestOf(client, 1, 5_000), ENVELOPE, 0, 1);
    const batches: number[] = [];
    while (queue.waiting > 0) batches.push(queue.take({ ...LIMITS, costMax: times * requestCost(5_000, 1) }).length);
    expect(batches).toEqual(lengths);
  });

  it("holds the leader to a deadline for a request that others forwarded only once this replica has forwarded it too", () => {
    const queue = new RequestQueue();
    queue.add(request(1), ENVELOPE, 0, 10);
    const entry = queue.find(request(1).key) as PendingRequest;
    queue.record(entry, "witnessedUs", 20);
    queue.makeUrgent(entry, 20);
    expect(queue.confirmed()).toEqual([]);
    expect(forwardOverdue(queue, 30), "a follower joins at once").toEqual([entry]);
    expect(queue.confirmed()).toMatchObject([{ arrivedUs: 10, sinceUs: 30, place: { rank: 1 } }]);
  });
});

describe("request queue limits", () => {
  const wanted = (client: number, bytes: number, lot = 0.5) => {
    return { client: clientOf(client), bytes, cost: requestCost(bytes, 1), lot };
  };
  const fill = (
    queue: RequestQueue,
    client: number,
    count: number,
    bytes: number,
    source: Exclude<Source, "urgent"> = "client",
  ): number => {
    for (let sequence = 1; sequence <= count; sequence++) {
      const request = requestOf(client, sequence, bytes);
      const fits =
        source === "replica"
          ? queue.roomForForwarded(request, MEMBER, false)
          : queue.room(wanted(client, bytes), source);
      if (!fits) return sequence - 1;
      queue.add(request, ENVELOPE, 0, 1, source);
    }
    return count;
  };

  it("low memory limits the pending bytes, but leaves room for another client", () => {
    const queue = new RequestQueue();
    expect(fill(queue, 1, 2, 100_000)).toBe(2);
    const room = (client: number, bytesMax: number) => queue.room({ ...wanted(client, 100_000), bytesMax }, "client");
    expect([room(1, 400_000), room(1, 250_000), room(2, 100_000)]).toEqual([true, false, true]);
    for (let client = 3; client < 20; client++) fill(queue, client, 1, 10);
    expect([room(2, 250_000), room(2, 100_000)], "among many clients").toEqual([true, false]);
  });

  it("one client is limited by count and by bytes, and other clients still have room", () => {
    const queue = new RequestQueue();
    expect(fill(queue, 1, 10_000, 10)).toBe(PENDING_PER_CLIENT_MAX);
    expect(queue.room(wanted(2, 10), "client")).toBe(true);
    const large = new RequestQueue();
    expect(fill(large, 1, 10_000, 1_000_000)).toBeLessThanOrEqual(PENDING_BYTES_PER_CLIENT_MAX / 1_000_000);
    expect(large.room(wanted(2, 1_000_000), "client")).toBe(true);
  });

  it("the pending bytes of all clients together are limited", () => {
    const queue = new RequestQueue();
    for (let client = 1; client <= 1_000; client++) fill(queue, client, 64, 2_000_000);
    expect(queue.pendingBytes).toBeLessThanOrEqual(PENDING_BYTES_MAX + QUEUE_CLIENTS_ASSURED * 2_000_000);
    expect(queue.room(wanted(2_000, 2_000_000), "client")).toBe(false);
  });

  it("forwarded requests and outcome queries (RESOLVE) have their own bounded quotas, which clients cannot fill", () => {
    const queue = new RequestQueue();
    fill(queue, 1, 10_000, 10);
    expect(queue.room(wanted(1, 10), "client")).toBe(false);
    expect(queue.roomForForwarded(requestOf(1, 0, 10), MEMBER, false)).toBe("replica");
    expect(queue.room(wanted(1, 10), "reserved"), "RESOLVE").toBe(true);
    const forwarded = new RequestQueue();
    expect(fill(forwarded, 1, 100, 1_000_000, "replica")).toBe(Math.floor(FORWARDED_BYTES_PER_CLIENT_MAX / 1_000_000));
    for (let client = 2; client < 100; client++) fill(forwarded, client, 100, 1_000_000, "replica");
    expect(forwarded.pendingBytes).toBeLessThanOrEqual(FORWARDED_BYTES_RESERVE);
    const reserved = new RequestQueue();
    expect(fill(reserved, 1, 10_000, 10, "reserved")).toBe(RESERVED_PER_CLIENT_MAX);
    expect(reserved.room(wanted(2, 10), "reserved")).toBe(true);
  });

  it("overdue requests are forwarded, but under overload only the first eight and those that the client retries", () => {
    const queue = new RequestQueue();
    fill(queue, 1, 10_000, 10);
    expect(queue.askedAgain(requestOf(1, 20, 10))).toBe(true);
    const late = forwardOverdue(queue, 10_000_000);
    expect(late.map(({ request }) => request.sequence)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 20]);
    expect(queue.pending).toBe(9);
    const lightlyLoaded = new RequestQueue();
    fill(lightlyLoaded, 1, 100, 10);
    fill(lightlyLoaded, 2, 2, 10);
    const forwarded = forwardOverdue(lightlyLoaded, 10_000_000).map(({ request }) => request.client);
    expect(forwarded.filter((client) => client === clientOf(1)).length).toBe(100);
    expect(forwarded.filter((client) => client === clientOf(2)).length).toBe(2);
  });

  it("a follower forwards a client's oldest request after one timeout, and its other small ones and its oldest large one after three", () => {
    const queue = new RequestQueue();
    for (const [at, bytes] of [10, 10, 10_000, 10_000].entries())
      queue.add(requestOf(1, at + 1, bytes), ENVELOPE, 0, 0);
    const forwardedAt = (nowUs: number): number[] => {
      queue.decided([requestOf(2, nowUs, 10)], nowUs);
      return forwardOverdue(queue, nowUs).map(({ request }) => request.sequence);
    };
    for (let client = 10; client < 100; client++) queue.add(requestOf(client, 1, 10), ENVELOPE, 0, 9_000_000);
    expect([999_999, 1_000_000, 2_999_999, 3_000_000].map(forwardedAt)).toEqual([[], [1], [], [2, 3]]);
  });

  it("repeats an account's oldest request at a fixed interval, and its others with exponential backoff", () => {
    const queue = new RequestQueue();
    fill(queue, 1, 2, 10);
    const sequencesAt = (seconds: number) =>
      forwardOverdue(queue, seconds * 1e6).map(({ request }) => request.sequence);
    expect([4, 7, 8, 12, 16, 20, 28].map(sequencesAt)).toEqual([[1, 2], [], [1, 2], [1, 2], [1], [1, 2], [1]]);
  });

  it("drops an old request that too few members have forwarded, but never a confirmed one", () => {
    const queue = new RequestQueue();
    fill(queue, 1, 2, 10);
    for (const { request } of forwardOverdue(queue, 4_000_000))
      for (let member = 1; member <= request.sequence; member++)
        queue.addHolder(request.digest, member, "forwarded", 0);
    queue.dropHopeless(1e12, 3);
    expect(queue.pendingRequests().map(({ sequence }) => sequence)).toEqual([2]);
  });

  it("a client with a large backlog gets only a small part of a batch that other clients share", () => {
    const queue = new RequestQueue();
    fill(queue, 1, 1_000, 10);
    for (let client = 2; client <= 6; client++) fill(queue, client, 2, 10);
    const taken = queue.take({ requestsMax: 4_000, bytesMax: 4_000_000, overheadBytes: 4, timestampMs: 0, nowUs: 0 });
    const ofFirst = taken.filter(({ request }) => request.client === clientOf(1)).length;
    expect(taken.length - ofFirst).toBe(10);
    expect(ofFirst).toBeGreaterThan(0);
    expect(ofFirst).toBeLessThan(10);
  });

  it("a lone client gets the whole batch, and a request above its share is taken if nothing else is pending", () => {
    const queue = new RequestQueue();
    fill(queue, 1, 1_000, 10);
    expect(
      queue.take({ requestsMax: 4_000, bytesMax: 4_000_000, overheadBytes: 4, timestampMs: 0, nowUs: 0 }),
    ).toHaveLength(1_000);
    const large = new RequestQueue();
    large.decided([requestOf(2, 1, 10), requestOf(3, 1, 10)], 1);
    large.add(requestOf(1, 1, 1_000_000), ENVELOPE, 0, 1);
    expect(
      large.take({ requestsMax: 4_000, bytesMax: 4_000_000, overheadBytes: 4, timestampMs: 0, nowUs: 0 }),
    ).toHaveLength(1);
  });
});
