/**
 * Keeps a late release from ending a later holding (docs/internals/store.md, "Locks and elections", invariant 5).
 * Calls with one lease share one key, and a write that has failed can still be executed minutes later.
 */
import { bytesOf, EMPTY, latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { leaseInName, leasesNamedBy } from "../../protocol/store/lock-queue.ts";
import {
  type Comparison,
  decodeStoreResult,
  encodeStoreCommand,
  RELATIONS,
  type StoreCommand,
  type StoreCommandOf,
  type StoreResult,
  TARGETS,
} from "../../protocol/store/store-commands.ts";
import { codeOf, timedOut } from "./errors.ts";
import { only } from "./key-range.ts";
import { as, type CallOptions, type Store } from "./store.ts";

/** Later, the client may have given up unnoticed, and have taken the lock again through another server. */
const RETRY_MS_MAX = 1_000;
/** Each guard copies the command. A release deletes few keys, and a bulk deletion of numbers must stay cheap. */
const GUARDS_MAX = 6;

export function compare(
  key: Uint8Array,
  target: "createRevision" | "modRevision",
  relation: "=" | ">",
  number: number,
): Comparison {
  return { ...only(key), target: TARGETS.indexOf(target), relation: RELATIONS.indexOf(relation), number, bytes: EMPTY };
}

export function branch(
  conditions: Comparison[],
  success: readonly StoreCommand[],
  failure: readonly StoreCommand[] = [],
): StoreCommand {
  return {
    type: "txn",
    conditions,
    success: success.map(encodeStoreCommand),
    failure: failure.map(encodeStoreCommand),
  };
}

interface Release {
  /** The single keys that the command may delete. */
  readonly keys: readonly Uint8Array[];
  readonly command: StoreCommand;
  /** How many transactions may be put around the command. */
  readonly guardsMax?: number;
}

/**
 * Executes a command, unless it would delete a queued key that was written after the call began. The server's revision
 * may merely have been outdated, so it tries again for a moment.
 * @throws QuorateError, EtcdError
 */
export async function writeRelease(store: Store, release: Release, options: CallOptions): Promise<StoreResult> {
  const { keys, command, guardsMax = GUARDS_MAX } = release;
  const cases = keys
    .flatMap((key) => casesOfQueued(store, key).map((queued) => ({ key, queued })))
    // Keys that are queued by their name are certain to need a guard.
    .sort((a, b) => a.queued.length - b.queued.length)
    .slice(0, Math.min(guardsMax, GUARDS_MAX));
  if (cases.length === 0) return await store.write(command, options);
  const endsAt = store.monotonicMs() + RETRY_MS_MAX;
  do {
    const guarded = cases.reduce(
      (inner, { key, queued }) => branch([...queued, compare(key, "modRevision", ">", store.revision)], [], [inner]),
      command,
    );
    try {
      const result = innermost(await store.write(guarded, options), cases.length);
      if (result !== null) return result;
    } catch (error) {
      if (codeOf(error) !== "NOT_PERMITTED") throw error;
      // The comparisons need the right to read. A client holds no lock with a key that it may not read.
      const readable = await Promise.all(cases.map(({ key }) => mayRead(store, key, options)));
      if (readable.every(Boolean)) throw error;
      const rest = cases.filter((_, at) => readable[at]).map(({ key }) => key);
      return await writeRelease(store, { ...release, keys: [...new Set(rest)] }, options);
    }
  } while (store.monotonicMs() < endsAt);
  throw timedOut();
}

/** `isQueued` as comparisons: the key is queued if all of one list hold. */
function casesOfQueued(store: Store, key: Uint8Array): Comparison[][] {
  const name = latin1(key);
  if (leaseInName(store.view.cluster, name) !== undefined) return [[]];
  const hasLease = { ...only(key), target: TARGETS.indexOf("lease"), relation: RELATIONS.indexOf("="), number: 0 };
  return leasesNamedBy(name).map((id) => [{ ...hasLease, bytes: bytesOf(id) }]);
}

/** The result below `depth` guards; null if one of them has stopped the command. */
function innermost(result: StoreResult, depth: number): StoreResult | null {
  if (depth === 0) return result;
  const [inner] = as("txn", result).results;
  return inner ? innermost(decodeStoreResult(inner), depth - 1) : null;
}

async function mayRead(store: Store, key: Uint8Array, options: CallOptions): Promise<boolean> {
  const result = await store.read({ type: "getAt", key, revision: 0 }, options).catch((error: unknown) => {
    if (codeOf(error) !== "NOT_PERMITTED") throw error;
    return null;
  });
  return result?.type === "entryAt";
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
