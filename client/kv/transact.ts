/**
 * `Kv.transact`: serializable transactions by optimistic concurrency control (docs/internals/store.md, "Optimistic
 * transactions"). Invariants:
 * 1. An attempt sees one revision, which was the newest at some time during the attempt, and its own writes.
 * 2. Its writes are sent in one command, and only after its function has returned with all reads answered.
 * 3. That command succeeds only if every key that was read is unchanged, and the caller's conditions are true.
 * 4. Another attempt begins only if this one certainly wrote nothing.
 */

import { EMPTY } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { TXN_LIST_MAX } from "../../protocol/base/limits.ts";
import { type Comparison, encodeStoreCommand, type StoreResult } from "../../protocol/store/store-commands.ts";
import { textOfKey, timeoutOf } from "../base/arguments.ts";
import { ConflictError } from "../base/errors.ts";
import type { Key, WriteOptions } from "../base/kv-types.ts";
import { checkSurplus, kindOf } from "../base/options.ts";
import type { Clock } from "../base/ports.ts";
import { expected, readResult } from "../base/results.ts";
import type { Scope } from "../commands/scope.ts";
import { type Draft, noLease, withOwnBytes } from "../leases/expiring-writes.ts";
import { checkCall } from "./kv-options.ts";
import type { KvParts } from "./kv-parts.ts";
import { retryOnConflict } from "./optimistic-retry.ts";
import { ReadSet } from "./read-set.ts";
import type { Namespace, Transaction, TransactOptions } from "./transact-types.ts";
import { comparisonOf } from "./transaction.ts";
import { WriteSet } from "./write-set.ts";

/** Returns null for anything but a `Kv` of the transaction's connection. */
export type FindScope = <T>(namespace: Namespace<T>) => Scope<T> | null;

interface Attempt {
  readonly reads: ReadSet;
  readonly writes: WriteSet;
}

export async function transact<T, R>(
  parts: KvParts<T>,
  findScope: FindScope,
  run: (tx: Transaction) => R | Promise<R>,
  options: TransactOptions<T>,
): Promise<R> {
  const { commands, scope } = parts;
  const { if: given = [], deadlineMs, timeoutMs } = options;
  if (timeoutMs !== undefined) timeoutOf(timeoutMs);
  if (typeof run !== "function") throw invalid(`transact() needs a function, not ${kindOf(run)}`);
  const required = [given].flat().map((condition) => withOwnBytes(comparisonOf(scope, condition)));
  const committed = await retryOnConflict(commands.clock, options, "the keys that were read", async (rest) => {
    const attempt: Attempt = { reads: new ReadSet(commands, rest), writes: new WriteSet() };
    let value: R;
    try {
      value = await runAttempt(commands.clock, attempt, findScope, run);
    } catch (error) {
      // The function may have wrapped that error, or have got a COMPACTED elsewhere, which no retry would cure.
      if (attempt.reads.errors.some((each) => hasCode(each, "COMPACTED"))) return null;
      throw error;
    }
    return (await commit(parts, attempt, required, { deadlineMs, ...rest() })) ? { value } : null;
  });
  return committed.value;
}

