/**
 * Executes batches on entries that somebody else supplied, and computes the roots that confirm them
 * (docs/internals/protocol/safety.md, "Foreign states"). recovery/witnesses.ts judges these roots.
 *
 * Invariants
 * 1. No executor outlives a comparison. A root covers only the entries, and an executor that once loaded false ones
 *    can keep false memory after the log has overwritten them.
 * 2. Whatever the entries make an executor throw becomes an `UnusableState`. Errors of the store pass unchanged.
 * 3. Whatever a trial's batch makes it throw is the result of that trial, because another member supplied the batch.
 */
import { requireHeapRoom } from "../../platform/heap-guard.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { isLevelUnknown } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { decodeBatch } from "../../protocol/ordering/batch.ts";
import { ALL_KEYS, type ImageHeader, imageHeader, rootOf } from "../../protocol/ordering/image.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { StateSnapshot, StateStore } from "../../storage/base/contract.ts";
import type { ProvenBatch } from "../recovery/segments.ts";
import type { ServiceFactory } from "../service/contract.ts";
import { Executor, type Group } from "../service/executor.ts";
import { type ExecutorOptions, foundingOf } from "../service/executor-options.ts";
import { type EntryPages, manifestOf } from "./chunks.ts";

/** Changes are written each time this many bytes of batches have been executed. */
const GROUP_BYTES = 8 * 1024 * 1024;

export type ForeignStore = Pick<StateStore, "applied" | "get" | "write" | "remove" | "snapshot">;

export interface ForeignOptions {
  readonly crypto: Crypto;
  /** The cluster with its first view. A state stores its view only after the first reconfiguration. */
  readonly cluster: Cluster;
  readonly service: ServiceFactory;
  readonly levelNewest?: number | undefined;
  readonly clientLimits?: ExecutorOptions["limits"];
  readonly cacheBytesMax?: number;
  /** A replica's own heap guard. Without it, `requireHeapRoom` guards each page and batch. */
  readonly heap?: { require(): void } | undefined;
  /** Awaited after each batch and each page of entries, with its size. It may reject to abort the work. */
  readonly pace?: (bytes: number) => Promise<void>;
}

/** The entries cannot be loaded, or a proven batch cannot be executed on them. */
export class UnusableState extends Error {
  override name = "UnusableState";
  /** Set if the entries may be true, but need a later release or a larger heap. Otherwise they are false. */
  readonly unsupported: QuorateError | null;

  constructor(cause: unknown) {
    super("the state contains invalid data", { cause });
    const mayBeTrue = cause instanceof QuorateError && ["LEVEL_UNKNOWN", "MEMORY_FULL"].includes(cause.code);
    this.unsupported = mayBeTrue ? cause : null;
  }
}

export interface TrialResult {
  /** Null if the batch cannot be executed. */
  readonly root: Digest | null;
  /** Set if that is because the batch raises the level to an unknown one. */
  readonly unsupported?: QuorateError | null;
}

/** Calls must not overlap, and none may follow one that has thrown. */
export class ForeignState {
  readonly #store: ForeignStore;
  readonly #options: ForeignOptions;
  #executor: Executor | null = null;
  #unwrittenBytes = 0;
  #triedInstance = 0;
  /** A failed read of the store. It is kept because a service may catch or wrap it. */
  #readFailure: { readonly error: unknown } | null = null;

  constructor(store: ForeignStore, options: ForeignOptions) {
    this.#store = store;
    this.#options = options;
  }

  /** Reads only the entry of the level. @throws UnusableState */
  requireKnownLevel(): void {
    this.#createExecutor();
  }

