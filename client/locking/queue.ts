/**
 * One connection's view of a lock's queue (docs/internals/store.md, "Locks and elections"). Only the first waiter reads
 * the store, so thousands of waiters cost no more than one. New keys join at the end, so one read shows every key that
 * can ever be ahead.
 */

import { prefixEndBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { RANGE_ENTRIES_MAX } from "../../protocol/base/limits.ts";
import { queueAmong } from "../../protocol/store/lock-queue.ts";
import type { StoreEntry, StoreResultOf } from "../../protocol/store/store-commands.ts";
import { aborted, onAbort } from "../base/cancelling.ts";
import { bytes } from "../base/codecs.ts";
import type { ReadOptions } from "../base/kv-types.ts";
import { expected } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";
import { entryAtOf, getAtCommand } from "../commands/history.ts";
import { Scope } from "../commands/scope.ts";

const WHOLE_PAGE = { limit: RANGE_ENTRIES_MAX, reverse: false, keysOnly: true } as const;
/** A scope without a namespace, for full keys. */
export const WHOLE = new Scope(bytes);
/** Up to this many keys are read one by one instead of as a range. */
const FEW = 32;

/** A key in the queue, as it was at `revision`. */
export interface Queued extends Omit<StoreEntry, "value" | "version"> {
  readonly revision: number;
}

export class Queue {
  readonly #commands: Commands;
  readonly #prefix: Uint8Array;
  /** This connection's waiters: wake-up functions by createRevision. */
  readonly #own = new Map<number, (() => void) | null>();
  #known: readonly Queued[] = [];

  constructor(commands: Commands, prefix: Uint8Array) {
    this.#commands = commands;
    this.#prefix = prefix;
  }

  /**
   * Registers a waiter until `leave`, and resolves when it is the first of this connection.
   * @throws QuorateError ABORTED
   */
  async first(createRevision: number, signal: AbortSignal): Promise<void> {
    let forget = (): void => undefined;
    await new Promise<void>((resolve, reject) => {
      this.#own.set(createRevision, resolve);
      forget = onAbort(signal, () => reject(aborted(signal)));
      for (const other of this.#own.keys()) if (other < createRevision) return;
      resolve();
    }).finally(() => forget());
  }

  leave(createRevision: number): void {
    if (!this.#own.delete(createRevision)) return;
    let first = Number.POSITIVE_INFINITY;
    for (const other of this.#own.keys()) first = Math.min(first, other);
    this.#own.get(first)?.();
  }

  /** The key with this createRevision, and those before it. @throws QuorateError LEASE_NOT_FOUND */
  async around(createRevision: number, options: ReadOptions): Promise<{ own: Queued; ahead: readonly Queued[] }> {
    const end = this.#known.findIndex((each) => each.createRevision === createRevision) + 1;
    let left: readonly Queued[];
    if (end > 0 && end <= FEW) {
      const asked = this.#known.slice(0, end);
      const read = await Promise.all(asked.map((each) => this.#again(each, options)));
      this.#known = this.#known.filter((each) => read[asked.indexOf(each)] !== null);
      left = read.filter((each) => each !== null);
    } else {
      left = await readQueue(this.#commands, this.#prefix, options);
      this.#known = left;
    }
    const at = left.findIndex((each) => each.createRevision === createRevision);
    const own = left[at];
    if (own) return { own, ahead: left.slice(0, at) };
    throw new QuorateError("LEASE_NOT_FOUND", "this client's key in the lock queue was deleted, or its lease ended");
  }

  async #again({ key, createRevision }: Queued, options: ReadOptions): Promise<Queued | null> {
    const { entry, revision } = await this.#commands.read(options, () => getAtCommand(WHOLE, key, 0), entryAtOf);
    if (entry?.createRevision !== createRevision) return null;
    return queueAmong(this.#commands.service.view.cluster, this.#prefix, [queuedOf(entry, revision)])[0] ?? null;
  }
}

/** Reads the keys at one revision, in queue order. */
export async function readQueue(commands: Commands, prefix: Uint8Array, options: ReadOptions): Promise<Queued[]> {
  const all: Queued[] = [];
  const { cluster } = commands.service.view;
  const to = prefixEndBytes(prefix);
  let revision = 0;
  for (let next: Uint8Array | null = prefix; next !== null;) {
    const page: StoreResultOf<"pageAt"> = await commands.read(
      options,
      () => ({ type: "rangeAt", from: next ?? prefix, to, revision, ...WHOLE_PAGE }) as const,
      expected("pageAt"),
    );
    ({ revision, next } = page);
    for (const entry of queueAmong(cluster, prefix, page.entries)) all.push(queuedOf(entry, revision));
  }
  return queueAmong(cluster, prefix, all);
}

function queuedOf({ key, lease, createRevision, modRevision }: StoreEntry, revision: number): Queued {
  return { key, lease, createRevision, modRevision, revision };
}
