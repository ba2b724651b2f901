/**
 * Builds the staged state during a transfer (protocol section 6). Chunks are written first, then batches are executed on them. The
 * transfer decides each step. This class carries out the steps one after another, and reports how each step ended. It reports null if this
 * replica has given up the donor in the meantime. Nothing here changes the current state, which stays in use.
 *
 * What an error means:
 * - A state is *believed* when f members besides the donor have confirmed it. Until then, an error in loading the state, or in executing
 *   batches on it, is the donor's fault. The state is then reported as unusable.
 * - If this replica's disk fails, the promise rejects.
 * - A level that this release does not know is no replica's fault, because the donor may run a later release. If the proven log raises the
 *   state to that level, the promise rejects.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import { isLevelUnknown } from "../../protocol/base/levels.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { decodeBatch } from "../../protocol/ordering/batch.ts";
import type { StagedChunk, StagedState, StateSnapshot, StateStore, Storage } from "../../storage/base/contract.ts";
import { ImageBuilder } from "../archive/image-builder.ts";
import { Slices } from "../archive/pause.ts";
import type { Views } from "../membership/views.ts";
import type { Clock } from "../ports/clock.ts";
import type { ProvenBatch, StagingReport } from "../recovery/transfer-contract.ts";
import { noteSettled } from "../replica/settled.ts";
import type { ServiceFactory } from "../service/contract.ts";
import { Executor, type ExecutorOptions, foundingOf } from "../service/executor.ts";
import { overlaid } from "./overlay.ts";

/** When batches of this many bytes were executed, their changes are written to disk. */
const GROUP_BYTES = 8 * 1024 * 1024;

export interface StagingOptions {
  readonly crypto: Crypto;
  readonly cluster: Cluster;
  readonly views: Views;
  readonly storage: Storage;
  readonly service: ServiceFactory;
  readonly levelNewest: number;
  readonly clientLimits?: ExecutorOptions["limits"];
  /** Throws if the heap, which holds all keys, is too small for the loaded state. */
  readonly fits?: (() => void) | undefined;
  readonly clock: Clock;
}

export class Staging {
  readonly #options: StagingOptions;
  readonly #slices: Slices;
  #opening: Promise<StagedState> | null = null;
  #staged: StagedState | null = null;
  #state: StateStore | null = null;
  #executor: Executor | null = null;
  /** Builds the image from which a root is computed. Null while no root is computed. */
  #builder: ImageBuilder | null = null;
  #unwrittenBytes = 0;
  #abandoned = false;
  #believed = false;

  constructor(options: StagingOptions) {
    this.#options = options;
    this.#slices = new Slices(options.clock);
  }

  /** The size in bytes of each staged chunk, by digest. */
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

  /**
   * Call this when enough other members have confirmed the state. After that, an error in executing batches on it is not the donor's fault,
   * but a bug of this program.
   */
  believe(): void {
    this.#believed = true;
  }

