/** The leader proposes i+1 once it has accepted i (protocol section 4, "Early proposals"). */
import { expect, test } from "vitest";
import type { Digest } from "../../../../protocol/base/bytes.ts";
import {
  type Batch,
  batchDigestOf,
  decodeBatch,
  encodeBatch,
  historyDigest,
} from "../../../../protocol/ordering/batch.ts";
import type { Message, MessageOf } from "../../../../protocol/ordering/messages.ts";
import { Permission } from "../../../../server/consensus/agreement/permission.ts";
import {
  CLUSTER,
  type ClusterOptions,
  CoreCluster,
  copyOfDisk,
  type SimulatedReplica,
} from "../../../simulation/core-cluster.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";
import { LEVEL_6 } from "../../../support/levels.ts";

/**
 * Instance 1 is decided, and the leader has proposed 2. The checker throws if a replica makes two proposals for one
 * instance.
 */
function running(options: Partial<ClusterOptions> = {}) {
  const said: { from: number; message: Message }[] = [];
  const cluster = new CoreCluster({
    ...{ n: 4, seed: 1, far: true, level: LEVEL_6, recoversVotes: true },
    tap: (from, effect) => effect.type === "broadcast" && said.push({ from, message: effect.message }),
    ...options,
  });
  const replica = (id: number): SimulatedReplica => cluster.replicas[id] as SimulatedReplica;
  /** No time passes. Messages that `pass` refuses stay on their links. */
  const flow = (pass: (message: Message) => boolean, { journals = true } = {}): void => {
    for (let round = 0; round < 12; round++) {
      for (const [name, queue] of cluster.links) {
        const held: Message[] = [];
        while (queue[0]) {
          if (pass(queue[0])) cluster.deliverOne(name);
          else held.push(...queue.splice(0, 1));
        }
        queue.push(...held);
      }
      for (const each of cluster.replicas.filter(({ up }) => up)) {
        while (each.verifying.length > 0) cluster.verifyOne(each);
        while (journals && each.journaling.length > 0) cluster.journalOne(each);
        cluster.executeOne(each);
      }
      cluster.tick(0);
    }
  };
  const sent = (type: Message["type"], instance: number): Message[] =>
    said
      .map(({ message }) => message)
      .filter((one) => one.type === type && "instance" in one && one.instance === instance);
  const batchOf = (instance: number): Batch | undefined =>
    sent("PROPOSE", instance).map((one) => decodeBatch(fastCrypto, (one as { batch: Uint8Array }).batch))[0];
  cluster.request();
  cluster.settle(3);
  cluster.tick(300_000);
  cluster.request();
  cluster.tick(0);
  cluster.request();
  return { cluster, replica, flow, sent, batchOf };
}

function deliver(cluster: CoreCluster, link: RegExp): void {
  for (const [name, queue] of cluster.links) while (link.test(name) && queue[0]) cluster.deliverOne(name);
}

/** Only the leader gets a certificate for instance 2. */
function acceptedByLeaderAlone(cluster: CoreCluster, leader: SimulatedReplica): void {
  deliver(cluster, /^0>/);
  deliver(cluster, />0$/);
  cluster.verifyOne(leader);
  cluster.journalOne(leader);
  cluster.tick(0);
}

const noAccepts = ({ type }: Message): boolean => type !== "ACCEPT" && type !== "STATUS";

test("the leader pipelines the next proposal once it has journaled the current batch, and it gets no votes until that is decided", () => {
  const { flow, sent } = running();
  flow(noAccepts, { journals: false });
  expect(sent("PROPOSE", 3)).toEqual([]);
  flow(noAccepts);
  expect(sent("PROPOSE", 3)).toHaveLength(1);
  expect(sent("WRITE", 3)).toEqual([]);
});

test("the leader pipelines proposals at most one instance ahead, and does not propose that instance again", () => {
  const { cluster, flow, sent } = running();
  flow(noAccepts);
  cluster.request();
  flow(noAccepts);
  expect(sent("PROPOSE", 4)).toEqual([]);
  flow(({ type }) => type !== "WRITE");
  cluster.settle(10);
  expect(sent("PROPOSE", 3)).toHaveLength(1);
  expect([cluster.heights(), cluster.installed]).toEqual([[4, 4, 4, 4], []]);
});

