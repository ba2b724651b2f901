// Tier: slow-unit
/**
 * Recovery of votes that a replica may have sent but no longer knows (protocol section 4, "Lost journal"): lost disks,
 * disks rolled back to an older copy, and peers that lie about either. Every step checks agreement, and that no replica
 * votes twice.
 */

import { describe, expect, it } from "vitest";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import {
  acceptStatement,
  type Message,
  type MessageOf,
  writeStatement,
} from "../../../../protocol/ordering/messages.ts";
import { BANDWIDTH_MBIT_MIN } from "../../../../protocol/ordering/progress.ts";
import type { Mode } from "../../../../protocol/ordering/view.ts";
import { type Forgotten, type Start, startOf, UNBOUNDED } from "../../../../server/consensus/agreement/restart.ts";
import { ViewEnd } from "../../../../server/consensus/agreement/view-end.ts";
import { VoteRecovery } from "../../../../server/consensus/agreement/vote-recovery.ts";
import { type ContextOptions, CoreContext } from "../../../../server/consensus/state/context.ts";
import type { CoreRecord, Input } from "../../../../server/consensus/state/contract.ts";
import { Core } from "../../../../server/replica/core.ts";
import { CoreCluster, copyOfDisk, type SimulatedReplica } from "../../../simulation/core-cluster.ts";
import { CLUSTER, GENESIS, signerOf } from "../../../simulation/core-replica.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";
import { IDLE_DRIVER } from "../../../support/core-options.ts";
import { sampled, searched, variants } from "../../../support/soak.ts";

function replica(cluster: CoreCluster, id: number): SimulatedReplica {
  return cluster.replicas[id] as SimulatedReplica;
}

function run(cluster: CoreCluster, requests: number): void {
  for (let request = 0; request < requests; request++) {
    cluster.request();
    cluster.settle(2);
  }
}

interface StartOptions {
  readonly n: number;
  readonly mode?: Mode;
  readonly seed?: number;
  readonly requestTimeoutMs?: number;
  readonly liar?: CoreClusterLiar;
}

function started({ n, mode = "bft", seed = 1, requestTimeoutMs = 1_000, liar }: StartOptions): CoreCluster {
  const common = { n, mode, seed, requestTimeoutMs, recoversVotes: true };
  const cluster = new CoreCluster(liar ? { ...common, liar } : common);
  for (const a of cluster.replicas) for (const b of cluster.replicas) if (a.id < b.id) reconnect(cluster, a.id, b.id);
  cluster.settle(10);
  return cluster;
}

type CoreClusterLiar = NonNullable<ConstructorParameters<typeof CoreCluster>[0]["liar"]>;

function reconnect(cluster: CoreCluster, a: number, b: number): void {
  cluster.cut(a, b);
  cluster.reconnect(a, b);
}

/** Restarts the replica at once with an empty disk. */
function loseDisk(cluster: CoreCluster, id: number): void {
  cluster.crash(id);
  cluster.replaceDisk(id, null);
  cluster.restart(id);
}

const OTHERS = [0, 1, 2] as const;
const PLACE = { view: 0, regency: 0 } as const;

