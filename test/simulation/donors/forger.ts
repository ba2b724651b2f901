/**
 * Makes false checkpoints as a faulty member can: it knows the true states and the log, so it tries many changes
 * offline, and offers one of those that an executor handles worst.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Position } from "../../../protocol/base/position.ts";
import {
  ChunkBuilder,
  encodeManifest,
  type ImageHeader,
  imageHeader,
  rootOf,
} from "../../../protocol/ordering/image.ts";
import type { Decision } from "../../../server/consensus/state/contract.ts";
import type { ServiceFactory } from "../../../server/service/contract.ts";
import { Executor } from "../../../server/service/executor.ts";
import { foundingOf } from "../../../server/service/executor-options.ts";
import type { Random } from "../random.ts";
import type { World } from "../world.ts";
import { duplicate, type Entries, repairSummary, splice } from "./splice.ts";

/** What an executor that is never reloaded makes of a checkpoint, from the most harmless. */
const FATES = [
  "refused",
  "stays false",
  "throws in executing",
  "becomes true",
  "throws in writing",
  "true, then false",
] as const;
type Fate = (typeof FATES)[number];

export const FORGERIES = ["worst", "any", "bloated", "unhashed", "level"] as const;
export type Forgery = (typeof FORGERIES)[number];

const CANDIDATES = 150;
/** How many batches after the root are tried. */
const LOOKAHEAD = 10;
const COPIES = 3_000;

export interface Forged {
  readonly header: ImageHeader;
  readonly root: Digest;
  readonly manifest: Uint8Array;
  readonly chunks: readonly Uint8Array[];
}

export class Forger {
  readonly #world: World;
  readonly #service: ServiceFactory;
  readonly #random: Random;
  readonly #log: Decision[] = [];
  readonly #truth: { entries: Entries; applied: Position }[];
  readonly #current: Entries = new Map();
  readonly #executor: Executor;

  constructor(world: World, service: ServiceFactory, random: Random) {
    this.#world = world;
    this.#service = service;
    this.#random = random;
    const applied = { instance: 0, digest: world.cluster.genesis, timestampMs: 0 };
    this.#truth = [{ entries: new Map(), applied }];
    this.#executor = this.#load(this.#current, applied);
    world.effectWatchers.push((_, effect) => {
      if (effect.type === "decide") this.#log[effect.decision.instance] ??= effect.decision;
    });
  }

  trueImage(instance: number): Forged {
    return this.#imageOf(this.#truthAt(instance).entries, instance);
  }

  /** A false checkpoint at `instance`, which will be compared with a true root at `compared`. */
  forge(kind: Forgery, instance: number, compared: number): Forged & { fate: string } {
    const entries = new Map(this.#truthAt(instance).entries);
    if (kind === "bloated") duplicate(entries, this.#random.pick([...entries.keys()]), COPIES);
    else if (kind === "unhashed") entries.set("\u00ffhidden", Buffer.from("x"));
    else if (kind === "level") entries.set("mlevel", Buffer.of(0, 0, 0, 99));
    else return this.#search(instance, compared, kind === "any" ? 2 : CANDIDATES);
    repairSummary(entries);
    return { fate: kind, ...this.#imageOf(entries, instance) };
  }

  #search(instance: number, compared: number, candidates: number): Forged & { fate: Fate } {
    const random = this.#random;
    const [before, after] = [this.#truthAt(instance).entries, this.#truthAt(compared).entries];
    // Only an entry that the log changes can be false without changing the root.
    const healing = [...before].filter(([name, value]) => !after.get(name)?.equals(value)).map(([name]) => name);
    let worst: { entries: Entries; fate: Fate } | null = null;
    for (let left = candidates; left > 0 || !worst; left--) {
      const entries = new Map(before);
      const names = healing.length > 0 && random.chance(0.8) ? healing : [...before.keys()];
      const space = random.pick([...new Set(names.map((name) => name[0]))]);
      do splice(random, entries, random.pick(names.filter((name) => name[0] === space)));
      while (random.chance(0.3));
      repairSummary(entries);
      if (same(entries, before)) continue;
      const fate = this.#fateOf(new Map(entries), instance, compared);
      if (!worst || FATES.indexOf(fate) > FATES.indexOf(worst.fate)) worst = { entries, fate };
    }
    return { fate: worst.fate, ...this.#imageOf(worst.entries, instance) };
  }

  #fateOf(entries: Entries, instance: number, compared: number): Fate {
    let ifThrown: Fate = "refused";
    try {
      const executor = this.#load(entries, this.#truthAt(instance).applied);
      for (const { batch, digest } of this.#log.slice(instance + 1, compared + 1)) {
        ifThrown = "throws in executing";
        executor.execute(batch, digest);
      }
      ifThrown = "throws in writing";
      write(executor, entries);
      if (!same(entries, this.#truthAt(compared).entries)) return "stays false";
      ifThrown = "true, then false";
      for (const { batch, digest } of this.#log.slice(compared + 1, compared + 1 + LOOKAHEAD))
        executor.execute(batch, digest);
      write(executor, entries);
      return same(entries, this.#truthAt(executor.applied.instance).entries) ? "becomes true" : "true, then false";
    } catch {
      return ifThrown;
    }
  }

  #truthAt(instance: number): { entries: Entries; applied: Position } {
    for (const { batch, digest } of this.#log.slice(this.#truth.length, instance + 1)) {
      this.#executor.execute(batch, digest);
      write(this.#executor, this.#current);
      this.#truth.push({ entries: new Map(this.#current), applied: this.#executor.applied });
    }
    const truth = this.#truth[instance];
    if (!truth) throw new Error(`instance ${instance} is not decided`);
    return truth;
  }

  #load(stored: Entries, applied: Position): Executor {
    const { crypto, cluster } = this.#world;
    const executor = new Executor({ crypto, ...foundingOf(cluster), stored, applied, service: this.#service });
    for (const [name, value] of sorted(stored)) {
      if (executor.loader.isStray(name)) stored.delete(name);
      else executor.loader.load(name, value);
    }
    return executor;
  }

  #imageOf(entries: Entries, instance: number): Forged {
    const { crypto, cluster } = this.#world;
    const builder = new ChunkBuilder();
    const chunks = sorted(entries).flatMap(([name, value], at) =>
      builder.add(name, value) || at === entries.size - 1 ? [Buffer.from(builder.take() as Uint8Array)] : [],
    );
    const summaries = chunks.map((chunk) => ({ digest: crypto.sha256(chunk), bytes: chunk.length }));
    const header = imageHeader(crypto, this.#truthAt(instance).applied, summaries);
    return { header, root: rootOf(crypto, cluster.view, header), manifest: encodeManifest(summaries), chunks };
  }
}

function sorted(entries: Entries): [string, Buffer][] {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1));
}

function same(a: Entries, b: Entries): boolean {
  return a.size === b.size && [...a].every(([name, value]) => b.get(name) === value || b.get(name)?.equals(value));
}

function write(executor: Executor, entries: Entries): void {
  const group = executor.takeGroup();
  if (!group) return;
  for (const [name, value] of group.changes) {
    if (value) entries.set(name, Buffer.from(value));
    else entries.delete(name);
  }
  executor.groupDurable();
}
