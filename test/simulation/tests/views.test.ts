// Tier: simulation
/** Views change while clients write (protocol section 7): whole replicas, SDK included, on a virtual clock. */
import { describe, expect, it } from "vitest";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import type { Identity } from "../../../protocol/crypto/identity.ts";
import type { Change } from "../../../protocol/membership/reconfiguration.ts";
import { encodeLink, type Link } from "../../../protocol/membership/view-chain.ts";
import { certificateChecks } from "../../../protocol/ordering/certificate.ts";
import { type Message, statusStatement, writeStatement } from "../../../protocol/ordering/messages.ts";
import { faultsTolerated, type Mode, memberOf, type ReplicaId, type View } from "../../../protocol/ordering/view.ts";
import type { Driver } from "../../../server/replica/driver.ts";
import { SOAK, sampled, variants } from "../../support/soak.ts";
import { Administrator, addressAt, administratorIn } from "../administration.ts";
import { AgreementChecker } from "../checkers/agreement.ts";
import { StateRootsChecker } from "../checkers/state-roots.ts";
import { identityOfMember } from "../crypto.ts";
import type { Machine } from "../machine.ts";
import { drawOddPlan } from "../plan.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;
const RESEND_SECONDS = 3;

interface Sizes {
  readonly n?: number;
  readonly mode?: Mode;
  readonly joining?: number;
  readonly seed?: number;
  readonly checkpointPeriod?: number;
  readonly commands?: number;
}

function worldOf(options: Sizes = {}) {
  const { n = 4, mode = "bft", seed = 9, joining = 0, checkpointPeriod = 1_000, commands = 5_000 } = options;
  const { workload, consensus } = drawOddPlan(seed);
  const sizes = {
    seed,
    n,
    f: faultsTolerated({ n, mode }),
    mode,
    clients: 3,
    workload: { ...workload, commands, callers: 2, thinkUs: 150_000 },
    consensus,
  };
  const observers = ({ crypto, cluster: { id, genesis } }: World) => [
    new AgreementChecker({ crypto, cluster: id, genesis }),
    new StateRootsChecker(),
  ];
  const world = new World({ ...sizes, joining, checkpointPeriod, signedRequests: false, observers });
  const retired: number[] = [];
  world.onRetired = ({ self }) => retired.push(self);
  return { world, administrator: new Administrator(world), retired, sleeping: new Set<number>() };
}

/** Orders the change, and runs until every running member of the new view has installed it. */
async function changed(at: ReturnType<typeof worldOf>, change: Change, seconds = 20): Promise<void> {
  const { world, administrator } = at;
  const before = administrator.view.id;
  const done = (): boolean => {
    const { view } = administrator;
    if (view.id === before) return false;
    const awake = view.members.filter(({ id }) => !at.sleeping.has(id));
    return awake.every(({ id }) => world.machines[id]?.replica?.core.state.view === view.id);
  };
  // The administrator retries like any client until it gets an answer.
  for (let left = seconds; left > 0 && !done(); left -= RESEND_SECONDS) {
    if (administrator.view.id === before) administrator.order(change);
    await world.run({ untilUs: world.nowUs + RESEND_SECONDS * SECOND_US, done });
  }
  expect(administrator.view.id).toBe(before + 1);
  expect(done(), world.machines.map((machine) => world.standing(machine)).join("; ")).toBe(true);
}

interface Key {
  readonly id: ReplicaId;
  readonly identity: Identity;
}

/** Every key that a member had in one of these views. */
function keysEver(views: readonly View[]): Key[] {
  const keys = new Map<Uint8Array, Key>();
  for (const { members } of views)
    for (const member of members) {
      const identity = identityOfMember(member);
      keys.set(identity.signKey, { id: member.id, identity });
    }
  return [...keys.values()];
}

/** In every view, a quorum of its keys makes a valid certificate, and one key from another view invalidates it. */
function expectOldKeysRejected({ crypto, cluster, views }: World): void {
  const counts = (view: View, keys: readonly Key[]): boolean => {
    const place = { view: view.id, regency: 1, instance: 1_000, digest: crypto.sha256(EMPTY) };
    const statement = writeStatement(cluster.id, place);
    const votes = keys.map(({ id, identity }) => ({
      replica: id,
      signature: crypto.signer(identity.signSeed)(statement),
    }));
    const checks = certificateChecks(view, { ...place, votes });
    return checks?.every((check) => crypto.verify(check.publicKey, check.statement, check.signature)) ?? false;
  };
  let old = 0;
  for (const view of views) {
    const current = view.members.map((member) => ({ id: member.id, identity: identityOfMember(member) }));
    expect(counts(view, current.slice(0, view.quorum))).toBe(true);
    for (const key of keysEver(views)) {
      if (current.some(({ identity }) => identity === key.identity)) continue;
      old++;
      const others = current.filter(({ id }) => id !== key.id).slice(0, view.quorum - 1);
      expect(counts(view, [...others, key]), `replica ${key.id} in view ${view.id}`).toBe(false);
    }
  }
  expect(old).toBeGreaterThan(views.length);
}

