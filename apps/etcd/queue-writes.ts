/**
 * Keeps a late release from ending a later holding (docs/internals/store.md, "Locks and elections", invariant 5).
 * Calls with one lease share one key, and a write that has failed can still be executed minutes later.
 */
import { bytesOf, EMPTY, latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { TXN_LIST_MAX } from "../../protocol/base/limits.ts";
import { isReserved } from "../../protocol/store/lease-ids.ts";
import { isQueued, leasesNamedBy } from "../../protocol/store/lock-queue.ts";
import {
  type Comparison,
  decodeStoreResult,
  RELATIONS,
  type StoreCommand,
  type StoreCommandOf,
  type StoreResult,
  type StoreResultOf,
  TARGETS,
} from "../../protocol/store/store-commands.ts";
import { codeOf, timedOut, tooManyOperations } from "./errors.ts";
import { only } from "./key-range.ts";
import { as, type CallOptions, type Store } from "./store.ts";
import { branch } from "./together.ts";

/** In a longer stall, the client may have given up unnoticed, and have taken the lock again through another server. */
const STALL_MS_MAX = 1_000;
/** How long a release competes with the writers of its key. */
const RETRY_MS_MAX = 5_000;

export function compare(
  key: Uint8Array,
  target: "createRevision" | "modRevision" | "lease",
  relation: "=" | "!=" | "<",
  number: number,
): Comparison {
  return { ...only(key), target: TARGETS.indexOf(target), relation: RELATIONS.indexOf(relation), number, bytes: EMPTY };
}

interface Release {
  /** The single keys that the command may delete. */
  readonly keys: readonly Uint8Array[];
  readonly command: StoreCommand;
  /** True for Unlock and Resign, whose key is queued unless the call is a mistake. */
  readonly isOfLock?: boolean;
  /** What may be added to the command within the limits of a transaction. */
  readonly room?: { readonly depth: number; readonly parts: number };
}

/** The newest revision that may stand for the beginning of a call. */
class Beginning {
  revision: number;
  readonly #store: Store;
  readonly #options: CallOptions;
  readonly #endsAt: number;
  #heardAt: number;
  #reading: Promise<void> | null = null;

  constructor(store: Store, options: CallOptions) {
    this.revision = store.revision;
    this.#store = store;
    this.#options = options;
    this.#heardAt = store.monotonicMs();
    this.#endsAt = this.#heardAt + RETRY_MS_MAX;
  }

  /** The server's revision may be outdated. A read is quick even if writes are slow. */
  read(): void {
    this.#reading = this.#store.history(this.#options).then(
      () => this.#learn(),
      () => undefined,
    );
  }

  /** Whether there is a newer revision to try. */
  async isAfter(tried: number): Promise<boolean> {
    this.#learn();
    if (this.revision === tried) await this.#reading;
    if (this.revision === tried && this.#isYoung) {
      this.read();
      await this.#reading;
    }
    return this.revision > tried;
  }

  get #isYoung(): boolean {
    return this.#store.monotonicMs() < Math.min(this.#endsAt, this.#heardAt + STALL_MS_MAX);
  }

  #learn(): void {
    if (!this.#isYoung) return;
    this.revision = this.#store.revision;
    this.#heardAt = this.#store.monotonicMs();
  }
}

/** The command runs only if no key of `queued` is newer than a revision, and no key of `others` is queued. */
interface Guards {
  readonly queued: readonly Uint8Array[];
  readonly others: readonly Uint8Array[];
}

/**
 * Executes a command, unless it would delete a queued key that was written after the call began.
 * @throws QuorateError, EtcdError
 */
export async function writeRelease(store: Store, release: Release, options: CallOptions): Promise<StoreResult> {
  const { keys, command, isOfLock, room } = release;
  const named = keys.filter((key) => leasesNamedBy(latin1(key)).length > 0);
  if (named.length === 0) return await store.write(command, options);
  const isTaken = (key: Uint8Array): boolean => isOfLock || isQueued(store.view.cluster, latin1(key), "");
  let guards: Guards = { queued: named.filter(isTaken), others: named.filter((key) => !isTaken(key)) };
  const beginning = new Beginning(store, options);
  if (guards.queued.length > 0) beginning.read();
  for (;;) {
    const { revision } = beginning;
    const lists = conditionsOf(guards, revision);
    if (room && (lists.length > room.depth || lists.length + lists.flat().length > room.parts))
      throw tooManyOperations();
    const guarded = lists.reduce((inner, conditions) => branch(conditions, [inner]), command);
    try {
      const result = innermost(await store.write(guarded, options), lists.length);
      if (result !== null) return result;
    } catch (error) {
      if (codeOf(error) !== "NOT_PERMITTED") throw error;
      guards = (await corrected(store, guards, options)) ?? (await Promise.reject(error));
      continue;
    }
    const isNewer = await beginning.isAfter(revision);
    const better = guards.others.length > 0 ? await corrected(store, guards, options) : null;
    if (!isNewer && !better) throw timedOut();
    guards = better ?? guards;
  }
}

