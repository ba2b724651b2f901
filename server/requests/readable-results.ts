/**
 * Replaces results that an older client cannot decode with an error that names the cause
 * (protocol/store/large-values.ts).
 */

import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { REQUEST_BYTES_MAX } from "../../protocol/base/limits.ts";
import { decodeResults, encodeResults } from "../../protocol/store/commands.ts";
import { hasLargeValue, isLarge, UNREADABLE_VALUE } from "../../protocol/store/large-values.ts";
import { decodeStoreResult, encodeStoreResult } from "../../protocol/store/store-commands.ts";

/** Null if the client can read all results. All replicas produce the same bytes, so they still form a quorum. */
export function readableResults(encoded: Uint8Array): Uint8Array | null {
  const results = decoded(() => decodeResults(encoded));
  if (isRejection(results)) return null;
  const unreadable = results.map(isUnreadable);
  if (!unreadable.includes(true)) return null;
  return encodeResults(results.map((result, at) => (unreadable[at] ? encodeStoreResult(UNREADABLE_VALUE) : result)));
}

function isUnreadable(bytes: Uint8Array): boolean {
  const result = isLarge(bytes) ? decoded(() => decodeStoreResult(bytes)) : null;
  if (result === null || isRejection(result)) return false;
  switch (result.type) {
    case "found":
      return hasLargeValue(result);
    case "entryAt":
      return result.entry !== null && hasLargeValue(result.entry);
    case "page":
    case "pageAt":
      return result.entries.some(hasLargeValue);
    case "versions":
      return result.versions.some(hasLargeValue);
    case "txn":
      return result.results.some((inner) => inner.length > REQUEST_BYTES_MAX || isUnreadable(inner));
    default:
      return false;
  }
}
