/**
 * Level 6 allows values that earlier releases cannot decode (docs/internals/store.md, "Large values"). Below that
 * level, a command with such a value is invalid. A client on an earlier release gets an error in place of the value.
 */
import { EARLIER_DECODED_BYTES_MAX } from "../base/limits.ts";

/** Not a request failure: a transaction with this result was still executed. */
export const UNREADABLE_VALUE = {
  type: "refused",
  code: "DECODE_FAILED",
  message: "the answer has a value of more than 1 MiB, which this release of the client cannot read; update the client",
} as const;

export function isLarge(bytes: Uint8Array | null): boolean {
  return bytes !== null && bytes.length > EARLIER_DECODED_BYTES_MAX;
}

export function hasLargeValue({ value }: { readonly value: Uint8Array | null }): boolean {
  return isLarge(value);
}

/** The fields of a command that can hold a value. A transaction's operations are checked as separate commands. */
interface ValueFields {
  readonly type: string;
  readonly value?: Uint8Array | null;
  readonly payload?: Uint8Array;
  readonly conditions?: readonly { readonly bytes: Uint8Array }[];
}

export function carriesLargeValue({ value, payload, conditions }: ValueFields): boolean {
  return conditions ? conditions.some(({ bytes }) => isLarge(bytes)) : isLarge(value ?? payload ?? null);
}
