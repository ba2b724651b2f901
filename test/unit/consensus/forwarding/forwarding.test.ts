/** What FORWARDs do to the leader's queue (protocol section 5, "Deadlines", and section 8, "Urgent requests"). */
import { describe, expect, it } from "vitest";
import {
  FORWARDED_BYTES_PER_CLIENT_MAX,
  PENDING_PER_CLIENT_MAX,
  SESSION_WINDOW,
} from "../../../../protocol/base/limits.ts";
import type { MessageFor } from "../../../../protocol/ordering/message-routes.ts";
import {
  decodeRequest,
  encodeEnvelope,
  encodeRequest,
  encodeResolve,
  type Request,
} from "../../../../protocol/ordering/request.ts";
import { encodeSpaceReport, LOW_DISK } from "../../../../protocol/ordering/space-report.ts";
import type { Input } from "../../../../server/consensus/state/contract.ts";
import { CoreCluster } from "../../../simulation/core-cluster.ts";
import { CLIENT, CLUSTER, type SimulatedReplica } from "../../../simulation/core-replica.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";
import { forwardOverdue, PRIORITY } from "../queue/queue-model.ts";

type Fields = Partial<Parameters<typeof encodeRequest>[0]>;

const T_US = 1_000_000;
const ONE = { requestsMax: 1, bytesMax: 1_000_000, overheadBytes: 4, timestampMs: 0, nowUs: 0 };
const PLAIN = { view: 0, replier: 0, keys: null };
const WITH_MACS = encodeEnvelope({ ...PLAIN, authenticator: { type: "vector", macs: "\0".repeat(64) } });
const SIGNED = encodeEnvelope({
  ...PLAIN,
  authenticator: { type: "signature", signature: new Uint8Array(64), mac: "\0".repeat(16) },
});

function requestOf(sequence: number, fields: Fields = {}): Request {
  const usual = { cluster: CLUSTER, client: CLIENT, session: 1, sequence, ackedBelow: 1, deadlineMs: 0 };
  return decodeRequest(
    fastCrypto,
    encodeRequest({ ...usual, kind: "ordered", commands: [Uint8Array.of(1)], ...fields }),
  );
}

function replicaOf(id: number) {
  const cluster = new CoreCluster({ n: 4, seed: 1, requestTimeoutMs: T_US / 1_000 });
  cluster.settle();
  const replica = cluster.replicas[id] as SimulatedReplica;
  const send = (request: Request): void =>
    cluster.input(replica, { type: "request", request, envelope: WITH_MACS, replier: 0 });
  const forward = ({ bytes: request }: Request, members: readonly number[], envelope = WITH_MACS): void => {
    const message = { type: "FORWARD", view: 0, regency: 0, request, envelope } as const;
    for (const from of members) cluster.receive(replica, from, message);
  };
  return { cluster, core: replica.core, queue: replica.core.queue, send, forward };
}

it.each<[string, Fields]>([
  [
    "a query for a request's outcome (RESOLVE)",
    { kind: "resolve", commands: [encodeResolve({ session: 1, sequence: 1 })] },
  ],
  ["an administrator's command", { kind: "administer" }],
  ["a request whose sequence number is too far ahead", { sequence: 1 + SESSION_WINDOW }],
  ["a request with a session number far in the future", { session: Number.MAX_SAFE_INTEGER }],
])("the leader queues %s only after f+1 members have forwarded it", (_, fields) => {
  const { queue, forward } = replicaOf(0);
  forward(requestOf(1, fields), [3, 3]);
  expect(queue.pending).toBe(0);
  forward(requestOf(1, fields), [2]);
  expect(queue.pending).toBe(1);
});

it("a statement that one member forwards is not queued because another has seen it in a proposal", () => {
  const { cluster, queue, forward } = replicaOf(1);
  const request = requestOf(1, { kind: "administer" });
  const replica = cluster.replicas[1] as SimulatedReplica;
  for (const from of [2, 3]) cluster.receive(replica, from, { type: "STOP", view: 0, regency: 1, named: [CLUSTER] });
  cluster.settle();
  expect(queue.cautious, "it listens to HAVEs").toBe(true);
  cluster.receive(replica, 2, { type: "HAVE", view: 0, regency: 0, digests: [request.digest] });
  forward(request, [0]);
  expect(queue.pending).toBe(0);
});

