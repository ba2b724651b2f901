/**
 * Crash mode (protocol section 4, "Crash mode"): one test per rule. Every step checks agreement, and that no replica
 * votes twice.
 */

import { describe, expect, it } from "vitest";
import type { Message, MessageOf } from "../../../protocol/ordering/messages.ts";
import { certificateOf, instanceRecord } from "../../../server/consensus/agreement/records.ts";
import { decidedInstance } from "../../../server/consensus/agreement/restart.ts";
import { keepersOf, selected, stopDataChecks } from "../../../server/consensus/agreement/selection.ts";
import { CoreCluster, copyOfDisk, type SimulatedReplica } from "../../simulation/core-cluster.ts";
import { coreView, GENESIS } from "../../simulation/core-replica.ts";
import { searched } from "../../support/soak.ts";

const SIZES = [
  { n: 3, quorum: 2 },
  { n: 5, quorum: 3 },
  { n: 7, quorum: 4 },
] as const;

function replica(cluster: CoreCluster, id: number): SimulatedReplica {
  return cluster.replicas[id] as SimulatedReplica;
}

function started(n: number, options: Partial<ConstructorParameters<typeof CoreCluster>[0]> = {}): CoreCluster {
  const cluster = new CoreCluster({ n, mode: "cft", seed: 1, recoversVotes: true, ...options });
  for (const { id: a } of cluster.replicas) {
    for (const { id: b } of cluster.replicas) {
      if (a >= b) continue;
      cluster.cut(a, b);
      cluster.reconnect(a, b);
    }
  }
  cluster.settle(10);
  return cluster;
}

function run(cluster: CoreCluster, requests: number): void {
  for (let request = 0; request < requests; request++) {
    cluster.request();
    cluster.settle(2);
  }
}

/** A started cluster, and every message sent in it with its sender. */
function watched(n: number): { readonly cluster: CoreCluster; readonly sent: [number, Message][] } {
  const sent: [number, Message][] = [];
  const cluster = started(n, { probe: { sent: (from, _to, message) => sent.push([from, message]) } });
  return { cluster, sent };
}

describe("quorum sizes in crash mode", () => {
  it.each(SIZES)(
    "with $n replicas, a quorum is $quorum, and one member's word suffices for a claim or a checkpoint",
    ({ n, quorum }) => {
      const view = coreView(n, undefined, "cft");
      expect(view).toMatchObject({ f: (n - 1) / 2, quorum, weakQuorum: 1, witnesses: 1, rootWitnesses: 0 });
      expect(view).toMatchObject({ reachable: quorum, rememberers: n - quorum + 1, consulted: quorum - 1 });
    },
  );

  it("a quorum intersects every other quorum, any n-f members, and the members asked about a lost journal", () => {
    for (let n = 1; n <= searched(64, 16); n++) {
      for (let f = 0; 2 * f + 1 <= n; f++) {
        const { quorum, reachable, rememberers, consulted } = coreView(n, f, "cft");
        expect(2 * quorum).toBeGreaterThan(n);
        expect(quorum + reachable).toBeGreaterThan(n);
        // `lost` other members lost their journals too and do not answer: Q - 1 - lost of the remaining n - 1 - lost
        // accepted.
        for (let lost = 0; lost < f; lost++) {
          expect(quorum - 1 - lost + rememberers).toBeGreaterThan(n - 1 - lost);
          if (n > 1) expect(rememberers).toBeLessThanOrEqual(n - 1 - lost);
        }
        expect(consulted).toBe(reachable - 1);
      }
    }
  });

  it("the same members have different view digests in crash mode and in Byzantine mode", () => {
    expect(coreView(4, 1, "cft").digest).not.toBe(coreView(4, 1, "bft").digest);
  });
});

