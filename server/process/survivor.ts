/**
 * Reads a stopped replica's data from a copy of its stores (docs/internals/snapshot-format.md, "Salvage"): its
 * certified log, which others can check, and its newest state, which they cannot.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { HISTORY_BATCHES_MAX } from "../../protocol/base/limits.ts";
import type { Position } from "../../protocol/base/position.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { reconfigures } from "../../protocol/ordering/administration.ts";
import { decodeBatch } from "../../protocol/ordering/batch.ts";
import { certificateChecksAt, isVerified } from "../../protocol/ordering/certificate.ts";
import { ALL_KEYS } from "../../protocol/ordering/image.ts";
import type { Certificate, MessageOf } from "../../protocol/ordering/messages.ts";
import type { Repair, Storage } from "../../storage/base/contract.ts";
import { copyStores } from "../../storage/directory/copy.ts";
import { openStorage } from "../../storage/directory/on-disk.ts";
import { historySegment } from "../archive/log-server.ts";
import type { KeylessConfig } from "../config.ts";
import { decidedInstance } from "../consensus/agreement/restart.ts";
import type { EntryPages } from "../foreign/chunks.ts";
import { Views } from "../membership/views.ts";
import { loadExecutor } from "../replica/load.ts";
import { replay } from "../replica/recover.ts";
import { settle, settledFrom } from "../replica/settled.ts";
import { kvService } from "../service/kv-service.ts";
import { readCharter } from "../snapshot/charter-state.ts";
import { foundOrigin, needsFounding } from "../snapshot/founding.ts";
import { provenBatches, provenPrefix } from "../snapshot/history-proof.ts";

export interface NewestState {
  readonly position: Position;
  /** The id of the view in force after `position`. */
  readonly view: number;
  /** True if the replica had accepted the last batch, but had not learned that it was decided. */
  readonly undecided: boolean;
  /** True if the state was fetched from another replica, and others have not confirmed it yet. */
  readonly unsettled: boolean;
  /** The next instance, if its execution throws. */
  readonly throwing: number | null;
  entries(): EntryPages;
}

export class Survivor {
  readonly #config: KeylessConfig;
  #storage: Storage;
  readonly #folder: string;
  /** The views that the replica had stored, or the known ones if they reach further. */
  readonly chain: ViewChain;

  private constructor(config: KeylessConfig, copy: { folder: string; storage: Storage }, chain: ViewChain) {
    this.#config = config;
    this.#storage = copy.storage;
    this.#folder = copy.folder;
    this.chain = chain;
  }

  /**
   * `folder` must be empty, and receives the copy. The caller deletes it after `close`.
   * @throws QuorateError STORAGE_UNFOUNDED; like `copyStores` and `OpenStorage`
   */
  static async open(config: KeylessConfig, { folder, known }: { folder: string; known: ViewChain }): Promise<Survivor> {
    const { dataDir, cluster } = config;
    if (!(await copyStores({ from: dataDir, to: folder }))) {
      throw new QuorateError("STORAGE_UNFOUNDED", `${dataDir} contains no data; check dataDir in ${config.file}`);
    }
    const storage = await openCopy(config, folder);
    const views = new Views({ crypto, genesis: cluster.view, nowUs: () => 0, misbehaved: () => {} });
    await views.load(storage);
    return new Survivor(config, { folder, storage }, views.chain.newest.id >= known.newest.id ? views.chain : known);
  }

  get losses(): readonly Repair[] {
    return this.#storage.repairs;
  }

  /** The log has the instances above `after`, up to `last`. */
  get log(): { readonly after: number; readonly last: number } {
    const { base, last } = this.#storage.journal;
    return { after: base.instance, last };
  }

  /** The history digest after `instance`; null if the log does not have it. */
  digestAt(instance: number): Promise<Digest | null> {
    return this.#storage.journal.digestAt(instance);
  }

