/**
 * One watch of a simulated client: it goes on in the next process where the last one ended. What it was told is
 * reported to the checkers when it ends.
 */

import type { Kv } from "../../client/kv/kv.ts";
import { fromHex, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Watched, WatchedChange } from "./checkers/events.ts";
import { stampText } from "./checkers/stamps.ts";
import type { Random } from "./random.ts";
import type { Scheduler } from "./scheduler.ts";

const RETRY_US = 100_000;
/** The program that reads the changes is busy for a while, after so many of them. */
const SLOW_CHANCE = 0.02;
const SLOW_US = 500_000;

export interface WatcherParts {
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly prefix: string;
  readonly stamps: boolean;
  /** The newest connection. */
  connected(): Promise<Kv<string>>;
  count(what: string): void;
  told(watched: Omit<Watched, "client">): void;
}

export class StoreWatcher {
  readonly #parts: WatcherParts;
  readonly #ended = new AbortController();
  /** Null: the watch begins with what happens from now on. */
  #after: number | null = null;
  /** The revision of the newest change. */
  #newest = 0;
  /** Everything up to here was told. */
  #upTo = 0;
  #changes: WatchedChange[] = [];
  #last = Number.POSITIVE_INFINITY;
  finished = false;

  constructor(parts: WatcherParts) {
    this.#parts = parts;
  }

  async run(): Promise<void> {
    const { scheduler, connected, count } = this.#parts;
    while (!this.#complete) {
      const kv = await connected();
      try {
        await this.#watch(kv);
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        count(`watch: ${error.code}`);
        if (error.code === "COMPACTED") this.#report();
      }
      if (!this.#complete) await scheduler.sleep(RETRY_US);
    }
    this.#report();
    this.finished = true;
  }

  /** The watch ends when it was told of this revision. */
  finish(revision: number): void {
    this.#last = revision;
    if (this.#complete) this.#ended.abort();
  }

  /** Where it stands, in words. */
  get standing(): string {
    return `a watch of "${this.#parts.prefix}" from ${this.#after}, told up to ${this.#upTo} and ${this.#newest} of ${this.#last}`;
  }

  get #complete(): boolean {
    return Math.max(this.#newest, this.#upTo) >= this.#last;
  }

  async #watch(kv: Kv<string>): Promise<void> {
    const { scheduler, random, prefix, stamps, count } = this.#parts;
    const { signal } = this.#ended;
    const from = this.#after === null ? {} : { fromRevision: BigInt(Math.max(this.#newest, this.#upTo)) + 1n };
    for await (const change of kv.watch({ prefix, stamps, progress: true, signal, ...from })) {
      const revision = Number(change.revision);
      if (change.type === "progress") {
        this.#after ??= revision;
        this.#upTo = Math.max(this.#upTo, revision);
      } else {
        const { type, key, timeMs, writer } = change;
        const stamp = timeMs ? { timeMs, writer: writer ? latin1(fromHex(writer)) : null } : null;
        const [value, version] = type === "put" ? [change.value, Number(change.version)] : [null, 0];
        this.#changes.push({
          key,
          revision,
          value,
          version,
          stamp: stamps ? stampText(stamp) : undefined,
          atUs: scheduler.nowUs,
        });
        this.#newest = revision;
        this.#upTo = Math.max(this.#upTo, revision - 1);
        count("watch: changes");
        if (random.chance(SLOW_CHANCE)) await scheduler.sleep(random.next() * SLOW_US);
      }
      if (this.#complete) return;
    }
  }

  #report(): void {
    const { prefix, told } = this.#parts;
    if (this.#after !== null) told({ prefix, after: this.#after, upTo: this.#upTo, changes: this.#changes });
    this.#after = null;
    this.#newest = 0;
    this.#upTo = 0;
    this.#changes = [];
  }
}
