/**
 * Administrators move the leader of a simulated world again and again, whatever faults there are, and old orders come
 * again (protocol section 5, "Moving the leader"). Drawn from a generator of its own.
 */
import { utf8 } from "../../protocol/base/bytes.ts";
import type { Statement } from "../../protocol/ordering/administration.ts";
import { encodeMove } from "../../protocol/ordering/move.ts";
import type { Effect } from "../../server/consensus/state/contract.ts";
import { Administrator } from "./administration.ts";
import { Violation } from "./contract.ts";
import type { Machine } from "./machine.ts";
import { type Random, seeded } from "./random.ts";
import type { World } from "./world.ts";

const SALT = 0x119d9;
const SHARE = 0.25;
const VALID_MS = 60_000;

export interface MovesPlan {
  readonly seed: number;
  /** The mean time between two orders. */
  readonly pauseUs: number;
}

export function drawMoves(seed: number): MovesPlan | null {
  const random = seeded(seed ^ SALT);
  if (!random.chance(SHARE)) return null;
  return { seed: random.below(2 ** 31), pauseUs: random.pick([100_000, 500_000, 1_500_000]) };
}

export class Moves {
  readonly #world: World;
  readonly #administrator: Administrator;
  readonly #random: Random;
  readonly #pauseUs: number;
  readonly #signed: Statement[] = [];
  /** By instance, the regency in which a correct replica decided it first. */
  readonly #decidedIn = new Map<number, number>();
  #stopped = false;

  constructor(world: World, { seed, pauseUs }: MovesPlan) {
    this.#world = world;
    this.#administrator = new Administrator(world);
    this.#random = seeded(seed);
    this.#pauseUs = pauseUs;
    world.effectWatchers.push((machine, effect) => this.#judge(machine, effect));
  }

  start(): void {
    const random = this.#random;
    this.#world.scheduler.after(random.below(2 * this.#pauseUs), () => {
      if (this.#stopped) return;
      const order = this.#signed.length > 0 && random.chance(0.2) ? random.pick(this.#signed) : this.#sign();
      this.#administrator.send(order, this.#world.crypto.sha256(utf8("mover")));
      this.start();
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  /** The target may be down, behind, a liar, removed, or not yet a member. */
  #sign(): Statement {
    const { machines } = this.#world;
    const agreedMs = Math.max(
      ...machines.map(({ trusted, executor }) => (trusted && executor?.applied.timestampMs) || 0),
    );
    const number = Math.max(agreedMs * 1_000, (this.#signed.at(-1)?.number ?? 0) + 1);
    const body = encodeMove(this.#random.pick(machines).self);
    const order: Statement = { type: "move", number, notAfterMs: agreedMs + VALID_MS, body };
    this.#signed.push(order);
    return order;
  }

  #judge({ trusted, replica, name }: Machine, effect: Effect): void {
    if (!trusted || !replica) return;
    const { regency } = replica.core;
    if (effect.type === "decide" && !this.#decidedIn.has(effect.decision.instance)) {
      this.#decidedIn.set(effect.decision.instance, regency);
    }
    if (effect.type !== "move") return;
    const instance = replica.executedInstance;
    const first = this.#decidedIn.get(instance) ?? regency;
    if (regency <= first) return;
    const what = `${name} acts in regency ${regency} on the MOVE of instance ${instance}, decided in regency ${first}`;
    this.#world.scheduler.fail(new Violation("moves", what));
  }
}