it.each<[string, Fields]>([
  ["it", {}],
  ["another payload with the same sequence number", { commands: [Uint8Array.of(2)] }],
])("the leader moves a queued request ahead of its backlog when f+1 members forward %s", (_, fields) => {
  const { queue, send, forward } = replicaOf(0);
  for (const sequence of [1, 2, 3]) send(requestOf(sequence));
  forward(requestOf(2, fields), [3]);
  forward(requestOf(3, fields), [2, 3]);
  expect(queue.take({ ...ONE, requestsMax: 10 }).map(({ request }) => request.sequence)).toEqual([3, 1, 2]);
});

it("a large request that f+1 members forward may exceed its client's share of a batch only after a waiting period", () => {
  const { queue, send, forward } = replicaOf(0);
  const large = requestOf(1, { commands: [new Uint8Array(500_000)] });
  forward(large, [1, 2]);
  const urgentUs = queue.find(large.key)?.urgentUs ?? 0;
  const sizes = [-1, 0].map((lateUs, at) => {
    send(requestOf(1 + at, { client: fastCrypto.sha256(Uint8Array.of(1)) }));
    const taken = queue.take({
      ...ONE,
      requestsMax: 10,
      nowUs: urgentUs + PRIORITY.afterUs + lateUs,
      priority: PRIORITY,
    });
    return taken.map(({ request }) => request.bytes.length > 500_000);
  });
  expect(sizes).toEqual([[false], [true]]);
});

it("requests forwarded by one member cannot use up the leader's queue space for a request that f+1 members forward", () => {
  const { queue, forward } = replicaOf(0);
  const large = { commands: [new Uint8Array(FORWARDED_BYTES_PER_CLIENT_MAX / 8)] };
  for (let sequence = 1; sequence <= 8; sequence++) forward(requestOf(sequence, large), [3]);
  expect(queue.pending).toBe(7);
  forward(requestOf(9, large), [1, 2]);
  expect(queue.take(ONE)[0]?.request.sequence).toBe(9);
});

it("the leader queues a low-disk-space report that a single member forwards, even if its sender's queue is full", () => {
  const { queue, forward } = replicaOf(0);
  for (let session = 2; session < PENDING_PER_CLIENT_MAX + 5; session++) forward(requestOf(1, { session }), [3]);
  const report = encodeSpaceReport({ cluster: CLUSTER, client: CLIENT, sequence: 1, shortage: LOW_DISK });
  forward(decodeRequest(fastCrypto, report), [1]);
  expect(queue.pending).toBe(PENDING_PER_CLIENT_MAX + 1);
});

it("a signed request that f+1 members forward replaces the queued unsigned copy of a client that must sign", () => {
  const { queue, send, forward } = replicaOf(0);
  send(requestOf(1));
  queue.mustSign(CLIENT);
  forward(requestOf(1), [1, 2], SIGNED);
  expect(queue.waiting).toBe(1);
});

it("the leader gets a full request timeout for an old request that other members have only just forwarded", () => {
  const { cluster, core, send, forward } = replicaOf(1);
  send(requestOf(1));
  cluster.tick(3 * T_US);
  forward(requestOf(1), [2, 3]);
  cluster.tick(0.9 * T_US);
  expect(core.state.wantedRegency).toBe(0);
  cluster.tick(0.1 * T_US);
  expect(core.state.wantedRegency).toBe(1);
});

