/**
 * The key-value service: executes commands (protocol/store/commands.ts) on the store (store/kv-store.ts). Each command that changes keys raises
 * the *revision* of the store by one. Every key has a createRevision (the revision at which it was created), a modRevision (the revision of
 * its last change) and a version (how often it was written since it was created).
 *
 * `FurtherCommands` executes the commands that exist only from level 2 on.
 */
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { assertNever, decoded, isRejection } from "../../protocol/base/errors.ts";
import { STORE_LEVEL } from "../../protocol/base/levels.ts";
import {
  ENTRY_COST,
  KEY_COST,
  RANGE_BYTES_MAX,
  RANGE_ENTRIES_MAX,
  REQUEST_BYTES_MAX,
} from "../../protocol/base/limits.ts";
import type { Retention } from "../../protocol/ordering/retention.ts";
import {
  type Command,
  decodeCommand,
  encodeResult,
  levelOfCommand,
  NO_COMMAND,
  type Result,
  type WireEntry,
} from "../../protocol/store/commands.ts";
import {
  decodeStoreCommand,
  encodeStoreResult,
  levelOfStoreCommand,
  type StoreCommand,
} from "../../protocol/store/store-commands.ts";
import type {
  AccessRules,
  ExecutionContext,
  OrderedBatch,
  Resource,
  Service,
  ServiceFactory,
  ServiceSpaceUse,
  ServiceState,
} from "./contract.ts";
import { accessOf } from "./store/access.ts";
import type { StoreHistory } from "./store/contract.ts";
import { FurtherCommands } from "./store/further-commands.ts";
import { KvStore } from "./store/kv-store.ts";
import { keyFault, REPLY_FULL, refused, valueFault } from "./store/refusal.ts";
import { conditionHolds, conflict } from "./store/writes.ts";
import { ValueCache } from "./value-cache.ts";

/** The greatest size of the cache for encoded answers. It contains answers to `get` commands for existing keys. */
const ANSWERS_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Answers with more bytes than this are not cached. For large answers, the cache would save little time, because finding and encoding the
 * value is only a small part of the work.
 */
const ANSWER_BYTES_MAX = 4 * 1024;

/**
 * Decodes a command of this level or of an earlier level. Returns null if the bytes are not such a command. Each level has one decoder, and
 * the decoder of a later level also accepts all earlier commands.
 */
function decodeAt(level: number, bytes: Uint8Array): StoreCommand | null {
  if (level >= STORE_LEVEL) {
    const command = decoded(() => decodeStoreCommand(bytes));
    return isRejection(command) || levelOfStoreCommand(command) > level ? null : command;
  }
  const command = decoded(() => decodeCommand(bytes));
  return isRejection(command) || levelOfCommand(command) > level ? null : command;
}

type Variant<T extends Command["type"]> = Extract<Command, { type: T }>;

const CROWDED_OUT = new Uint8Array(encodeResult(REPLY_FULL));
const MALFORMED = new Uint8Array(encodeResult(NO_COMMAND));
const NOT_PERMITTED = new Uint8Array(
  encodeResult(
    refused("NOT_PERMITTED", "this client has no right to these keys; kv client list shows what is granted"),
  ),
);

/**
 * The key-value service. `kvService` creates it. If another service contains this service, the outer service must pass on every call, also
 * `beginBatch` and `endBatch`.
 */
export class KvService implements Service {
  /** Where the level comes from; null means level 0. */
  #levelSource: (() => number) | null;
  readonly #level = (): number => this.#levelSource?.() ?? 0;
  readonly #store: KvStore;
  /** Executes the commands that exist only from level 2 on. */
  readonly #further: FurtherCommands;
  /** Encoded answers to `get`, by key. Every write of a key removes its answer from this cache. */
  readonly #answers: ValueCache;
  /** The batch that is being executed. */
  #batch: Pick<OrderedBatch, "instance" | "timestampMs"> = { instance: 0, timestampMs: 0 };
  /** The command whose rights were checked last. Usually it is executed next, so it is kept to decode it only once. */
  #checked: { readonly bytes: Uint8Array; readonly level: number; readonly command: StoreCommand | null } | null = null;
  /** The cost of the work of the last command. */
  #cost = 0;

