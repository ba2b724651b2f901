/**
 * The interfaces between the library and a replicated service (docs/guides/own-service.md). A service must be deterministic: its results and its
 * changes of the state may depend only on the state, the commands and the context (protocol section 6, "The state root").
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Retention } from "../../protocol/ordering/settings.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";

/** Reads and writes entries of the replicated state by their full names. A full name is the name space (one character), then the key. */
export interface NamedEntries {
  get(name: string): Uint8Array | undefined;
  /** Copies `value`. */
  set(name: string, value: Uint8Array): void;
  delete(name: string): void;
}

import type { StoreHistory } from "./store/contract.ts";

/**
 * The replicated state of one service. It maps keys (latin1 strings) to byte strings. The keys are in a name space that only the service
 * uses.
 */
export interface ServiceState {
  /**
   * Access to entries by their full names. Only the key-value service has it, because this service uses more than one name space from level
   * 2 on.
   */
  readonly named?: NamedEntries | undefined;
  /** How many bytes of memory the service may use for caches. This limit is lower if the process has a small heap. */
  readonly cacheBytesMax?: number | undefined;
  /** Returns the stored bytes without a copy. The caller must not change them. */
  get(key: string): Uint8Array | undefined;
  /** Copies `value`: the caller may reuse its buffer. */
  set(key: string, value: Uint8Array): void;
  delete(key: string): void;
}

/**
 * The functions of the state on disk that the execution of batches uses. `get` returns the value that a key has on disk. This value does
 * not include changes that are not synced yet.
 */
export interface StoredState {
  get(key: string): Uint8Array | undefined;
}

/** The data that a service gets together with each command. It is the same on every replica. */
export interface ExecutionContext {
  /** The number of the batch. */
  readonly instance: number;
  /** Agreed time of the batch, in milliseconds since 1970. */
  readonly timestampMs: number;
  /** The id of the client that sent the command. */
  readonly client: Digest;
  /** True if the client may read and write all keys. The library always sets it; in a context of your own, absent means false. */
  readonly allRights?: boolean;
  /** The client may read the keys that begin with one of these prefixes (latin1). If this is missing, it may read all keys. */
  readonly readPrefixes?: readonly string[] | undefined;
  /**
   * True if the earlier results of this request, or of this batch, have reached their size limit. If this is true, the service must refuse
   * every command whose result can have more than a few bytes. So every reply fits into one frame.
   */
  readonly replyFull: boolean;
  /** The size up to which the result of this command fits into the reply. */
  readonly replyBytesLeft?: number;
}

/** About how much disk space the state of a service needs. No result depends on it. */
export interface ServiceSpaceUse {
  readonly storedBytes: number;
  /** The part that remains when all history is deleted. */
  readonly currentBytes: number;
  /** Rises whenever a client's request to delete the history has taken effect. */
  readonly compactions: number;
}

/** All keys that a command could read or write. They depend only on the command, not on the current state. */
export interface Access {
  readonly reads: readonly KeyRange[];
  readonly writes: readonly KeyRange[];
}

/** A service implements this interface so that clients can have rights to some keys only (protocol section 2, "Rights"). */
export interface AccessRules {
  /**
   * Returns the keys that the command could read or write. Returns null if the bytes are not a command of this service. Such bytes need no
   * rights, because the service refuses to execute them. The service may keep the decoded command until the next call of `execute` or
   * `query`, which usually gets the same bytes. So the caller must not change the bytes before that call.
   */
  access(command: Uint8Array): Access | null;
  /** The result that a client gets if it has no right to execute its command. */
  readonly notPermitted: Uint8Array;
}

/** The commands that one client sent in one request. */
export interface OrderedRequest {
  /** The id of the client. */
  readonly client: Digest;
  readonly commands: readonly Uint8Array[];
}

/** The resources of a replica that can become scarce. */
export type Resource = "disk" | "memory";

/** A decided batch, as the service gets it. It contains all requests in the order of their execution. */
export interface OrderedBatch {
  /** The number of the batch. */
  readonly instance: number;
  /** Agreed time, in milliseconds since 1970. */
  readonly timestampMs: number;
  /**
   * For how many milliseconds the cluster has run since the previous batch, whatever the clocks of the day show. Leaders state it from level
   * 6 on, while `wakeMs` is at most one second after the last batch.
   */
  readonly elapsedMs?: number | undefined;
  /** The id of the cluster. A cluster that was founded from a snapshot has another id than the cluster of the snapshot. */
  readonly cluster?: Digest | undefined;
  /**
   * This list also contains requests that will not be executed, because they were executed before, were cancelled, are too late, or are not
   * permitted.
   */
  readonly requests: readonly OrderedRequest[];
}