describe("a late FORWARD of an executed request that the state does not remember", () => {
  const RESOLVE = requestOf(1, { kind: "resolve", commands: [encodeResolve({ session: 1, sequence: 1 })] });

  it("does not add up with a FORWARD from before the decision to queue the request again", () => {
    const { cluster, forward, core, queue } = replicaOf(1);
    forward(RESOLVE, [2]);
    const leader = cluster.replicas[0] as SimulatedReplica;
    cluster.input(leader, { type: "request", request: RESOLVE, envelope: WITH_MACS, replier: 0 });
    cluster.settle();
    expect(core.lastDecided).toBe(1);
    // The harness regards every executed request as settled.
    (cluster.replicas[1] as SimulatedReplica).executedKeys.clear();
    forward(RESOLVE, [3]);
    expect(queue.pending).toBe(0);
  });

  it("does not keep the request queued, even if one member keeps repeating it", () => {
    const { cluster, queue, forward, send } = replicaOf(1);
    const leader = cluster.replicas[0] as SimulatedReplica;
    cluster.input(leader, { type: "request", request: RESOLVE, envelope: WITH_MACS, replier: 0 });
    cluster.settle();
    (cluster.replicas[1] as SimulatedReplica).executedKeys.clear();
    send(RESOLVE);
    forward(RESOLVE, [2, 3]);
    expect(queue.pending).toBe(1);
    for (let second = 0; second < 18; second++) {
      cluster.tick(T_US);
      queue.askedAgain(RESOLVE);
      forward(RESOLVE, [3]);
    }
    expect(queue.pending).toBe(0);
  });
});

describe("forwarding a large request between replicas", () => {
  const LARGE = requestOf(1, { commands: [new Uint8Array(10_000)] });
  const about = { view: 0, regency: 0, digests: [LARGE.digest] };
  const ANNOUNCE = { type: "ANNOUNCE", ...about, decided: 0, echo: false } as const;
  const FETCH = { type: "FETCH_REQUESTS", ...about } as const;

  /** Its methods return what the replica sends about requests. */
  function watched(id: number) {
    const replica = replicaOf(id);
    const step = (input: Input): string[] =>
      replica.core.step(input).flatMap((effect) => {
        if (!("message" in effect) || !/FORWARD|ANNOUNCE|FETCH_REQUESTS/.test(effect.message.type)) return [];
        return `${effect.message.type} to ${"to" in effect ? effect.to : "all"}`;
      });
    return {
      ...replica,
      step,
      hear: (from: number, message: MessageFor<"core">) => step({ type: "message", from, message }),
      at: (us: number) => step({ type: "tick", nowUs: replica.cluster.nowUs + us, wallMs: replica.core.time.nowMs }),
    };
  }

  it("a follower announces only the digest when the request is overdue, and sends the body on demand within a budget", () => {
    const { send, at, hear } = watched(1);
    send(LARGE);
    expect(hear(0, FETCH)).toEqual([]);
    expect(at(T_US)).toEqual(["ANNOUNCE to 0", "ANNOUNCE to 2", "ANNOUNCE to 3"]);
    expect([hear(0, FETCH), hear(0, FETCH), hear(0, FETCH)]).toEqual([["FORWARD to 0"], ["FORWARD to 0"], []]);
  });

  it("a follower that has the request marks it as urgent on f+1 announcements, without fetching it", () => {
    const { send, hear, queue } = watched(1);
    send(LARGE);
    expect([hear(2, ANNOUNCE), hear(3, ANNOUNCE)]).toEqual([[], []]);
    expect(queue.find(LARGE.key)?.urgentUs).toEqual(expect.any(Number));
  });

  it.each([
    ["the leader fetches", 0, ["FETCH_REQUESTS to 2"]],
    ["a follower does not fetch", 1, []],
  ])("%s it from a second member while the first one sends slowly", (_, id, second) => {
    const { hear, at, step, forward, queue } = watched(id);
    expect([hear(3, ANNOUNCE), hear(2, ANNOUNCE)]).toEqual([["FETCH_REQUESTS to 3"], []]);
    step({ type: "progress", from: 3, progress: { type: "FORWARD", bytes: 1 } });
    expect(at(T_US / 4)).toEqual(second);
    forward(LARGE, [2]);
    expect(new Set(queue.find(LARGE.key)?.holders.keys())).toEqual(new Set([2, 3]));
  });

  it("the leader asks a third member if the first copy came too early to be queued and the second is slow", () => {
    const { hear, at, step, forward } = watched(0);
    const needsW = requestOf(1 + SESSION_WINDOW, { commands: LARGE.commands });
    const announce = { ...ANNOUNCE, digests: [needsW.digest] };
    hear(1, announce);
    forward(needsW, [1]);
    hear(3, announce);
    hear(2, announce);
    step({ type: "progress", from: 3, progress: { type: "FORWARD", bytes: 1 } });
    expect(at(T_US / 4)).toEqual(["FETCH_REQUESTS to 3", "FETCH_REQUESTS to 2"]);
  });

  it("a follower fetches it from the leader only if the leader asks who has which requests (cautious mode)", () => {
    const { hear, at } = watched(1);
    expect(hear(0, ANNOUNCE)).toEqual([]);
    hear(0, { type: "ASK", view: 0, regency: 0 });
    expect(at(T_US / 4)).toEqual(["FETCH_REQUESTS to 0"]);
  });

  it("a replica echoes the announced digest of an already decided request, but does not answer an echo", () => {
    const { cluster, send, hear, core } = watched(0);
    send(LARGE);
    cluster.settle();
    expect(core.lastDecided).toBe(1);
    expect(hear(2, ANNOUNCE)).toEqual(["ANNOUNCE to 2"]);
    expect(hear(2, { ...ANNOUNCE, echo: true })).toEqual([]);
    // A member that has seen that decision holds a new copy, which execution may not have settled.
    expect(hear(2, { ...ANNOUNCE, decided: 1 })).toEqual(["FETCH_REQUESTS to 2"]);
  });
});

