/**
 * The interfaces between the library and a replicated service (docs/guides/own-service.md). A service must be
 * deterministic: its results and changes may depend only on the state, the commands and the context (protocol section
 * 6, "The state root").
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";
import type { MissingRight } from "../../protocol/store/refusal-text.ts";
import type { StoreExtension } from "./store-extension.ts";

/** The entries of the replicated state by their full names: the name space (one character), then the key. */
export interface NamedEntries {
  get(name: string): Uint8Array | undefined;
  /** @internal Like `get`, for an entry that may not be its key's newest version. */
  getOlder?(name: string): Uint8Array | undefined;
  /** @internal The entry is no longer its key's newest value, so it need not stay in memory. */
  release?(name: string): void;
  /** Copies `value`. */
  set(name: string, value: Uint8Array): void;
  delete(name: string): void;
}

/**
 * The replicated state of one service: byte strings by key, in a name space of its own. A key is any string. A key and
 * its value may have 2 MB together, where a key with any character beyond latin1 counts two bytes for each character.
 */
export interface ServiceState {
  /** Only for the key-value service, which has several name spaces. */
  readonly named?: NamedEntries | undefined;
  /**
   * @internal The key-value service calls this when it is created, so that a service around it need not forward it.
   * `plainStore` is that service, unless it is of a subclass.
   */
  adopt?(counter: CommandCounter, plainStore?: Service): void;
  /** @internal True if the replica runs the key-value service itself, so that no other code sees its bytes. */
  readonly isStoreAlone?: boolean | undefined;
  /** The memory that the service may use for caches. It is lower in a small heap, and falls as the heap fills. */
  readonly cacheBytesMax?: number | undefined;
  /** The stored bytes, never in a `Buffer`. They may not be a copy, so the caller must not change them. */
  get(key: string): Uint8Array | undefined;
  /** Copies `value`: the caller may reuse its buffer. */
  set(key: string, value: Uint8Array): void;
  delete(key: string): void;
}

/** The state on disk, without the changes that are not synced yet. */
export interface StoredState {
  get(key: string): Uint8Array | undefined;
}

/** The context passed with each command. It is the same on every replica. */
export interface ExecutionContext {
  /** The number of the batch. */
  readonly instance: number;
  /** Agreed time of the batch, in milliseconds since 1970. */
  readonly timestampMs: number;
  /** The sender of the command. */
  readonly client: Digest;
  /**
   * A boolean: whether the client may read and write all keys. The library always sets it; in a context of your own,
   * absent means false.
   */
  // biome-ignore lint/suspicious/noExplicitAny: no other type lets programs both omit it (3b6550c) and read it as a boolean (ec15e44a)
  readonly allRights?: any;
  /** The prefixes (latin1) of the keys that the client may read. Absent means all keys. */
  readonly readPrefixes?: readonly string[] | undefined;
  /**
   * The earlier results of this request or batch have reached their size limit. The service must then refuse every
   * command whose result can have more than a few bytes, so that the reply fits into one frame.
   */
  readonly replyFull: boolean;
  /** The size up to which the result of this command fits into the reply. */
  readonly replyBytesLeft?: number;
}

/** All keys that a command could read or write, whatever the state. */
export interface Access {
  readonly reads: readonly KeyRange[];
  readonly writes: readonly KeyRange[];
}

/** Restricts clients to certain keys (protocol section 2, "Rights"). */
export interface AccessRules {
  /**
   * Returns null for an invalid command, which needs no rights because the service refuses it. The service may keep the
   * decoded command until the next `execute` or `query`, so the caller must not change the bytes before that call.
   */
  access(command: Uint8Array): Access | null;
  /** The result returned when the client lacks permission. */
  readonly notPermitted: Uint8Array;
  /** @internal Replaces `notPermitted` while the reply has room. */
  explain?(client: Digest, missing: MissingRight): Uint8Array;
}

/**
 * @internal The store's count of clients' commands, from level 13 on. It depends only on the command, the batch and the
 * state, whatever the service that runs the store does (docs/internals/store.md, "Bounds of a batch").
 */
export interface CommandCounter {
  /** Called once, before any entry is loaded. */
  attach(): void;
  beginBatch(): void;
  /** Has the service execute a client's command, unless the request or the batch has no room for its work. */
  execute(service: Pick<Service, "execute">, command: Uint8Array, context: ExecutionContext): Uint8Array;
  /** The work of that command that its size does not show, in cost units. Null if it is none of the store's. */
  readonly work: number | null;
}

/** The commands that one client sent in one request. */
export interface OrderedRequest {
  readonly client: Digest;
  readonly commands: readonly Uint8Array[];
}

