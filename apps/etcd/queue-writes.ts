/**
 * Keeps a late release from ending a later holding (docs/internals/store.md, "Locks and elections", invariant 5).
 * Calls with one lease share one key, and a write that has failed can still be executed minutes later.
 */
import { bytesOf, EMPTY, latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { TXN_LIST_MAX } from "../../protocol/base/limits.ts";
import { isQueued, leaseInName, leasesNamedBy } from "../../protocol/store/lock-queue.ts";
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
import { codeOf, timedOut } from "./errors.ts";
import { only } from "./key-range.ts";
import { as, type CallOptions, type Store } from "./store.ts";
import { branch } from "./together.ts";

/** Later, the client may have given up unnoticed, and have taken the lock again through another server. */
const RETRY_MS_MAX = 1_000;
/** A key that is newer this many times in a row is being updated, not taken. */
const ATTEMPTS_ON_WRITES = 3;
/** Each exact guard copies the command. Beyond this many, a read finds the keys that are queued. */
const EXACT_GUARDS_MAX = 4;

export function compare(
  key: Uint8Array,
  target: "createRevision" | "modRevision",
  relation: "=" | ">" | "<",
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

/**
 * The command runs only if no key of `always` is newer than a revision, and no key of `ifLeased` that has its lease.
 */
interface Guards {
  readonly always: readonly Uint8Array[];
  readonly ifLeased: readonly { readonly key: Uint8Array; readonly lease: string }[];
}

/**
 * Executes a command, unless it would delete a queued key that was written after the call began.
 * @throws QuorateError, EtcdError
 */
export async function writeRelease(store: Store, release: Release, options: CallOptions): Promise<StoreResult> {
  const { keys, command, isOfLock, room } = release;
  const endsAt = store.monotonicMs() + RETRY_MS_MAX;
  const isYoung = (): boolean => store.monotonicMs() < endsAt;
  let revision = store.revision;
  let guards = guardsFor(store, keys);
  if (depthOf(guards) === 0) return await store.write(command, options);
  const isNarrowed = guards.ifLeased.length > EXACT_GUARDS_MAX;
  if (isNarrowed) guards = await narrowed(store, guards, options);
  const parts = guards.always.length + 3 * depthOf(guards);
  if (room && (depthOf(guards) > room.depth || parts > room.parts || guards.always.length > TXN_LIST_MAX))
    return await store.writeWithin(command, undefined, options);
  // The server's revision may be outdated. A read is quick even if writes are slow.
  const reading = isOfLock || guards.always.length > 0 ? store.history(options) : null;
  const atStart = reading?.then((read) => (isYoung() ? read.revision : 0)).catch(() => 0);
  for (let failures = 0; ;) {
    const isUpdated = !isOfLock && failures >= ATTEMPTS_ON_WRITES && isYoung();
    const guarded = withGuards(command, guards, { revision, target: isUpdated ? "createRevision" : "modRevision" });
    try {
      // Without exact guards, only a deadline keeps the write from a later holding.
      const writing =
        isUpdated || isNarrowed ? store.writeWithin(guarded, undefined, options) : store.write(guarded, options);
      const result = innermost(await writing, depthOf(guards));
      if (result !== null) return result;
    } catch (error) {
      if (codeOf(error) !== "NOT_PERMITTED") throw error;
      guards = (await withoutUnreadable(store, guards, options)) ?? (await Promise.reject(error));
      continue;
    }
    const next = isYoung() ? store.revision : ((await atStart) ?? 0);
    if (next <= revision) throw timedOut();
    revision = next;
    failures++;
  }
}

/** Follows `isQueued`. */
function guardsFor(store: Store, keys: readonly Uint8Array[]): Guards {
  const isNamed = (key: Uint8Array): boolean => leaseInName(store.view.cluster, latin1(key)) !== undefined;
  const others = keys.filter((key) => !isNamed(key));
  const ifLeased = others.flatMap((key) => leasesNamedBy(latin1(key)).map((lease) => ({ key, lease })));
  return { always: keys.filter(isNamed), ifLeased };
}

/** Keeps the guards of the keys that are queued now. */
async function narrowed(store: Store, { always, ifLeased }: Guards, options: CallOptions): Promise<Guards> {
  const keys = [...new Set(ifLeased.map(({ key }) => key))];
  const pages = await Promise.all(keys.map((key) => pageOf(store, key, options)));
  const entries = pages.flatMap((page) => page?.entries ?? []);
  const queued = entries.filter(({ key, lease }) => isQueued(store.view.cluster, latin1(key), latin1(lease)));
  return { always: [...always, ...queued.map(({ key }) => key)], ifLeased: [] };
}

function depthOf({ always, ifLeased }: Guards): number {
  return Math.min(1, always.length) + ifLeased.length;
}

function withGuards(
  command: StoreCommand,
  { always, ifLeased }: Guards,
  { revision, target }: { readonly revision: number; readonly target: "createRevision" | "modRevision" },
): StoreCommand {
  const unchanged = always.map((key) => compare(key, target, "<", revision + 1));
  return ifLeased.reduce(
    (inner, { key, lease }) => {
      const hasLease = { ...compare(key, target, "=", 0), target: TARGETS.indexOf("lease"), bytes: bytesOf(lease) };
      return branch([hasLease, compare(key, target, ">", revision)], [], [inner]);
    },
    always.length > 0 ? branch(unchanged, [command]) : command,
  );
}

/** A comparison needs the right to read, and a client holds no lock without it. Null if it may read all keys. */
async function withoutUnreadable(store: Store, guards: Guards, options: CallOptions): Promise<Guards | null> {
  const keys = [...guards.always, ...guards.ifLeased.map(({ key }) => key)];
  const readable = await Promise.all(keys.map((key) => pageOf(store, key, options)));
  const hidden = new Set(keys.filter((_, at) => !readable[at]));
  if (hidden.size === 0) return null;
  return {
    always: guards.always.filter((key) => !hidden.has(key)),
    ifLeased: guards.ifLeased.filter(({ key }) => !hidden.has(key)),
  };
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