it("a request that f+1 members forward replaces a queued one with the same sequence number", () => {
  const { queue, send, forward } = replicaOf(0);
  const [twin, forwarded] = [requestOf(1, { commands: [Uint8Array.of(2)] }), requestOf(1)];
  send(twin);
  const queuedAfter = (member: number) => {
    forward(forwarded, [member]);
    return queue.find(twin.key)?.request.digest;
  };
  forward(twin, [1]);
  expect([2, 3].map(queuedAfter)).toEqual([twin.digest, forwarded.digest]);
  forward(twin, [2]);
  expect(queue.find(twin.key)?.request.digest, "the twin's first FORWARD still counts").toBe(twin.digest);
});

it.each(["before", "after"])(
  "a follower joins f+1 forwarders although it demands signatures %s their FORWARDs",
  (when) => {
    const { queue, send, forward } = replicaOf(1);
    const request = requestOf(1);
    send(request);
    if (when === "before") queue.mustSign(CLIENT);
    forward(request, [2, 3]);
    queue.mustSign(CLIENT);
    expect(forwardOverdue(queue, 0).map((entry) => entry.request.digest)).toEqual([request.digest]);
  },
);

it("a follower does not confirm a resent request outside its window by FORWARDs from before its decision", () => {
  const { cluster, queue, send, forward } = replicaOf(1);
  const request = requestOf(1 + SESSION_WINDOW);
  forward(request, [2]);
  cluster.input(cluster.replicas[0] as SimulatedReplica, { type: "request", request, envelope: WITH_MACS, replier: 0 });
  cluster.settle();
  expect(queue.isSpent(request.digest), "later FORWARDs are ignored").toBe(true);
  send(request);
  expect(queue.find(request.key)?.holders.size).toBe(0);
});

it("a follower takes a decided RESOLVE from f+1 members again once its client has resent it", () => {
  const { queue, forward } = replicaOf(1);
  const request = requestOf(1, { kind: "resolve", commands: [encodeResolve({ session: 1, sequence: 1 })] });
  queue.markSpent(request.digest);
  forward(request, [2, 3]);
  expect([queue.pending, queue.askedAgain(request)]).toEqual([0, false]);
  forward(request, [2, 3]);
  expect(queue.pending).toBe(1);
});