  /**
   * Without `level`, the service follows the level of the cluster if a replica runs it directly. Inside another service, or on a state of
   * your own, it then stays at level 0, which needs only `load`, `execute` and `query`.
   */
  constructor(state: ServiceState, level?: () => number) {
    this.#levelSource = level ?? null;
    this.#answers = new ValueCache(state.cacheBytesMax ?? ANSWERS_BYTES_MAX);
    this.#store = new KvStore({ state, level: this.#level, written: (key) => this.#answers.delete(key) });
    this.#further = new FurtherCommands(this.#store, this.#level);
  }

  followLevel(level: () => number): void {
    // Later levels need these two calls, and a subclass that has its own may not pass them on.
    const { beginBatch, endBatch } = KvService.prototype;
    if (this.beginBatch === beginBatch && this.endBatch === endBatch) this.#levelSource ??= level;
  }

  readonly accessRules: AccessRules = {
    access: (bytes) => {
      const command = this.#decode(bytes);
      this.#checked = { bytes, level: this.#level(), command };
      return command && accessOf(command, this.#level());
    },
    notPermitted: NOT_PERMITTED,
  };

  get revision(): number {
    return this.#store.revision;
  }

  /** The number of keys in the store. */
  get size(): number {
    return this.#store.size;
  }

  /** The number of keys that have a lease. */
  get leasedKeys(): number {
    return this.#store.leasedKeys;
  }

  /** Loads one stored entry. @throws Malformed if the stored bytes are not an entry of this service */
  load(key: string, value: Uint8Array): void {
    this.#store.load(key, value);
  }

  /** Loads one entry from a name space that exists only from level 2 on. @throws Malformed if its bytes are invalid */
  loadNamed(name: string, value: Uint8Array): void {
    this.#store.loadNamed(name, value);
    this.#further.loadNamed(name, value);
  }

  retain(retention: Retention): void {
    this.#store.retain(retention);
  }

  /** The history of changes, which clients can watch. It is undefined below level 2. */
  get history(): StoreHistory | undefined {
    return this.#level() < STORE_LEVEL ? undefined : this.#store;
  }

  get wakeMs(): number | null {
    if (this.#level() < STORE_LEVEL) return null;
    const leasesMs = this.#further.wakeMs;
    const storeMs = this.#store.wakeMs;
    return leasesMs === null || storeMs === null ? (leasesMs ?? storeMs) : Math.min(leasesMs, storeMs);
  }

  beginBatch(batch: OrderedBatch): void {
    const { instance, timestampMs } = batch;
    this.#store.requireWhole();
    this.#batch = { instance, timestampMs };
    if (this.#level() >= STORE_LEVEL) this.#further.beginBatch(batch);
  }

  endBatch(): void {
    if (this.#level() >= STORE_LEVEL) this.#further.endBatch();
    this.#store.endBatch(this.#batch);
  }

  execute(bytes: Uint8Array, context: ExecutionContext): Uint8Array {
    const command = this.#decode(bytes);
    this.#cost = 0;
    if (command === null) return MALFORMED;
    switch (command.type) {
      case "put":
      case "cas":
      case "delete":
      case "get":
      case "range":
      case "noop":
      case "level":
        return this.#execute(command, context.replyFull);
      default: {
        const result = this.#further.execute(command, context);
        this.#cost = this.#further.takeCost();
        return encodeStoreResult(result);
      }
    }
  }

  query(bytes: Uint8Array): Uint8Array | null {
    const command = this.#decode(bytes);
    this.#cost = 0;
    if (command === null) return MALFORMED;
    switch (command.type) {
      case "get":
      case "range":
      case "noop":
      case "level":
        return this.#execute(command, false);
      case "put":
      case "cas":
      case "delete":
        return null;
      default: {
        const result = this.#further.query(command);
        this.#cost = this.#further.takeCost();
        return result && encodeStoreResult(result);
      }
    }
  }

  /**
   * Returns true if the command would use more of the resource. The heap contains keys but no values. So a new value for an existing key
   * needs disk space, but no additional memory.
   */
  grows(bytes: Uint8Array, resource: Resource = "disk"): boolean {
    const command = this.#decode(bytes);
    if (command === null) return false;
    switch (command.type) {
      case "put":
      case "cas":
        return resource === "disk" || !this.#store.holds(latin1(command.key));
      case "delete":
      case "get":
      case "range":
      case "noop":
      case "level":
        return false;
      default:
        return this.#further.grows(command, resource);
    }
  }

  get queryCost(): number {
    return this.#cost;
  }

  get executionCost(): number {
    return this.#cost;
  }

  get space(): ServiceSpaceUse {
    return this.#store.space;
  }

  get heldBytes(): number {
    return this.#store.heldBytes + this.#further.heldBytes;
  }

  /** Returns the command, or null if the bytes are not a command of the level in force. */
  #decode(bytes: Uint8Array): StoreCommand | null {
    const checked = this.#checked;
    const level = this.#level();
    this.#checked = null;
    return checked?.bytes === bytes && checked.level === level ? checked.command : decodeAt(level, bytes);
  }

  /** Executes a command and returns its encoded result. */
  #execute(command: Command, replyFull: boolean): Uint8Array {
    switch (command.type) {
      case "put":
        return encodeResult(this.#put(command.key, command.value, command.ifRevision));
      case "cas":
        return encodeResult(this.#put(command.key, command.value, command.expect));
      case "delete":
        return encodeResult(this.#delete(command));
      case "get":
        return replyFull ? CROWDED_OUT : this.#get(command.key);
      case "range":
        return replyFull ? CROWDED_OUT : encodeResult(this.#range(command));
      case "noop":
        return replyFull ? CROWDED_OUT : encodeResult(this.#noop(command));
      case "level":
        return encodeResult({ type: "level", level: this.#level() });
      default:
        return assertNever(command);
    }
  }

  #put(keyBytes: Uint8Array, value: Uint8Array, condition: number | null): Result {
    const fault = keyFault(keyBytes) ?? valueFault(value, this.#level());
    if (fault) return fault;
    const key = latin1(keyBytes);
    const present = this.#store.find(key);
    if (!conditionHolds(condition, present)) return conflict(present);
    const modRevision = this.#further.store.commit([{ key, value, lease: "" }]);
    const createRevision = present?.createRevision ?? modRevision;
    return { type: "written", createRevision, modRevision, version: (present?.version ?? 0) + 1 };
  }

  #delete(command: Variant<"delete">): Result {
    const fault = keyFault(command.key);
    if (fault) return fault;
    const key = latin1(command.key);
    const present = this.#store.find(key);
    if (!conditionHolds(command.ifRevision, present)) return conflict(present);
    if (!present) return { type: "absent", revision: this.#store.revision };
    return { type: "deleted", revision: this.#further.store.commit([{ key, value: null, lease: "" }]) };
  }

  /** Returns the encoded answer to a `get`. If the key exists and the answer is small, the answer is cached until the key is written. */
  #get(keyBytes: Uint8Array): Uint8Array {
    const fault = keyFault(keyBytes);
    if (fault) return encodeResult(fault);
    const key = latin1(keyBytes);
    const known = this.#answers.get(key);
    if (known) return known;
    const present = this.#store.find(key);
    if (!present) return encodeResult({ type: "absent", revision: this.#store.revision });
    const { createRevision, modRevision, version } = present;
    const answer = encodeResult({ type: "found", value: present.value(), createRevision, modRevision, version });
    if (answer.length <= ANSWER_BYTES_MAX) this.#answers.set(key, answer);
    return answer;
  }

  #range(command: Variant<"range">): Result {
    const from = latin1(command.from);
    const to = command.to === null ? null : latin1(command.to);
    const limit = command.limit === 0 ? RANGE_ENTRIES_MAX : Math.min(command.limit, RANGE_ENTRIES_MAX);
    const entries: WireEntry[] = [];
    const page = (more: boolean): Result => ({ type: "page", revision: this.#store.revision, more, entries });
    let bytes = 0;
    for (const [key, present] of this.#store.scan({ from, to, reverse: command.reverse })) {
      const { createRevision, modRevision, version } = present;
      if (entries.length === limit) return page(true);
      const value = command.keysOnly ? null : present.value();
      bytes += key.length + (value?.length ?? 0);
      if (entries.length > 0 && bytes > RANGE_BYTES_MAX) return page(true);
      this.#cost += KEY_COST + ENTRY_COST;
      entries.push({ key: bytesOf(key), value, createRevision, modRevision, version });
    }
    return page(false);
  }

  #noop(command: Variant<"noop">): Result {
    if (command.replyBytes > REQUEST_BYTES_MAX) {
      return refused(
        "INVALID_ARGUMENT",
        `replyBytes is ${command.replyBytes}; at most ${REQUEST_BYTES_MAX} are allowed`,
      );
    }
    return { type: "noop", payload: new Uint8Array(command.replyBytes) };
  }
}

/** Creates the key-value service, which `kv-server` runs. */
export const kvService: ServiceFactory = (state, level) => new KvService(state, level);
