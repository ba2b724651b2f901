/**
 * Finds and makes the changes that return a prefix to an earlier state. A key that changes after the preview is never
 * overwritten. The plan follows from the present state alone, so a second run continues where the first has failed.
 */

import type { Operation } from "../../client/commands/txn-types.ts";
import { compare, op } from "../../client/kv/operations.ts";
import { requireHeapRoom } from "../../platform/heap-guard.ts";
import { bytesOf, concat, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { isTypesName } from "../../protocol/config/deployed-settings.ts";
import { entriesWithLeases } from "../cluster/entries-with-leases.ts";
import type { BytesKv } from "../cluster/session.ts";
import { isLockKey } from "../import/lock-keys.ts";
import { awaitsHistory } from "../import/records.ts";
import { NamedKeys } from "../terminal/named-keys.ts";
import { printable } from "../terminal/text.ts";

const STEP_CHANGES_MAX = 128;
const STEP_BYTES_MAX = 512 * 1024;

/** Values by key, as latin1. Null for a key that is left alone because it had a lease. */
export type EarlierValues = Map<string, Uint8Array | null>;

export interface Change {
  readonly type: "create" | "change" | "delete";
  readonly key: Uint8Array;
  /** Null for a deletion. */
  readonly value: Uint8Array | null;
  /** The key's version at the preview; null if it is absent. */
  readonly present: { readonly revision: bigint; readonly valueBytes: number; readonly writer: string | null } | null;
  /** The key's value at the preview, if that shows differences. */
  readonly before?: Uint8Array | undefined;
  /** In seconds. */
  readonly ttl?: number | undefined;
}

/** The changes of one transaction. */
export type Step = readonly Change[];

export interface Plan {
  /** Sorted by key. */
  readonly changes: readonly Change[];
  readonly unchanged: number;
  /**
   * Keys that are left alone because they had a lease, or are new and have one. For a configuration: that have one, or
   * belong to a lock.
   */
  readonly leased: number;
  /** Those of them for which a configuration has another value. */
  readonly blocked: NamedKeys;
  /** Keys that both states have. */
  readonly shared: number;
}

interface Planning {
  readonly keepsNew: boolean;
  readonly isConfiguration?: boolean | undefined;
  /** Of the present state; by default the newest. */
  readonly revision?: bigint | undefined;
  readonly keepsValues?: boolean | undefined;
  /** The keys that had a lease, as latin1, and the TTL with which they are written. */
  readonly expiring?: ReadonlySet<string> | undefined;
  readonly leasedTtl?: number | undefined;
}

/** Empties `earlier`. */
export async function planOf(
  kv: BytesKv,
  prefix: Uint8Array,
  earlier: EarlierValues,
  { keepsNew, isConfiguration, revision, keepsValues, expiring, leasedTtl }: Planning,
): Promise<Plan> {
  const changes: Change[] = [];
  let [unchanged, leased, shared] = [0, 0, 0];
  const blocked = new NamedKeys();
  const isLock = (key: Uint8Array, lease?: string) => isConfiguration && isLockKey(kv.view.cluster, { key, lease });
  const ttlOf = (name: string) => (expiring?.has(name) ? leasedTtl : undefined);
  const entries = revision === 0n ? [] : entriesWithLeases(kv, { prefix, revision, stamps: true });
  for await (const { key, value: now, lease, modRevision, writer } of entries) {
    requireHeapRoom();
    const value = earlier.get(latin1(key));
    const isShared = earlier.delete(latin1(key));
    if (isLock(key, lease)) {
      leased++;
      continue;
    }
    if (isShared && !isTypesName(latin1(key.subarray(prefix.length)))) shared++;
    if (isConfiguration && lease && value && Buffer.compare(value, now) !== 0) blocked.add(key);
    const present = { revision: modRevision, valueBytes: now.length, writer };
    const isSame = value && Buffer.compare(value, now) === 0 && Boolean(lease) === Boolean(expiring?.has(latin1(key)));
    if (value === null || (lease && (value === undefined || isConfiguration || isSame))) leased++;
    else if (value === undefined ? keepsNew : isSame) unchanged++;
    else
      changes.push({
        type: value ? "change" : "delete",
        key,
        value: value ?? null,
        present,
        before: keepsValues ? now : undefined,
        ttl: ttlOf(latin1(key)),
      });
  }
  for (const [key, value] of earlier) {
    requireHeapRoom();
    if (value && !isLock(bytesOf(key)))
      changes.push({ type: "create", key: bytesOf(key), value, present: null, ttl: ttlOf(key) });
    else leased++;
  }
  earlier.clear();
  return { changes: changes.sort((a, b) => Buffer.compare(a.key, b.key)), unchanged, leased, blocked, shared };
}

export const operationOf = ({ key, value, ttl }: Change): Operation<Uint8Array> =>
  value ? op.put(key, value, { ttl }) : op.delete(key);

/** Divides the changes into transactions, in their order. */
export function stepsOf(changes: readonly Change[]): Step[] {
  const packer = new Packer();
  for (const change of changes) packer.add(change);
  return packer.steps;
}

const sizeOf = ({ key, value }: Change): number => 3 * key.length + (value?.length ?? 0);

/** Fills one transaction after the other. */
export class Packer {
  readonly steps: Change[][] = [];
  #bytes = 0;

  /** Whether the change would join the last transaction. */
  fits(change: Change): boolean {
    const length = this.steps.at(-1)?.length ?? STEP_CHANGES_MAX;
    return length < STEP_CHANGES_MAX && this.#bytes + sizeOf(change) <= STEP_BYTES_MAX;
  }

  add(change: Change): void {
    if (!this.fits(change)) {
      this.steps.push([]);
      this.#bytes = 0;
    }
    this.steps.at(-1)?.push(change);
    this.#bytes += sizeOf(change);
  }
}

/**
 * `onWait` gets the reason when a step must wait for room in the history.
 * @throws QuorateError CONFLICT, and the errors of a transaction; the message names a key, and says how many changes
 *   were made
 */
export async function makeChanges(kv: BytesKv, steps: readonly Step[], onWait: (why: string) => void): Promise<void> {
  let made = 0;
  for (const step of steps) {
    try {
      await commit(kv, step, onWait);
      made += step.length;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      const next = `the next transaction begins with ${printable((step[0] as Change).key)}`;
      const done = `${made} of ${steps.flat().length} changes are confirmed, and ${next}; the command can be run again`;
      throw new QuorateError(error.code, `${error.message} (${done})`, error.detail, error);
    }
  }
}

async function commit(kv: BytesKv, step: Step, onWait: (why: string) => void): Promise<void> {
  const revisionOf = ({ present }: Change): bigint => present?.revision ?? 0n;
  for (let attempt = 1; ; attempt++) {
    try {
      const { succeeded } = await kv
        .txn()
        .if(...step.map((change) => compare(change.key).modRevision("=", revisionOf(change))))
        .do(...step.map(operationOf))
        .commit();
      if (succeeded) return;
      break;
    } catch (error) {
      if (!(await awaitsHistory(error, attempt === 1 ? onWait : undefined))) throw error;
    }
  }
  const pages = await Promise.all(
    step.map(({ key }) => kv.page({ from: key, to: concat([key, Uint8Array.of(0)]), keysOnly: true })),
  );
  const changed = step.find((change, at) => (pages[at]?.entries[0]?.modRevision ?? 0n) !== revisionOf(change));
  throw new QuorateError("CONFLICT", `${changed ? printable(changed.key) : "a key"} has changed since the preview`);
}
