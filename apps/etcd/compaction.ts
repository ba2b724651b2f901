/**
 * Emulates etcd's compaction. In etcd, the first retained revision can be both read and watched. The store keeps the
 * state of its oldest revision but not its changes, so etcd clients see the next revision as the first.
 */
import type { Clock } from "../../client/base/ports.ts";
import { refusal } from "../../client/base/results.ts";
import type { Wanted } from "../../client/watch/stream.ts";
import type { Subscription } from "../../client/watch/watches.ts";
import { EMPTY, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import type { StoreCommand, StoreResult, StoreResultOf } from "../../protocol/store/store-commands.ts";
import { codeOf, compacted, futureRevision, timedOut } from "./errors.ts";
import { ALL_KEYS } from "./key-range.ts";
import { together } from "./together.ts";

interface ReadOptions {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly serializable?: boolean;
}

interface Store {
  readonly revision: number;
  history(options?: ReadOptions): Promise<StoreResultOf<"history">>;
  read(command: StoreCommand, options: ReadOptions): Promise<StoreResult>;
  write(command: StoreCommand): Promise<StoreResult>;
  watch(wanted: Wanted, after: number): Subscription;
}

/** This key is put and deleted to create an empty revision. It is hidden from etcd watches. */
const FILLER = utf8("quorate/etcd");
/**
 * If the compaction revision has more changes than this, they are removed too, because they pin the values they
 * replaced.
 */
const KEPT_CHANGES_MAX = 16;
const CHANGES_MS = 10_000;
const POLL_EVERY_MS = 5_000;
const READ_TIMEOUT_MS = 1_000;
const MARK = { type: "compactionMark" } as const;

export function isFiller(key: Uint8Array): boolean {
  return sameBytes(key, FILLER);
}

export class Compaction {
  readonly #store: Store;
  readonly #clock: Clock;
  /** The last known compaction. The replicas keep older revisions for a few more seconds. */
  #compacted = -1;
  #polledMs = Number.NEGATIVE_INFINITY;
  #filling: Promise<void> | null = null;

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  keeps(revision: number): boolean {
    return revision >= this.#compacted;
  }

  /** 0 means the newest revision. @throws EtcdError */
  requireKept(revision: number): void {
    if (revision > 0 && !this.keeps(revision)) throw compacted();
  }

  /** Learns of compactions through other API servers, and returns the newest revision. @throws QuorateError */
  async refresh(options: ReadOptions = {}): Promise<number> {
    // A single replica could report a false mark.
    if (options.serializable) return (await this.#store.history(options)).revision;
    const result = await this.#store.read(MARK, options);
    if (result.type !== "compactionMark") throw refusal(result);
    this.#compacted = Math.max(this.#compacted, result.mark ?? -1);
    return result.revision;
  }

  /** Deletes the history before `revision`. @throws QuorateError, EtcdError */
  async compact(revision: number): Promise<void> {
    if (revision <= this.#compacted) throw compacted();
    const history = await this.#store.history();
    if (revision > history.revision) throw futureRevision();
    const oldest = revision > 0 && (await this.#changesAt(revision)) <= KEPT_CHANGES_MAX ? revision - 1 : revision;
    const result = await this.#store.write({ type: "markCompaction", mark: revision, revision: oldest });
    if (result.type === "compactionMark") throw compacted();
    if (result.type !== "compacted" && !(await this.#isLeftToRetention(result))) throw refusal(result);
    if ((result.type === "compacted" ? result : history).oldest > oldest) throw compacted();
    this.#compacted = Math.max(this.#compacted, revision);
  }

  /**
   * The first revision that clients can both read and watch. It is created if the store has not reached it, so an empty
   * cluster has revision 1, as in etcd.
   */
  async firstRevision(options: ReadOptions = {}): Promise<number> {
    const { oldest, revision } = await this.#store.history(options);
    if (revision === oldest && this.#store.revision === oldest) {
      this.#filling ??= this.#fill().finally(() => {
        this.#filling = null;
      });
      await this.#filling;
    }
    return Math.max(oldest + 1, this.#compacted);
  }

  /**
   * Some clients start a watch at the revision of a read instead of the next one. An idle cluster eventually compacts
   * that revision's changes away, so reads periodically check for this.
   */
  async beforeRead(): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#polledMs + POLL_EVERY_MS) return;
    this.#polledMs = nowMs;
    try {
      const { oldest, revision } = await this.#store.history({ timeoutMs: READ_TIMEOUT_MS });
      if (oldest > 0 && oldest === revision) await this.firstRevision();
    } catch {
      // Ignored: the read that follows reports the failure.
    }
  }

  /** The revision of the last compaction, which can still be read; -1 without one, as in etcd. */
  async last(): Promise<number> {
    const [{ oldest, revision }] = await Promise.all([this.#store.history(), this.refresh()]);
    return Math.max(oldest === 0 ? -1 : Math.min(oldest + 1, revision), this.#compacted);
  }

  /**
   * Whether a default quota made the cluster refuse the compaction although this client has all rights. Old revisions
   * are then only hidden.
   */
  async #isLeftToRetention(result: StoreResult): Promise<boolean> {
    if (result.type !== "refused" || result.code !== "NOT_PERMITTED") return false;
    const me = await this.#store.write({ type: "whoami" }).catch(() => null);
    return me?.type === "whoami" && [me.read, me.write].every(([first]) => first?.length === 0);
  }

  async #fill(): Promise<void> {
    const put = { type: "put", key: FILLER, value: EMPTY, ifRevision: null } as const;
    const remove = { type: "delete", key: FILLER, ifRevision: null } as const;
    try {
      // Putting and deleting the same key needs nested transactions.
      const result = await this.#store.write(together(together(put), together(remove)));
      if (result.type !== "txn") throw refusal(result);
    } catch (error) {
      if (!["NOT_PERMITTED", "STORAGE_FULL", "MEMORY_FULL", "REFUSED"].includes(codeOf(error) ?? "")) throw error;
    }
  }

  /** @throws QuorateError COMPACTED, EtcdError */
  async #changesAt(revision: number): Promise<number> {
    const wanted = { ranges: [ALL_KEYS], puts: true, deletes: true, keysOnly: true };
    const { feed, close } = this.#store.watch(wanted, revision - 1);
    const timer = this.#clock.after(CHANGES_MS, () => feed.fail(timedOut()));
    try {
      for (;;) {
        const { upTo, changes } = await feed.next();
        if (upTo >= revision) return changes.filter((change) => change.revision === revision).length;
      }
    } finally {
      timer.cancel();
      close();
    }
  }
}