describe("recovery from a lost or rolled-back disk", () => {
  it("a starting replica is ready only once enough peers have told it how it voted before", () => {
    const cluster = new CoreCluster({ n: 4, seed: 1, recoversVotes: true });
    for (const id of OTHERS) cluster.cut(3, id);
    for (const id of [0, 1]) cluster.cut(2, id);
    cluster.settle(6);
    expect(cluster.replicas.map(({ core }) => core.state.heard)).toEqual([false, false, false, false]);
    for (const id of [0, 1]) cluster.reconnect(2, id);
    cluster.settle(10);
    expect(cluster.replicas.map(({ core }) => core.state.heard)).toEqual([true, true, true, false]);
    run(cluster, 1);
    expect(cluster.heights().slice(0, 3)).toEqual([1, 1, 1]);
  });

  it.each(variants([4, 7], [10]))(
    "n = %i: a replica with a lost disk catches up, and votes only above the instances it may have voted in",
    (n) => {
      const cluster = started({ n });
      run(cluster, 6);
      const height = cluster.heights()[0] as number;
      cluster.crash(3);
      cluster.replaceDisk(3, null);
      const sent: MessageOf<"WRITE" | "ACCEPT" | "PROPOSE">[] = [];
      const original = replica(cluster, 3).core;
      cluster.restart(3);
      expect(replica(cluster, 3).core).not.toBe(original);
      expect(replica(cluster, 3).core.state.forgotten).toBe(true);
      const step = replica(cluster, 3).core.step.bind(replica(cluster, 3).core);
      replica(cluster, 3).core.step = (input) => {
        const effects = step(input);
        for (const effect of effects) {
          if (effect.type !== "broadcast") continue;
          const { message } = effect;
          if (message.type === "WRITE" || message.type === "ACCEPT" || message.type === "PROPOSE") sent.push(message);
        }
        return effects;
      };
      cluster.settle(20);
      run(cluster, 4);
      cluster.settle(20);
      const { core } = replica(cluster, 3);
      expect(core.state.forgotten).toBe(false);
      expect(core.lastDecided).toBe(cluster.heights()[0]);
      expect(core.lastDecided).toBeGreaterThan(height + 4);
      expect(sent.length).toBeGreaterThan(0);
      // The others show a certificate for the last instance: the one after it may have been voted on, too.
      expect(Math.min(...sent.map(({ instance }) => instance))).toBeGreaterThan(height + 1);
    },
  );

  it("an idle cluster orders empty batches until the recovering replica may vote again", () => {
    const cluster = started({ n: 4 });
    run(cluster, 3);
    loseDisk(cluster, 3);
    cluster.settle(40);
    expect(replica(cluster, 3).core.state.forgotten).toBe(false);
    const height = cluster.heights()[0] as number;
    cluster.settle(20);
    expect(cluster.heights()[0]).toBe(height);
  });

  it.each(["bft", "cft"] as const)(
    "in %s mode, a recovering replica that becomes the leader resigns long before the timeout",
    (mode) => {
      const cluster = started({ n: 7, mode, requestTimeoutMs: 5_000 });
      run(cluster, 3);
      const height = cluster.heights()[3] as number;
      cluster.crash(0);
      loseDisk(cluster, 1);
      cluster.request();
      const regencies = (): number[] => cluster.replicas.slice(1).map(({ core }) => core.state.regency);
      for (let rounds = 0; Math.max(...regencies()) === 0 && rounds < 400; rounds++) cluster.settle(1);
      cluster.settle(10);
      expect(regencies()).toEqual([2, 2, 2, 2, 2, 2]);
      expect(cluster.heights()[3]).toBeGreaterThan(height);
      cluster.settle(40);
      expect(replica(cluster, 1).core.state.forgotten).toBe(false);
    },
  );

  it("a recovering follower requests no leader change", () => {
    const cluster = started({ n: 4 });
    run(cluster, 3);
    loseDisk(cluster, 3);
    cluster.settle(40);
    expect(cluster.replicas.map(({ core }) => core.state.wantedRegency)).toEqual([0, 0, 0, 0]);
  });

  it("a replica completes its recovery although it crashes repeatedly during it", () => {
    for (const seed of sampled(
      6,
      Array.from({ length: 20 }, (_, at) => at + 1),
    )) {
      const cluster = started({ n: 4, seed });
      run(cluster, 3);
      loseDisk(cluster, 3);
      for (let crash = 0; crash < 3; crash++) {
        for (let step = 0; step < 30 * seed; step++) cluster.randomStep();
        cluster.crash(3);
        cluster.restart(3);
      }
      cluster.settle(40);
      run(cluster, 2);
      expect(replica(cluster, 3).core.state.forgotten, `seed ${seed}`).toBe(false);
      expect(new Set(cluster.heights()).size, `seed ${seed}`).toBe(1);
    }
  });

  it("a replica detects the rollback of its disk when peers show it votes that it has forgotten", () => {
    const cluster = started({ n: 4 });
    run(cluster, 2);
    const old = copyOfDisk(replica(cluster, 3).disk);
    run(cluster, 4);
    cluster.crash(3);
    cluster.replaceDisk(3, old);
    cluster.restart(3);
    cluster.settle(2);
    expect(replica(cluster, 3).core.state.forgotten).toBe(true);
    cluster.settle(40);
    run(cluster, 3);
    expect(replica(cluster, 3).core.state.forgotten).toBe(false);
    expect(new Set(cluster.heights()).size).toBe(1);
  });

  it("an ordinary crash and restart is not mistaken for a rollback", () => {
    for (let seed = 1; seed <= searched(30, 4); seed++) {
      const cluster = started({ n: 4, seed });
      run(cluster, 2);
      for (let round = 0; round < 4; round++) {
        cluster.request();
        for (let step = 0; step < 40; step++) cluster.randomStep();
        const victim = cluster.random.below(4);
        cluster.crash(victim);
        cluster.restart(victim);
        cluster.settle(10);
        expect(replica(cluster, victim).core.state.forgotten, `seed ${seed}`).toBe(false);
      }
    }
  });

  it("starting replicas neither propose, vote nor change leader until enough peers have told them how they voted", () => {
    const said: string[] = [];
    const watch = (_from: number, _to: number, message: Message): Message[] => {
      if (["PROPOSE", "WRITE", "ACCEPT", "SYNC", "STOPDATA"].includes(message.type)) said.push(message.type);
      return [message];
    };
    const cluster = new CoreCluster({ n: 4, seed: 1, recoversVotes: true, liar: watch });
    for (const id of OTHERS) cluster.cut(3, id);
    for (const id of [0, 1]) cluster.cut(2, id);
    cluster.request();
    cluster.settle(40);
    expect(said).toEqual([]);
  });

  it("a recovering replica does not tell peers how they voted before it knows the extent of its own lost votes", () => {
    const offered: number[] = [];
    const watch = (from: number, _to: number, message: Message): Message[] => {
      if (message.type === "OFFER") offered.push(from);
      return [message];
    };
    const cluster = started({ n: 4, liar: watch });
    run(cluster, 3);
    loseDisk(cluster, 3);
    cluster.cut(3, 1);
    cluster.cut(3, 2);
    cluster.crash(0);
    cluster.restart(0);
    offered.length = 0;
    cluster.settle(20);
    expect(offered).toContain(1);
    expect(offered).not.toContain(3);
  });

  it("a rollback is still detected after a second crash, since the journal does not grow before peers answer", () => {
    const cluster = started({ n: 4 });
    run(cluster, 2);
    const old = copyOfDisk(replica(cluster, 3).disk);
    run(cluster, 4);
    cluster.crash(3);
    cluster.replaceDisk(3, old);
    cluster.restart(3);
    for (const id of [1, 2]) cluster.cut(3, id);
    const held = replica(cluster, 3).disk.instances.size;
    cluster.settle(40);
    expect(replica(cluster, 3).disk.instances.size).toBe(held);
    cluster.crash(3);
    cluster.restart(3);
    for (const id of OTHERS) cluster.cut(3, id);
    for (const id of OTHERS) cluster.reconnect(3, id);
    cluster.settle(2);
    expect(replica(cluster, 3).core.state.forgotten).toBe(true);
    expect(replica(cluster, 3).disk.forgotten).not.toBeNull();
    cluster.settle(40);
    run(cluster, 3);
    expect(replica(cluster, 3).core.state.forgotten).toBe(false);
  });

  it("a replica that stops cleanly before peers have reported its votes keeps its previous clean-shutdown marker", () => {
    const start = startOf({ ...NOTHING, hear: 2 }, { instance: 0, digest: GENESIS, timestampMs: 0 });
    const core = coreOf(start);
    core.step({ type: "tick", nowUs: 1_000_000, wallMs: 1_000 });
    const effects = core.step({ type: "stop" });
    expect(effects.filter(({ type }) => type === "journal")).toEqual([]);
    expect(effects.find(({ type }) => type === "stopping")).toEqual({ type: "stopping", messages: null });
  });

  it.each([
    ["recovers once certificate, state and leader term are beyond what it lost", {}, true],
    ["does not recover without a certificate beyond its lost votes", { certified: 5 }, false],
    ["does not recover before it has executed beyond its lost votes", { executed: 5 }, false],
    ["does not recover in a lower leader term than it may have reached", { regency: 2 }, false],
  ])("a replica that lost its journal %s", (_, short, recovers) => {
    const { voteRecovery } = recovering({ certified: 6, executed: 6, regency: 3, ...short });
    expect(voteRecovery.active).toBe(recovers);
  });

  it("a recovered replica reports the highest leader term that it can have requested before the loss", () => {
    const { records } = recovering({ certified: 6, executed: 6, regency: 3 });
    expect(records.slice(-2)).toEqual([{ type: "wanted", view: 0, regency: 3 + 4 }, { type: "remembered" }]);
  });

  it("a restarted replica does not trust the bounds of its lost votes that it has stored", () => {
    const { context, voteRecovery } = alone({ forgotten: { until: 5, regency: 0 }, certified: 9 });
    voteRecovery.onTimers();
    completeWrites(context);
    expect([voteRecovery.heard, voteRecovery.active]).toEqual([false, false]);
  });

  it("a recovered replica does not start over when shown an old vote from the range that it has already skipped", () => {
    const at = { certified: 6 };
    const { context, voteRecovery } = recovering({ ...at, executed: 6, regency: 3 });
    expect(voteRecovery.forgotten).toBeNull();
    expect(
      detectsRollback(alone({ ...at, forgotten: null }), 5),
      "without a recovery, the vote proves a rollback",
    ).toBe(true);
    expect(detectsRollback({ context, voteRecovery }, 5)).toBe(false);
    expect(detectsRollback({ context, voteRecovery }, 7), "a vote above the bound still proves a rollback").toBe(true);
  });

  it("a replica persists its leader change vote (STOP) before sending it, and after a restart repeats it if a peer agrees", () => {
    const cluster = started({ n: 4 });
    const said = () => [...cluster.links.values()].flat().filter(({ type }) => type === "STOP").length;
    // The leader resigns.
    cluster.receive(replica(cluster, 2), 0, stop(1));
    expect([said(), replica(cluster, 2).disk.wanted], "no STOP is sent before it is on disk").toEqual([0, 0]);
    cluster.journalOne(replica(cluster, 2));
    expect([said(), replica(cluster, 2).disk.wanted]).toEqual([3, 1]);
    cluster.crash(2);
    cluster.restart(2);
    const { core } = replica(cluster, 2);
    expect([core.state.wantedRegency, core.offerFacts.wanted]).toEqual([0, 1]);
    for (const id of [1, 2]) cluster.receive(replica(cluster, id), 3, stop(1));
    expect([1, 2].map((id) => replica(cluster, id).core.state.wantedRegency)).toEqual([0, 1]);
  });

  it("a replica announces a new leader term in its STATUS heartbeat only after the term is on disk", () => {
    const cluster = started({ n: 4 });
    const { core } = replica(cluster, 3);
    const journaling: number[] = [];
    let nowUs = cluster.nowUs;
    const told = (input: Input): number[] => {
      const effects = core.step(input);
      for (const effect of effects) if (effect.type === "journal") journaling.push(effect.ticket);
      const messages = effects.flatMap((effect) =>
        effect.type === "broadcast" || effect.type === "send" ? [effect.message] : [],
      );
      return messages.flatMap((message) => (message.type === "STATUS" ? [message.regency] : []));
    };
    const heartbeat = (): number[] => {
      nowUs += 500_000;
      return told({ type: "tick", nowUs, wallMs: 1_000 });
    };
    for (const from of OTHERS)
      told({ type: "message", from, message: { type: "STOP", view: 0, regency: 1, named: [] } });
    expect(core.state.regency).toBe(1);
    expect([...heartbeat(), ...told({ type: "connected", peer: 0 })]).toEqual([0, 0]);
    for (const ticket of journaling.splice(0)) told({ type: "journaled", ticket });
    expect(heartbeat()).toEqual([1]);
  });

  it("a recovering replica answers peers' recovery queries only once it has recovered", () => {
    const at = { forgotten: { until: 5, regency: 0 }, executed: 9 };
    expect(alone({ ...at, certified: 5 }).voteRecovery.factsFor(0)).toBeNull();
    expect(alone({ ...at, forgotten: null, certified: 4 }).voteRecovery.factsFor(0)).not.toBeNull();
  });

  it.each([
    { self: 9, answers: 3, executed: 6, recovers: true },
    { self: 9, answers: 2, executed: 6, recovers: false },
    { self: 9, answers: 3, executed: 5, recovers: false },
    { self: 3, answers: 3, executed: 6, recovers: false },
  ])("only a joiner recovers without a further decision: %j", ({ self, answers, executed, recovers }) => {
    const { context, voteRecovery } = alone({ self, forgotten: UNBOUNDED, certified: 6, executed });
    for (const from of OTHERS.slice(0, answers)) voteRecovery.onOffer(from, { ...offered(3, 1), yourWrite: null });
    completeChecks(context);
    completeWrites(context);
    voteRecovery.onTimers();
    completeWrites(context);
    expect(voteRecovery.active).toBe(recovers);
  });

  it("a joiner's requested leader term fits into 32 bits, whatever a member claims", () => {
    const { context, voteRecovery } = alone({ self: 9, forgotten: UNBOUNDED, certified: 6 });
    for (const from of OTHERS)
      voteRecovery.onOffer(from, { ...offered(3, 1), yourWrite: null, wanted: from === 0 ? 0xffff_ffff : 0 });
    completeChecks(context);
    completeWrites(context);
    voteRecovery.onTimers();
    expect(completeWrites(context)[0]).toEqual({ type: "wanted", view: 0, regency: 0xffff_ffff });
  });

  it("a replica that learns a view's last batch from the log makes the view link from later ACCEPTs", () => {
    const context = new CoreContext(optionsOf());
    const end = new ViewEnd(context, () => undefined);
    end.decided({ next: {}, digest: GENESIS, bytes: new Uint8Array(), batch: { instance: 7 } } as never, GENESIS);
    const vote = { ...PLACE, instance: 7, digest: GENESIS };
    for (const from of OTHERS)
      end.receive(from, { type: "SIGNED_ACCEPT", ...vote, signature: signerOf(from)(acceptStatement(CLUSTER, vote)) });
    completeChecks(context);
    expect(context.takeEffects()).toMatchObject([{ type: "viewLink", link: { instance: 7 } }]);
  });

  it("a replica that is not a member reports a peer as faulty if the peer claims that it has voted", () => {
    const { context, voteRecovery } = alone({ self: 9, forgotten: null, certified: 6 });
    voteRecovery.onOffer(0, offered(9, 7));
    completeChecks(context);
    expect(voteRecovery.forgotten).toBeNull();
    expect(context.takeEffects()).toContainEqual({ type: "misbehaved", replica: 0, code: "OFFER_WRITE" });
  });

  it("a replica does not infer a rollback from its own vote in a later leader term, sent since its last start", () => {
    let write: MessageOf<"WRITE"> | null = null;
    const watch = (from: number, _to: number, message: Message): Message[] => {
      if (from === 3 && message.type === "WRITE") write = message;
      return [message];
    };
    const cluster = started({ n: 4, liar: watch });
    run(cluster, 3);
    for (const id of OTHERS) cluster.receive(replica(cluster, id), 3, stop(1));
    cluster.input(replica(cluster, 0), { type: "draining" });
    cluster.settle(40);
    run(cluster, 3);
    expect(write).not.toBeNull();
    const { regency, instance, digest, signature } = write as unknown as MessageOf<"WRITE">;
    expect(regency).toBeGreaterThan(0);
    const place = { view: 0, regency, wanted: regency, decided: instance, newest: null };
    const nothing = { logFirst: 0, logBytes: 0, checkpoints: [], roots: [] };
    const yourWrite = { regency, instance, digest, signature };
    const offer: Message = { type: "OFFER", ...place, ...nothing, yourWrite };
    for (const id of OTHERS) cluster.receive(replica(cluster, 3), id, offer);
    cluster.settle(4);
    expect(replica(cluster, 3).core.state).toMatchObject({ forgotten: false, heard: true });
  });

  it("a peer that forges the recovering replica's vote is reported and does not block recovery", () => {
    const liar = (from: number, _to: number, message: Message): Message[] => {
      if (from !== 0 || message.type !== "OFFER" || !message.newest) return [message];
      const { regency, instance, digest } = message.newest;
      const yourWrite = { regency, instance: instance + 50, digest, signature: new Uint8Array(64) };
      return [{ ...message, yourWrite, wanted: 1_000_000, newest: { ...message.newest, instance: instance + 50 } }];
    };
    const cluster = started({ n: 4, liar });
    run(cluster, 3);
    loseDisk(cluster, 3);
    cluster.settle(40);
    run(cluster, 2);
    expect(replica(cluster, 3).core.state.forgotten).toBe(false);
    expect(replica(cluster, 3).core.state.regency).toBeLessThan(10);
    expect(cluster.misbehaviour.some(({ code }) => code === "OFFER_WRITE" || code === "OFFER_CERTIFICATE")).toBe(true);
  });

  it.each(["lost", "rolled back"])(
    "a replica whose disk was %s serves no reads until it has re-executed its earlier instances",
    (how) => {
      const cluster = started({ n: 4 });
      run(cluster, 2);
      const old = how === "lost" ? null : copyOfDisk(replica(cluster, 3).disk);
      run(cluster, 4);
      const before = replica(cluster, 3).executedUpTo;
      cluster.crash(3);
      cluster.replaceDisk(3, old);
      cluster.restart(3);
      expect(replica(cluster, 3).core.current).toBe(false);
      for (let step = 0; step < 4_000; step++) {
        cluster.randomStep();
        if (replica(cluster, 3).core.current) expect(replica(cluster, 3).executedUpTo).toBeGreaterThanOrEqual(before);
      }
      cluster.settle(40);
      expect(replica(cluster, 3).core.current).toBe(true);
    },
  );

  it("a running replica does not infer a rollback from unsolicited reports of its current votes", () => {
    const cluster = started({ n: 4 });
    run(cluster, 4);
    cluster.settle(4);
    const [shower] = cluster.replicas as [SimulatedReplica];
    for (const id of [1, 2, 3]) {
      cluster.receive(shower, id, { type: "FETCH_OFFER", ...PLACE, rootsFrom: 0 });
    }
    cluster.settle(4);
    expect(cluster.replicas.map(({ core }) => core.state.forgotten)).toEqual([false, false, false, false]);
    expect(cluster.replicas.map(({ core }) => core.state.heard)).toEqual([true, true, true, true]);
    run(cluster, 1);
    expect(new Set(cluster.heights()).size).toBe(1);
  });

  it("a replica rate-limits each peer's recovery queries (FETCH_OFFER)", () => {
    const cluster = started({ n: 4 });
    cluster.tick(1_000_000);
    const { core } = replica(cluster, 0);
    const ask = { type: "FETCH_OFFER", ...PLACE, rootsFrom: 0 } as const;
    const answers = (from: number) => core.step({ type: "message", from, message: ask }).length;
    expect([answers(1), answers(1), answers(1), answers(2)]).toEqual([1, 0, 0, 1]);
    cluster.tick(200_000);
    expect(answers(1)).toBe(1);
  });

  it("a peer that claims a huge leader term delays recovery only until the slower peers have answered", () => {
    let slow = true;
    const liar = (from: number, to: number, message: Message): Message[] => {
      if (message.type !== "OFFER" || to !== 6) return [message];
      if (from === 0) return [{ ...message, wanted: 4_000_000_000 }];
      return slow && from > 3 ? [] : [message];
    };
    const cluster = started({ n: 7, liar });
    run(cluster, 3);
    loseDisk(cluster, 6);
    cluster.settle(80);
    const { state } = replica(cluster, 6).core;
    expect(state).toMatchObject({ heard: true, forgotten: true });
    expect(state.wantedRegency, "a regency that a faulty peer may have invented is not requested").toBeLessThan(10);
    slow = false;
    cluster.settle(40);
    run(cluster, 2);
    expect(replica(cluster, 6).core.state).toMatchObject({ forgotten: false });
    expect(replica(cluster, 6).core.state.regency).toBeLessThan(10);
  });

  it("a recovering replica does not vote in a view's first instance even if no peer has a certificate of that view", () => {
    const { context, voteRecovery } = alone({
      forgotten: { until: null, regency: 0 },
      certified: 0,
      firstInstance: 10,
      hear: 2,
    });
    const { yourWrite: _, ...nothing } = offered(3, 1);
    for (const from of OTHERS) voteRecovery.onOffer(from, { ...nothing, yourWrite: null });
    completeChecks(context);
    const records = context.takeEffects().flatMap((effect) => (effect.type === "journal" ? effect.records : []));
    expect(records).toEqual([{ type: "forgotten", until: 10, regency: 0 }]);
  });

  it("a recovering replica sends no leader change report (STOPDATA) until it has accepted a new batch", () => {
    const cluster = started({ n: 4 });
    run(cluster, 3);
    loseDisk(cluster, 3);
    const { core } = replica(cluster, 3);
    let reported = false;
    const step = core.step.bind(core);
    core.step = (input) => {
      const effects = step(input);
      for (const effect of effects) {
        if (effect.type !== "send" || effect.message.type !== "STOPDATA") continue;
        reported = true;
        expect(effect.message.record, "a recovering replica must not report that it accepted nothing").not.toBeNull();
      }
      return effects;
    };
    cluster.tick(60_000);
    for (const id of OTHERS) cluster.receive(replica(cluster, id), 0, stop(1));
    cluster.settle(60);
    run(cluster, 3);
    cluster.input(replica(cluster, cluster.replicas[0]?.core.state.leader ?? 0), { type: "draining" });
    cluster.settle(40);
    run(cluster, 2);
    expect(reported).toBe(true);
    expect(new Set(cluster.heights()).size).toBe(1);
  });
});