  /** Makes the present work end soon. The result of this work is ignored. */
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
    // Chunks do not fit if they cannot belong to the same image as the chunks that are staged already.
    if (!fit) return { type: "unusable", error: null };
    return { type: "staged", digests: chunks.map((chunk) => chunk.digest) };
  }

  /** Turns the chunks into a state, and creates an executor that can execute the next batches on it. */
  async complete(place: Position): Promise<StagingReport | null> {
    if (this.#abandoned) return null;
    const { instance, digest, timestampMs } = place;
    const applied = { instance, digest, timestampMs };
    const state = await this.#open.complete(applied);
    this.#state = state;
    return this.#load(state);
  }

  /** Creates an executor with the entries of the state. With it, the next batches can be executed on this state. */
  async #load(state: StateStore): Promise<StagingReport | null> {
    const { crypto, cluster, views, service, levelNewest, clientLimits: limits } = this.#options;
    const { applied } = state;
    // A state contains the view in force only after the first change of the view. Before that, the executor needs the first view of the
    // cluster.
    const founding = foundingOf({ ...cluster, view: views.chain.genesis });
    let executor: Executor;
    try {
      executor = new Executor({ crypto, ...founding, stored: state, applied, service, levelNewest, limits });
    } catch (error) {
      return isLevelUnknown(error) ? { type: "levelUnknown", error } : { type: "unusable", error };
    }
    for await (const chunk of state.chunks({ from: "", to: "\u00ff" })) {
      try {
        for (const [key, value] of chunk) executor.load(key, value);
      } catch (error) {
        return { type: "unusable", error };
      }
      this.#options.fits?.();
      if (this.#abandoned) return null;
      if (this.#slices.due) await this.#slices.turn();
    }
    this.#executor = executor;
    return { type: "completed" };
  }

  /** Executes the next batches of the log on the staged state. */
  async replay(batches: readonly ProvenBatch[]): Promise<StagingReport | null> {
    const { crypto } = this.#options;
    const executor = this.#executor;
    if (this.#abandoned || !executor) return null;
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

  /** Computes the root of the present state. `instance` is the last instance that was executed on it. */
  async root(instance: number): Promise<StagingReport | null> {
    if (this.#abandoned || !this.#state) return null;
    await this.#flush();
    const root = await this.#rootOf(await this.#state.snapshot());
    return root === null ? null : { type: "root", instance, root };
  }

  /** Computes the root after one more batch. The batch is then undone, and nothing of it is written. */
  async tryOut({ instance, bytes, digest }: ProvenBatch): Promise<StagingReport | null> {
    const { crypto } = this.#options;
    const state = this.#state;
    const executor = this.#executor;
    if (this.#abandoned || !state || !executor) return null;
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

  /** Loads the state again, without the batch that was tried. */
  async #undone(state: StateStore, report: StagingReport): Promise<StagingReport | null> {
    const loaded = await this.#load(state);
    if (loaded && "error" in loaded) throw loaded.error;
    return loaded && report;
  }

  async #rootOf(snapshot: StateSnapshot): Promise<Digest | null> {
    const { crypto, views, clock } = this.#options;
    this.#builder = new ImageBuilder({ crypto, view: views.chain.genesis, clock, busy: () => false });
    try {
      return await this.#builder.rootOfState(snapshot);
    } finally {
      this.#builder = null;
      await snapshot.close();
    }
  }

  /** Writes the changes of all executed batches. Resolves when they are on disk. */
  async #flush(): Promise<void> {
    this.#unwrittenBytes = 0;
    const group = this.#executor?.takeGroup();
    if (!group) return;
    await this.#state?.write(group);
    this.#executor?.groupDurable();
  }

  /**
   * Makes the state ready to be installed. If `settledFrom` is above 0, some entries of the state may still be wrong. The batch of that
   * instance overwrites them, so the state is right once this replica has executed it (decision 021).
   */
  async accept(settledFrom: number): Promise<void> {
    await this.#flush();
    assert(this.#state, "only a completed state is accepted");
    await this.#options.views.store(this.#state);
    if (settledFrom > 0) await noteSettled(this.#state, settledFrom);
    // The replica loads the installed state itself. This executor contains all keys, too, and is not needed any more.
    this.#executor = null;
  }

  /**
   * Called when the donor was dropped. Keeps the staged chunks if no state was made from them yet. Otherwise the staged state begins empty
   * again, because executed batches may have changed its entries.
   */
  async discard(): Promise<StagingReport> {
    this.#abandoned = false;
    if (this.#state) {
      await this.close();
      await this.open();
    }
    return { type: "discarded", held: this.held };
  }

  /** Closes the staged state. If no state was made from its chunks yet, the next start can use these chunks. */
  async close(): Promise<void> {
    this.#executor = null;
    this.#unwrittenBytes = 0;
    // If a transfer is stopped right after its start, the staged state is perhaps still being opened. Wait for this, so that the next
    // transfer can open the staged state.
    await this.#opening?.catch(() => undefined);
    this.#opening = null;
    await this.#state?.close();
    this.#state = null;
    await this.#staged?.close();
    this.#staged = null;
  }
}