test.each<[string, Partial<ClusterOptions>]>([
  ["if the members are close to each other", { far: false }],
  ["below protocol level 6", { level: LEVEL_6 - 1 }],
  ["in crash mode", { mode: "cft", n: 3 }],
])("the leader does not pipeline its next proposal %s", (_, options) => {
  const { flow, sent } = running(options);
  flow(noAccepts);
  expect(sent("ACCEPT", 2)).not.toEqual([]);
  expect(sent("PROPOSE", 3)).toEqual([]);
});

test.each([
  ["is allowed after an ordinary batch", { next: null, batch: {} }, 0, true],
  ["is not allowed after a batch that changes the membership", { next: {}, batch: {} }, 0, false],
  ["is not allowed after a protocol level UPGRADE", { next: null, batch: { upgrade: 7 } }, 0, false],
  ["is not allowed with rotating leaders", { next: null, batch: {} }, 5, false],
])("pipelining the leader's next proposal %s", (_, candidate, rotation, may) => {
  const context = { self: 0, view: { mode: "bft", rotation }, level: () => LEVEL_6 };
  const unused = null as never;
  const start = { lastDecided: {}, abstainUntil: 0, journaledUpTo: 0 } as never;
  const permission = new Permission(context as never, unused, { leader: 0 } as never, unused, unused, start);
  const round = { proposal: { message: {}, candidate: { digest: "d", ...candidate } }, ownAccept: { digest: "d" } };
  expect(permission.mayProposeEarly({ round } as never)).toBe(may);
});

test("a pipelined proposal's timestamp is not below the preceding batch's, even if the clock was set back", () => {
  const { replica, flow, batchOf } = running();
  replica(0).skewMs = -1_000;
  flow(noAccepts);
  expect(batchOf(3)?.timestampMs).toBe(batchOf(2)?.timestampMs);
});

test("a pipelined proposal reports only the lease time elapsed since the preceding, still undecided batch", () => {
  const { cluster, flow, batchOf } = running({ wakeMs: (timestampMs) => timestampMs + 1_000 });
  cluster.tick(70_000);
  flow(noAccepts);
  expect(batchOf(2)?.elapsedMs).toBeGreaterThanOrEqual(300);
  expect(batchOf(3)?.elapsedMs).toBe(70);
});

test("a pipelined proposal's timestamp stays valid however long the preceding instance takes", () => {
  const { cluster, flow, sent } = running({ requestTimeoutMs: 10_000 });
  flow(noAccepts);
  expect(sent("PROPOSE", 3)).toHaveLength(1);
  cluster.tick(6_000_000);
  cluster.settle(10);
  expect([cluster.heights(), cluster.suspicions]).toEqual([[3, 3, 3, 3], []]);
});

test("a pipelined proposal stays valid across a long stop of all members if only the leader accepted its predecessor", () => {
  const { cluster, replica, sent } = running();
  acceptedByLeaderAlone(cluster, replica(0));
  expect(sent("PROPOSE", 3)).toHaveLength(1);
  for (const id of [0, 1, 2, 3]) cluster.stopCleanly(id);
  cluster.tick(60_000_000);
  for (const id of [0, 1, 2, 3]) cluster.restart(id);
  cluster.settle(20);
  expect([cluster.heights(), cluster.suspicions]).toEqual([[3, 3, 3, 3], []]);
});

test.each([
  ["its own previous batch", "is reported as faulty", false],
  ["a preceding batch from a later leader term", "is not reported as faulty", true],
])("a leader whose pipelined proposal has a timestamp below that of %s %s", (_, __, replaced) => {
  const { cluster, replica, flow, sent, batchOf } = running();
  flow((message) => noAccepts(message) && !(message.type === "PROPOSE" && message.instance === 3));
  const { timestampMs } = batchOf(2) as Batch;
  const early = { ...sent("PROPOSE", 3)[0], envelopes: [] } as MessageOf<"PROPOSE">;
  const tell = (from: number, message: Message): void => cluster.receive(replica(3), from, message);
  const place = { view: 0, regency: 0, instance: 2 };
  const batch = encodeBatch({ instance: 2, timestampMs: timestampMs + 1, requests: [] });
  const other = { cluster: CLUSTER, instance: 2, previous: cluster.decided.get(1) as Digest };
  const digest = replaced
    ? historyDigest(fastCrypto, { ...other, batchDigest: batchDigestOf(fastCrypto, batch) })
    : (sent("ACCEPT", 2)[0] as MessageOf<"ACCEPT">).digest;
  // The shortest way to let the member learn a decision while it stays in its regency.
  for (const from of [0, 1, 2]) tell(from, { type: "ACCEPT", ...place, digest });
  tell(0, { type: "BATCH", ...place, digest, batch });
  expect(replica(3).core.lastDecided).toBe(2);
  const behind = encodeBatch({ instance: 3, timestampMs: replaced ? timestampMs : timestampMs - 1, requests: [] });
  tell(0, { ...early, batch: behind });
  expect(cluster.suspicions).toEqual([{ at: 3, reason: "PROPOSE_INVALID" }]);
  expect(cluster.misbehaviour).toHaveLength(replaced ? 0 : 1);
});

