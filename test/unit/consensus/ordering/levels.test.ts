// Tier: slow-unit
/** Voting on an UPGRADE (protocol section 9). */

import { describe, expect, test } from "vitest";
import { latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { encodeBatch, holdsUpgrade, isOutlined } from "../../../../protocol/ordering/batch.ts";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { decodeRequest, type Request } from "../../../../protocol/ordering/request.ts";
import { type ClusterOptions, CoreCluster, ENVELOPE, type SimulatedReplica } from "../../../simulation/core-cluster.ts";
import { ADMINISTRATOR, upgradeTo } from "../../../simulation/upgrades.ts";
import { LEVEL_5 } from "../../../support/levels.ts";
import { SOAK } from "../../../support/soak.ts";
import { Reconfigured } from "../../protocol/view-fixture.ts";

const MODES = [
  { mode: "bft", n: 4 },
  { mode: "cft", n: 3 },
] as const;

function clusterOf(options: Partial<ClusterOptions> = {}): CoreCluster {
  return new CoreCluster({ n: 4, seed: 1, administrators: [ADMINISTRATOR], ...options });
}

const replica = (cluster: CoreCluster, id: number): SimulatedReplica => cluster.replicas[id] as SimulatedReplica;

function order(cluster: CoreCluster, request: Request): void {
  for (const each of cluster.replicas)
    cluster.input(each, { type: "request", request, envelope: ENVELOPE, replier: 0 });
}

/** One character for each journaled batch: "U" for an UPGRADE, "." for any other. */
function journaled({ disk }: SimulatedReplica): string {
  return [...disk.instances.values()].map(({ batch }) => (holdsUpgrade(batch) ? "U" : ".")).join("");
}

/** In cft mode a suspicion needs a second follower, which the SUSPECT provides. bft mode ignores it. */
function proposeToReplica1(cluster: CoreCluster, proposal: Message): void {
  cluster.receive(replica(cluster, 1), 2, { type: "SUSPECT", view: 0, regency: 0 });
  cluster.receive(replica(cluster, 1), 0, proposal);
}

describe.each(MODES)("protocol levels in $mode mode", ({ mode, n }) => {
  test("an UPGRADE to a higher level gets a batch of its own, even if other requests are pending", () => {
    const cluster = clusterOf({ mode, n });
    order(cluster, upgradeTo(1));
    cluster.request();
    cluster.request();
    cluster.settle();
    expect(journaled(replica(cluster, 1))).toMatch(/^\.?U\.*$/);
    expect(replica(cluster, 1).executedKeys.size).toBe(3);
  });

  test("no replica votes on the instance after an UPGRADE before it has executed the UPGRADE", () => {
    /** The replicas that proposed or voted for an instance after the UPGRADE's. */
    const voters = new Set<number>();
    const cluster = clusterOf({
      mode,
      n,
      tap: (id, effect) => {
        if (effect.type !== "broadcast" && effect.type !== "send") return;
        const { message } = effect;
        if (["PROPOSE", "WRITE", "ACCEPT"].includes(message.type) && "instance" in message && message.instance > 1)
          voters.add(id);
      },
    });
    const deliver = (): void => {
      for (let pass = 0; pass < 50; pass++) {
        cluster.tick(1_000);
        for (const [name, queue] of cluster.links) while (queue.length > 0) cluster.deliverOne(name);
        for (const each of cluster.replicas) {
          while (each.journaling.length > 0) cluster.journalOne(each);
          while (each.verifying.length > 0) cluster.verifyOne(each);
        }
      }
    };
    order(cluster, upgradeTo(1));
    deliver();
    cluster.request();
    deliver();
    expect(cluster.heights()).toEqual(cluster.replicas.map(() => 1));
    expect([...voters]).toEqual([]);
    // The leader executes first, so the followers receive a proposal that they must not validate yet.
    cluster.executeOne(replica(cluster, 0));
    deliver();
    expect([...voters]).toEqual([0]);
    expect(cluster.heights()).toEqual(cluster.replicas.map(() => 1));
    for (const each of cluster.replicas.slice(1)) cluster.executeOne(each);
    deliver();
    expect(voters.size).toBe(n);
    expect(cluster.heights()).toEqual(cluster.replicas.map(() => 2));
  });

  test("a replica never votes for an UPGRADE to an unsupported level, and halts when it is decided", () => {
    const votes: Message["type"][] = [];
    const cluster = clusterOf({
      mode,
      n,
      levelNewest: (id) => (id === 1 ? 1 : 2),
      tap: (id, effect) => {
        if (id === 1 && effect.type === "broadcast") votes.push(effect.message.type);
      },
    });
    order(cluster, upgradeTo(2));
    cluster.settle(10);
    expect(votes.filter((type) => type === "WRITE" || type === "ACCEPT")).toEqual([]);
    expect(cluster.beyond).toEqual([{ at: 1, level: 2 }]);
    expect(journaled(replica(cluster, 1))).toBe("");
    cluster.request({ to: cluster.replicas.filter(({ id }) => id !== 1).map(({ id }) => id) });
    cluster.settle(100);
    expect(replica(cluster, 2).executedKeys.size).toBe(2);
  });

  test("an UPGRADE that too few members support is not decided, and ordering resumes when it expires", () => {
    const cluster = clusterOf({ mode, n, levelNewest: (id) => (id < 2 ? 0 : 1) });
    const wallMs = Math.floor(cluster.nowUs / 1000);
    order(cluster, upgradeTo(1, { notAfterMs: wallMs + 3_000 }));
    cluster.request();
    cluster.settle(1_000);
    // It replaces an undecided record of the UPGRADE.
    cluster.request();
    cluster.settle(1_000);
    expect(cluster.beyond).toEqual([]);
    for (const each of cluster.replicas) {
      expect(journaled(each)).not.toContain("U");
      expect(each.executedKeys.size).toBe(2);
    }
  });

  if (SOAK || mode === "bft")
    test("an unsupported UPGRADE that is valid for 30 s expires even while the cluster's time is ahead of the clocks", () => {
      const cluster = clusterOf({ mode, n, levelNewest: (id) => (id < 2 ? 0 : 1) });
      const hourMs = 3_600_000;
      for (const each of cluster.replicas) each.skewMs = hourMs;
      cluster.request();
      cluster.settle();
      for (const each of cluster.replicas) each.skewMs = 0;
      const agreedMs = Math.floor(cluster.nowUs / 1000) + hourMs;
      order(cluster, upgradeTo(1, { notAfterMs: agreedMs + 30_000 }));
      cluster.request();
      cluster.settle(10_000);
      expect(cluster.nowUs / 1000).toBeLessThan(agreedMs);
      cluster.request();
      cluster.settle(1_000);
      for (const each of cluster.replicas) expect(each.executedKeys.size).toBe(3);
      for (const each of cluster.replicas) expect(journaled(each)).not.toContain("U");
    });

  if (SOAK || mode === "bft")
    test("an unsupported UPGRADE that is valid for days blocks ordering only briefly and is never decided", () => {
      const cluster = clusterOf({ mode, n, levelNewest: (id) => (id < 2 ? 0 : 1) });
      const startMs = Math.floor(cluster.nowUs / 1000);
      order(cluster, upgradeTo(1, { notAfterMs: startMs + 7 * 86_400_000 }));
      cluster.request();
      cluster.settle(10_000);
      cluster.request();
      cluster.settle(100);
      expect(cluster.nowUs / 1000).toBeLessThan(startMs + 3_600_000);
      for (const each of cluster.replicas) expect([each.executedKeys.size, journaled(each)]).toEqual([2, ".."]);
    });

  test("a follower rejects a proposed UPGRADE that the administrators did not sign", () => {
    const cluster = clusterOf({ mode, n });
    const instance = 1;
    const timestampMs = Math.floor(cluster.nowUs / 1000);
    const forged = upgradeTo(1, { seed: utf8("somebody else") });
    const batch = encodeBatch({ instance, timestampMs, requests: [forged.bytes], upgrades: true });
    const message: Message = { type: "PROPOSE", view: 0, regency: 0, instance, batch, envelopes: [ENVELOPE] };
    proposeToReplica1(cluster, message);
    expect(cluster.suspicions).toEqual([{ at: 1, reason: "PROPOSE_INVALID" }]);
    expect(cluster.misbehaviour).toMatchObject([{ code: "PROPOSE_UPGRADE" }]);
  });

  const FORMATS = [
    { level: LEVEL_5 - 1, outlined: false },
    { level: LEVEL_5, outlined: true },
  ];
  for (const { level, outlined } of FORMATS) {
    const format = outlined ? "the newer format (QBT3)" : "the original format";
    test(`at level ${level}, leaders propose batches in ${format}, also after a leader change`, () => {
      const cluster = clusterOf({ mode, n, level });
      cluster.request();
      cluster.settle();
      cluster.crash(0);
      cluster.request();
      cluster.settle(200);
      const { disk, executedKeys } = replica(cluster, 1);
      expect(executedKeys.size).toBe(2);
      expect(new Set([...disk.instances.values()].map(({ batch }) => isOutlined(batch)))).toEqual(new Set([outlined]));
    });
  }

  const PROPOSALS = [
    { level: LEVEL_5 - 1, outlined: true, suspicions: [{ at: 1, reason: "PROPOSE_INVALID" }] },
    { level: LEVEL_5, outlined: true, suspicions: [] },
    { level: LEVEL_5, outlined: false, suspicions: [] },
  ];
  for (const { level, outlined, suspicions } of PROPOSALS) {
    const format = outlined ? "the format that level 5 introduced (QBT3)" : "the original format";
    test(`at level ${level}, a follower ${suspicions.length > 0 ? "rejects" : "accepts"} a batch in ${format}`, () => {
      const cluster = clusterOf({ mode, n, level });
      const batch = encodeBatch({ instance: 1, timestampMs: Math.floor(cluster.nowUs / 1000), requests: [], outlined });
      const message: Message = { type: "PROPOSE", view: 0, regency: 0, instance: 1, batch, envelopes: [] };
      proposeToReplica1(cluster, message);
      expect(cluster.suspicions).toEqual(suspicions);
      expect(cluster.misbehaviour).toMatchObject(suspicions.map(() => ({ code: "PROPOSE_LEVEL" })));
    });
  }
});

test("a new leader does not repeat an accepted UPGRADE that it does not support, and its successor does", () => {
  const synchronizers = new Set<number>();
  const cluster = clusterOf({
    levelNewest: (id) => (id === 1 ? 0 : 1),
    liar: (from, _, message) => {
      if (message.type === "SYNC") synchronizers.add(from);
      return message.type === "ACCEPT" && message.regency === 0 ? [] : [message];
    },
  });
  order(cluster, upgradeTo(1));
  cluster.request();
  cluster.settle(400);
  expect([...synchronizers]).toEqual([2]);
  expect(journaled(replica(cluster, 2))).toMatch(/^U/);
});

describe.each(MODES)("a new cluster in $mode mode", ({ mode, n }) => {
  test("orders the UPGRADEs to its initial protocol level before any other request", () => {
    const cluster = clusterOf({
      mode,
      n,
      levelNewest: () => 2,
      foundingUpgrades: () => [upgradeTo(1), upgradeTo(2)],
    });
    cluster.request();
    cluster.settle();
    for (const each of cluster.replicas) expect(journaled(each)).toMatch(/^UU\.+$/);
    expect(cluster.installed).toEqual([]);
  });
});

test("at protocol level 5, the leader still proposes a membership change in the original batch format (QBT1)", () => {
  const world = new Reconfigured();
  const cluster = clusterOf({ level: LEVEL_5 });
  order(cluster, decodeRequest(nodeCrypto, world.request(world.command(world.genesis, { type: "setF", f: 0 }))));
  const leader = replica(cluster, 0);
  cluster.tick(1_000);
  while (leader.journaling.length > 0) cluster.journalOne(leader);
  cluster.tick(1_000);
  const proposals = cluster.links.get("0>1")?.filter((message) => message.type === "PROPOSE");
  expect(proposals?.map(({ batch, envelopes }) => [latin1(batch.subarray(0, 4)), envelopes.length])).toEqual([
    ["QBT1", 1],
  ]);
});

test("a leader that stops cleanly does not save a proposed protocol UPGRADE for resending, as an older release may start next", () => {
  for (const upgrades of [false, true]) {
    const cluster = clusterOf();
    if (upgrades) order(cluster, upgradeTo(1));
    else cluster.request();
    const leader = replica(cluster, 0);
    cluster.tick(1_000);
    while (leader.journaling.length > 0) cluster.journalOne(leader);
    cluster.tick(1_000);
    expect(cluster.links.get("0>1")?.some(({ type }) => type === "PROPOSE")).toBe(true);
    cluster.stopCleanly(0);
    expect(leader.disk.cleanStop?.length ?? null).toBe(upgrades ? null : 2);
  }
});
