/** Keeps the most harmful plans of each kind, and mutates them. */
import { type Random, seeded } from "../random.ts";
import { mutatedPlan, type Plan } from "./plan.ts";

const KEPT = 8;
/** A plan's harm shrinks each time that it is mutated, so that one lucky run does not occupy the search. */
const AGING = 0.97;

interface Kept {
  readonly plan: Plan;
  harm: number;
}

/** Plans of different kinds do not compete, because they approach different limits. */
function kindOf(plan: Plan): string {
  const cluster = `${plan.mode} ${plan.rotation}`;
  if (plan.type === "healthy") return `${cluster} ${Boolean(plan.equivocation)}`;
  const { ignores, load, backlog } = plan.policy;
  if (backlog) return `${cluster} backlog ${backlog.largeRequests > 0}`;
  const ending = plan.calls.find((kind) => kind === "removal" || kind === "recovery");
  return `${cluster} ${plan.deadlinesOnly} ${ending ?? `${ignores === "none"} ${(load?.valueBytes ?? 0) > 10_000}`}`;
}

export class Population {
  readonly #random: Random;
  readonly #kinds = new Map<string, Kept[]>();

  constructor(seed: number) {
    this.#random = seeded(seed);
  }

  add(plan: Plan, harm: number): void {
    const kept = [...(this.#kinds.get(kindOf(plan)) ?? []), { plan, harm }];
    this.#kinds.set(kindOf(plan), kept.sort((a, b) => b.harm - a.harm).slice(0, KEPT));
  }

  /** Null while no plan is kept. */
  mutant(): Plan | null {
    if (this.#kinds.size === 0) return null;
    const parent = this.#random.pick(this.#random.pick([...this.#kinds.values()]));
    parent.harm *= AGING;
    return mutatedPlan(this.#random, parent.plan);
  }
}
