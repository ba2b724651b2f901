/**
 * Joins the modules of this folder that execute the newer commands of the key-value service, which exist from level 2 on. Every change of
 * the store must go through `store`, so that the index of each lease's keys stays correct.
 */

import { assertNever } from "../../../protocol/base/errors.ts";
import { RAISED_REVISION_MAX } from "../../../protocol/base/limits.ts";
import { type Command, NO_COMMAND } from "../../../protocol/store/commands.ts";
import type { StoreCommand, StoreResult, StoreResultOf } from "../../../protocol/store/store-commands.ts";
import type { ExecutionContext, Resource } from "../contract.ts";
import { StoreCommands } from "./commands.ts";
import type { Store } from "./contract.ts";
import type { KvStore } from "./kv-store.ts";
import type { BatchTime } from "./lease-table.ts";
import { LeasedStore } from "./leased-store.ts";
import { Leases } from "./leases.ts";
import { refused } from "./refusal.ts";
import { BatchWork, Work } from "./work.ts";

/** All commands except the older ones, which exist at every level. */
type FurtherCommand = Exclude<StoreCommand, Command>;

export class FurtherCommands {
  /** The store, which also keeps an index of the keys under each lease. */
  readonly store: Store;
  readonly #history: KvStore;
  readonly #leases: Leases;
  readonly #commands: StoreCommands;
  #loaded = false;
  readonly #level: () => number;
  /** The work of all commands in the current batch. */
  #work: BatchWork;
  #lastWork: Work | null = null;

  constructor(history: KvStore, level: () => number) {
    const store = new LeasedStore(history);
    this.store = store;
    this.#history = history;
    this.#level = level;
    this.#work = new BatchWork(level());
    this.#leases = new Leases(history.named, store, level);
    this.#commands = new StoreCommands({ store, history, leases: this.#leases, level });
  }

  get heldBytes(): number {
    return this.#leases.heldBytes;
  }

  /** The agreed time at which leases need the next batch, or null. */
  get wakeMs(): number | null {
    this.#requireLoaded();
    return this.#leases.wakeMs;
  }

  /** Loads an entry if it belongs to leases. Ignores every other entry. @throws Malformed */
  loadNamed(name: string, value: Uint8Array): void {
    if (Leases.owns(name)) this.#leases.load(name, value);
  }

  /** Builds the index of the keys under each lease, once, after all entries were loaded. */
  #requireLoaded(): void {
    if (this.#loaded) return;
    this.#loaded = true;
    if (this.#history.leasedKeys > 0) this.#leases.loaded();
  }

  beginBatch(batch: BatchTime): void {
    this.#requireLoaded();
    this.#work = new BatchWork(this.#level());
    this.#leases.beginBatch(batch);
  }

  /**
   * Ends the leases that have expired. Must be called after all requests of the batch, and before `KvStore.endBatch`, because the end of a
   * lease changes keys.
   */
  endBatch(): void {
    this.#leases.endBatch();
  }

  execute(command: FurtherCommand, context: ExecutionContext): StoreResult {
    switch (command.type) {
      case "getAt":
      case "rangeAt":
      case "count":
      case "versions":
      case "set":
      case "deleteRange":
      case "txn":
        return this.#commands.execute(command, context, this.#counted(this.#work.of(context.client)));
      case "grantLease":
      case "keepLeases":
      case "revokeLease":
      case "revokeLeaseOf":
      case "lease":
      case "leases":
        return this.#leases.execute(command, context, this.#counted(this.#work.of(context.client)));
      case "compact":
        return this.#compact(command.revision);
      case "raiseRevision":
        return command.revision > RAISED_REVISION_MAX
          ? refused("INVALID_ARGUMENT", `the revision can be raised to at most ${RAISED_REVISION_MAX}`)
          : { type: "compacted", oldest: this.#history.raiseRevision(command.revision) };
      case "history":
        return this.#state();
      case "watch":
      case "unwatch":
        return NO_COMMAND;
      default:
        return assertNever(command);
    }
  }

  /**
   * Answers a command that only reads, or returns null if it must be ordered. Commands that show leases must be ordered: only the owner may
   * see a lease, and the store does not know which client has sent a query.
   */
  query(command: FurtherCommand): StoreResult | null {
    switch (command.type) {
      case "getAt":
      case "rangeAt":
      case "count":
      case "versions":
      case "txn":
        return this.#commands.query(command, this.#counted(new Work(this.#level())));
      case "history":
        return this.#state();
      case "watch":
      case "unwatch":
        return NO_COMMAND;
      default:
        return null;
    }
  }

  #counted(work: Work): Work {
    this.#lastWork = work;
    return work;
  }

  /** Returns the cost of the command that was just executed or answered, and forgets it. */
  takeCost(): number {
    const cost = this.#lastWork?.cost ?? 0;
    this.#lastWork = null;
    return cost;
  }

  grows(command: FurtherCommand, resource: Resource): boolean {
    if (command.type === "grantLease") return true;
    if (command.type === "set" || command.type === "txn") return this.#commands.grows(command, resource);
    return false;
  }

  #compact(revision: number): StoreResult {
    const { revision: newest } = this.#history;
    if (revision > newest) {
      const message = `the newest revision is ${newest}; only what has happened can be forgotten`;
      return { type: "refused", code: "FUTURE_REVISION", message };
    }
    return { type: "compacted", oldest: this.#history.compact(revision) };
  }

  #state(): StoreResultOf<"history"> {
    return { type: "history", ...this.#history.state() };
  }
}