const NOTHING = {
  regency: 0,
  wanted: 0,
  base: 0,
  forgotten: null,
  keptCertificate: null,
  newest: null,
  newestAccepted: null,
  lastRecord: null,
  cleanStop: [],
};

interface Alone {
  readonly context: CoreContext;
  readonly voteRecovery: VoteRecovery;
}

/** The vote recovery of a single replica that holds a certificate for instance `certified`. */
function alone(at: {
  self?: number;
  forgotten: Forgotten | null;
  certified: number;
  executed?: number;
  firstInstance?: number;
  /** How many others it waits for. */
  hear?: number;
}): Alone {
  const { self = 3, forgotten, certified, executed = certified, firstInstance = 1, hear = 0 } = at;
  const context = new CoreContext({ ...optionsOf(self), firstInstance });
  const start = startOf({ ...NOTHING, forgotten, hear }, { instance: 0, digest: GENESIS, timestampMs: 0 });
  const newest = { ...PLACE, instance: certified, digest: GENESIS, votes: [] };
  const milestones = { executedUpTo: executed, certifiedUpTo: certified, newestAccepted: newest };
  const voteRecovery = new VoteRecovery(context, milestones, { number: 0 }, start);
  return { context, voteRecovery };
}

/** A replica whose lost votes reach up to instance 5 and leader term 3, and which has since come this far. */
function recovering(at: { certified: number; executed: number; regency: number }): Alone & { records: CoreRecord[] } {
  const context = new CoreContext(optionsOf());
  const start = startOf(
    { ...NOTHING, forgotten: UNBOUNDED, hear: 2 },
    { instance: 0, digest: GENESIS, timestampMs: 0 },
  );
  const certificate = (instance: number) => ({ ...PLACE, instance, digest: GENESIS, votes: [] });
  const milestones = { executedUpTo: 0, certifiedUpTo: 0, newestAccepted: certificate(4) };
  const voteRecovery = new VoteRecovery(context, milestones, { number: at.regency }, start);
  for (const from of OTHERS) voteRecovery.onOffer(from, { ...offered(3, 1), yourWrite: null, wanted: 3 });
  completeChecks(context);
  const records = completeWrites(context);
  const { executed: executedUpTo, certified: certifiedUpTo } = at;
  Object.assign(milestones, { executedUpTo, certifiedUpTo, newestAccepted: certificate(certifiedUpTo) });
  voteRecovery.onTimers();
  return { context, voteRecovery, records: [...records, ...completeWrites(context)] };
}

