/**
 * The trees of a replica, one for each mirrored prefix (protocol section 12, "Trees and heads"). They are a cache: they
 * are rebuilt with each executor, and nothing in execution depends on them.
 *
 * 1. The head of a whole second T shows the state after all batches with an agreed time below T. So it depends only on
 *    the decided history, and all correct replicas that have it agree.
 * 2. Only a settled state at level 6 gets a head.
 * 3. Execution only hashes leaves. All other work is done in slices between its batches, and each tree gets an equal
 *    share.
 */
import { bytesOf, type Digest, textOf } from "../../protocol/base/bytes.ts";
import { type Hasher, leafHash } from "../../protocol/proofs/tree-hashes.ts";
import type { TreeStatus } from "../../protocol/status.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";
import type { Clock } from "../ports/clock.ts";
import type { Executor } from "../service/executor.ts";
import type { ChangeListener, Scan, StoredChange } from "../service/store/contract.ts";
import { type Head, PrefixTree } from "./prefix-tree.ts";

const SECOND_MS = 1_000;
const SLICE_US = 4_000;
const PAUSE_US = 4_000;

export interface TreesReplica {
  readonly executor: Pick<Executor, "applied" | "revision" | "history">;
  /** The first instance at which the state is settled (replica/settled.ts). */
  readonly settledFrom: number;
  readonly clock: Pick<Clock, "nowUs" | "at">;
  guard(work: () => void): void;
}

export class Trees implements ChangeListener {
  readonly #hasher: Hasher;
  readonly #trees: readonly PrefixTree[];
  #replica: TreesReplica | null = null;
  /** The trees that may have work, in round-robin order. */
  readonly #busy = new Set<PrefixTree>();
  #cancel: (() => void) | null = null;
  #pauseEndUs = Number.NEGATIVE_INFINITY;
  /** True once a batch was executed at level 6, from which on changes have timestamps. */
  #dated = false;

  /** @param prefixes latin1; none begins with another */
  constructor(hasher: Hasher, prefixes: readonly string[]) {
    this.#hasher = hasher;
    this.#trees = prefixes.map((prefix) => new PrefixTree(hasher, prefix));
  }

  get isEmpty(): boolean {
    return this.#trees.length === 0;
  }

  wants(key: string): boolean {
    return this.#treeOf(key) !== undefined;
  }

  changed(change: StoredChange): void {
    this.#treeOf(change.key)?.changed(change.key, this.#leafOf(change));
  }

  missed(): void {
    for (const tree of this.#trees) tree.missed();
  }

  /** Call this after the state is loaded, and again in each later view. */
  start(replica: TreesReplica): void {
    this.stop();
    this.#replica = replica;
    for (const tree of this.#trees) tree.loaded();
    this.#wake(replica);
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = null;
    this.#replica = null;
  }

  /** Must be called before the batch is executed. */
  beforeBatch(timeMs: number): void {
    const replica = this.#replica;
    if (replica === null || this.isEmpty) return;
    const { applied, revision, history } = replica.executor;
    const fromMs = wholeSecond(applied.timestampMs) + SECOND_MS;
    const toMs = wholeSecond(timeMs);
    if (toMs < fromMs) return;
    this.#dated ||= (history?.timeOf?.(revision) ?? null) !== null;
    const getsHead = this.#dated && applied.instance >= replica.settledFrom;
    for (const tree of this.#trees) tree.cut(getsHead ? { fromMs, toMs, revision } : null);
    this.#wake(replica);
  }

  head(range: KeyRange, timeMs: number): Pick<Head, "revision" | "root"> | "NOT_READY" | "NOT_MIRRORED" | "HEAD_GONE" {
    const tree = this.#trees.find((each) => each.range.from === range.from && each.range.to === range.to);
    if (!tree) return "NOT_MIRRORED";
    if (timeMs !== wholeSecond(timeMs)) return "HEAD_GONE";
    if (this.#replica === null || timeMs > this.#replica.executor.applied.timestampMs) return "NOT_READY";
    const head = tree.headAt(timeMs);
    if (head === "waiting") return "NOT_READY";
    return head === null ? "HEAD_GONE" : { revision: head.revision, root: head.root };
  }

  get heldBytes(): number {
    return this.#trees.reduce((sum, tree) => sum + tree.memoryBytes.heap, 0);
  }

  get status(): TreeStatus[] {
    return this.#trees.map(({ range, keys, memoryBytes, waitingCuts, newestHead }) => ({
      prefix: textOf(bytesOf(range.from)) ?? range.from,
      keys,
      bytes: memoryBytes.heap + memoryBytes.arrays,
      waitingCuts,
      headTimeMs: newestHead?.toMs ?? null,
    }));
  }

  #treeOf(key: string): PrefixTree | undefined {
    for (const tree of this.#trees) if (key.startsWith(tree.range.from)) return tree;
    return undefined;
  }

  #leafOf({ key, revision, version }: StoredChange): Digest | null {
    if (version === null) return null;
    const stamp = version.stamp?.();
    return leafHash(this.#hasher, key, {
      createRevision: version.createRevision,
      modRevision: revision,
      version: version.version,
      timeMs: stamp?.timeMs ?? 0,
      writer: stamp?.writer ?? null,
      valueHash: this.#hasher.sha256(version.value()),
    });
  }

  readonly #firstLeaf = (scan: Scan): readonly [key: string, hash: Digest] | null => {
    const [[key, version] = []] = this.#replica?.executor.history?.scanAll(scan) ?? [];
    const hash = key !== undefined && version && this.#leafOf({ key, revision: version.modRevision, version });
    return hash ? [key, hash] : null;
  };

  #wake(replica: TreesReplica): void {
    for (const tree of this.#trees) this.#busy.add(tree);
    this.#plan(replica);
  }

  #plan(replica: TreesReplica): void {
    if (this.#cancel !== null || this.#busy.size === 0) return;
    const { clock } = replica;
    this.#cancel = clock.at(Math.max(clock.nowUs(), this.#pauseEndUs), () => replica.guard(() => this.#slice(replica)));
  }

  #slice(replica: TreesReplica): void {
    const { clock } = replica;
    const endUs = clock.nowUs() + SLICE_US;
    // Re-adding a tree moves it to the end of this loop.
    for (const tree of this.#busy) {
      this.#busy.delete(tree);
      if (tree.read(this.#firstLeaf) || tree.work()) this.#busy.add(tree);
      if (clock.nowUs() >= endUs) break;
    }
    this.#pauseEndUs = clock.nowUs() + PAUSE_US;
    this.#cancel = null;
    this.#plan(replica);
  }
}

function wholeSecond(timeMs: number): number {
  return timeMs - (timeMs % SECOND_MS);
}