describe("consensus in crash mode", () => {
  it.each(SIZES)(
    "with $n replicas, decides batches with PROPOSE and ACCEPT only, without a WRITE phase",
    ({ n, quorum }) => {
      const { cluster, sent } = watched(n);
      run(cluster, 5);
      expect(new Set(cluster.heights())).toEqual(new Set([5]));
      expect(sent.some(([, { type }]) => type === "WRITE")).toBe(false);
      const accepts = sent.filter(([from, { type }]) => from === 1 && type === "ACCEPT");
      expect(accepts.length).toBe(5 * (n - 1));
      const record = replica(cluster, 1).disk.instances.get(5);
      expect(record?.certificate).toMatchObject({ instance: 5, regency: 0, votes: [] });
      expect(quorum).toBeLessThan(n);
    },
  );

  it.each(SIZES)("with $n replicas, decides a batch on $quorum ACCEPTs, and not on fewer", ({ n, quorum }) => {
    const cluster = started(n);
    const reached = cluster.replicas.slice(0, quorum - 1).map(({ id }) => id);
    for (const { id } of cluster.replicas) if (!reached.includes(id)) for (const to of reached) cluster.cut(id, to);
    cluster.request({ to: [0] });
    cluster.settle(2);
    expect(replica(cluster, 0).core.lastDecided).toBe(0);
    expect(replica(cluster, 0).disk.instances.has(1)).toBe(true);
    for (const id of reached) cluster.reconnect(id, quorum - 1);
    cluster.settle(4);
    expect(replica(cluster, 0).core.lastDecided).toBe(1);
  });

  it("a follower sends ACCEPT only after the accepted batch is on disk", () => {
    const { cluster, sent } = watched(3);
    cluster.request();
    cluster.tick(20_000);
    while ((cluster.links.get("0>1")?.length ?? 0) > 0) cluster.deliverOne("0>1");
    const accepts = () => sent.filter(([from, { type }]) => from === 1 && type === "ACCEPT").length;
    expect(replica(cluster, 1).journaling.length).toBe(1);
    expect(accepts()).toBe(0);
    cluster.journalOne(replica(cluster, 1));
    expect(accepts()).toBe(2);
  });

  it("followers vote for a request that only the leader could authenticate", () => {
    const asked: number[] = [];
    const cluster = started(3, {
      authentic: (id) => id === 0,
      liar(from, _to, message) {
        if (message.type === "ASK") asked.push(from);
        return [message];
      },
    });
    cluster.request({ to: [0] });
    cluster.settle(3);
    expect(cluster.heights()).toEqual([1, 1, 1]);
    expect(asked, "no follower asks the others to vouch").toEqual([]);
  });

  it("a follower withholds its vote for a skewed timestamp until another follower accepts the proposal", () => {
    // As among members of the first release, which do not tell each other their clocks.
    const cluster = started(3, { liar: (_from, _to, message) => (message.type === "CLOCK" ? [] : [message]) });
    replica(cluster, 1).skewMs = -60_000;
    cluster.cut(1, 2);
    cluster.request();
    cluster.settle(1);
    expect(replica(cluster, 1).disk.instances.has(1)).toBe(false);
    cluster.reconnect(1, 2);
    cluster.settle(1);
    expect(replica(cluster, 1).disk.instances.has(1)).toBe(true);
  });

  it("a partitioned replica catches up from a single peer", () => {
    const cluster = started(3);
    for (const id of [0, 1]) cluster.cut(id, 2);
    run(cluster, 9);
    expect(replica(cluster, 2).core.lastDecided).toBe(0);
    cluster.reconnect(1, 2);
    cluster.settle(10);
    expect(replica(cluster, 2).core.lastDecided).toBe(9);
  });
});

