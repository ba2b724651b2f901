/** The argument and the result of `Kv.receipt`. */
import type { Bounds, CallOptions, Key } from "../base/kv-types.ts";

/** Says which keys a receipt is about: `key`, `prefix`, `from` and `to`, or `ranges`. Without any of them, all keys. */
export interface ReceiptOptions extends Bounds, CallOptions {
  /** One key. If it is absent, the receipt proves that. */
  readonly key?: Key | undefined;
  /** Several keys and ranges. They may overlap; at most 16 may remain when those that touch are joined. */
  readonly ranges?: readonly (Key | Bounds)[] | undefined;
  /** The store as it was at this revision, with the time of the revision. By default the store as it is now. */
  readonly revision?: bigint | undefined;
  /** Lists all changes of the keys above this revision, instead of the keys. For one transaction, give its revision minus `1n`. */
  readonly changesAfter?: bigint | undefined;
  /** How long to wait for the other replicas after a quorum has signed, so that a false note becomes `evidence`. 0 by default. */
  readonly graceMs?: number | undefined;
}

/** A read that a quorum has signed. `verifyReceipt` checks its text and says what it proves. */
export interface Receipt {
  /** The whole receipt, to be saved as UTF-8. Its keys are those of the store, with the prefix of a namespace. */
  readonly text: string;
  readonly revision: bigint;
  /** An agreed time, in milliseconds since 1970. The revision has every change made before it, and none made after it. */
  readonly timeMs: number;
  /** The view whose members signed. */
  readonly view: number;
  /** The ids of the replicas that signed. */
  readonly signers: readonly number[];
  /** Null unless these replicas signed a note that contradicts the receipt. `kv verify` checks the text. */
  readonly evidence: { readonly text: string; readonly replicas: readonly number[] } | null;
}
