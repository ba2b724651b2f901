/** What the library offers to the key-value service, beyond the interface for every service (contract.ts). */
import type { Request } from "../../protocol/ordering/request.ts";
import type { Retention } from "../../protocol/ordering/settings.ts";
import type { PartyClients, SharedStore } from "./rights/party-contract.ts";
import type { ChangeListener, ServiceIndex, StoreHistory } from "./store/contract.ts";

/** An estimate of the disk space that a service's state needs. No result depends on it. */
export interface ServiceSpaceUse {
  readonly storedBytes: number;
  /** The number of stored entries, including the history. */
  readonly entries?: number;
  /** The part that remains when all history is deleted. */
  readonly currentBytes: number;
  /** Incremented by each compaction that a client requested. */
  readonly compactions: number;
}

/** @internal Limits for a whole request (docs/internals/store.md, "Bounds of a request"). */
export interface RequestBounds {
  /** How many of its commands may be decoded. It depends on their bytes alone. */
  countDecodable(request: Pick<Request, "bytes" | "commands">): number;
  /** The result of each further one, from level 11 on. */
  readonly deferred: Uint8Array;
  /** Called before the first command of a request is executed, and after the last. */
  begin(): void;
  end(): void;
  /** Called once for each. True if it gets `deferred`, because those before it have done all that one request may. */
  defers(command: Uint8Array): boolean;
  /** For level 12: the work of the batch so far that sizes do not show, in cost units. Null if it is not counted. */
  work(): number | null;
}

/** @internal What can change an answer, and change it back: only administrators' statements, or clients too. */
export type ChangedBy = "statements" | "clients";

/**
 * The members of a `Service` that serve the key-value store. Your own service needs them only if it wraps a
 * `KvService`.
 */
export interface StoreExtension {
  /**
   * Receives the entries of its other name spaces, in the order of their full names.
   * @throws Malformed
   */
  loadNamed?(name: string, value: Uint8Array): void;
  /** @internal Called after the last entry, so that the first request need not finish the load. */
  buildKeyTrees?(): void;
  /** Called first, with the `level` function that the factory also receives. */
  followLevel?(level: () => number): void;
  /** @internal Called before any entry is loaded. Required for rules and joint writes. */
  joinParties?(parties: PartyClients): SharedStore;
  /** @internal */
  readonly requestBounds?: RequestBounds;
  /** @internal Set if the last `query` gave an answer that has no revision, so that it needs a date. */
  readonly queryChangedBy?: ChangedBy | undefined;
  /** Called at most once, before the first batch. */
  listen?(listener: ChangeListener): void;
  /**
   * The saved index. When the index is restored at startup, not all entries are passed to `load` and `loadNamed`.
   */
  readonly savedIndex?: ServiceIndex | undefined;
  /**
   * Sets how much *history* (old changes) to keep. Called when administrators change it, and at each start after that.
   */
  retain?(retention: Retention): void;
  /** If provided, the replica frees disk space soon after the state shrinks, instead of after the next checkpoint. */
  readonly space?: ServiceSpaceUse | undefined;
  /**
   * The changes that clients may watch (docs/internals/store.md, "Watches"). If it exists, the library itself answers
   * each unordered request whose only command is `watch` or `unwatch`. It is read for each such request, because it may
   * appear at a later level.
   */
  readonly history?: StoreHistory | undefined;
}
