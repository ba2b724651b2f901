/**
 * A faulty member of a stalled cluster. It chooses what becomes of each type of message, and each field of its claims,
 * independently of the others. It keeps its choices for a while, so that a lie can last as long as any timeout.
 */
import { type Digest, EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { OFFERED_ROOTS_MAX } from "../../../protocol/base/limits.ts";
import type { Signer } from "../../../protocol/crypto/contract.ts";
import { type ImageHeader, rootStatement } from "../../../protocol/ordering/image.ts";
import { type Message, type MessageOf, type SignedRoot, statusStatement } from "../../../protocol/ordering/messages.ts";
import type { BulkType } from "../../../protocol/ordering/progress.ts";
import { encodable, mutated } from "../byzantine/mutate.ts";
import type { Outgoing } from "../contract.ts";
import { identityOf } from "../crypto.ts";
import type { Random } from "../random.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import type { World } from "../world.ts";

const FAR = 1_000_000;
const PIECE_US = 500_000;
const MOODS_US = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY, 40 * SECOND_US, 4 * SECOND_US, SECOND_US];

const FATES = ["sent", "sent", "sent", "dropped", "late", "mutated"] as const;
const ANSWER_FATES = [...FATES, "empty", "trickled", "trickled"] as const;
const ANSWERS: readonly BulkType[] = ["HISTORY", "MANIFEST", "CHUNK", "BATCH", "SYNC"];
const INSTANCES = ["true", "true", "none", "before the last", "the last", "the last", "the next", "far"] as const;
const CHECKPOINTS = ["true", "none", "none", "huge", "made up"] as const;
const ROOTS = ["true", "none", "only the last", "only the last", "false", "changing"] as const;

export interface FreeLiarOptions {
  readonly world: World;
  readonly self: number;
  readonly random: Random;
  /** The instance that only some correct members have decided. */
  readonly last: number;
  /** They get other lies than the remaining members. */
  readonly victims: readonly number[];
}

export class FreeLiar {
  readonly #options: FreeLiarOptions;
  readonly #sign: Signer;
  readonly #moodUs: number;
  readonly #choices = new Map<string, unknown>();
  #chosenUs: number;
  #trickledUs = 0;

  constructor(options: FreeLiarOptions) {
    const { world, self, random } = options;
    this.#options = options;
    this.#sign = world.crypto.signer(identityOf(`replica ${self}`).signSeed);
    this.#moodUs = random.pick(MOODS_US);
    this.#chosenUs = world.nowUs;
  }

  get choices(): string {
    const all = [...this.#choices].map(([name, choice]) => `${name} ${choice}`).sort();
    return `liar ${this.#options.self}, with moods of ${this.#moodUs / SECOND_US} s: ${all.join(", ")}`;
  }

  #choose<T>(to: number, name: string, choices: readonly T[]): T {
    const { world, random, victims } = this.#options;
    if (world.nowUs - this.#chosenUs >= this.#moodUs) {
      this.#choices.clear();
      this.#chosenUs = world.nowUs;
    }
    const key = victims.includes(to) ? name : `(to others) ${name}`;
    if (!this.#choices.has(key)) this.#choices.set(key, random.pick(choices));
    return this.#choices.get(key) as T;
  }

  #fate(to: number, type: Message["type"]): (typeof ANSWER_FATES)[number] {
    return this.#choose(to, type, ANSWERS.includes(type as BulkType) ? ANSWER_FATES : FATES);
  }