function status(world: World, identity: Identity, at: { view: number; regency: number }): Message {
  const { crypto, cluster, decided } = world;
  const statement = { ...at, decided, digest: crypto.sha256(EMPTY), abstainingUntil: 0 };
  return {
    type: "STATUS",
    ...statement,
    signature: crypto.signer(identity.signSeed)(statusStatement(cluster.id, statement)),
  };
}

function statusAt({ machines }: World, id: ReplicaId): { view: number; regency: number } {
  const state = machines[id]?.replica?.core.state;
  if (!state) throw new Error(`replica ${id} does not run`);
  return { view: state.view, regency: state.regency };
}

/** Expects five more instances to be decided. */
async function progresses({ world }: ReturnType<typeof worldOf>, seconds = 5): Promise<void> {
  const before = world.decided;
  await world.run({ untilUs: world.nowUs + seconds * SECOND_US, done: () => world.decided >= before + 5 });
  expect(world.decided).toBeGreaterThanOrEqual(before + 5);
}

describe("a replica that loses its disk after the cluster has grown", () => {
  async function grown(options: Sizes & { readonly joining: number }): Promise<ReturnType<typeof worldOf>> {
    const at = worldOf({ n: 1, ...options });
    at.world.start();
    await at.world.run({ untilUs: 3_000_000 });
    for (let id = 1; id <= options.joining; id++) await changed(at, at.administrator.adding(id), 60);
    if (options.joining === 3) await changed(at, { type: "setF", f: 1 });
    await progresses(at, 20);
    return at;
  }

  /** The replica reaches the newest view, and there it abstains in every instance in which it may have voted. */
  async function loseDiskAndRestart({ world }: ReturnType<typeof worldOf>, id: ReplicaId): Promise<Machine> {
    const machine = world.machines[id] as Machine;
    const { decided } = world;
    machine.crash({ keep: "all", linger: false });
    machine.disk.lose();
    // At first no peer answers, so the replica knows only the founding view.
    const others = world.machines.filter((other) => other !== machine);
    for (const other of others) other.pause();
    machine.start();
    await world.run({ untilUs: world.nowUs + 3 * SECOND_US });
    expect(machine.replica?.core.forgotten?.until ?? null, "no bound without an answer").toBeNull();
    for (const other of others) other.resume();
    const heard = (): boolean => machine.replica?.core.state.view === world.view.id && machine.replica.core.state.heard;
    await world.run({ untilUs: world.nowUs + 60 * SECOND_US, done: heard });
    expect(heard(), world.standing(machine)).toBe(true);
    expect(machine.replica?.core.forgotten?.until).toBeGreaterThanOrEqual(decided);
    return machine;
  }

  const CASES = (["bft", "cft"] as const).flatMap((mode) =>
    [16, 1_000].flatMap((checkpointPeriod) => variants([1], [0]).map((id) => ({ mode, checkpointPeriod, id }))),
  );

  it.each(sampled(4, CASES))(
    "votes again after growth from one member to four (replica $id, $mode mode, checkpoint period $checkpointPeriod)",
    async ({ id, ...sizes }) => {
      const at = await grown({ ...sizes, joining: 3 });
      const machine = await loseDiskAndRestart(at, id);
      const votes = (): boolean => machine.replica?.core.state.forgotten === false;
      await at.world.run({ untilUs: at.world.nowUs + 20 * SECOND_US, done: votes });
      at.world.machines[2]?.crash({ keep: "all", linger: false });
      await progresses(at, 30);
    },
  );

  it.each(sampled(3, CASES))(
    "does not vote where it may have voted before, after growth from one member to two (replica $id, $mode mode, checkpoint period $checkpointPeriod)",
    async ({ id, ...sizes }) => {
      await loseDiskAndRestart(await grown({ ...sizes, joining: 1 }), id);
    },
  );
});

