/** The source of the generator's decisions. Each has a name, so that a search can change some and keep the others. */
import { type Random, seeded } from "../../simulation/random.ts";

type Option = string | number | boolean | null;

export interface Choices {
  /** Repeat an option to make it more likely. */
  pick<const T extends Option>(name: string, options: readonly T[]): T;
}

/** Ignores the names, so that no two inputs are alike. */
export function independentChoices(random: Random): Choices {
  return { pick: (_, options) => random.pick(options) };
}

export function often<const T>(times: number, option: T): T[] {
  return new Array<T>(times).fill(option);
}

/** Picks one of the table's values. The entries named in `likely` get more weight. */
export function pickFrom<K extends string, V>(
  choices: Choices,
  name: string,
  table: Readonly<Record<K, V>>,
  likely: readonly NoInfer<K>[] = [],
): V {
  return table[choices.pick(name, [...(Object.keys(table) as K[]), ...likely])];
}

const RADIX = 36;
const SEEDS = RADIX ** 5;
/** The share of the choices that a mutation draws again. */
const MUTATED_SHARE = 0.15;

function draw(seed: number, name: string): number {
  let hash = Math.imul(seed, 0x9e37_79b1);
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x0100_0193);
  return seeded(hash).next();
}

/**
 * Choices that depend only on their name and on a few seeds. The first seed draws all of them, and each later one, a
 * *mutation*, draws some again. So `id` is enough to replay a case that a long search has found.
 */
export class Genome implements Choices {
  readonly #seeds: readonly number[];
  readonly #made = new Map<string, Option>();

  private constructor(seeds: readonly number[]) {
    this.#seeds = seeds;
  }

  static random(random: Random): Genome {
    return new Genome([random.below(SEEDS)]);
  }

  static parse(id: string): Genome {
    return new Genome(id.split(".").map((seed) => Number.parseInt(seed, RADIX)));
  }

  get id(): string {
    return this.#seeds.map((seed) => seed.toString(RADIX)).join(".");
  }

  /** The choices so far, for a person. */
  get description(): string {
    return [...this.#made].map(([name, option]) => `${name}=${JSON.stringify(option)}`).join(", ");
  }

  mutated(random: Random): Genome {
    return new Genome([...this.#seeds, random.below(SEEDS)]);
  }

  pick<const T extends Option>(name: string, options: readonly T[]): T {
    const seed = this.#seeds.reduce((kept, later) => (draw(~later, name) < MUTATED_SHARE ? later : kept));
    const option = options[Math.floor(draw(seed, name) * options.length)] as T;
    this.#made.set(name, option);
    return option;
  }
}