  /** Executes the next proven batch. @throws UnusableState; QuorateError LEVEL_UNKNOWN if the batch itself has one */
  async execute({ instance, bytes, digest }: ProvenBatch): Promise<void> {
    const executor = this.#executor ?? (await this.#load());
    this.#executor = executor;
    try {
      this.#guard(() => executor.execute(decodeBatch(this.#options.crypto, bytes), digest));
    } catch (error) {
      // A quorum has decided this upgrade, so no other member's state would help.
      throw error instanceof UnusableState && isLevelUnknown(error.cause) ? error.cause : error;
    }
    this.#requireRoom();
    this.#unwrittenBytes += bytes.length;
    // A trial's root may have confirmed the entries after this instance, but not this executor's memory.
    if (instance === this.#triedInstance) await this.finish();
    else if (this.#unwrittenBytes >= GROUP_BYTES) await this.#write();
    await this.#options.pace?.(bytes.length);
  }

  /** Writes what was executed, and drops the executor. @throws UnusableState */
  async finish(): Promise<void> {
    await this.#write();
    this.#executor = null;
  }

  /** The header and root after the last executed batch. @throws UnusableState */
  async computeImage(): Promise<{ header: ImageHeader; root: Digest }> {
    await this.finish();
    return await this.#hash(await this.#store.snapshot());
  }

  /**
   * Computes the root after one unproven batch, without writing its changes. `view` decides that instance.
   * @throws UnusableState
   */
  async tryBatch(batch: ProvenBatch, view: View): Promise<TrialResult> {
    // The real batch will run on a newly loaded executor, and only such an executor predicts its result.
    await this.finish();
    this.#triedInstance = batch.instance;
    const executor = await this.#load();
    let group: Group | null;
    try {
      group = this.#guard(() => this.#executeOnTrial(executor, batch, view));
    } catch (error) {
      if (error instanceof UnusableState) return { root: null, unsupported: error.unsupported };
      throw error;
    }
    return { root: group && (await this.#hash(overlaid(await this.#store.snapshot(), group))).root };
  }

  /** Lets `read` look at an executor that has loaded the entries and executed nothing. @throws UnusableState */
  async inspect<T>(read: (executor: Executor) => T): Promise<T> {
    await this.finish();
    const executor = await this.#load();
    return this.#guard(() => read(executor));
  }

  #executeOnTrial(executor: Executor, { bytes, digest }: ProvenBatch, view: View): Group | null {
    const batch = decodeBatch(this.#options.crypto, bytes);
    // The replica must vote on this batch in the view from before it, which the root after it cannot confirm. Its level
    // needs no such check: only an UPGRADE could hide a false one, and that is a valid proposal at every level.
    const canVote = executor.view.digest === view.digest;
    executor.execute(batch, digest);
    return canVote ? executor.takeGroup() : null;
  }

  #createExecutor(): Executor {
    const { crypto, cluster, service, levelNewest, clientLimits: limits, cacheBytesMax } = this.#options;
    const { applied } = this.#store;
    const stored = { get: (key: string): Uint8Array | undefined => this.#read(key) };
    // This state answers no client.
    const caches = { cacheBytesMax, newestBytesMax: 0 };
    return this.#guard(
      () => new Executor({ crypto, ...foundingOf(cluster), stored, applied, service, levelNewest, limits, ...caches }),
    );
  }

  async #load(): Promise<Executor> {
    const executor = this.#createExecutor();
    for await (const page of this.#scan(await this.#store.snapshot())) {
      const strays = this.#guard(() => executor.loader.loadPage(page));
      this.#requireRoom();
      // Strays are deleted entries that have reappeared on a disk (decision 050). They would falsify the root.
      if (strays.length > 0) await this.#store.remove(strays);
    }
    return executor;
  }

  #requireRoom(): void {
    const { heap } = this.#options;
    this.#guard(() => (heap ? heap.require() : requireHeapRoom()));
  }

  async #write(): Promise<void> {
    this.#unwrittenBytes = 0;
    const group = this.#guard(() => this.#executor?.takeGroup());
    if (!group) return;
    await this.#store.write(group);
    this.#executor?.groupDurable();
  }

  async #hash(snapshot: StateSnapshot): Promise<{ header: ImageHeader; root: Digest }> {
    const { crypto, cluster } = this.#options;
    const header = imageHeader(crypto, snapshot.applied, await manifestOf(crypto, this.#scan(snapshot)));
    return { header, root: rootOf(crypto, cluster.view, header) };
  }

  /** Closes the snapshot at the end. */
  async *#scan(snapshot: StateSnapshot): EntryPages {
    try {
      for await (const page of snapshot.chunks(ALL_KEYS)) {
        yield page;
        await this.#options.pace?.(page.reduce((sum, { 1: value }) => sum + value.length, 0));
      }
    } finally {
      await snapshot.close();
    }
  }

  #read(key: string): Uint8Array | undefined {
    try {
      return this.#store.get(key);
    } catch (error) {
      this.#readFailure = { error };
      throw error;
    }
  }

  /** Every call into an executor goes through here. */
  #guard<T>(call: () => T): T {
    try {
      const result = call();
      // After a failed local read, a result cannot be trusted, and an error is not the supplier's fault.
      if (!this.#readFailure) return result;
    } catch (cause) {
      if (!this.#readFailure) throw new UnusableState(cause);
    }
    throw this.#readFailure.error;
  }
}

type Entry = readonly [key: string, value: Uint8Array];

/**
 * A snapshot as it would be after a group of changes that is not written to disk. Closing the result closes the
 * snapshot.
 */
export function overlaid(snapshot: StateSnapshot, { changes, applied }: Group): StateSnapshot {
  const changed = [...changes].sort(([a], [b]) => (a < b ? -1 : 1));
  return {
    applied,
    async *chunks({ from, to }) {
      const above = changed.filter(([key]) => key >= from && key < to);
      let at = 0;
      /** The remaining changes below `end` (null: all), without deletions. */
      function* next(end: string | null): Iterable<Entry> {
        for (let change = above[at]; change && (end === null || change[0] < end); change = above[++at]) {
          const [key, value] = change;
          if (value !== null) yield [key, value];
        }
      }
      for await (const chunk of snapshot.chunks({ from, to })) {
        const merged: Entry[] = [];
        for (const entry of chunk) {
          merged.push(...next(entry[0]));
          // A changed key is skipped here. The following call of `next` yields its new value, unless it was deleted.
          if (!changes.has(entry[0])) merged.push(entry);
        }
        yield merged;
      }
      yield [...next(null)];
    },
    close: () => snapshot.close(),
  };
}
