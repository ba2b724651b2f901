/**
 * The API server's connection to the cluster. Every answer comes from a quorum of replicas, except the answers to reads that the client
 * wants from one replica (`serializable`). Calls that are issued in the same turn of the event loop are sent in one request.
 */
import { randomBytes } from "node:crypto";
import Long from "long";
import type { Clock } from "../../client/base/ports.ts";
import { refusal, unexpected } from "../../client/base/results.ts";
import { Commands } from "../../client/commands/commands.ts";
import type { Kv } from "../../client/kv/kv.ts";
import { LeaseGranting } from "../../client/leases/lease-granting.ts";
import { waitUntilDeleted } from "../../client/locking/wait-until-deleted.ts";
import type { Wanted } from "../../client/watch/stream.ts";
import type { Subscription } from "../../client/watch/watches.ts";
import { bytesOf, fromHex } from "../../protocol/base/bytes.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { StoreCommand, StoreResult, StoreResultOf } from "../../protocol/store/store-commands.ts";
import { Compaction } from "./compaction.ts";
import type { Header } from "./messages.ts";
import { PreviousEntries } from "./previous-entries.ts";
import { type Connection, WatchConnections } from "./watch-connections.ts";

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
}

export interface ReadOptions extends CallOptions {
  /** True if one replica is enough. Its answer may be old, and it is false if this replica lies. */
  readonly serializable?: boolean;
}

export class Store {
  readonly #kv: Kv<unknown>;
  readonly #commands: Commands;
  readonly #clusterId: Long;
  /**
   * For etcd's clients, the API server is the only member of the cluster. This is its member id: the first bytes of its client id in
   * Quorate.
   */
  readonly memberId: Long;
  readonly watches: WatchConnections;
  readonly compaction: Compaction;
  readonly granting = new LeaseGranting(randomBytes);
  readonly previous = new PreviousEntries(async (key, revision) => {
    const options = { timeoutMs: Number.POSITIVE_INFINITY };
    return as("entryAt", await this.read({ type: "getAt", key, revision }, options)).entry;
  });
  /** The highest revision that a quorum has confirmed to this API server. */
  #revision = 0;

  /** `kv` is the first connection to the cluster. `open` opens another one with the same client key. */
  constructor(kv: Kv<unknown>, open: () => Promise<Connection>, clock: Clock) {
    this.compaction = new Compaction(this, clock);
    this.watches = new WatchConnections(kv, open);
    this.#kv = kv;
    this.#commands = new Commands(kv.service, {
      clock,
      orderedReads: false,
      consistency: "linearizable",
    });
    this.#clusterId = idOf(bytesOf(kv.view.cluster));
    this.memberId = idOf(fromHex(kv.clientId));
  }

  get view(): View {
    return this.#kv.view;
  }

  /** The number of the cluster's view plus 1. It takes the place of etcd's term, which is never 0. */
  get term(): number {
    return this.#kv.view.id + 1;
  }

  /** The highest revision that this API server knows. Other clients may have reached a higher one. */
  get revision(): number {
    return this.#revision;
  }

  get isConnected(): boolean {
    return this.#kv.replicas().filter(({ connected }) => connected).length >= this.view.quorum;
  }

  /** Returns the header of an answer. By default it has the highest revision that this API server knows. */
  header(revision = this.#revision): Header {
    return { cluster_id: this.#clusterId, member_id: this.memberId, revision, raft_term: this.term };
  }

  /** Returns a header with the newest revision of the cluster, for an answer whose command names none. @throws QuorateError */
  async newestHeader(options: ReadOptions = {}): Promise<Header> {
    return this.header((await this.history(options)).revision);
  }

  async history(options: ReadOptions = {}): Promise<StoreResultOf<"history">> {
    return as("history", await this.read({ type: "history" }, options));
  }

  /** Sends a command that changes nothing. @throws QuorateError */
  async read(command: StoreCommand, { serializable = false, ...options }: ReadOptions = {}): Promise<StoreResult> {
    const consistency = serializable ? "local" : "linearizable";
    const result = await this.#commands.read({ ...options, consistency }, () => command, same);
    // One replica alone may lie about the newest revision, so the revision in its answer is not stored.
    if (!serializable) this.#see(result);
    return result;
  }

  /** Executes a command exactly once. @throws QuorateError */
  async write(command: StoreCommand, options: CallOptions = {}): Promise<StoreResult> {
    const result = await this.#commands.write(options, () => command, same);
    this.#see(result);
    return result;
  }

  /** Executes a command whose repetition does no harm. @throws QuorateError */
  repeat(command: StoreCommand, options: CallOptions = {}): Promise<StoreResult> {
    return this.#commands.repeat(options, () => command, same);
  }

  /**
   * Returns the newest revision. This function reads only one key of the range, because the client may have no right to read other keys.
   */
  async newestRevision(
    range: { readonly from: Uint8Array; readonly to: Uint8Array | null },
    options: CallOptions,
  ): Promise<number> {
    const page = { ...range, revision: 0, limit: 1, reverse: false, keysOnly: true };
    return as("pageAt", await this.read({ type: "rangeAt", ...page }, options)).revision;
  }

  /** Resolves when the key is deleted. The key must exist at the given revision. @throws QuorateError ABORTED, and others */
  waitUntilDeleted(key: Uint8Array, revision: number, signal: AbortSignal): Promise<void> {
    return waitUntilDeleted(this.#commands, key, BigInt(revision), signal);
  }

  /** @throws QuorateError BUSY */
  watch(wanted: Wanted, after: number): Subscription {
    return this.#kv.service.watch(wanted, after);
  }

  /** Stores a revision that a quorum has confirmed, if it is the highest one so far. */
  seen(revision: number): void {
    if (revision > this.#revision) this.#revision = revision;
  }

  #see(result: StoreResult): void {
    if ("revision" in result) this.seen(result.revision);
    else if (result.type === "written") this.seen(result.modRevision);
  }
}

const same = (result: StoreResult): StoreResult => result;

/** Returns the result if it has this type. @throws QuorateError if it has another type */
export function as<T extends StoreResult["type"]>(type: T, result: StoreResult | undefined): StoreResultOf<T> {
  if (result?.type === type) return result as StoreResultOf<T>;
  throw result ? refusal(result) : unexpected("too few results");
}

/** Returns an id for etcd's messages. It is never 0, because 0 means "none" there. */
function idOf(bytes: Uint8Array): Long {
  const id = Long.fromBytesBE([...bytes.subarray(0, 8)], true);
  return id.isZero() ? Long.UONE : id;
}
