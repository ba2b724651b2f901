/**
 * One run of the search for stranded clusters (protocol section 7, "No accepted change strands the cluster"). An
 * operator makes random changes as `kv` does, without `--force`. A client writes all the time. After each change, the
 * members that `kv` named are started, and the cluster must serve. At the end, a party may withhold its approval
 * of a proposal that the operator abandons, and send it later.
 */
import { absenceWarnings } from "../../../admin/reads/absence.ts";
import { STOPS_CLUSTER, STRANDS_CLUSTER } from "../../../admin/review/finding.ts";
import { type PlannedChange, reconfigurationsIn } from "../../../admin/review/plan.ts";
import { type ProposedChange, stepsOf } from "../../../admin/route/steps.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { type Address, addressIn, type Change } from "../../../protocol/membership/reconfiguration.ts";
import { faultsTolerated, type Mode, memberOf } from "../../../protocol/ordering/view.ts";
import { Administrator, addressAt, joiner } from "../administration.ts";
import { Stall, Violation } from "../contract.ts";
import { type Failure, failureOf } from "../failures.ts";
import type { Machine } from "../machine.ts";
import { type Random, seeded } from "../random.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { Clients } from "./clients.ts";
import { answersReady, sourcesIn, warnsOfAbandoned } from "./reports.ts";
import { Trouble } from "./trouble.ts";

export interface Task {
  readonly seed: number;
  readonly mode: Mode;
}

export interface Outcome {
  readonly failure: Failure | null;
  /** What the operator and the faults did. */
  readonly story: readonly string[];
  readonly counts: { made: number; paused: number; refused: number };
}

const SIZES = { bft: [1, 1, 2, 3, 4, 4, 4, 4, 5, 7], cft: [1, 1, 2, 3, 3, 3, 3, 4, 5, 5] } as const;
const CHANGES = 3;
const PATIENCE_US = 180 * SECOND_US;
const PAUSES_US = [20_000, 200_000, 200_000, 2_000_000];
const POLL_US = SECOND_US / 4;
const VOTES: readonly string[] = ["PROPOSE", "WRITE", "ACCEPT", "SIGNED_ACCEPT", "SYNC"];

export class MembersRun {
  readonly #world: FaultFreeWorld;
  readonly #random: Random;
  readonly #trouble: Trouble;
  readonly #administrator: Administrator;
  readonly #clients: Clients;
  readonly #story: string[] = [];
  readonly #counts = { made: 0, paused: 0, refused: 0 };
  #written = 0;

