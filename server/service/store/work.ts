/**
 * Limits the work of a batch, because a small command with a small result can still be expensive. Work is counted, not
 * measured, so all replicas refuse the same commands.
 *
 * Invariants
 * 1. A client may use at most as much of a limit as it leaves, so it cannot exhaust one. Several could, so it may also
 *    use its reserve.
 * 2. A command gets BUSY only if it can succeed in a later batch, and otherwise TXN_TOO_LARGE.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import {
  BATCH_KEPT_BYTES_MAX,
  BATCH_KEYS_MAX,
  BATCH_READ_BYTES_MAX,
  COMMAND_COST,
  ENTRY_COST,
  KEY_COST,
  READ_BYTES_PER_COST,
} from "../../../protocol/base/limits.ts";
import { JOINT_WRITER } from "../../../protocol/store/stamp.ts";
import { BatchReserves } from "../batch-reserves.ts";
import type { Version } from "./contract.ts";
import { refuse } from "./refusal.ts";

/** Deleting a key takes about as long as examining this many keys. Levels below 4 use a higher number. */
const DELETION_KEYS = 12;
const DELETION_KEYS_BELOW = 20;
/**
 * The cost of a lease renewal, in examined keys. Allows a client 12,500 renewals per batch, about the most work that it
 * can be charged for.
 */
const RENEWAL_KEYS = 40;
/** The cost of a lease that a listing skips, in examined keys. Lets a client skip `LEASES_MAX` leases in a batch. */
const SKIPPED_LEASE_KEYS = 1 / 4;
/** These costs allow a client about 500 client-management commands per batch, or 50 with a signature. */
const PARTY_COMMAND_KEYS = 1_000;
const KEYS_PER_NAME = 4;
const SIGNATURE_KEYS = 9_000;

interface Amounts {
  /** Keys that were examined in ranges. A deleted key counts as `DELETION_KEYS` more keys. */
  keys: number;
  readBytes: number;
  /** Bytes of old values rewritten by a `set` without a value. */
  keptBytes: number;
}

const LIMITS: Readonly<Amounts> = {
  keys: BATCH_KEYS_MAX,
  readBytes: BATCH_READ_BYTES_MAX,
  keptBytes: BATCH_KEPT_BYTES_MAX,
};

interface Batch {
  readonly level: number;
  readonly left: Amounts;
  readonly used: Map<Digest, Amounts>;
  readonly reserves: BatchReserves;
}

const none = (): Amounts => ({ keys: 0, readBytes: 0, keptBytes: 0 });

/** Creates a work counter per command, and reports the last command's cost. */
export class WorkMeter {
  readonly #level: () => number;
  #batch: Batch;
  readonly #accountOf: (client: Digest) => Digest;
  #command: Work | null = null;

  /** Clients with the same account share one client's limits. */
  constructor(level: () => number, accountOf = (client: Digest): Digest => client) {
    this.#level = level;
    this.#accountOf = accountOf;
    this.#batch = this.#newBatch();
  }

  /** 0 if the last command was not metered. */
  get cost(): number {
    return this.#command?.cost ?? 0;
  }

  beginBatch(): void {
    this.#batch = this.#newBatch();
  }

  beginCommand(): void {
    this.#command = null;
  }

  /**
   * A counter that shares the batch's limits. A joint write gets separate limits, so that no client can make it fail.
   */
  inBatch(client: Digest): Work {
    if (client === JOINT_WRITER) return this.alone();
    const account = this.#accountOf(client);
    const { level, left, used, reserves } = this.#batch;
    const ofClient = used.get(account) ?? none();
    used.set(account, ofClient);
    this.#command = new Work(level, left, ofClient, reserves.claim(account));
    return this.#command;
  }

  alone(): Work {
    this.#command = new Work(this.#level(), { ...LIMITS }, none());
    return this.#command;
  }

  #newBatch(): Batch {
    const level = this.#level();
    return { level, left: { ...LIMITS }, used: new Map(), reserves: new BatchReserves(level) };
  }
}

/** Counts the work of one command. Methods that count keys or read values throw a `Refusal` at a limit. */
export class Work {
  /**
   * The batch's remaining budget. The next two fields are the amounts used by the client in this batch, and by this
   * command.
   */
  readonly #left: Amounts;
  readonly #used: Amounts;
  readonly #own = none();
  /** The part of each limit that is reserved for the client. */
  readonly #reserve: number;
  readonly #deletionKeys: number;
  #cost = 0;

  constructor(level: number, left: Amounts, used: Amounts, reserve = 0) {
    this.#deletionKeys = level >= SINCE.largeDeletions ? DELETION_KEYS : DELETION_KEYS_BELOW;
    this.#left = left;
    this.#used = used;
    this.#reserve = reserve;
  }

  /** The cost in `REQUEST_COST` units. No result depends on it, so it can change without a new level. */
  get cost(): number {
    return this.#cost + this.#own.readBytes / READ_BYTES_PER_COST;
  }

  /** How many keys `scan` still accepts, one by one or at once. Solves the condition in `#use`. */
  get keysLeft(): number {
    const used = this.#used.keys;
    return Math.max(0, Math.floor((this.#left.keys - used) / 2), Math.ceil(this.#reserve * LIMITS.keys - used) - 1);
  }

  scan(keys = 1): void {
    this.#use("keys", keys);
    this.#cost += keys * KEY_COST;
  }

  skip(): void {
    this.scan(SKIPPED_LEASE_KEYS);
  }

  administer(names: number): void {
    this.scan(PARTY_COMMAND_KEYS + names * KEYS_PER_NAME);
  }

  verify(): void {
    this.scan(SIGNATURE_KEYS);
  }

  returned(): void {
    this.#cost += ENTRY_COST;
  }

  listed(): void {
    this.#cost += KEY_COST + ENTRY_COST;
  }

  renew(leases: number): void {
    this.#use("keys", leases * RENEWAL_KEYS);
    this.#cost += leases * ENTRY_COST;
  }

  /** Counts the result of a nested transaction, which is encoded again at each depth. */
  copied(bytes: number): void {
    this.#cost += bytes / READ_BYTES_PER_COST;
  }

  remove(): void {
    this.#use("keys", this.#deletionKeys);
    this.#cost += COMMAND_COST;
  }

  read(version: Version): Uint8Array {
    this.#use("readBytes", 0);
    const value = version.value();
    this.#count("readBytes", value.length);
    return value;
  }

  /** An older version costs a read of its whole entry, even without its value. Returns the counted bytes. */
  open(version: Version): number {
    return version.isOlder ? this.read(version).length : 0;
  }

  /** Reads the old value that a `set` without a value writes again. */
  keep(version: Version): Uint8Array {
    const value = this.read(version);
    this.#use("keptBytes", value.length);
    return value;
  }

  #use(name: keyof Amounts, amount: number): void {
    const used = this.#used[name] + amount;
    if (used > this.#left[name] - amount && used >= this.#reserve * LIMITS[name]) this.#refuse(name, amount);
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
