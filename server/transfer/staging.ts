/**
 * Carries out the steps of a transfer on the staged state, one after another (protocol section 6): chunks are written,
 * then batches are executed on them. A step reports null if the donor was dropped meanwhile. The current state is not
 * touched.
 *
 * Errors are attributed as follows:
 * - Until the state is *believed* (confirmed by f members besides the donor), an error in loading it or in executing
 *   batches is the donor's, and the state is reported as unusable.
 * - If the local disk fails, the promise rejects.
 * - An unknown level is not a fault: the donor may run a later release. If the proven log raises the state to that
 *   level, the promise rejects.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import { isLevelUnknown } from "../../protocol/base/levels.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { decodeBatch } from "../../protocol/ordering/batch.ts";
import type { StagedChunk, StagedState, StateSnapshot, StateStore, Storage } from "../../storage/base/contract.ts";
import { type Collector, collected } from "../archive/collected.ts";
import { ImageBuilder, KEYS_END } from "../archive/image-builder.ts";
import { Slices } from "../archive/pause.ts";
import type { Views } from "../membership/views.ts";
import type { Clock } from "../ports/clock.ts";
import type { ProvenBatch, StagingReport } from "../recovery/transfer-contract.ts";
import { noteSettled } from "../replica/settled.ts";
import type { ServiceFactory } from "../service/contract.ts";
import { Executor } from "../service/executor.ts";
import { type ExecutorOptions, foundingOf } from "../service/executor-options.ts";
import { overlaid } from "./overlay.ts";

/** Changes are written to disk each time this many bytes of batches have been executed. */
const GROUP_BYTES = 8 * 1024 * 1024;

export interface StagingOptions {
  readonly crypto: Crypto;
  readonly cluster: Cluster;
  readonly views: Views;
  readonly storage: Storage;
  readonly service: ServiceFactory;
  readonly levelNewest: number;
  readonly clientLimits?: ExecutorOptions["limits"];
  /** Throws if the heap is too small for the keys loaded so far. */
  readonly fits?: (() => void) | undefined;
  readonly garbage?: Collector | undefined;
  readonly clock: Clock;
}

export class Staging {
  readonly #options: StagingOptions;
  readonly #slices: Slices;
  #opening: Promise<StagedState> | null = null;
  #staged: StagedState | null = null;
  #state: StateStore | null = null;
  #executor: Executor | null = null;
  #builder: ImageBuilder | null = null;
  #unwrittenBytes = 0;
  #loaded = false;
  #abandoned = false;
  #believed = false;

  constructor(options: StagingOptions) {
    this.#options = options;
    this.#slices = new Slices(options.clock);
  }

  /** The bytes of each staged chunk, by digest. */
  get held(): ReadonlyMap<Digest, number> {
    return this.#open.held;
  }

  get #open(): StagedState {
    assert(this.#staged, "the staged state is used before it is opened");
    return this.#staged;
  }

  async open(): Promise<void> {
    this.#opening = this.#options.storage.stage();
    this.#staged = await this.#opening;
  }

  /** Marks the state as confirmed, after which execution errors count as local bugs. */
  believe(): void {
    this.#believed = true;
  }

  /** Aborts the current step as soon as possible, without a result. */
  abandon(): void {
    this.#abandoned = true;
    this.#builder?.stop();
  }

  async retain(digests: ReadonlySet<Digest>): Promise<null> {
    await this.#open.retain(digests);
    return null;
  }

  async add(chunks: readonly StagedChunk[]): Promise<StagingReport> {
    const fit = await this.#open.add(chunks);
    // These chunks cannot belong to the same image as the chunks staged before.
    if (!fit) return { type: "unusable", error: null };
    return { type: "staged", digests: chunks.map((chunk) => chunk.digest) };
  }

  async complete(place: Position): Promise<StagingReport | null> {
    if (this.#abandoned) return null;
    const { instance, digest, timestampMs } = place;
    const applied = { instance, digest, timestampMs };
    const state = await this.#open.complete(applied);
    this.#state = state;
    return this.#newExecutor(state);
  }

  #newExecutor(state: StateStore): StagingReport {
    const { crypto, cluster, views, service, levelNewest, clientLimits: limits } = this.#options;
    const { applied } = state;
    // The state stores its view only after the first reconfiguration, so the executor also needs the first view.
    const founding = foundingOf({ ...cluster, view: views.chain.genesis });
    this.#loaded = false;
    try {
      this.#executor = new Executor({ crypto, ...founding, stored: state, applied, service, levelNewest, limits });
    } catch (error) {
      return isLevelUnknown(error) ? { type: "levelUnknown", error } : { type: "unusable", error };
    }
    return { type: "completed" };
  }