/** Each list is that of one transaction. */
function conditionsOf({ queued, others }: Guards, revision: number): Comparison[][] {
  const lacks = (key: Uint8Array, lease: string): Comparison => ({
    ...compare(key, "lease", "!=", 0),
    bytes: bytesOf(lease),
  });
  const all = [
    ...queued.map((key) => compare(key, "modRevision", "<", revision + 1)),
    ...others.flatMap((key) => leasesNamedBy(latin1(key)).map((lease) => lacks(key, lease))),
  ];
  const length = Math.ceil(all.length / TXN_LIST_MAX);
  return Array.from({ length }, (_, at) => all.slice(at * TXN_LIST_MAX, (at + 1) * TXN_LIST_MAX));
}

/**
 * Moves the keys that are queued now to `queued`, and drops those that the client may not read: a comparison needs that
 * right, and a client holds no lock without it. Null if that changes nothing.
 */
async function corrected(store: Store, { queued, others }: Guards, options: CallOptions): Promise<Guards | null> {
  const keys = [...queued, ...others];
  const pages = await Promise.all(keys.map((key) => pageOf(store, key, options)));
  const next = { queued: [] as Uint8Array[], others: [] as Uint8Array[] };
  for (const [at, key] of keys.entries()) {
    const page = pages[at];
    if (!page) continue;
    const lease = latin1(page.entries[0]?.lease ?? EMPTY);
    (at < queued.length || isQueued(store.view.cluster, latin1(key), lease) ? next.queued : next.others).push(key);
  }
  return next.queued.length === queued.length && next.others.length === others.length ? null : next;
}

/** Revokes a lease, unless its id was granted again after the call began and holds a lock. @throws QuorateError */
export async function writeRevocation(store: Store, id: Uint8Array, options: CallOptions): Promise<StoreResult> {
  // The replicas grant such an id only once.
  if (isReserved(latin1(id))) return await store.write({ type: "revokeLease", id });
  const beginning = new Beginning(store, options);
  beginning.read();
  for (;;) {
    const { revision } = beginning;
    // The deadline is all that protects a later lease without a lock.
    const result = await store
      .writeWithin({ type: "revokeLeaseAt", id, revision }, undefined, options)
      .catch((error: unknown) => {
        if (codeOf(error) !== "LEVEL_TOO_LOW") throw error;
        return store.writeWithin({ type: "revokeLease", id }, undefined, options);
      });
    if (result.type !== "refused" || result.code !== "CONFLICT") return result;
    if (!(await beginning.isAfter(revision))) throw timedOut();
  }
}

/** The result below `depth` guards; null if one of them has stopped the command. */
function innermost(result: StoreResult, depth: number): StoreResult | null {
  if (depth === 0) return result;
  const [inner] = as("txn", result).results;
  return inner ? innermost(decodeStoreResult(inner), depth - 1) : null;
}

/** The key without its value. Null if the client may not read it. */
async function pageOf(store: Store, key: Uint8Array, options: CallOptions): Promise<StoreResultOf<"pageAt"> | null> {
  try {
    const command = { type: "rangeAt", ...only(key), revision: 0, limit: 1, reverse: false, keysOnly: true } as const;
    return as("pageAt", await store.read(command, options));
  } catch (error) {
    if (codeOf(error) !== "NOT_PERMITTED") throw error;
    return null;
  }
}

/**
 * A library puts its queued key if that is absent, and otherwise reads and adopts it. Returns the write that makes the
 * adoption count as taking the key; null for any other transaction.
 */
export function retakingFor(
  condition: Comparison,
  { success, failure }: Readonly<Record<"success" | "failure", readonly StoreCommand[]>>,
): StoreCommandOf<"set"> | null {
  const { from: key, to, target, relation, number } = condition;
  if (number !== 0 || RELATIONS[relation] !== "=" || !ZERO_IF_ABSENT.includes(TARGETS[target])) return null;
  const put = success.find((command) => command.type === "set" && sameBytes(command.key, key));
  if (put?.type !== "set" || !put.lease?.length) return null;
  const name = latin1(key);
  if (to === null || latin1(to) !== `${name}\0` || !leasesNamedBy(name).includes(latin1(put.lease))) return null;
  if (!failure.some((command) => command.type === "getAt" && sameBytes(command.key, key))) return null;
  // The key gets the lease too. So the store refuses to adopt an ordinary key, which would join the queue.
  return { type: "set", key, value: null, lease: put.lease, ifRevision: null };
}

const ZERO_IF_ABSENT: readonly unknown[] = ["createRevision", "modRevision", "version"];