/** Runs the caller's function with a `tx` that fills the attempt's sets, and works only until the function ends. */
async function runAttempt<R>(
  clock: Clock,
  { reads, writes }: Attempt,
  findScope: FindScope,
  run: (tx: Transaction) => R | Promise<R>,
): Promise<R> {
  let isOpen = true;
  let pending = 0;
  const requireScope = <T>(namespace: Namespace<T>): Scope<T> => {
    if (!isOpen) throw invalid("the transaction has ended; use tx only until the function of transact() returns");
    const scope = findScope(namespace);
    if (scope) return scope;
    throw invalid('the first argument must be a Kv of the transaction\'s connection, as in tx.get(kv, "key")');
  };
  const read = async <T>(namespace: Namespace<T>, key: Key): Promise<T | null> => {
    const scope = requireScope(namespace);
    const whole = scope.key(key);
    const written = writes.find(whole);
    pending++;
    try {
      const stored = await (written ? written.value : reads.read(whole));
      // A copy, because a codec may decode in place.
      return stored && scope.decode(textOfKey(scope.seen(whole)), new Uint8Array(stored));
    } finally {
      // Each read ends in its own pass of the event loop, even of a known key. So the code that awaits it has either
      // run before the function returns, or the read is still pending. Otherwise a forgotten await could commit half of
      // the writes.
      await new Promise<void>((resolve) => clock.turnEnd(resolve));
      pending--;
    }
  };
  const tx: Transaction = {
    get(namespace, key, surplus?: unknown) {
      checkSurplus("tx.get", surplus, "pass options to transact()");
      const value = read(namespace, key);
      // If several reads fail together, the function awaits only the first. The others must not end the process.
      if (isOpen) value.catch(() => undefined);
      return value;
    },
    put(namespace, key, value, options = {}) {
      checkCall("tx.put", options);
      writes.put(requireScope(namespace), key, value, options);
    },
    delete(namespace, key, surplus?: unknown) {
      checkSurplus("tx.delete", surplus, "pass conditions to transact()");
      writes.delete(requireScope(namespace), key);
    },
  };
  try {
    const value = await run(tx);
    // A key whose read failed cannot be compared, so a fallback value could overwrite it.
    if (reads.errors.length > 0) throw reads.errors[0];
    // As after `keys.forEach(async ...)`: the writes that depend on this read are still missing.
    if (pending > 0) throw invalid("the function of transact() did not await a tx.get(); nothing was written");
    return value;
  } finally {
    isOpen = false;
  }
}

/** Returns false if a key that was read has changed. */
async function commit<T>(
  { commands, scope, expiring }: KvParts<T>,
  { reads, writes: { drafts, ttls } }: Attempt,
  required: Comparison[],
  options: WriteOptions,
): Promise<boolean> {
  // Reads alone take effect at their revision, so writers cannot starve them.
  if (drafts.length === 0 && required.length === 0) return true;
  // A commit that is sent without any time left could only end with an unknown outcome.
  if (options.timeoutMs === 0)
    throw new QuorateError("TIMEOUT", "timeoutMs expired before the commit; nothing was written", {
      outcome: "not-sent",
    });
  const conditions = [...reads.unchanged.map((each) => comparisonOf(scope, each)), ...required];
  if (Math.max(conditions.length, drafts.length) > TXN_LIST_MAX) {
    const has = `${conditions.length} reads and conditions, and ${drafts.length} writes`;
    throw tooLarge(`the transaction has ${has}; the limit for each is ${TXN_LIST_MAX}`);
  }
  // The failure branch tells a false condition from a conflict. So `succeeded` means committed, also in `Kv.outcome`.
  const failure =
    required.length === 0 ? [] : [encodeStoreCommand({ type: "txn", conditions: required, success: [], failure: [] })];
  const command: Draft = (leaseFor) => {
    const success = drafts.map((draft) => encodeStoreCommand(draft(leaseFor)));
    return { type: "txn", conditions, success, failure };
  };
  const decode = (result: StoreResult): boolean => {
    const { succeeded, revision, results } = expected("txn")(result);
    if (succeeded || required.length === 0) return succeeded;
    if (expected("txn")(readResult(results[0] ?? EMPTY)).succeeded) return false;
    throw new ConflictError(BigInt(revision), "a condition of the transaction is false; nothing was written");
  };
  try {
    if (drafts.length > 0) return await expiring.write(options, { ttls, command }, decode);
    return await commands.read({ consistency: "linearizable", ...options }, () => command(noLease), decode);
  } catch (error) {
    throw hasCode(error, "REQUEST_TOO_LARGE") ? tooLarge(`the transaction is too large: ${error.message}`) : error;
  }
}

function hasCode(error: unknown, code: QuorateError["code"]): error is QuorateError {
  return error instanceof QuorateError && error.code === code;
}

function invalid(message: string): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", message);
}

function tooLarge(message: string): QuorateError {
  return new QuorateError("TXN_TOO_LARGE", message, { outcome: "not-sent" });
}
