/** `Kv.cas`, and `Kv.update`: optimistic read-modify-write. */

import { asResult } from "../../protocol/base/json-form.ts";
import { isPermanent, keptByDefault } from "../base/arguments.ts";
import type { CasOptions, Entry, Key, ReadOptions, Swap, UpdateOptions } from "../base/kv-types.ts";
import { casResultOf } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";
import { CallBudget } from "./call-budget.ts";
import type { KvParts } from "./kv-parts.ts";
import { retryOnConflict } from "./optimistic-retry.ts";

/** The result of `update`. */
export interface Updated<T> {
  /** The value that was written. */
  readonly value: T;
  /** The key's new modRevision, or 0n if it stays absent. */
  readonly revision: bigint;
}

interface Store<T> {
  get(key: Key, options: ReadOptions): Promise<Entry<T> | null>;
  cas(key: Key, options: CasOptions<T>): Promise<Swap>;
}

export function cas<T>({ commands, scope, expiring }: KvParts<T>, key: Key, options: CasOptions<T>): Promise<Swap> {
  const { expect, value } = options;
  const revision = expect === "absent" ? 0 : Number(expect);
  if (isPermanent(options)) {
    const command = () => ({ type: "cas", key: scope.key(key), expect: revision, value: scope.value(value) }) as const;
    return commands.write(options, command, casResultOf);
  }
  const put = () => ({ ...scope.put(key, value, options), ifRevision: revision });
  return expiring.put(options, put, casResultOf);
}

export async function update<T>(
  { kv, commands }: { readonly kv: Store<T>; readonly commands: Commands },
  key: Key,
  change: (value: T | null) => T | Promise<T>,
  { timeoutMs, signal, ...expiry }: UpdateOptions,
): Promise<Updated<T>> {
  // Programs rely on the connection's timeout for each request, even with Infinity.
  const limits = { timeoutMs: timeoutMs === Number.POSITIVE_INFINITY ? undefined : timeoutMs, signal };
  const budget = new CallBudget(commands.clock, limits, "the key");
  return retryOnConflict(budget, commands.service.closing, async () => {
    // The write gets as long as the read, however long `change` takes.
    const call = budget.rest;
    const entry = await budget.waitFor(kv.get(key, { ...call, consistency: "linearizable" }));
    const value = await change(entry === null ? null : entry.value);
    // A stored null would bring an expired key back. No write confirms this absence, so the read must not be stale.
    if (entry === null && value === null) return asResult({ value, revision: 0n });
    const expect = entry?.modRevision ?? "absent";
    const how = keptByDefault(expiry);
    const { swapped, revision } = await budget.waitForWrite(kv.cas(key, { expect, value, ...call, ...how }));
    return swapped ? asResult({ value, revision }) : null;
  });
}