/** The resources of a replica that can become scarce. */
export type Resource = "disk" | "memory";

/** A decided batch, with its requests in the order of execution. */
export interface OrderedBatch {
  /** The number of the batch. */
  readonly instance: number;
  /** Agreed time, in milliseconds since 1970. */
  readonly timestampMs: number;
  /**
   * The cluster's running time since the previous batch, independent of wall clocks. Set while
   * `wakeMs` is at most one second after the last batch.
   */
  readonly elapsedMs?: number | undefined;
  /** The id of the cluster. A cluster that was founded from a snapshot has a new one. */
  readonly cluster?: Digest | undefined;
  /**
   * Includes requests that will not be executed: duplicates, and those that were cancelled, are too late, are not
   * permitted, or are deferred to a later batch.
   */
  readonly requests: readonly OrderedRequest[];
}

/**
 * A replicated service. It needs only `load`, `execute` and `query`; `ServiceHooks` are optional, and `StoreExtension`
 * is for the key-value service. Data that must survive a restart belongs in the `ServiceState`: the library stores,
 * checkpoints, transfers and compares these entries, and passes them to `load` at startup. BatchExecutable and
 * Recoverable are the counterparts in the Java library BFT-SMaRt.
 */
export interface Service extends ServiceHooks, StoreExtension {
  /**
   * Receives every stored entry before any other call, so that the service can rebuild its data in memory. The entries
   * come in key order, first those with latin1 keys and then the others.
   * @throws Malformed when the service never stored such an entry
   */
  load(key: string, value: Uint8Array): void;
  /**
   * Executes one ordered command. It must never throw, even for invalid bytes: a refusal is a result. The caller keeps
   * the result's bytes, so do not reuse them.
   */
  execute(command: Uint8Array, context: ExecutionContext): Uint8Array;
  /**
   * Answers a command from the last executed state, or returns null if it is not a query. Must not change the state.
   */
  query(command: Uint8Array): Uint8Array | null;
  /** @internal */
  readonly commandCounter?: CommandCounter;
}

/**
 * Optional members of a `Service`. For each batch the library calls `beginBatch`, `execute` for each command in order,
 * and `endBatch`.
 */
export interface ServiceHooks {
  /** Receives the whole batch before its first command, to look ahead or to do work once per batch. */
  beginBatch?(batch: OrderedBatch): void;
  /** Called after the last command of the batch. Changes that are only in memory must be written into the state now. */
  endBatch?(): void;
  /** Called within a batch when these clients were revoked. It may change the state. */
  onClientsRevoked?(clients: ReadonlySet<Digest>): void;
  /**
   * The cost of the last `query`, in the unit of `REQUEST_COST` (protocol/base/limits.ts). The library meters accesses
   * to the state and the size of the result, so this is needed only for much work on data in memory.
   */
  readonly queryCost?: number | undefined;
  /**
   * The cost of the last `execute`, like `queryCost`. A client with costly commands waits longer until it is served
   * again, and a leader puts fewer of them into a batch. No result depends on it, so replicas may report different
   * costs.
   */
  readonly executionCost?: number | undefined;
  /**
   * Whether the command would need more disk (for the state) or memory (for the service's own data); false for a
   * malformed one. Called only while the resource is nearly exhausted. Without this function, every ordered command
   * counts as growing. It decides whether a request is executed, so it must be deterministic.
   */
  grows?(command: Uint8Array, resource?: Resource): boolean;
  /** The service's approximate heap usage. The replica uses it to estimate heap growth between garbage collections. */
  readonly heldBytes?: number | undefined;
  /** Without these rules, only clients with all rights may use the service. */
  readonly accessRules?: AccessRules | undefined;
  /**
   * The agreed time by which the service needs the next batch, or null. It is read after each batch and at each start.
   * If no request comes in time, the leader orders an empty batch. A time in the past requests one immediately.
   */
  readonly wakeMs?: number | null | undefined;
  /**
   * Sent with the result of an unordered request. The default is the number of the last executed instance. Replicas
   * compare it, so it must follow from the state, also after a restart.
   */
  readonly revision?: number | undefined;
}

/**
 * Creates a service on a state: at each start of a replica, and for each state that it verifies. The services must not
 * share data. `level()` is the level in force (protocol section 9). Behaviour may depend on it, because it changes at
 * the same instance on every replica. The library always passes it; it is a rest parameter so that a program may call a
 * factory with the state alone.
 */
export type ServiceFactory = (state: ServiceState, ...level: (() => number)[]) => Service;