  rewrite({ to, message: truth }: Outgoing): Outgoing[] {
    const fate = this.#fate(to, truth.type);
    if (fate === "dropped" || fate === "trickled") return [];
    const told = fate === "empty" ? emptied(truth) : this.#withFreeFields(to, truth);
    const message = fate === "mutated" ? mutated(told, this.#options.random) : encodable(told);
    const delayUs = fate === "late" ? this.#choose(to, "delay", [900_000, 4_500_000, 9_000_000]) : 0;
    return message ? [{ to, message, delayUs }] : [];
  }

  /** Call often. Pieces arrive whether or not anybody has asked. */
  trickle(): void {
    const { world, self } = this.#options;
    if (world.nowUs - this.#trickledUs < PIECE_US) return;
    this.#trickledUs = world.nowUs;
    for (const { self: to } of world.machines.filter(({ trusted }) => trusted)) {
      for (const type of ANSWERS.filter((each) => this.#fate(to, each) === "trickled"))
        world.links.trickle(self, to, { type, bytes: this.#choose(to, "piece", [1, 1, 20_000]) });
    }
  }

  #withFreeFields(to: number, truth: Message): Message {
    switch (truth.type) {
      case "OFFER":
        return {
          ...truth,
          regency: this.#choose(to, "OFFER.regency", [truth.regency, truth.regency, FAR]),
          decided: this.#instance(to, "OFFER.decided", truth.decided),
          newest: this.#choose(to, "OFFER.newest", [true, false]) ? truth.newest : null,
          logFirst: this.#choose(to, "whole log", [true, false, false])
            ? 1
            : this.#instance(to, "OFFER.logFirst", truth.logFirst),
          logBytes: truth.logBytes * this.#choose(to, "OFFER.logBytes", [1, 1, 0, FAR]),
          checkpoints: this.#checkpoints(to, truth.checkpoints),
          roots: this.#roots(to, truth.roots),
        };
      case "ROOT":
        return { ...truth, ...(this.#roots(to, [truth])[0] ?? this.#falseRoot(0)) };
      case "STATUS":
        return this.#status(to, truth);
      case "HISTORY":
        return {
          ...truth,
          batches: truth.batches.slice(0, this.#choose(to, "HISTORY.batches", [FAR, FAR, 1, 2])),
          proof: this.#choose(to, "HISTORY.proof", [true, true, false]) ? truth.proof : null,
        };
      default:
        return truth;
    }
  }

  #instance(to: number, name: string, truth: number): number {
    const { last } = this.#options;
    const values = {
      true: truth,
      none: 0,
      "before the last": last - 1,
      "the last": last,
      "the next": last + 1,
      far: FAR,
    };
    return values[this.#choose(to, name, INSTANCES)];
  }

  #status(to: number, truth: MessageOf<"STATUS">): Message {
    const decided = this.#instance(to, "STATUS.decided", truth.decided);
    const told = { ...truth, decided, abstainingUntil: this.#instance(to, "STATUS.abstainingUntil", 0) };
    return { ...told, signature: this.#sign(statusStatement(this.#options.world.cluster.id, told)) };
  }

  #checkpoints(to: number, truth: readonly ImageHeader[]): ImageHeader[] {
    const choice = this.#choose(to, "OFFER.checkpoints", CHECKPOINTS);
    if (choice === "huge") return truth.map((header) => ({ ...header, bytes: 2 ** 40 }));
    if (choice === "made up")
      return truth.map((header) => ({ ...header, instance: this.#instance(to, "made up", header.instance) }));
    return choice === "true" ? [...truth] : [];
  }

  #roots(to: number, truth: readonly SignedRoot[]): SignedRoot[] {
    const { last, world } = this.#options;
    switch (this.#choose(to, "roots", ROOTS)) {
      case "true":
        return [...truth];
      case "none":
        return [];
      case "only the last":
        return truth.filter(({ instance }) => instance === last);
      case "false":
        return [this.#falseRoot(this.#instance(to, "false root", last))];
      default: {
        // Ever newer roots evict the earlier ones.
        const first = last + Math.floor(world.nowUs / SECOND_US) * OFFERED_ROOTS_MAX;
        return [last, first, first + 1, first + 2].map((instance) => this.#falseRoot(instance));
      }
    }
  }

  #falseRoot(instance: number): SignedRoot {
    const { crypto, cluster } = this.#options.world;
    const root: Digest = crypto.sha256(utf8("false"));
    return { instance, root, signature: this.#sign(rootStatement(cluster.id, { view: 0, instance, root })) };
  }
}

function emptied(message: Message): Message {
  switch (message.type) {
    case "HISTORY":
      return { ...message, batches: [], proof: null };
    case "MANIFEST":
      return { ...message, manifest: EMPTY };
    case "CHUNK":
      return { ...message, chunk: EMPTY };
    case "BATCH":
    case "SYNC":
      return { ...message, batch: EMPTY };
    default:
      return message;
  }
}