describe("membership (view) changes under load", () => {
  it("all members install the view with a changed address, and the cluster keeps deciding", async () => {
    const at = worldOf();
    at.world.start();
    await at.world.run({ untilUs: 1_500_000 });
    await changed(at, { type: "setAddress", id: 2, address: addressAt("elsewhere") });
    await progresses(at);
  });

  it("after the administrator is replaced while a member is down, only the new key can change the view", async () => {
    const at = worldOf();
    const { world, administrator } = at;
    world.start();
    await world.run({ untilUs: 1_500_000 });
    world.machines[3]?.crash({ keep: "all", linger: false });
    at.sleeping.add(3);
    await changed(at, administrator.replacingAdministrator());
    const inView = (id: number) => world.machines[3]?.replica?.core.state.view === id;
    const elsewhere: Change = { type: "setAddress", id: 2, address: addressAt("elsewhere") };
    administrator.order(elsewhere, administratorIn(0));
    await progresses(at);
    expect(administrator.view.id).toBe(1);
    await changed(at, elsewhere);
    world.machines[3]?.start();
    at.sleeping.delete(3);
    await world.run({ untilUs: world.nowUs + 20 * SECOND_US, done: () => inView(2) });
    expect(inView(2)).toBe(true);
    expect(world.machines[3]?.host?.views.administers(administratorIn(0).signKey)).toBe(false);
  });

  it("in crash mode, the view changes and the cluster keeps deciding while a minority is down", async () => {
    const at = worldOf({ n: 3, mode: "cft", joining: 1 });
    at.world.start();
    await at.world.run({ untilUs: 3_000_000 });
    at.world.machines[1]?.crash({ keep: "all", linger: false });
    at.sleeping.add(1);
    await changed(at, { type: "setAddress", id: 2, address: addressAt("elsewhere") });
    await progresses(at, 20);
    await changed(at, at.administrator.replacing(1, 3), 40);
    await progresses(at, 20);
  });

  if (SOAK)
    it("the cluster keeps deciding while one member after another rotates its keys", async () => {
      const at = worldOf();
      at.world.start();
      await at.world.run({ untilUs: 2_000_000 });
      for (const id of [0, 1, 2, 3]) {
        await changed(at, at.administrator.rotating(id, 1));
        await progresses(at, 20);
      }
    });

  it("a joining replica fetches the state and counts towards the quorum", async () => {
    const at = worldOf({ joining: 1 });
    at.world.start();
    await at.world.run({ untilUs: 4_000_000 });
    await changed(at, at.administrator.adding(4));
    await progresses(at);
    const { machines } = at.world;
    // With one of the others down its vote is needed.
    machines[2]?.crash({ keep: "all", linger: false });
    await progresses(at, 20);
    expect(machines[4]?.replica?.core.lastDecided).toBeGreaterThan(0);
  });

  it("a removed leader retires, and the cluster keeps deciding", async () => {
    const at = worldOf({ joining: 1 });
    at.world.start();
    await at.world.run({ untilUs: 3_000_000 });
    await changed(at, at.administrator.adding(4));
    await changed(at, { type: "remove", id: 0 });
    await progresses(at, 20);
    await at.world.run({ untilUs: at.world.nowUs + 20 * SECOND_US, done: () => at.retired.length > 0 });
    expect(at.retired).toEqual([0]);
  });

  if (SOAK)
    it("the cluster keeps deciding while all members are replaced one by one, and the old ones retire", async () => {
      const at = worldOf({ joining: 4 });
      at.world.start();
      await at.world.run({ untilUs: 3_000_000 });
      for (let id = 0; id < 4; id++) {
        await changed(at, at.administrator.replacing(id, 4 + id), 60);
        await progresses(at, 20);
      }
      expect(at.administrator.view.members.map(({ id }) => id)).toEqual([4, 5, 6, 7]);
      await at.world.run({ untilUs: at.world.nowUs + 20 * SECOND_US, done: () => at.retired.length === 4 });
      expect([...at.retired].sort()).toEqual([0, 1, 2, 3]);
    });

  it("the cluster grows from four to seven members and back, and ignores the keys of former members", async () => {
    const at = worldOf({ joining: 3 });
    at.world.start();
    await at.world.run({ untilUs: 3_000_000 });
    for (const id of [4, 5, 6]) await changed(at, at.administrator.adding(id), 60);
    await changed(at, { type: "setF", f: 2 });
    for (const id of [1, 5]) at.world.machines[id]?.crash({ keep: "all", linger: false });
    await progresses(at, 30);
    for (const id of [1, 5]) at.world.machines[id]?.start();
    await changed(at, { type: "setF", f: 1 }, 60);
    for (const id of [0, 5, 2]) await changed(at, { type: "remove", id }, 60);
    await changed(at, at.administrator.rotating(3, 1), 60);
    await progresses(at, 30);
    expect(at.administrator.view.members.map(({ id }) => id)).toEqual([1, 3, 4, 6]);
    expectOldKeysRejected(at.world);
    const { view, regency } = statusAt(at.world, 4);
    // More than a weak quorum of STATUS messages: from every former member, and from a member's old key.
    for (const { id, identity } of keysEver(at.world.views)) {
      const member = memberOf(at.world.view, id);
      if (member && identityOfMember(member) === identity) continue;
      at.world.machines[4]?.replica?.onMessage(id, status(at.world, identity, { view, regency: 50 }));
    }
    await at.world.run({ untilUs: at.world.nowUs + 3 * SECOND_US });
    expect(statusAt(at.world, 4)).toEqual({ view, regency });
  });

  it("a member that was down for two view changes catches up to the newest view", async () => {
    const at = worldOf({ joining: 1 });
    at.world.start();
    await at.world.run({ untilUs: 3_000_000 });
    const sleeper = at.world.machines[3];
    sleeper?.crash({ keep: "all", linger: false });
    at.sleeping.add(3);
    await changed(at, { type: "setAddress", id: 2, address: addressAt("a") });
    await changed(at, { type: "setAddress", id: 2, address: addressAt("b") });
    at.sleeping.clear();
    sleeper?.start();
    const there = () => sleeper?.replica?.core.state.view === 2 && sleeper.replica.core.lastDecided >= at.world.decided;
    await at.world.run({ untilUs: at.world.nowUs + 60 * SECOND_US, done: there });
    expect(sleeper && at.world.standing(sleeper)).toMatch(/^r3 up decided/);
    expect(there()).toBe(true);
  });

  it("the cluster keeps deciding after repeated power losses of all replicas during a view change", async () => {
    const at = worldOf();
    at.world.start();
    await at.world.run({ untilUs: 2_000_000 });
    const { world, administrator } = at;
    const installed = (id: number): number =>
      world.machines.filter(({ replica }) => replica?.core.state.view === id).length;
    // Each power loss comes when the change is decided, but not yet installed everywhere.
    for (const early of [0, 1, 2, 3]) {
      const next = administrator.view.id + 1;
      administrator.order({ type: "setAddress", id: 1, address: addressAt(`round-${early}`) });
      await world.run({
        untilUs: world.nowUs + 3 * SECOND_US,
        done: () => administrator.view.id === next && installed(next) >= early,
      });
      expect([administrator.view.id, installed(next)]).toEqual([next, early]);
      for (const machine of world.machines) machine.crash({ keep: "none", linger: false });
      for (const machine of world.machines) machine.start();
      await progresses(at, 60);
      await world.run({ untilUs: world.nowUs + 20 * SECOND_US, done: () => installed(next) === 4 });
      expect(installed(next)).toBe(4);
    }
  });

  /**
   * n = 7, f = 2: replicas 0 and 1 might lie and answer in both views. The next view, in which 7 replaces 6, has a
   * quorum of 0, 1, 2, 3 and 7, and makes progress. Replicas 5 and 6 were cut off earlier, and 4 after its ACCEPT, so
   * they remain in the old view. If 4 also answered reads, these three and the liars would be a quorum, and a read
   * would miss the next view's writes.
   */
  it("a replica that has sent ACCEPT for a reconfiguration answers no more reads in the old view", async () => {
    const at = worldOf({ n: 7, joining: 1 });
    const { world, administrator } = at;
    const HOUR_US = 3_600 * SECOND_US;
    const cut = (from: readonly number[], to: readonly number[]): void => {
      world.network.block(
        from.flatMap((a) => to.filter((b) => b !== a).map((b) => [a, b] as [number, number])),
        HOUR_US,
      );
    };
    const all = [0, 1, 2, 3, 4, 5, 6, 7];
    world.start();
    await world.run({ untilUs: 4_000_000 });
    cut([5, 6], all);
    cut(all, [5, 6]);
    // Its ACCEPT leaves long before those of the others.
    for (const machine of world.machines) machine.diskUs = { min: 20_000, max: 30_000 };
    for (const machine of world.machines) if (machine.self === 4) machine.diskUs = { min: 1, max: 5 };
    let accepted = false;
    world.onEffects = (machine, effects) => {
      const signs = effects.some((effect) => effect.type === "broadcast" && effect.message.type === "SIGNED_ACCEPT");
      if (machine.self !== 4 || !signs || accepted) return;
      accepted = true;
      cut(all, [4]);
    };
    const change = administrator.replacing(6, 7);
    const ahead = (): boolean => {
      const state = world.machines[0]?.replica?.core.state;
      const chain = world.machines[0]?.host?.views.chain;
      return state?.view === 1 && state.lastDecided.instance > (chain?.firstInstanceOf(1) ?? 0);
    };
    for (let left = 20; left > 0 && !ahead(); left--) {
      if (administrator.view.id === 0) administrator.order(change);
      await world.run({ untilUs: world.nowUs + RESEND_SECONDS * SECOND_US, done: ahead });
    }
    expect(ahead()).toBe(true);
    expect(accepted).toBe(true);
    const left = [4, 5, 6].map((id) => world.machines[id]?.replica);
    expect(left.map((replica) => replica?.core.state.view)).toEqual([0, 0, 0]);
    expect(left.map((replica) => replica?.readiness.answersReads)).toEqual([false, true, true]);
  });

  it("a restarted replica that completes a view change before it has heard from its peers still enters the next view", async () => {
    // Under load a replica with a held journal falls behind, and never decides the last batch.
    const at = worldOf({ commands: 3 });
    const { world } = at;
    world.start();
    await world.run({ untilUs: 3_000_000 });
    const last = world.machines[3] as Machine;
    last.crash({ keep: "all", linger: false });
    last.start();
    await world.run({ untilUs: world.nowUs + SECOND_US, done: () => last.replica !== null });
    const { core } = last.replica as Driver;
    const step = core.step.bind(core);
    core.step = (input) => {
      const unheard = input.type === "message" && input.message.type === "OFFER";
      return unheard || input.type === "viewLink" ? [] : step(input);
    };
    await world.run({ untilUs: world.nowUs + 1.5 * SECOND_US });
    expect(core.state.heard).toBe(false);
    await changed(at, { type: "setAddress", id: 1, address: addressAt("x") });
    expect(core.state.heard, "the end of the view has released the journal").toBe(true);
  });

  it("a replica that lost its state store replays the view change, and does not vote where it may already have voted", async () => {
    const at = worldOf({ commands: 3 });
    const { world } = at;
    world.start();
    await world.run({ untilUs: 4_000_000 });
    await changed(at, { type: "setAddress", id: 1, address: addressAt("x") });
    const last = world.machines[3] as Machine;
    const end = world.decided;
    last.crash({ keep: "all", linger: false });
    last.disk.loseState();
    last.disk.loseViews();
    last.start();
    const views: number[] = [];
    const there = (): boolean => {
      const state = last.replica?.core.state;
      if (state && views.at(-1) !== state.view) views.push(state.view);
      return state?.view === 1;
    };
    await world.run({ untilUs: world.nowUs + 20 * SECOND_US, done: there });
    expect(there()).toBe(true);
    expect(views, "it goes through the end of the view before").toEqual([0, 1]);
    expect(last.replica?.core.state.abstainingUntil).toBe(end + 1);
  });

  it("the proof of a view change alone moves an otherwise up-to-date replica into the next view", async () => {
    const at = worldOf({ commands: 3 });
    const { world } = at;
    world.start();
    await world.run({ untilUs: 4_000_000 });
    const others = [0, 1, 2];
    const paths = others.flatMap((id) => [[3, id] as [number, number], [id, 3] as [number, number]]);
    world.network.block(paths, 3_600 * SECOND_US);
    const last = world.machines[3];
    // Let the messages in flight arrive and be decided everywhere.
    await world.run({ untilUs: world.nowUs + SECOND_US / 2 });
    at.sleeping.add(3);
    const decided = last?.replica?.core.lastDecided ?? 0;
    const chain = () => world.machines[0]?.host?.views.chain;
    await changed(at, { type: "setAddress", id: 1, address: addressAt("x") });
    const link = chain()?.linkFrom(0) as Link;
    expect(link.instance - 1).toBe(decided);
    last?.replica?.onMessage(0, { type: "LINKS", view: 1, regency: 0, links: [encodeLink(link)] });
    await world.run({ untilUs: world.nowUs + 5 * SECOND_US });
    expect(last?.host?.views.chain.newest.id).toBe(1);
    expect(last?.replica?.core.state.view).toBe(1);
  });
});
