/** The entry of one key in a difference, with its values and without them. */
import { sameBytes } from "../../protocol/base/bytes.ts";
import { differenceLines, type Literals, wholeLines } from "./difference.ts";
import { valueText } from "./value-words.ts";

export const OUTCOMES = ["added", "changed", "removed"] as const;

export interface KeyChange {
  readonly key: Uint8Array;
  /** Null means absent, and undefined unknown. */
  readonly before: Uint8Array | null | undefined;
  readonly after: Uint8Array | null;
  /** False for a key that is only known. */
  readonly isWritten: boolean;
  /** Whether the write fails unless the key still is as in `before`. */
  readonly isPinned: boolean;
  /** True if the key exists, although its value is unknown. */
  readonly exists?: boolean;
  /** It has no value. */
  readonly remark?: string | undefined;
}

export interface Entry {
  /** Null for a range, a key that was not read, and an operation that leaves the value as it is. */
  readonly outcome: (typeof OUTCOMES)[number] | null;
  readonly lines: readonly string[];
  readonly withoutValues: readonly string[];
}

interface Wording {
  readonly literals?: Literals;
  readonly remarks?: readonly string[];
  /** Remarks that quote a value. */
  readonly valueRemarks?: readonly string[];
}

export function entryOf(change: KeyChange, { literals, remarks = [], valueRemarks = [] }: Wording = {}): Entry {
  const { key, before, after, isPinned, remark } = change;
  const [head = "", ...rows] =
    before && isPinned ? differenceLines(key, before, after, literals) : wholeLines(key, before, after, literals);
  const last = remark === undefined ? [] : [remark];
  return {
    outcome: outcomeOf(change),
    lines: [[head, ...remarks, ...valueRemarks, ...last].join("; "), ...rows],
    withoutValues: [[`${head.charAt(0)} ${valueText(key)}`, ...remarks, ...last].join("; ")],
  };
}

function outcomeOf({ before, after, isWritten, exists }: KeyChange): Entry["outcome"] {
  if (before === null) return after && "added";
  if (before === undefined && !exists) return null;
  if (after === null) return "removed";
  return isWritten && before && sameBytes(before, after) ? null : "changed";
}
