/**
 * Keeps a late release from ending a later holding (docs/internals/store.md, "Locks and elections", invariant 5).
 * Calls with one lease share one key, and a write that has failed can still be executed minutes later.
 */
import { bytesOf, EMPTY, latin1 } from "../../protocol/base/bytes.ts";
import { isQueued, leaseInName, leasesNamedBy } from "../../protocol/store/lock-queue.ts";
import {
  type Comparison,
  decodeStoreResult,
  encodeStoreCommand,
  RELATIONS,
  type StoreCommand,
  type StoreResult,
  TARGETS,
} from "../../protocol/store/store-commands.ts";
import { codeOf, tooManyRequests } from "./errors.ts";
import { only } from "./key-range.ts";
import { as, type CallOptions, type Store } from "./store.ts";

/** The second attempt fails only if the key is written again meanwhile. */
const ATTEMPTS_MAX = 8;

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

/**
 * Executes a command that may delete `key`, but not after a call that began later has written the key as a queued one.
 * If the server's revision was merely outdated, it tries again, unless the call has been cancelled.
 * @throws QuorateError, EtcdError
 */
export async function writeRelease(
  store: Store,
  { key, command }: { readonly key: Uint8Array; readonly command: StoreCommand },
  options: CallOptions,
): Promise<StoreResult> {
  const cases = casesOfQueued(store, key);
  if (cases.length === 0) return await store.write(command, options);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const isNewer = compare(key, "modRevision", ">", store.revision);
    const guarded = cases.reduce((inner, queued) => branch([...queued, isNewer], [], [inner]), command);
    try {
      const result = innermost(await store.write(guarded, options), cases.length);
      if (result !== null) return result;
    } catch (error) {
      // The comparisons need the right to read. A client without it holds no lock.
      if (codeOf(error) === "NOT_PERMITTED" && !(await mayRead(store, key, options)))
        return store.write(command, options);
      throw error;
    }
  }
  throw tooManyRequests();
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
 * The key that a library takes with this transaction: it puts a queued key if that is absent, and otherwise adopts it.
 * Null for any other transaction.
 */
export function keyTakenBy(
  store: Store,
  conditions: readonly Comparison[],
  success: readonly StoreCommand[],
): Uint8Array | null {
  const [condition, other] = conditions;
  if (!condition || other || condition.number !== 0 || RELATIONS[condition.relation] !== "=") return null;
  if (TARGETS[condition.target] !== "createRevision") return null;
  const name = latin1(condition.from);
  if (condition.to === null || latin1(condition.to) !== `${name}\0`) return null;
  const creates = (command: StoreCommand): boolean =>
    command.type === "set" &&
    latin1(command.key) === name &&
    Boolean(command.lease?.length) &&
    isQueued(store.view.cluster, name, latin1(command.lease ?? EMPTY));
  return success.some(creates) ? condition.from : null;
}
