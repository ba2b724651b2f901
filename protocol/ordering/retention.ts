/**
 * Administrators set how many old changes the store keeps (docs/internals/store.md, "History"). This module encodes and decodes the statement for
 * this setting. The store drops the oldest changes as soon as one of the three limits is exceeded.
 */
import { Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { HISTORY_BYTES, HISTORY_CHANGES, HISTORY_CHANGES_MAX, HISTORY_SECONDS } from "../base/limits.ts";

export interface Retention {
  /** The largest age of a change. */
  readonly seconds: number;
  /** The largest number of changes. */
  readonly changes: number;
  /** The largest total size of the entries of all changes. */
  readonly bytes: number;
}

export const DEFAULT_RETENTION: Retention = {
  seconds: HISTORY_SECONDS,
  changes: HISTORY_CHANGES,
  bytes: HISTORY_BYTES,
};

/** Encodes the body of a HISTORY statement. */
export function encodeRetention({ seconds, changes, bytes }: Retention): Uint8Array {
  return new Writer(24).u53(seconds).u53(changes).u53(bytes).finish();
}

/** Decodes the body of a HISTORY statement. @throws Malformed */
export function decodeRetention(body: Uint8Array): Retention {
  const reader = new Reader(body);
  const retention: Retention = { seconds: reader.u53(), changes: reader.u53(), bytes: reader.u53() };
  reader.end();
  if (retention.changes > HISTORY_CHANGES_MAX) throw new Malformed("HISTORY_CHANGES");
  return retention;
}
