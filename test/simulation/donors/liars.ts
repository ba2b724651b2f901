/**
 * What the faulty members of a run tell a recovering replica and a backup. They collude, and hear every correct root.
 */
import { type Digest, EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import { rootStatement } from "../../../protocol/ordering/image.ts";
import type { Message, MessageOf, SignedRoot } from "../../../protocol/ordering/messages.ts";
import { foundingUpgradesText } from "../../../server/process/founding-upgrades.ts";
import { administratorIn } from "../administration.ts";
import { identityOf } from "../crypto.ts";
import type { Random } from "../random.ts";
import type { World } from "../world.ts";
import type { Forged, Forger, Forgery } from "./forger.ts";

export const TRIAL_LIES = ["true", "level", "truncated", "empty"] as const;

export interface Lies {
  readonly liars: readonly number[];
  /** Null if they only sign false roots, always for the newest instances. */
  readonly forgery: Forgery | null;
  /** What they send as the batch of a trial; null if they force none. */
  readonly trial: (typeof TRIAL_LIES)[number] | null;
}

/** Later forgeries of a run are not searched for, to save time. */
const SEARCHES_MAX = 2;

export class Liars {
  /** While set, only the member `to` gets the votes to decide this instance, and nobody those for a later one. */
  withheld: { readonly instance: number; readonly to: number } | null = null;
  /** By the instance of the correct root below which they are placed. */
  readonly forged = new Map<number, Forged & { fate: string }>();
  readonly #world: World;
  readonly #lies: Lies;
  readonly #forger: Forger;
  readonly #random: Random;
  readonly #note: (event: string) => void;

  constructor(parts: { world: World; lies: Lies; forger: Forger; random: Random; note: (event: string) => void }) {
    this.#world = parts.world;
    this.#lies = parts.lies;
    this.#forger = parts.forger;
    this.#random = parts.random;
    this.#note = parts.note;
  }

  /** What `self` sends instead of this message; null for nothing. */
  rewrite(self: number, to: number | null, message: Message): Message | null {
    switch (message.type) {
      case "OFFER":
        return this.#offer(self, message);
      case "ROOT":
        return null;
      case "MANIFEST":
        return { ...message, manifest: this.#find(message.root)?.manifest ?? message.manifest };
      case "CHUNK":
        return { ...message, chunk: this.#find(message.root)?.chunks[message.index] ?? message.chunk };
      case "HISTORY":
        return this.withheld && this.#world.machines[to ?? self]?.replica ? null : this.#history(message);
      case "WRITE":
        return !this.withheld || message.instance <= this.withheld.instance ? message : null;
      case "ACCEPT":
        return !this.withheld || to === this.withheld.to || this.#lies.liars.includes(to ?? self) ? message : null;
      default:
        return this.withheld ? null : message;
    }
  }

  sign(self: number, instance: number, root: Digest): SignedRoot {
    const { crypto, cluster } = this.#world;
    const sign = crypto.signer(identityOf(`replica ${self}`).signSeed);
    return { instance, root, signature: sign(rootStatement(cluster.id, { view: 0, instance, root })) };
  }

  #find(root: Digest): Forged | undefined {
    const found = [...this.forged.values()].find((forged) => forged.root === root);
    if (found) this.#note(`fetched: ${found.fate}`);
    return found;
  }

  #offer(self: number, truth: MessageOf<"OFFER">): MessageOf<"OFFER"> {
    const { forgery } = this.#lies;
    const offer = this.withheld ? { ...truth, decided: this.withheld.instance - 1, logFirst: 0 } : truth;
    if (forgery === null) {
      const instance = this.withheld?.instance ?? truth.decided - 1;
      return {
        ...offer,
        checkpoints: [],
        roots: [this.sign(self, instance, this.#world.crypto.sha256(utf8("false")))],
      };
    }
    const correct = this.#world.machines.filter(({ trusted }) => trusted);
    const compared = Math.max(...correct.map(({ replica }) => replica?.archive.requestRoot(0)?.instance ?? 0));
    let forged = this.forged.get(compared);
    if (!forged) {
      const below = this.withheld ? 1 : this.#random.pick([0, 1, 1, 2, 3, 3]);
      const kind = forgery === "worst" && this.forged.size >= SEARCHES_MAX ? "any" : forgery;
      forged = this.#forger.forge(kind, compared - below, compared);
      this.forged.set(compared, forged);
    }
    return { ...offer, checkpoints: [forged.header], roots: [this.sign(self, forged.header.instance, forged.root)] };
  }

  #history(message: MessageOf<"HISTORY">): MessageOf<"HISTORY"> {
    const [batch = EMPTY] = message.batches;
    const { trial } = this.#lies;
    if (message.from !== this.withheld?.instance || batch.length === 0) return message;
    this.#note(`trial batch: ${trial}`);
    if (trial === "true") return message;
    if (trial === "truncated") return { ...message, proof: null, batches: [batch.subarray(0, 24)] };
    const { crypto, cluster } = this.#world;
    const { instance, timestampMs } = decodeBatch(crypto, batch);
    const text = foundingUpgradesText(crypto, { cluster, administrator: administratorIn(7), from: 98, to: 99 });
    const content =
      trial === "level"
        ? { upgrades: true, requests: [Buffer.from(JSON.parse(text).upgrades[0], "hex")] }
        : { requests: [] };
    return { ...message, proof: null, batches: [encodeBatch({ instance, timestampMs, ...content })] };
  }
}