test("the leader resends a pipelined proposal after a reconnect", () => {
  const { cluster, flow } = running();
  flow((message) => noAccepts(message) && !(message.type === "PROPOSE" && message.instance === 3));
  for (const id of [1, 2, 3]) {
    cluster.cut(0, id);
    cluster.reconnect(0, id);
  }
  cluster.settle(10);
  expect([cluster.heights(), cluster.installed]).toEqual([[3, 3, 3, 3], []]);
});

test("the requests of a pipelined proposal are ordered in the new term after a leader change", () => {
  const { cluster, flow, sent } = running();
  flow(noAccepts);
  cluster.tick(2_100_000);
  flow(noAccepts);
  cluster.settle(20);
  expect(cluster.installed).toEqual(expect.arrayContaining([{ at: 0, regency: 1 }]));
  expect(cluster.replicas.map(({ executedKeys }) => executedKeys.size)).toEqual([3, 3, 3, 3]);
  const digests = sent("WRITE", 3).map((write) => (write as { digest: string }).digest);
  expect(new Set(digests).size).toBe(1);
});

/** The leader starts again. The others answer it before they know more, and miss its resignation for a while. */
function restarted({ cluster, flow }: ReturnType<typeof running>, pass = (_: Message): boolean => true): void {
  cluster.restart(0);
  flow(({ type }) => type === "FETCH_OFFER" || type === "OFFER");
  for (let tick = 0; tick < 12; tick++) {
    cluster.request({ to: [0] });
    cluster.tick(100_000);
    flow((message) => message.type !== "STOP" && pass(message));
  }
  expect(cluster.heights()[0]).toBeGreaterThanOrEqual(2);
  cluster.request();
  cluster.settle(200);
  expect(Math.min(...cluster.heights())).toBeGreaterThanOrEqual(3);
}

test.each([
  ["after a clean stop", "a clean stop"],
  ["after a crash", "a crash"],
  ["from an older copy of its disk", "a restored disk"],
])("a leader that restarts %s makes no second proposal for an instance that it had pipelined", (_, trouble) => {
  const world = running();
  const { cluster, replica, flow, sent } = world;
  const older = copyOfDisk(replica(0).disk);
  flow((message) => noAccepts(message) && !(message.type === "PROPOSE" && message.instance === 3));
  expect(sent("PROPOSE", 3)).toHaveLength(1);
  if (trouble === "a clean stop") cluster.stopCleanly(0);
  else cluster.crash(0);
  if (trouble === "a restored disk") cluster.replaceDisk(0, older);
  restarted(world);
});

for (const arrived of [false, true]) {
  const fate = arrived ? "was delivered" : "was still in flight";
  test(`a leader that lost its journal makes no second proposal for an instance whose pipelined proposal ${fate}`, () => {
    const world = running();
    const { cluster, replica, sent } = world;
    acceptedByLeaderAlone(cluster, replica(0));
    expect(sent("PROPOSE", 3)).toHaveLength(1);
    if (arrived) deliver(cluster, /^0>/);
    cluster.crash(0);
    cluster.replaceDisk(0, null);
    restarted(world, (message) => !(message.type === "ACCEPT" && message.instance === 3));
  });
}

test("a follower names the fault of an invalid proposal that arrived before the previous decision", () => {
  const cluster = new CoreCluster({ n: 4, seed: 1 });
  const batch = new Uint8Array(100);
  for (const follower of cluster.replicas.slice(1, 2))
    cluster.receive(follower, 0, { type: "PROPOSE", view: 0, regency: 0, instance: 2, batch, envelopes: [] });
  expect(cluster.misbehaviour).toEqual([]);
  cluster.request();
  cluster.settle();
  expect(cluster.misbehaviour).toEqual([{ at: 1, replica: 0, code: "BATCH_MAGIC" }]);
});
