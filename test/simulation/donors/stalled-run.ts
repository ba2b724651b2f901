/**
 * One run of the search for recoveries that a stalled cluster depends on. While the victims are cut off, the faulty
 * members let only some correct ones decide the last instance, and then never vote again. So nothing more is decided
 * until the victims have fetched a state and vote. In crash mode, the faulty members lose messages and later die. A run
 * fails if writes do not resume, if states differ, or if a correct member is blamed.
 */
import type { Kv } from "../../../client/kv/kv.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { type Outgoing, Stall, Violation } from "../contract.ts";
import { failureOf } from "../failures.ts";
import type { Machine } from "../machine.ts";
import { type Random, seeded } from "../random.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { FreeLiar } from "./free-liar.ts";
import type { Outcome } from "./run.ts";

const PERIOD = 20;
/** Far above what any liar is known to achieve, so that only a wait without an end fails a run. */
const RESUME_SECONDS = 900;
const SHORT_GAP = 5;
const VOTES: readonly Message["type"][] = ["PROPOSE", "WRITE", "ACCEPT"];

export interface Stalling {
  readonly mode: "bft" | "cft";
  readonly f: number;
  readonly victims: number;
  /** How many correct members decide the last instance. */
  readonly ahead: number;
  /** Whether all members are made to replace their checkpoints before the victims return. */
  readonly newestCheckpoints: boolean;
  /** Whether the state after the last instance stays unwritten, until those who are ahead crash or a minute is over. */
  readonly unwritten: boolean;
  /** Who crashes right after the first transfer. */
  readonly crashes: "nobody" | "ahead" | "victims" | "all";
  /** Whether the leader changes before the victims return, which ends the last instance's votes. */
  readonly leaderChange: boolean;
  /** Whether the faulty members fall silent after the first transfer. */
  readonly fallSilent: boolean;
  readonly common: boolean;
  /** Whether the victims miss only a few instances, which the others have removed to reclaim space. */
  readonly shortGap: boolean;
  /** Whether the victims' first transfer falls into an outage, so that they return to the log. */
  readonly outage: boolean;
}

function drawStalling(random: Random): Stalling {
  const f = random.chance(0.3) ? 2 : 1;
  const unwritten = random.chance(0.5);
  return {
    mode: random.chance(0.1) ? "cft" : "bft",
    f,
    victims: random.pick([1, 1, f]),
    ahead: random.pick([f, f, f, 1, 1 + random.below(2 * f)]),
    newestCheckpoints: random.chance(unwritten ? 0.2 : 0.8),
    unwritten,
    crashes: random.pick(unwritten ? ["ahead", "ahead", "all"] : ["nobody", "nobody", "ahead", "victims", "all"]),
    leaderChange: random.chance(0.5),
    fallSilent: random.chance(0.5),
    common: random.chance(0.2),
    shortGap: random.chance(0.2),
    outage: random.chance(0.25),
  };
}

export class StalledRun {
  readonly #random: Random;
  readonly #plan: Stalling;
  readonly #world: FaultFreeWorld;
  readonly #faulty: readonly Machine[];
  readonly #victims: readonly Machine[];
  readonly #ahead: readonly Machine[];
  readonly #correct: readonly Machine[];
  readonly #liars = new Map<number, FreeLiar>();
  readonly #story = new Set<string>();
  #last = Number.POSITIVE_INFINITY;
  #isSilent = false;