describe("restarts in crash mode", () => {
  it("journal recovery tells a merely accepted batch from a decided one, although neither has signed votes", () => {
    const cluster = started(3);
    for (const id of [0, 1, 2]) cluster.cut(id, (id + 1) % 3);
    cluster.request({ to: [0] });
    cluster.tick(20_000);
    cluster.settle(1);
    const accepted = replica(cluster, 0).disk.instances.get(1) ?? null;
    expect(accepted?.certificate?.votes).toEqual([]);
    expect(decidedInstance({ applied: 0, newest: accepted })).toBe(0);
    expect(decidedInstance({ applied: 0, newest: accepted && { ...accepted, certificate: null } })).toBe(1);
  });

  it.each(SIZES)(
    "n = $n: a decided batch survives a crash of all members, whichever quorum restarts",
    ({ n, quorum }) => {
      for (let alone = 0; alone < n; alone++) {
        const cluster = started(n);
        run(cluster, 2);
        cluster.request();
        cluster.settle(1);
        const digest = cluster.decided.get(3);
        for (const { id } of cluster.replicas) cluster.crash(id);
        const back = Array.from({ length: quorum }, (_, at) => (alone + at) % n);
        for (const id of back) cluster.restart(id);
        cluster.settle(10);
        for (let request = 0; request < 2; request++) {
          cluster.request();
          cluster.settle(80);
        }
        for (const id of back) expect(replica(cluster, id).core.lastDecided).toBeGreaterThanOrEqual(4);
        expect(digest).toBeDefined();
        for (const id of back) expect(replica(cluster, id).disk.instances.get(3)?.digest).toBe(digest);
      }
    },
  );

  it("a restarted leader resigns instead of proposing again for the same instance", () => {
    const { cluster, sent } = watched(3);
    cluster.request();
    cluster.tick(20_000);
    const proposals = () =>
      sent.flatMap(([from, message]) =>
        from === 0 && message.type === "PROPOSE" && message.regency === 0 ? [message] : [],
      );
    expect(proposals().length).toBe(2);
    // No follower received the proposal, and it is not on disk.
    cluster.crash(0, 0);
    cluster.restart(0);
    cluster.request();
    cluster.settle(60);
    expect(new Set(proposals().map(({ instance }) => instance))).toEqual(new Set([1]));
    expect(proposals().length).toBe(2);
    expect(Math.min(...cluster.replicas.map(({ core }) => core.state.regency))).toBeGreaterThan(0);
    expect(new Set(cluster.heights()).size).toBe(1);
  });

  it("a restarted follower votes at once, because its ACCEPTs were journaled", () => {
    const cluster = started(3);
    run(cluster, 2);
    cluster.crash(2);
    cluster.restart(2);
    cluster.cut(0, 1);
    cluster.settle(2);
    expect(replica(cluster, 2).core.state.abstainingUntil).toBe(0);
    run(cluster, 1);
    expect(replica(cluster, 0).core.lastDecided).toBe(3);
  });

  it.each(SIZES)(
    "n = $n: a starting replica is ready only once n-f-1 other members have told it how it voted before",
    ({ n }) => {
      const cluster = new CoreCluster({ n, mode: "cft", seed: 1, recoversVotes: true });
      for (const { id: a } of cluster.replicas) for (const { id: b } of cluster.replicas) if (a < b) cluster.cut(a, b);
      cluster.settle(6);
      expect(cluster.replicas.some(({ core }) => core.state.heard)).toBe(false);
      const { consulted } = cluster.view;
      for (let at = 1; at < consulted; at++) cluster.reconnect(0, at);
      cluster.settle(6);
      expect(replica(cluster, 0).core.state.heard).toBe(false);
      cluster.reconnect(0, consulted);
      cluster.settle(6);
      expect(replica(cluster, 0).core.state.heard).toBe(true);
    },
  );

  it.each(SIZES)(
    "n = $n: a replica with a lost journal waits for enough peers, and does not vote where it may have voted before",
    ({ n }) => {
      const { cluster, sent } = watched(n);
      run(cluster, 4);
      const victim = n - 1;
      cluster.crash(victim);
      cluster.replaceDisk(victim, null);
      cluster.restart(victim);
      for (const { id } of cluster.replicas) if (id !== victim) cluster.cut(id, victim);
      const { rememberers } = cluster.view;
      const before = sent.length;
      for (let at = 1; at < rememberers; at++) cluster.reconnect(at - 1, victim);
      cluster.settle(60);
      expect(replica(cluster, victim).core.state).toMatchObject({ heard: false, forgotten: true });
      cluster.reconnect(rememberers - 1, victim);
      cluster.settle(80);
      run(cluster, 4);
      expect(replica(cluster, victim).core.state).toMatchObject({ heard: true, forgotten: false });
      expect(new Set(cluster.heights()).size).toBe(1);
      const accepts = sent
        .slice(before)
        .flatMap(([from, message]) => (from === victim && message.type === "ACCEPT" ? [message.instance] : []));
      // The others report at least instance 4, so the replica must not vote up to instance 5.
      expect(Math.min(...accepts)).toBeGreaterThan(5);
    },
  );

  it.each([1, 3])(
    "a replica detects from its peers' copies of its ACCEPTs that its disk was rolled back by %i instance(s)",
    (instances) => {
      const cluster = started(3);
      run(cluster, 2);
      const copy = copyOfDisk(replica(cluster, 2).disk);
      run(cluster, instances);
      cluster.crash(2);
      cluster.replaceDisk(2, copy);
      cluster.restart(2);
      cluster.settle(3);
      expect(replica(cluster, 2).core.state.forgotten).toBe(true);
      cluster.settle(80);
      run(cluster, 3);
      expect(replica(cluster, 2).core.state.forgotten).toBe(false);
      expect(new Set(cluster.heights()).size).toBe(1);
    },
  );
});

