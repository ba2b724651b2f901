/**
 * Below level 6, a command with a large value is invalid (docs/internals/store.md, "Large values").
 */
import { EARLIER_DECODED_BYTES_MAX } from "../base/limits.ts";

function isLarge(bytes: Uint8Array | null): boolean {
  return bytes !== null && bytes.length > EARLIER_DECODED_BYTES_MAX;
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
