/** Finds and makes the changes that return a prefix to an earlier state. A key that changes after the preview is never overwritten. */
import { compare, op } from "../../client/kv/operations.ts";
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { entriesWithLeases } from "../cluster/entries-with-leases.ts";
import type { BytesKv } from "../cluster/session.ts";
import type { Earlier } from "./sources.ts";

const STEP_CHANGES_MAX = 128;
const STEP_BYTES_MAX = 512 * 1024;

export interface Change {
  readonly type: "create" | "change" | "delete";
  readonly key: Uint8Array;
  /** Null for a deletion. */
  readonly value: Uint8Array | null;
  /** The key's current modRevision; 0n if it is absent. */
  readonly revision: bigint;
}

export interface Plan {
  /** Sorted by key. */
  readonly changes: readonly Change[];
  readonly unchanged: number;
  /** Keys that are left alone because they had a lease, or are new and have one. */
  readonly leased: number;
}

/** Empties `earlier`. */
export async function planOf(kv: BytesKv, prefix: Uint8Array, earlier: Earlier, keepsNew: boolean): Promise<Plan> {
  const changes: Change[] = [];
  let [unchanged, leased] = [0, 0];
  for await (const { key, value: now, lease, modRevision: revision } of entriesWithLeases(kv, { prefix })) {
    const value = earlier.get(latin1(key));
    earlier.delete(latin1(key));
    if (value === null || (value === undefined && lease)) leased++;
    else if (value === undefined ? keepsNew : !lease && Buffer.compare(value, now) === 0) unchanged++;
    else changes.push({ type: value ? "change" : "delete", key, value: value ?? null, revision });
  }
  for (const [key, value] of earlier) {
    if (value) changes.push({ type: "create", key: bytesOf(key), value, revision: 0n });
    else leased++;
  }
  earlier.clear();
  return { changes: changes.sort((a, b) => Buffer.compare(a.key, b.key)), unchanged, leased };
}

/** Divides the changes into transactions. Deletions come first, because they free quota. */
export function stepsOf(changes: readonly Change[]): Change[][] {
  const steps: Change[][] = [];
  let bytes = 0;
  for (const change of [...changes.filter(({ value }) => !value), ...changes.filter(({ value }) => value)]) {
    const size = 3 * change.key.length + (change.value?.length ?? 0);
    const step = steps.at(-1);
    const fits = step && step.length < STEP_CHANGES_MAX && bytes + size <= STEP_BYTES_MAX;
    bytes = fits ? bytes + size : size;
    if (fits) step.push(change);
    else steps.push([change]);
  }
  return steps;
}

/** @throws QuorateError CONFLICT, and the errors of a transaction; the message says how many changes were made */
export async function makeChanges(kv: BytesKv, changes: readonly Change[]): Promise<void> {
  let made = 0;
  for (const step of stepsOf(changes)) {
    try {
      const { succeeded } = await kv
        .txn()
        .if(...step.map(({ key, revision }) => compare(key).modRevision("=", revision)))
        .do(...step.map(({ key, value }) => (value ? op.put(key, value) : op.delete(key))))
        .commit();
      if (!succeeded) throw new QuorateError("CONFLICT", "a key has changed since the preview");
      made += step.length;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      const done = `${made} of ${changes.length} changes are confirmed; the command can be run again`;
      throw new QuorateError(error.code, `${error.message} (${done})`, error.detail, error);
    }
  }
}