describe("leader change in crash mode", () => {
  it("a replica joins a single STOP (leader change vote), and enters the new term on a quorum of STOPs", () => {
    const cluster = started(5);
    const stop: MessageOf<"STOP"> = { type: "STOP", view: 0, regency: 1, named: [] };
    cluster.receive(replica(cluster, 1), 4, stop);
    expect(replica(cluster, 1).core.state).toMatchObject({ wantedRegency: 1, regency: 0 });
    cluster.receive(replica(cluster, 1), 3, stop);
    expect(replica(cluster, 1).core.state).toMatchObject({ wantedRegency: 1, regency: 1 });
  });

  it("the new leader picks the newest accepted batch in the STOPDATA reports, without needing signed votes", () => {
    const view = coreView(3, undefined, "cft");
    const record = (regency: number) => ({ view: 0, regency, instance: 7, digest: GENESIS, votes: [] });
    const data = (replicaId: number, regency: number | null) => ({
      replica: replicaId,
      record: regency === null ? null : record(regency),
      signature: new Uint8Array(64),
    });
    expect(selected([data(0, null), data(1, 0)])?.regency).toBe(0);
    expect(selected([data(0, 1), data(1, 0)])?.regency).toBe(1);
    expect(selected([data(0, null), data(1, null)])).toBeNull();
    expect(stopDataChecks(view, 2, data(0, 1))).toHaveLength(1);
    expect(stopDataChecks(view, 1, data(0, 1))).toBeNull();
    expect(keepersOf(view, record(0))).toEqual([0, 1, 2]);
  });

  it.each(SIZES)("n = $n: a batch that f+1 members accepted survives the leader's crash", ({ n, quorum }) => {
    const cluster = started(n);
    cluster.request();
    cluster.tick(20_000);
    for (let to = 1; to < quorum; to++) while (cluster.links.get(`0>${to}`)?.length) cluster.deliverOne(`0>${to}`);
    for (let id = 0; id < quorum; id++) cluster.journalOne(replica(cluster, id));
    while (cluster.links.get("1>0")?.length) cluster.deliverOne("1>0");
    for (let id = 2; id < quorum; id++) while (cluster.links.get(`${id}>0`)?.length) cluster.deliverOne(`${id}>0`);
    expect(replica(cluster, 0).core.lastDecided).toBe(1);
    const digest = cluster.decided.get(1);
    cluster.crash(0);
    for (const name of cluster.links.keys()) cluster.links.set(name, []);
    for (let at = 0; at < n; at++) for (let to = at + 1; to < n; to++) if (at > 0) cluster.cut(at, to);
    for (let at = 1; at < n; at++) for (let to = at + 1; to < n; to++) cluster.reconnect(at, to);
    cluster.settle(80);
    for (let id = 1; id < n; id++) expect(replica(cluster, id).disk.instances.get(1)?.digest).toBe(digest);
  });

  it("a STOPDATA that reports an accepted batch without signed votes is valid, unlike in Byzantine mode", () => {
    const place = { view: 0, regency: 0 };
    const candidate = { digest: GENESIS, batchDigest: GENESIS, bytes: new Uint8Array(), batch: { instance: 1 } };
    const votes = { instance: candidate.batch.instance, digest: candidate.digest, votes: [] };
    const made = instanceRecord(place, candidate as never, certificateOf(place, votes));
    const certificate = made.type === "instance" ? made.certificate : null;
    if (!certificate) throw new Error("no accept record");
    const data = { replica: 0, record: certificate, signature: new Uint8Array(64) };
    expect(stopDataChecks(coreView(4), 1, data)).toBeNull();
    expect(stopDataChecks(coreView(3, 1, "cft"), 1, data)).not.toBeNull();
  });
});