/** Replica 0 shows `self` its vote, signed with its key. */
function offered(self: number, instance: number): MessageOf<"OFFER"> {
  const write = { ...PLACE, instance, digest: GENESIS };
  const yourWrite = { ...write, signature: signerOf(self)(writeStatement(CLUSTER, write)) };
  const nothing = { newest: null, logFirst: 0, logBytes: 0, checkpoints: [], roots: [] };
  return { type: "OFFER", ...PLACE, wanted: 0, decided: 6, ...nothing, yourWrite };
}

/** Whether a report of its own vote in `instance` makes the replica detect a rollback. */
function detectsRollback({ context, voteRecovery }: Alone, instance: number): boolean {
  voteRecovery.onOffer(0, offered(3, instance));
  completeChecks(context);
  return voteRecovery.forgotten !== null;
}

function completeChecks(context: CoreContext): void {
  for (const effect of context.takeEffects()) {
    if (effect.type === "verify") {
      const valid = effect.checks.map((check) => fastCrypto.verify(check.publicKey, check.statement, check.signature));
      context.verified(effect.ticket, valid);
    } else context.emit(effect);
  }
}

function completeWrites(context: CoreContext): CoreRecord[] {
  const writes = context.takeEffects().filter((effect) => effect.type === "journal");
  for (const { ticket } of writes) context.journaled(ticket);
  return writes.flatMap(({ records }) => records);
}

function optionsOf(self = 3): ContextOptions {
  const { view } = new CoreCluster({ n: 4, seed: 1 });
  return {
    view,
    self,
    ...IDLE_DRIVER,
    crypto: fastCrypto,
    signer: signerOf(self),
    authenticate: () => "authentic",
    settled: () => false,
    levelNewest: LEVEL_NEWEST,
    level: () => LEVEL_NEWEST,
    firstInstance: 1,
    viewAt: () => view,
    options: {
      bandwidthMbitMin: BANDWIDTH_MBIT_MIN,
      batchRequestsMax: 8,
      batchBytesMax: 1_000_000,
      batchWaitUs: 1_000,
      farUs: Number.POSITIVE_INFINITY,
      clockDriftMs: 5_000,
      requestTimeoutMs: 300,
      statusIntervalMs: 250,
      executionLagMax: 16,
      emptyLagMax: 10,
    },
  };
}

function coreOf(start: Start): Core {
  return new Core(optionsOf(), start);
}

function stop(regency: number): Message {
  return { type: "STOP", view: 0, regency, named: [] };
}