/**
 * A replicated service. For each batch the library calls `beginBatch`, then `execute` once for each command that is executed, in order, and
 * then `endBatch`. A service must keep data that must survive a restart in entries of the `ServiceState`. The library writes these entries
 * to disk, includes them in checkpoints, transfers them to other replicas and compares them. At a start it passes them to the service with
 * `load`. The interface corresponds to BatchExecutable and Recoverable in BFT-SMaRt, a Java library for replicated services.
 */
export interface Service {
  /**
   * The library calls this for every stored entry, in key order, before it calls anything else. The service rebuilds its data in memory
   * (such as indexes) from these entries.
   * @throws Malformed when the service never stored such an entry
   */
  load(key: string, value: Uint8Array): void;
  /**
   * Only for the key-value service: the library also calls this for every entry in the service's other name spaces. `name` is the full
   * name: the name space, then the key. The entries come in the order of their full names.
   * @throws Malformed
   */
  loadNamed?(name: string, value: Uint8Array): void;
  /** Only for the key-value service: the library calls this first, with the function that it has also given to the factory. */
  followLevel?(level: () => number): void;
  /**
   * Tells a service how many of its old changes it must keep. These old changes are the *history* of the service. The library calls this
   * before the first batch, and when administrators change the amount.
   */
  retain?(retention: Retention): void;
  /**
   * Called with the whole batch before its first command is executed. In this function, a service can look at all commands of the batch in
   * advance, or do work that is needed once per batch.
   */
  beginBatch?(batch: OrderedBatch): void;
  /**
   * Executes one ordered command. It must never throw, even if a client sends invalid bytes. To refuse a command, it returns a result that
   * says so.
   */
  execute(command: Uint8Array, context: ExecutionContext): Uint8Array;
  /**
   * Called after the last command of the batch. A service that still has changes only in memory must write them into the state in this
   * function.
   */
  endBatch?(): void;
  /** Answers one command from the last executed state, or returns null when the command is not a query. Changes nothing. */
  query(command: Uint8Array): Uint8Array | null;
  /**
   * The cost of the last call of `query`, in the unit of `REQUEST_COST` (protocol/base/limits.ts). A service needs this property only if a small
   * query with a small result can cause much work. By default, only the size of the result counts.
   */
  readonly queryCost?: number | undefined;
  /**
   * The same for the last call of `execute`. A client whose commands cost much waits longer for its next turn. The cost must be counted, not
   * measured, so that it is the same on every replica.
   */
  readonly executionCost?: number | undefined;
  /**
   * Returns true if this command would need more of the resource than the service uses now. The resource is the disk for the state, or the
   * memory for the service's own data. The library calls this function only while the resource is nearly exhausted. For malformed commands
   * it returns false. If a service does not have this function, the library assumes that every ordered command needs more of the resource.
   */
  grows?(command: Uint8Array, resource?: Resource): boolean;
  /**
   * About how many bytes of heap memory the service uses for its data. From the change of this value, the replica estimates how much memory
   * the service has added or released since the last garbage collection.
   */
  readonly heldBytes?: number | undefined;
  /** With this, the replica gives disk space back soon after the state has shrunk. Without it, only after the next checkpoint. */
  readonly space?: ServiceSpaceUse | undefined;
  /** The rules for clients that have rights to some keys only. If a service has no such rules, only clients with all rights may use it. */
  readonly accessRules?: AccessRules | undefined;
  /**
   * The agreed time at which the service needs the next batch at the latest. The library reads the value after each batch and at each
   * start. If no request is ordered before this time, the leader orders an empty batch. If this time is earlier than the time of the last
   * batch, the leader orders the empty batch immediately. If the value is null or missing, the service does not need another batch.
   */
  readonly wakeMs?: number | null | undefined;
  /**
   * The revision of the store that the library sends to the client with the result of an unordered request. By default it is the number of
   * the last executed instance.
   */
  readonly revision?: number | undefined;
  /**
   * The changes that clients may watch (docs/internals/store.md, "Watches"). If this property exists, the library itself answers each unordered
   * request whose only command is a `watch` or an `unwatch` (protocol/store/store-commands.ts). The service never gets these requests. The
   * library reads this property again for each such request, because some services have a history only from a certain level on.
   */
  readonly history?: StoreHistory | undefined;
}

/**
 * Creates a service that works on the given state. The library calls this function at each start of a replica, and for each state that the
 * replica verifies. The created services must not share data. `level()` is the level in force (protocol section 9). The behaviour
 * of a service may depend on the level, because the level changes at the same instance on every replica. The library always
 * passes `level`. It is a rest parameter so that a program may call a factory with the state alone.
 */
export type ServiceFactory = (state: ServiceState, ...level: (() => number)[]) => Service;