  /** Yields the contiguous certified log after `after`, up to `upTo`. The log's last batch is never certified. */
  async *certifiedLog(
    { after, upTo }: { after: number; upTo: number },
    chain: ViewChain,
  ): AsyncGenerator<MessageOf<"HISTORY">> {
    const { journal } = this.#storage;
    const source = {
      journal,
      lookAhead: HISTORY_BATCHES_MAX,
      place: () => ({ view: chain.newest.id, regency: 0 }),
      holds: async (certificate: Certificate) => isValid(chain, certificate),
    };
    for (let from = after + 1; from <= upTo;) {
      const history = await historySegment(source, { from, upTo });
      const { length } = provenBatches(crypto, chain, history);
      if (length === 0) return;
      yield provenPrefix(crypto, history, length);
      from += length;
    }
  }

  /**
   * Executes the log on the stored state, up to a batch that throws. Null if the replica has no state after any batch.
   * @throws QuorateError STORAGE_DAMAGED, STORAGE_FULL, LEVEL_UNKNOWN
   */
  async newestState(): Promise<NewestState | null> {
    if (!(await this.#found())) return null;
    const found = await this.#stateBefore(null);
    // The executor that threw has executed a part of that batch, so the log is executed again without it.
    const state = found && "error" in found ? await this.#stateBefore(found.instance) : found;
    if (state && "error" in state) throw state.error;
    return state;
  }

  /** Rebuilds a lost state's beginning from the snapshot or charter, as a start would. False if that is impossible. */
  async #found(): Promise<boolean> {
    const { cluster, dataDir: directory } = this.#config;
    const storage = this.#storage;
    if (!needsFounding(cluster, storage.state)) return true;
    if (this.log.after > 0 || this.log.last === 0) return false;
    const logger = { info: () => undefined, warn: () => undefined };
    const origin = { directory, scratchParent: this.#folder, charter: readCharter(crypto, this.#config) };
    if ((await foundOrigin({ cluster, crypto, storage, logger, ...origin })) === "gone") return false;
    // Installing a state closes the stores.
    this.#storage = await openCopy(this.#config, this.#folder);
    return true;
  }

  async #stateBefore(throwing: number | null): Promise<NewestState | { instance: number; error: unknown } | null> {
    const storage = this.#storage;
    const { cluster } = this.#config;
    const { state } = storage;
    const { decided, last: executable } = await this.#executable();
    const last = throwing === null ? executable : throwing - 1;
    const options = { crypto, cluster, storage, service: kvService };
    await settle(options, storage, last);
    const executor = await loadExecutor(options);
    try {
      await replay(options, executor, last);
    } catch (error) {
      // Failures of the disk, the heap or the level have a code. Any other is a bug in execution.
      if (error instanceof QuorateError) throw error;
      return { instance: executor.applied.instance + 1, error };
    }
    if (last === 0) return null;
    return {
      position: executor.applied,
      view: executor.view.id,
      undecided: last > decided,
      unsettled: last < settledFrom(state),
      throwing,
      entries: () => state.chunks(ALL_KEYS),
    };
  }

  /**
   * Includes a last batch that was only accepted, because its writes may have been acknowledged. An accepted membership
   * change is excluded, because it has no view link.
   */
  async #executable(): Promise<{ decided: number; last: number }> {
    const { journal, state } = this.#storage;
    const applied = state.applied.instance;
    const newest =
      applied < journal.base.instance || applied === journal.last ? null : await journal.read(journal.last);
    const decided = decidedInstance({ applied, newest });
    if (!newest?.certificate || !isValid(this.chain, newest.certificate)) return { decided, last: decided };
    const batch = decoded(() => decodeBatch(crypto, newest.batch));
    return { decided, last: isRejection(batch) || batch.requests.some(reconfigures) ? decided : newest.instance };
  }

  close(): Promise<void> {
    return this.#storage.close();
  }
}

function openCopy({ cluster, replica }: KeylessConfig, directory: string): Promise<Storage> {
  return openStorage({ directory, founding: { cluster: cluster.id, replica, genesis: cluster.genesis } });
}

function isValid(chain: ViewChain, certificate: Certificate): boolean {
  const checks = certificateChecksAt((instance) => chain.at(instance), certificate);
  return checks !== null && checks !== "unknown" && checks.every((check) => isVerified(crypto, check));
}