  /** Loads the state lazily, for the first batch: a checkpoint that is confirmed at its own instance may need no batch. */
  async #load(state: StateStore, executor: Executor): Promise<StagingReport | null> {
    if (this.#loaded) return { type: "completed" };
    // Read through a snapshot, because a LevelDB iterator leaves every table that it reads memory-mapped.
    const snapshot = collected(await state.snapshot(), this.#options.garbage);
    try {
      for await (const chunk of snapshot.chunks({ from: "", to: KEYS_END })) {
        try {
          for (const [key, value] of chunk) executor.loader.load(key, value);
        } catch (error) {
          return { type: "unusable", error };
        }
        this.#options.fits?.();
        if (this.#abandoned) return null;
        if (this.#slices.due) await this.#slices.turn();
      }
    } finally {
      await snapshot.close();
    }
    this.#loaded = true;
    return { type: "completed" };
  }

  async replay(batches: readonly ProvenBatch[]): Promise<StagingReport | null> {
    const { crypto } = this.#options;
    const executor = this.#executor;
    if (this.#abandoned || !this.#state || !executor) return null;
    const loaded = await this.#load(this.#state, executor);
    if (loaded?.type !== "completed") return loaded;
    for (const { bytes, digest } of batches) {
      try {
        executor.execute(decodeBatch(crypto, bytes), digest);
      } catch (error) {
        if (this.#believed || isLevelUnknown(error)) throw error;
        return { type: "unusable", error };
      }
      this.#unwrittenBytes += bytes.length;
      if (this.#unwrittenBytes >= GROUP_BYTES) await this.#flush();
      if (this.#abandoned) return null;
      if (this.#slices.due) await this.#slices.turn();
    }
    return { type: "replayed" };
  }

  async root(instance: number): Promise<StagingReport | null> {
    if (this.#abandoned || !this.#state) return null;
    await this.#flush();
    const root = await this.#rootOf(await this.#state.snapshot());
    return root === null ? null : { type: "root", instance, root };
  }

  /** Computes the root after one more batch, which is then undone without being written. */
  async tryOut({ instance, bytes, digest }: ProvenBatch): Promise<StagingReport | null> {
    const { crypto } = this.#options;
    const state = this.#state;
    const executor = this.#executor;
    if (this.#abandoned || !state || !executor) return null;
    const loaded = await this.#load(state, executor);
    if (loaded?.type !== "completed") return loaded;
    await this.#flush();
    this.#executor = null;
    let root: Digest | null = null;
    try {
      executor.execute(decodeBatch(crypto, bytes), digest);
    } catch (error) {
      return this.#undone(
        state,
        isLevelUnknown(error) ? { type: "levelUnknown", error } : { type: "tried", instance, root },
      );
    }
    const group = executor.takeGroup();
    if (group) root = await this.#rootOf(overlaid(await state.snapshot(), group));
    return root === null ? null : this.#undone(state, { type: "tried", instance, root });
  }

  #undone(state: StateStore, report: StagingReport): StagingReport {
    const made = this.#newExecutor(state);
    if ("error" in made) throw made.error;
    return report;
  }

  async #rootOf(snapshot: StateSnapshot): Promise<Digest | null> {
    const { crypto, views, clock } = this.#options;
    this.#builder = new ImageBuilder({ crypto, view: views.chain.genesis, clock, busy: () => false });
    try {
      return await this.#builder.rootOfState(collected(snapshot, this.#options.garbage));
    } finally {
      this.#builder = null;
      await snapshot.close();
    }
  }

  async #flush(): Promise<void> {
    this.#unwrittenBytes = 0;
    const group = this.#loaded && this.#executor?.takeGroup();
    if (!group) return;
    await this.#state?.write(group);
    this.#executor?.groupDurable();
  }

  /**
   * Makes the state ready to be installed. With `settledFrom` above 0, some entries may be wrong until the batch of
   * that instance overwrites them (decision 021).
   */
  async accept(settledFrom: number): Promise<void> {
    await this.#flush();
    assert(this.#state, "only a completed state is accepted");
    await this.#options.views.store(this.#state);
    if (settledFrom > 0) await noteSettled(this.#state, settledFrom);
    // Drop the executor to free its memory. The replica reloads the state after installing it.
    this.#executor = null;
  }

  /** Resets for another donor. Keeps the staged chunks, unless a state was built from them and may have changed them. */
  async discard(): Promise<StagingReport> {
    this.#abandoned = false;
    this.#believed = false;
    if (this.#state) {
      await this.close();
      await this.open();
    }
    return { type: "discarded", held: this.held };
  }

  /** The staged chunks stay on disk for the next start, unless a state was already built from them. */
  async close(): Promise<void> {
    this.#executor = null;
    this.#unwrittenBytes = 0;
    // Wait for a pending open, whose lock would otherwise block the next transfer.
    await this.#opening?.catch(() => undefined);
    this.#opening = null;
    await this.#state?.close();
    this.#state = null;
    await this.#staged?.close();
    this.#staged = null;
  }
}
