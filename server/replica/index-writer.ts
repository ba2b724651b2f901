/**
 * Writes the updates of the saved index in the background, one at a time (docs/internals/store.md, "The saved index").
 * An update takes effect only when the stored state has reached its instance, so the index is never ahead of the
 * entries.
 */
import type { StateStore } from "../../storage/base/contract.ts";
import { type PaceClock, Slices } from "../archive/pause.ts";
import type { Executor } from "../service/executor.ts";
import type { IndexChange, IndexUpdate, ServiceIndex } from "../service/store/contract.ts";

/** Maximum size of one index write, which a state write may have to wait for. */
const WRITE_BYTES = 8 * 1024 * 1024;

export interface SavingReplica {
  readonly shutdown: { readonly halted: boolean };
  readonly space: { readonly shortage: number; readonly diskFull: boolean };
  schedule(): void;
  failed(error: unknown): void;
}

interface Parts {
  readonly executor: Pick<Executor, "applied"> & { readonly savedIndex: Pick<ServiceIndex, "update"> | null };
  readonly storage: { readonly state: Pick<StateStore, "applied" | "writeIndex"> };
  readonly clock: PaceClock;
}

export class IndexWriter {
  readonly #parts: Parts;
  readonly #replica: SavingReplica;
  /** Stays true after a failure, to block further writes. */
  #busy = false;
  /** An update whose parts are on disk, but which is not committed yet. */
  #written: { readonly update: IndexUpdate; readonly instance: number } | null = null;
  /** The instance last checked. An update can become due only after a batch or another update. */
  #checkedInstance = -1;

  constructor(parts: Parts, replica: SavingReplica) {
    this.#parts = parts;
    this.#replica = replica;
  }

  /** Call in each pass of the event loop, between batches. */
  advance(): void {
    const { executor, storage } = this.#parts;
    const { space } = this.#replica;
    if (this.#busy || space.diskFull) return;
    const { instance } = executor.applied;
    if (this.#written) {
      if (storage.state.applied.instance < this.#written.instance) return;
      this.#await(storage.state.writeIndex(this.#written.update.commit()));
      this.#written = null;
    } else if (instance !== this.#checkedInstance) {
      this.#checkedInstance = instance;
      const update = executor.savedIndex?.update({ instance, mayGrow: space.shortage === 0 });
      if (update) this.#await(this.#write(update, instance));
    }
  }

  #await(work: Promise<void>): void {
    this.#busy = true;
    work.then(
      () => {
        this.#busy = false;
        this.#checkedInstance = -1;
        this.#replica.schedule();
      },
      (error: unknown) => {
        if (!this.#replica.shutdown.halted) this.#replica.failed(error);
      },
    );
  }

  /** Aborts if the replica halts, or runs low on disk space or heap. */
  async #write(update: IndexUpdate, instance: number): Promise<void> {
    const { storage, clock } = this.#parts;
    const slices = new Slices(clock);
    const replica = this.#replica;
    let changes: IndexChange[] = [];
    let bytes = 0;
    for (const change of update.parts) {
      changes.push(change);
      bytes += change[1]?.length ?? 0;
      if (bytes >= WRITE_BYTES) {
        await storage.state.writeIndex(changes);
        changes = [];
        bytes = 0;
      } else if (slices.due) await slices.pause();
      if (replica.shutdown.halted || replica.space.shortage !== 0) return;
    }
    if (changes.length > 0) await storage.state.writeIndex(changes);
    this.#written = { update, instance };
  }
}
