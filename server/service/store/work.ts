/**
 * Limits the work of all commands of one batch. The limits are necessary because a small command with a small result can cause much work.
 * The work is counted and not measured, so all replicas refuse the same commands.
 *
 * Invariants
 *  1. In each batch, a client may use a part of each limit, but must leave at least as much for the other clients. So one client alone can
 *     never use up a limit.
 *  2. A command gets BUSY only if it can succeed in a later batch. If a command needs more than any batch allows, it gets TXN_TOO_LARGE.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { ETCD_LEVEL } from "../../../protocol/base/levels.ts";
import {
  BATCH_KEPT_BYTES_MAX,
  BATCH_KEYS_MAX,
  BATCH_READ_BYTES_MAX,
  COMMAND_COST,
  ENTRY_COST,
  KEY_COST,
  READ_BYTES_PER_COST,
} from "../../../protocol/base/limits.ts";
import type { Version } from "./contract.ts";
import { refuse } from "./refusal.ts";

/** To delete a key takes about as long as to look at this many keys. Below level 4, a deletion counts more, as it took longer. */
const DELETION_KEYS = 12;
const DELETION_KEYS_BELOW = 20;

interface Amounts {
  /** Keys that were examined in ranges. A deleted key counts as `DELETION_KEYS` more keys. */
  keys: number;
  /** Bytes of values that were read. */
  readBytes: number;
  /** Bytes of old values that a `set` without a value has written again. */
  keptBytes: number;
}

const LIMITS: Readonly<Amounts> = {
  keys: BATCH_KEYS_MAX,
  readBytes: BATCH_READ_BYTES_MAX,
  keptBytes: BATCH_KEPT_BYTES_MAX,
};

const none = (): Amounts => ({ keys: 0, readBytes: 0, keptBytes: 0 });

/** Hands out the counter for each command, and knows the cost of the last command. */
export class WorkMeter {
  readonly #level: () => number;
  #batch: { readonly level: number; readonly left: Amounts; readonly used: Map<Digest, Amounts> };
  #command: Work | null = null;

  constructor(level: () => number) {
    this.#level = level;
    this.#batch = this.#newBatch();
  }

  /** 0 if the last command took no counter. */
  get cost(): number {
    return this.#command?.cost ?? 0;
  }

  beginBatch(): void {
    this.#batch = this.#newBatch();
  }

  beginCommand(): void {
    this.#command = null;
  }

  /** A counter that shares the limits with the other commands of the batch. */
  inBatch(client: Digest): Work {
    const { level, left, used } = this.#batch;
    const ofClient = used.get(client) ?? none();
    used.set(client, ofClient);
    this.#command = new Work(level, left, ofClient);
    return this.#command;
  }

  /** A counter with limits of its own. */
  alone(): Work {
    this.#command = new Work(this.#level(), { ...LIMITS }, none());
    return this.#command;
  }

  #newBatch() {
    return { level: this.#level(), left: { ...LIMITS }, used: new Map<Digest, Amounts>() };
  }
}

/** Counts the work of one command. */
export class Work {
  /**
   * `#left` is the work that the commands of this batch may still do. `#used` is the work that this client's commands in the batch have
   * done.
   */
  readonly #left: Amounts;
  readonly #used: Amounts;
  /** The work that this command has done. */
  readonly #own = none();
  readonly #deletionKeys: number;
  #cost = 0;

  constructor(level: number, left: Amounts, used: Amounts) {
    this.#deletionKeys = level >= ETCD_LEVEL ? DELETION_KEYS : DELETION_KEYS_BELOW;
    this.#left = left;
    this.#used = used;
  }

  /** The cost of the work so far, in the unit of `REQUEST_COST`. No result depends on it, so it is not part of a level. */
  get cost(): number {
    return this.#cost + this.#own.readBytes / READ_BYTES_PER_COST;
  }

  /** Counts one examined key. @throws Refusal if the limit is reached */
  look(): void {
    this.#use("keys", 1);
    this.#cost += KEY_COST;
  }

  /** Counts one entry of a page. */
  returned(): void {
    this.#cost += ENTRY_COST;
  }

  /** Counts one entry of a plain range, which no limit applies to. */
  listed(): void {
    this.#cost += KEY_COST + ENTRY_COST;
  }

  /** Counts the result of an inner transaction, which is encoded once more for each level. */
  copied(bytes: number): void {
    this.#cost += bytes / READ_BYTES_PER_COST;
  }

  /** Counts one key that will be deleted. @throws Refusal if the limit is reached */
  remove(): void {
    this.#use("keys", this.#deletionKeys);
    this.#cost += COMMAND_COST;
  }

  /** Reads and counts a value. @throws Refusal if the limit is reached */
  read(version: Version): Uint8Array {
    this.#use("readBytes", 0);
    const value = version.value();
    this.#count("readBytes", value.length);
    return value;
  }

  /**
   * Counts the entry of an older version, because the store must read the whole entry to find out its createRevision. Does nothing for the
   * newest version of a key. Returns how many bytes were counted.
   */
  open(version: Version): number {
    return version.isOlder ? this.read(version).length : 0;
  }

  /** Reads and counts the old value of a key, which a `set` without a value writes again. @throws Refusal if a limit is reached */
  keep(version: Version): Uint8Array {
    const value = this.read(version);
    this.#use("keptBytes", value.length);
    return value;
  }

  #use(name: keyof Amounts, amount: number): void {
    if (this.#used[name] + amount > this.#left[name] - amount) this.#refuse(name, amount);
    this.#count(name, amount);
  }

  #count(name: keyof Amounts, amount: number): void {
    this.#own[name] += amount;
    this.#used[name] += amount;
    this.#left[name] -= amount;
  }

  #refuse(name: keyof Amounts, amount: number): never {
    if (2 * (this.#own[name] + amount) > LIMITS[name]) {
      refuse(
        "TXN_TOO_LARGE",
        "the command reads or deletes more than one batch allows; divide it into several commands",
      );
    }
    return refuse("BUSY", "the commands before this one read too much; ask again");
  }
}
