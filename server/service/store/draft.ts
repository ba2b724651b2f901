/**
 * A *draft* is a result whose encoded size is known, but whose bytes may not be made yet. A command can still be
 * refused after it has read: its results are too large, or it breaks a rule. Copying them first would cost megabytes
 * each time, which no limit on results counts.
 */
import { headLength } from "../../../protocol/base/codec.ts";
import { encodeFlatPage, type FlatPage, measureFlatPage } from "../../../protocol/store/flat-codec.ts";
import { encodeStoreResult, type StoreResult } from "../../../protocol/store/store-commands.ts";

export type OperationResult = Exclude<StoreResult, { type: FlatPage["type"] }> | FlatPage;

export interface Draft {
  readonly bytes: number;
  encode(): Uint8Array;
}

export interface TransactionDraft extends Draft {
  readonly results: readonly Draft[];
}

/** The list's head, the tag, and `succeeded`. */
const TXN_START_BYTES = 3;

const isPage = (result: OperationResult): result is FlatPage => result.type === "page" || result.type === "pageAt";

export function encodeOperationResult(result: OperationResult): Uint8Array {
  return isPage(result) ? encodeFlatPage(result) : encodeStoreResult(result);
}

/** Only a page is deferred. Any other result has at most a key of the request, and a value that counts as read. */
export function draftOf(result: OperationResult): Draft {
  if (isPage(result)) return { bytes: measureFlatPage(result), encode: () => encodeFlatPage(result) };
  const encoded = encodeStoreResult(result);
  return { bytes: encoded.length, encode: () => encoded };
}

export function draftOfTransaction(succeeded: boolean, revision: number, results: readonly Draft[]): TransactionDraft {
  let bytes = TXN_START_BYTES + headLength(revision) + headLength(results.length);
  for (const result of results) bytes += headLength(result.bytes) + result.bytes;
  const encode = (): Uint8Array =>
    encodeStoreResult({ type: "txn", succeeded, revision, results: results.map((result) => result.encode()) });
  return { bytes, results, encode };
}
