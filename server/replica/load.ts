/**
 * Loads the stored state into a new executor: from all entries, or from the saved index and the entries that it lacks
 * (docs/internals/store.md, "The saved index"). If the two do not fit together, it loads all entries.
 */
import { requireHeapRoom } from "../../platform/heap-guard.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { KEYS_END } from "../../protocol/ordering/image.ts";
import type { Storage } from "../../storage/base/contract.ts";
import { type Collector, collected } from "../archive/collected.ts";
import type { ServiceFactory } from "../service/contract.ts";
import { Executor } from "../service/executor.ts";
import { type ExecutorOptions, foundingOf } from "../service/executor-options.ts";
import type { CacheLimit } from "../service/state.ts";
import type { ChangeListener } from "../service/store/contract.ts";
import type { Heap } from "./heap.ts";

export interface LoadOptions {
  readonly crypto: Crypto;
  /** The cluster with its first view. The executor finds the newest view in the stored state. */
  readonly cluster: Cluster;
  readonly storage: Storage;
  readonly service: ServiceFactory;
  readonly levelNewest?: number | undefined;
  readonly clientLimits?: ExecutorOptions["limits"];
  readonly garbage?: Collector | undefined;
  readonly heap?: (Pick<Heap, "require" | "passed"> & CacheLimit) | undefined;
  /** The trees' listener, which is notified of the stored changes and all later ones. */
  readonly listener?: ChangeListener | undefined;
}

/** "unusable" means that the saved index was incomplete, damaged or too old. */
export type IndexUse = "used" | "none" | "unusable";

/**
 * Loads all entries.
 * @throws QuorateError STORAGE_DAMAGED, STORAGE_FAILED, LEVEL_UNKNOWN, MEMORY_FULL, CONFIG_INVALID
 */
export function loadExecutor(options: LoadOptions): Promise<Executor> {
  return loadAllEntries(options, newExecutor(options));
}

/** Uses the saved index if there is a usable one. @throws the same errors as `loadExecutor` */
export async function loadWithSavedIndex(options: LoadOptions): Promise<{ executor: Executor; savedIndex: IndexUse }> {
  const found = await attempt(options);
  if (!Array.isArray(found)) return found;
  const executor = await loadExecutor(options);
  executor.savedIndex?.discard(found);
  return { executor, savedIndex: "unusable" };
}

/** If the saved index is unusable, returns the names of its parts and discards the partly loaded executor. */
async function attempt(options: LoadOptions): Promise<{ executor: Executor; savedIndex: IndexUse } | string[]> {
  const { storage, heap, listener } = options;
  const executor = newExecutor(options);
  const index = executor.savedIndex;
  const names: string[] = [];
  let isWhole = true;
  if (index) {
    for await (const [name, part] of storage.state.indexParts()) {
      names.push(name);
      isWhole &&= part !== null && !isRejection(decoded(() => index.restore(name, part)));
      heap?.passed(part?.length ?? 0);
      requireRoom(heap);
    }
  }
  if (!index || names.length === 0) return { executor: await loadAllEntries(options, executor), savedIndex: "none" };
  if (!isWhole) return names;
  const skipped = decoded(() => index.restored(storage.state.applied.instance));
  if (isRejection(skipped)) return names;
  try {
    await load(options, executor, [
      { from: "", to: skipped.from },
      { from: skipped.to, to: KEYS_END },
    ]);
  } catch (error) {
    if (error instanceof QuorateError && error.code === "STORAGE_DAMAGED") return names;
    throw error;
  }
  listen(executor, listener);
  listener?.missed?.();
  return { executor, savedIndex: "used" };
}

function newExecutor(options: LoadOptions): Executor {
  const { crypto, cluster, service, levelNewest = LEVEL_NEWEST, heap } = options;
  const { state } = options.storage;
  return new Executor({
    crypto,
    ...foundingOf(cluster),
    stored: state,
    applied: state.applied,
    service,
    levelNewest,
    limits: options.clientLimits,
    get cacheBytesMax(): number | undefined {
      return heap?.cacheBytesMax;
    },
    get newestBytesMax(): number | undefined {
      return heap?.newestBytesMax;
    },
  });
}

/** A command has no `heap`. @throws QuorateError MEMORY_FULL */
export function requireRoom(heap: LoadOptions["heap"]): void {
  if (heap) heap.require();
  else requireHeapRoom();
}

function listen(executor: Executor, listener: ChangeListener | undefined): void {
  if (!listener || executor.loader.listen(listener)) return;
  throw new QuorateError("CONFIG_INVALID", "only the key-value store can be mirrored; remove the setting mirrored");
}

async function loadAllEntries(options: LoadOptions, executor: Executor): Promise<Executor> {
  listen(executor, options.listener);
  await load(options, executor, [{ from: "", to: KEYS_END }]);
  return executor;
}

async function load(
  { storage: { state }, heap, garbage }: LoadOptions,
  executor: Executor,
  ranges: readonly { from: string; to: string }[],
): Promise<void> {
  const strays: string[] = [];
  // Read through a snapshot: it bypasses LevelDB, which halves the CPU time and leaves no memory mapped.
  const snapshot = collected(await state.snapshot(), garbage);
  try {
    for (const range of ranges) {
      for await (const page of snapshot.chunks(range)) {
        strays.push(...executor.loader.loadPage(page));
        heap?.passed(page.reduce((sum, { 0: key, 1: value }) => sum + key.length + value.length, 0));
        requireRoom(heap);
      }
    }
  } finally {
    await snapshot.close();
  }
  executor.loader.finish();
  if (strays.length > 0) await state.remove(strays);
}
