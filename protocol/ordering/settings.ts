/**
 * The bodies of LIMIT, HISTORY and ENCRYPTION statements, with which administrators change a replicated setting
 * (protocol section 2).
 */
import { Malformed } from "../base/errors.ts";
import { decodeU32, encodeU32, readWhole, Writer } from "../base/layout.ts";
import { CLIENTS_MAX, HISTORY_BYTES, HISTORY_CHANGES, HISTORY_CHANGES_MAX, HISTORY_SECONDS } from "../base/limits.ts";

export const encodeClientLimit = encodeU32;

/** @throws Malformed */
export function decodeClientLimit(body: Uint8Array): number {
  const maxClients = decodeU32(body);
  if (maxClients === 0 || maxClients > CLIENTS_MAX) throw new Malformed("CLIENT_LIMIT");
  return maxClients;
}

/**
 * How much history the store keeps: the age, number and total size of changes. When any limit is exceeded, the oldest
 * changes are dropped.
 */
export interface Retention {
  readonly seconds: number;
  readonly changes: number;
  readonly bytes: number;
}

export const DEFAULT_RETENTION: Retention = {
  seconds: HISTORY_SECONDS,
  changes: HISTORY_CHANGES,
  bytes: HISTORY_BYTES,
};

export function isDefaultRetention({ seconds, changes, bytes }: Retention): boolean {
  return seconds === HISTORY_SECONDS && changes === HISTORY_CHANGES && bytes === HISTORY_BYTES;
}

export function encodeRetention({ seconds, changes, bytes }: Retention): Uint8Array {
  return new Writer(24).u53(seconds).u53(changes).u53(bytes).finish();
}

/** @throws Malformed */
export function decodeRetention(body: Uint8Array): Retention {
  const retention = readWhole(body, (reader) => ({
    seconds: reader.u53(),
    changes: reader.u53(),
    bytes: reader.u53(),
  }));
  if (retention.changes > HISTORY_CHANGES_MAX) throw new Malformed("HISTORY_CHANGES");
  return retention;
}

export function encodeClientEncryption(required: boolean): Uint8Array {
  return new Writer(1).u8(required ? 1 : 0).finish();
}

/** Whether clients must encrypt. @throws Malformed */
export function decodeClientEncryption(body: Uint8Array): boolean {
  const required = readWhole(body, (reader) => reader.u8());
  if (required > 1) throw new Malformed("CLIENT_ENCRYPTION");
  return required === 1;
}