  constructor({ seed, mode }: Task, listener?: (line: string) => void) {
    const random = seeded(seed);
    const n = random.pick<number>(SIZES[mode]);
    const f = random.chance(0.15) ? 0 : faultsTolerated({ n, mode });
    const consensus = { ...RELEASE_CONSENSUS, emptyLagMax: random.pick([4, 64]) };
    const checkpointPeriod = random.pick([2 * (n + CHANGES), 100_000, 100_000]);
    this.#world = new FaultFreeWorld({
      seed,
      mode,
      n,
      f,
      joining: CHANGES,
      consensus,
      checkpointPeriod,
      ...(listener && { listener }),
    });
    this.#random = random;
    this.#trouble = new Trouble(this.#world, (text) => this.#note(text));
    this.#clients = new Clients(this.#world);
    this.#administrator = new Administrator(this.#world);
    for (const machine of this.#world.machines) machine.choosesPeers = true;
    this.#world.onRetired = (machine) => void this.#world.scheduler.after(0, () => this.#trouble.switchOff(machine));
    this.#checkReplays();
    this.#note(`n=${n} f=${f}, a checkpoint every ${checkpointPeriod}`);
  }

  async judge(): Promise<Outcome> {
    const world = this.#world;
    let over = false;
    this.#operate().then(
      () => (over = true),
      (error: unknown) => world.scheduler.fail(error),
    );
    const failure = await world.run({ untilUs: Number.MAX_SAFE_INTEGER, done: () => over }).then(() => null, failureOf);
    return { failure, story: this.#story, counts: this.#counts };
  }

  #checkReplays(): void {
    const votedIn = new Map<Machine, number>();
    this.#world.effectWatchers.push((machine, effect) => {
      if (effect.type !== "broadcast" || !VOTES.includes(effect.message.type)) return;
      const { view, type } = effect.message;
      if (view >= (votedIn.get(machine) ?? 0)) votedIn.set(machine, view);
      else
        this.#world.scheduler.fail(
          new Violation("views", `${machine.name} sends a ${type} in view ${view}, which it had left`),
        );
    });
  }

  async #operate(): Promise<void> {
    const [random, trouble] = [this.#random, this.#trouble];
    for (const machine of trouble.members) machine.start();
    await this.#await("the founding", () => this.#world.level === LEVEL_NEWEST);
    await this.#requireService();
    const pauseUs = random.pick(PAUSES_US);
    this.#note(`a client writes every ${pauseUs / 1_000} ms`);
    this.#clients.writeSteadily(pauseUs).catch((error: unknown) => this.#world.scheduler.fail(error));
    for (let left = CHANGES; left > 0; left--) {
      while (random.chance(0.55)) trouble.fail(random.pick(trouble.members));
      if (random.chance(0.3)) await this.#requireService();
      while (random.chance(0.2)) trouble.disturb(random.pick(trouble.members));
      if (random.chance(0.15)) await this.#requireService(20);
      if (random.chance(0.1)) trouble.switchOff(random.pick(trouble.members));
      await this.#apply(this.#drawChanges());
      if (random.chance(0.3)) trouble.fail(random.pick(trouble.members));
      await this.#requireService();
      if (!random.chance(0.2)) continue;
      for (const machine of trouble.members) trouble.disturb(machine, "damage");
      await this.#requireService();
    }
    for (const machine of trouble.members) trouble.switchOn(machine);
    await this.#requireService();
    const { acknowledged } = this.#clients;
    await this.#await("the steady writer", () => this.#clients.acknowledged > acknowledged);
    if (random.chance(0.5)) await this.#abandon();
  }

  /**
   * The operator replaces a proposal, and gives up the key or the replica that it names as soon as `kv` allows. A party
   * has kept the last approval and the READY. It sends them before or after the replacement, and then stops its
   * replica.
   */
  async #abandon(): Promise<void> {
    const [world, random, trouble, administrator] = [this.#world, this.#random, this.#trouble, this.#administrator];
    const { view } = world;
    await this.#await("the recovery of all members", () => trouble.spare === view.f);
    const { id } = random.pick(view.members);
    const joins = view.idsBelow < world.machines.length && random.chance(0.5);
    const machine = this.#machine(joins ? view.idsBelow : id);
    const planned: Change = joins
      ? { type: "replace", id, member: joiner(machine.self), ready: null }
      : administrator.rotating(id, view.id + CHANGES);
    const change = await this.#complete(planned);
    // Like any absent joiner, one that was emptied since its READY can stop the cluster. Only `kv` checks that.
    const absence = await absenceWarnings(sourcesIn(world), [{ expected: view.digest, change }], { signed: true });
    if (absence.length > 0) return;
    const send = administrator.sign(change);
    const replacement = administrator.rotating(id, view.id + CHANGES + 1);
    const keeps = warnsOfAbandoned(world, { abandoned: change, replacement });
    this.#note(`the operator abandons a ${change.type} of ${id}, and is ${keeps ? "" : "not "}warned`);
    if (random.chance(0.3)) {
      await this.#order(replacement);
      if (joins) trouble.giveUp(machine);
      this.#note("a party sends the void change");
      send();
      await this.#requireService();
      if (world.view.id > view.id + 1) throw new Violation("views", "a change of an earlier view was executed");
      return;
    }
    this.#note("a party completes it");
    await this.#await("the withheld change", (polls) => {
      if (world.view.id === view.id && polls % 8 === 0) send();
      return world.view.id > view.id;
    });
    // A lost key is missed only from the new view on.
    if (!keeps) trouble.giveUp(machine);
    await this.#requireService();
    const others = trouble.members.filter((each) => each !== machine);
    for (const faulty of others.slice(0, view.f)) trouble.giveUp(faulty);
    await this.#requireService();
  }

  #drawChanges(): PlannedChange[] {
    const { view, crypto, level, nowUs } = this.#world;
    const { n, f, mode, members } = view;
    const { id, signKey } = this.#random.pick(members);
    const member = joiner(view.idsBelow);
    const changes: ProposedChange[] = [
      { type: "add", member },
      { type: "replace", id, member },
      this.#random.chance(0.5)
        ? { type: "setAddress", id, address: addressAt(`h${nowUs}`) }
        : (this.#administrator.rotating(id, view.id) as ProposedChange),
    ];
    if (n > 1) changes.push({ type: "removeParty", name: "leaving" });
    if (f > 0) changes.push({ type: "setF", f: this.#random.below(f) });
    if (f < faultsTolerated({ n, mode })) changes.push({ type: "setF", f: f + 1 });
    const context = {
      view,
      level,
      names: new Map([[hex(signKey), "leaving"]]),
      isOpen: true,
    };
    return reconfigurationsIn(stepsOf(crypto, this.#random.pick(changes), context));
  }

  async #apply(changes: readonly PlannedChange[]): Promise<void> {
    for (const [at, { expected, change: planned }] of changes.entries()) {
      this.#note(`kv: ${planned.type} ${"id" in planned ? planned.id : "f" in planned ? planned.f : ""}`);
      const change = await this.#complete(planned);
      const warnings = await absenceWarnings(sourcesIn(this.#world), [{ expected, change }, ...changes.slice(at + 1)], {
        signed: true,
      });
      const stop = warnings.find(({ code }) => code === STOPS_CLUSTER)?.text ?? "";
      if (warnings.some(({ code }) => code === STRANDS_CLUSTER)) {
        this.#note("kv refuses");
        this.#counts.refused++;
        return this.#returnToBound();
      }
      const to = this.#world.view.n === 1 && change.type !== "add" ? addressIn(change) : null;
      await this.#order(change);
      this.#counts[stop ? "paused" : "made"]++;
      if (stop) await this.#sleepUpTo(15);
      for (const [, id] of stop.matchAll(/replica (\d+) \(/g)) this.#trouble.switchOn(this.#machine(Number(id)));
      if (to) await (await this.#connect(to)).close();
    }
  }

  /**
   * Adds the READY, if the change needs one. A joiner may also be emptied after it, as while a `--sign-only` file
   * circulates.
   */
  async #complete(change: Change): Promise<Change> {
    if (!("ready" in change)) return change;
    const [random, trouble, administrator] = [this.#random, this.#trouble, this.#administrator];
    const machine = this.#machine("member" in change ? change.member.id : change.id);
    trouble.switchOn(machine);
    machine.start();
    const awaitReady = (): Promise<void> =>
      this.#await(`the READY of ${machine.name}`, async (polls) => {
        if (polls === 20) {
          this.#returnToBound();
          // While it waits, `kv` orders a request every 5 s.
          await this.#requireService(1);
        }
        if ("member" in change && polls % 8 === 0)
          for (const { host } of trouble.members) host?.invite(administrator.invitationFor(change.member));
        return answersReady(machine);
      });
    if (change.type === "rotateKey")
      return awaitReady().then(() => administrator.rotating(change.id, this.#world.view.id));
    if (random.chance(0.4)) trouble.restartEmpty(machine);
    await awaitReady();
    if (machine.replica?.core.forgotten) throw new Violation("views", `${machine.name} is READY, but cannot vote`);
    if (random.chance(0.12)) trouble.restartEmpty(machine);
    if (random.chance(0.15)) trouble.disturb(machine);
    if (random.chance(0.25) && trouble.spare >= 0) {
      trouble.disturb(machine, "lag");
      await this.#requireService(20);
    }
    return change.type === "add"
      ? administrator.adding(machine.self)
      : administrator.replacing(change.id, machine.self);
  }

  /** Disturbs machines while the view ends. A member that leaves may fail for good. */
  async #order(change: Change): Promise<void> {
    const [world, random, trouble] = [this.#world, this.#random, this.#trouble];
    const { scheduler, view } = world;
    const soon = (run: () => void): unknown =>
      scheduler.after(scheduler.between(0, random.pick([10_000, 30_000, 500_000])), run);
    const involved = [...trouble.members, ...("member" in change ? [this.#machine(change.member.id)] : [])];
    while (random.chance(0.5)) soon(() => trouble.disturb(random.pick(involved)));
    if ((change.type === "remove" || change.type === "replace") && trouble.spare > 0 && random.chance(0.3))
      soon(() => trouble.switchOff(this.#machine(change.id)));
    await this.#await("the change", (polls) => {
      if (world.view.id > view.id) return true;
      if (polls === 20) this.#returnToBound();
      if (polls % 8 === 0) this.#administrator.order(change);
      return false;
    });
  }

  /** With more than f absent members, the cluster may pause without any change. */
  #returnToBound(): void {
    if (this.#trouble.spare < 0) for (const machine of this.#trouble.members) this.#trouble.switchOn(machine);
  }

  #stalled(error: unknown): never {
    throw this.#stall(`a client (${error})`);
  }

  /** Connecting fails at once while a needed member still has its key of the previous view. */
  #connect(at?: Address, untilUs = this.#world.nowUs + PATIENCE_US): Promise<Kv<string>> {
    const world = this.#world;
    return this.#clients.connect(PATIENCE_US / 1_000, at).catch(async (error) => {
      if (world.nowUs >= untilUs) this.#stalled(error);
      await world.scheduler.sleep(SECOND_US);
      return await this.#connect(at, untilUs);
    });
  }

  /** A new command of the operator finds the last writes, and adds some. */
  async #requireService(writes = this.#random.pick([1, 1, 1, 3, 20])): Promise<void> {
    const world = this.#world;
    const stalled = (error: unknown): never => this.#stalled(error);
    const kv = await this.#connect();
    const found = Number((await kv.get("k").catch(stalled))?.value ?? 0);
    if (found !== this.#written) throw new Violation("durability", `write ${this.#written} is lost`);
    await this.#clients.requireSteadyWrites(kv);
    for (let left = writes; left > 0; left--) await kv.put("k", `${++this.#written}`).catch(stalled);
    await kv.close();
    this.#note(`served in view ${world.view.id}, up to instance ${world.decided}`);
  }

  async #await(what: string, isDone: (polls: number) => boolean | Promise<boolean>): Promise<void> {
    for (let polls = 0; !(await isDone(polls)); polls++) {
      if (polls * POLL_US > PATIENCE_US) throw this.#stall(what);
      await this.#world.scheduler.sleep(POLL_US);
    }
  }

  #stall(what: string): Stall {
    const world = this.#world;
    const shown = world.machines.filter(({ self, state }) => state !== "down" || memberOf(world.view, self));
    const lines = shown.map((each) => `${world.standing(each)} view ${each.replica?.core.state.view}`);
    return new Stall([`${what} waits in view ${world.view.id}`, ...lines].join("\n    "));
  }

  #machine(id: number): Machine {
    return this.#world.machines[id] as Machine;
  }

  #sleepUpTo(seconds: number): Promise<void> {
    return this.#world.scheduler.sleep(this.#random.below(seconds * SECOND_US));
  }

  #note(text: string): void {
    this.#story.push(`${(this.#world.nowUs / SECOND_US).toFixed(2)} ${text}`);
  }
}
