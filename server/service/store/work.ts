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

export class BatchWork {
  readonly #left: Amounts = { ...LIMITS };
  readonly #clients = new Map<Digest, Amounts>();
  readonly #level: number;

  /** `level` is the level in force. */
  constructor(level: number) {
    this.#level = level;
  }

  /** Returns the counter for the next command of this client. */
  of(client: Digest): Work {
    let used = this.#clients.get(client);
    if (!used) {
      used = none();
      this.#clients.set(client, used);
    }
    return new Work(this.#level, this.#left, used);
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

  /** `level` is the level in force. By default, the command is alone in its batch. */
  constructor(level: number, left: Amounts = { ...LIMITS }, used: Amounts = none()) {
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
