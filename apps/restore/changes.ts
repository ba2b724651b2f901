/**
 * Compares a source with the present keys. The result follows from these alone, so a second run continues the first.
 */
import type { ExpiryOptions } from "../../client/base/kv-types.ts";
import { requireHeapRoom } from "../../platform/heap-guard.ts";
import { bytesOf, sameBytes } from "../../protocol/base/bytes.ts";
import { isTypesName } from "../../protocol/config/deployed-settings.ts";
import type { Present, PresentKey } from "./present.ts";
import type { Intent, Source } from "./source.ts";

export interface Change {
  readonly type: "create" | "change" | "delete";
  readonly key: Uint8Array;
  /** Null for a deletion. */
  readonly value: Uint8Array | null;
  /** Null if the key is absent. */
  readonly present: PresentKey | null;
  readonly expiry: ExpiryOptions;
}

export interface Difference {
  /** Sorted by key. */
  readonly changes: readonly Change[];
  readonly unchanged: number;
  /** The number of keys that are left alone because they have or had a lease, or belong to a lock. */
  readonly leased: number;
  /** Those of them that the source names. */
  readonly leftOut: readonly Uint8Array[];
  /** The number of keys that both states have, without those of types. */
  readonly shared: number;
}

const PERMANENT: ExpiryOptions = {};

/** `types` are the keys that a configuration needs besides its settings. They never expire. */
export function differenceOf(
  { source, types }: { readonly source: Source; readonly types: ReadonlyMap<string, Uint8Array> },
  { keys, isLockName }: Present,
  intent: Intent,
): Difference {
  const found = { changes: [] as Change[], unchanged: 0, leased: 0, leftOut: [] as Uint8Array[], shared: 0 };
  const compare = (name: string, present: PresentKey | null): void => {
    requireHeapRoom();
    const value = types.get(name) ?? source.values.get(name);
    const didExpire = source.expiring?.has(name) ?? false;
    const expiry = didExpire ? { ttl: intent.leasedTtl } : types.has(name) ? PERMANENT : (intent.expiry ?? PERMANENT);
    const isLock = present?.isLock ?? isLockName(name);
    const type = isLock ? "leased" : verdictOn(present, { value, expiry, didExpire }, intent);
    if (present && value !== undefined && !isLock && !isTypesName(name.slice(intent.prefix.length))) found.shared++;
    if (type === "leased" && value !== undefined) found.leftOut.push(bytesOf(name));
    if (type === "leased" || type === "unchanged") found[type]++;
    else found.changes.push({ type, key: bytesOf(name), value: value ?? null, present, expiry });
  };
  const existing = new Set<string>();
  for (const present of keys) {
    compare(present.name, present);
    existing.add(present.name);
  }
  for (const names of [source.values.keys(), types.keys()])
    for (const name of names) if (!existing.has(name)) compare(name, null);
  found.changes.sort((a, b) => Buffer.compare(a.key, b.key));
  return found;
}

interface Wanted {
  /** Undefined if the source lacks the key. */
  readonly value: Uint8Array | null | undefined;
  readonly expiry: ExpiryOptions;
  readonly didExpire: boolean;
}

function verdictOn(
  present: PresentKey | null,
  { value, expiry, didExpire }: Wanted,
  { keepsNew }: Intent,
): Change["type"] | "unchanged" | "leased" {
  if (value === null) return "leased";
  if (present === null) return "create";
  if (value === undefined) return present.isLeased ? "leased" : keepsNew ? "unchanged" : "delete";
  if (!present.value || !sameBytes(value, present.value)) return "change";
  if (didExpire) return present.isLeased ? "leased" : "change";
  return expiry.keepTtl || (expiry.ttl === undefined && !present.isLeased) ? "unchanged" : "change";
}