  constructor(seed: number, fixed: Partial<Stalling> = {}, listener?: (line: string) => void) {
    const random = seeded(seed ^ 0x3c3c_3c3c);
    const plan = { ...drawStalling(random), ...fixed };
    const { mode, f, victims, ahead } = plan;
    const n = (mode === "bft" ? 3 : 2) * f + 1;
    const world = new FaultFreeWorld({ seed, mode, n, f, checkpointPeriod: PERIOD, ...(listener && { listener }) });
    // The first leader is faulty, or it could not keep its own vote from some members in crash mode.
    const [first, ...rest] = world.machines;
    const ranked = rest.map((machine) => ({ machine, rank: random.next() })).sort((a, b) => a.rank - b.rank);
    const machines = [first as Machine, ...ranked.map(({ machine }) => machine)];
    this.#random = random;
    this.#plan = plan;
    this.#world = world;
    this.#faulty = machines.slice(0, f);
    this.#correct = machines.slice(f);
    this.#victims = this.#correct.slice(0, victims);
    this.#ahead = mode === "bft" ? this.#correct.slice(victims, victims + ahead) : [];
    if (plan.common) for (const victim of this.#victims) victim.rendezvousBytesMin = 0;
    this.#story.add(`a stalled cluster, n=${n}`);
    world.onBlamed = (member, code) =>
      world.scheduler.fail(new Violation("blame", `the correct member ${member} is blamed for ${code}`));
    for (const { self } of this.#faulty) {
      world.corrupt(self, () => ({
        observe() {},
        idle: () => {
          if (!this.#isSilent) this.#liars.get(self)?.trickle();
          return [];
        },
        rewrite: (outgoing) => this.#rewrite(self, outgoing),
      }));
    }
  }

  async judge(): Promise<Outcome> {
    try {
      await this.#world.play(3 * RESUME_SECONDS, () => this.#play());
      await this.#world.compareStates(this.#correct);
      return { failure: null, story: [...this.#story] };
    } catch (error) {
      const roles = { faulty: this.#faulty, victims: this.#victims, ahead: this.#ahead };
      const named = Object.entries(roles).map(([role, all]) => `${role}: ${all.map(({ name }) => name).join(" ")}`);
      const lies = [...this.#liars.values()].map(({ choices }) => choices);
      const { exit, text } = failureOf(error);
      const told = [text, JSON.stringify(this.#plan), named.join("; "), ...lies].join("\n  ");
      return { failure: { exit, text: told }, story: [...this.#story] };
    }
  }

  #rewrite(self: number, outgoing: Outgoing): readonly Outgoing[] {
    const { to, message } = outgoing;
    const last = this.#last;
    if (this.#faulty.some((each) => each.self === to)) return [outgoing];
    if (this.#isSilent) return [];
    const isLate = "instance" in message && (message.instance > last || (message.regency > 0 && Number.isFinite(last)));
    if (VOTES.includes(message.type) && isLate) return [];
    const isBehind = ![...this.#ahead, ...this.#victims].some((each) => each.self === to);
    const tellsDecision = ({ message: told }: Outgoing): boolean =>
      (told.type === "ACCEPT" && told.instance === last) || (told.type === "STATUS" && told.decided === last);
    const sent = this.#liars.get(self)?.rewrite(outgoing) ?? [outgoing];
    return isBehind ? sent.filter((each) => !tellsDecision(each)) : sent;
  }

  #sleep(seconds: number): Promise<void> {
    return this.#world.scheduler.sleep(seconds * SECOND_US);
  }

  async #play(): Promise<void> {
    const world = this.#world;
    const kv = await world.connect("writer", 0);
    const end = 3 * PERIOD + this.#random.below(PERIOD);
    while (this.#plan.shortGap && world.decided < end - SHORT_GAP) await kv.put("k", "v");
    const heal = this.#cutOffVictims();
    while (world.decided < end) await kv.put("k", "v");
    await this.#stall(kv);
    heal();
    if (this.#plan.outage) this.#interruptTransfer().catch((error: unknown) => world.scheduler.fail(error));
    this.#afterTransfer().catch((error: unknown) => world.scheduler.fail(error));
    const seconds = await this.#awaitWrite(kv);
    this.#story.add(
      `writes resume within ${[10, 30, 60, 120, 300].find((most) => seconds <= most) ?? RESUME_SECONDS} s`,
    );
    // That write may have come just before the crashes.
    await this.#sleep(2);
    await this.#awaitWrite(kv);
  }

  /** Returns the seconds until a write succeeded. */
  async #awaitWrite(kv: Kv<string>): Promise<number> {
    const world = this.#world;
    const sinceUs = world.nowUs;
    const put = (): Promise<boolean> => kv.put("k", "next").then(Boolean, () => false);
    while (!(await put())) {
      if (world.nowUs - sinceUs < RESUME_SECONDS * SECOND_US) continue;
      const standing = this.#correct.map((machine) => world.standing(machine)).join("; ");
      throw new Stall(`no write in ${RESUME_SECONDS} s, with the last instance ${this.#last}: ${standing}`);
    }
    return (world.nowUs - sinceUs) / SECOND_US;
  }

  #cutOffVictims(): () => void {
    const { machines, network } = this.#world;
    const paths = this.#victims.flatMap(({ self }) => machines.map((other) => [self, other.self] as const));
    return network.block([...paths, ...paths.map(([a, b]) => [b, a] as const)], 1_000);
  }

  async #interruptTransfer(): Promise<void> {
    while (!this.#victims.some(({ host }) => host?.stage.type === "transfer")) await this.#sleep(0.002);
    const heal = this.#cutOffVictims();
    await this.#sleep(25);
    heal();
  }

  async #stall(kv: Kv<string>): Promise<void> {
    const [world, random] = [this.#world, this.#random];
    const { mode, newestCheckpoints, unwritten, leaderChange } = this.#plan;
    // Long enough for the state to be written, and for the limit on requested checkpoints.
    await this.#sleep(20);
    const last = world.decided + 1;
    this.#last = last;
    for (const { storage, replica } of this.#plan.shortGap ? world.machines : []) {
      if (replica?.executedInstance !== last - 1) continue;
      replica.archive.requestRoot(last - 1);
      await storage?.journal.truncate(last - 1);
    }
    if (unwritten) for (const machine of this.#ahead) machine.stalledUntilUs = world.nowUs + 60 * SECOND_US;
    kv.put("k", "last", { timeoutMs: 1_000 }).catch(() => {});
    await this.#sleep(0.5);
    if (leaderChange) for (const { replica } of this.#faulty) replica?.input({ type: "draining" });
    for (const { replica } of newestCheckpoints ? world.machines : this.#faulty)
      replica?.archive.requestRoot(replica.executedInstance);
    // The older checkpoints are dropped once nobody has asked for them for a minute.
    await this.#sleep(newestCheckpoints ? random.pick([1, 70]) : 1);
    const victims = this.#victims.map(({ self }) => self);
    for (const { self } of mode === "bft" ? this.#faulty : [])
      this.#liars.set(self, new FreeLiar({ world, self, random, last, victims }));
  }

  async #afterTransfer(): Promise<void> {
    const { mode, crashes, fallSilent } = this.#plan;
    const hasState = ({ replica }: Machine): boolean => (replica?.executedInstance ?? 0) >= this.#last - 1;
    while (!this.#victims.some(hasState)) await this.#sleep(0.02);
    for (const { storage } of this.#victims.filter(hasState)) {
      if (storage?.state.note("settled")) this.#story.add("a stalled cluster: confirmed by a trial");
      if (storage?.journal.base.instance === this.#last) this.#story.add("a stalled cluster: without the last batch");
    }
    this.#isSilent = fallSilent || mode === "cft";
    const crashing = { nobody: [], ahead: this.#ahead, victims: this.#victims, all: this.#correct }[crashes];
    for (const machine of crashing) {
      machine.crash({ keep: "none", linger: false });
      machine.stalledUntilUs = 0;
      this.#world.scheduler.after(this.#random.pick([0, SECOND_US]), () => machine.start());
    }
  }
}
