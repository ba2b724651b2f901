/** Validates the arguments for granting and revoking rights. */

import { latin1 } from "../../protocol/base/bytes.ts";
import { invalidArgument } from "../../protocol/base/errors.ts";
import { GRANT_PREFIXES_MAX } from "../../protocol/base/limits.ts";
import { isSmallOrder } from "../../protocol/crypto/ed25519.ts";
import { PUBLIC_KEYS_BYTES } from "../../protocol/crypto/identity.ts";
import { encodeGrant } from "../../protocol/ordering/grants.ts";
import { canonicalPrefixes } from "../../protocol/store/key-ranges.ts";
import { boundOf } from "./arguments.ts";
import type { Key } from "./kv-types.ts";

interface GivenGrant {
  readonly keys: Uint8Array;
  readonly read?: readonly Key[] | undefined;
  readonly write?: readonly Key[] | undefined;
  readonly expiresMs?: number | undefined;
}

/** @throws QuorateError INVALID_ARGUMENT */
export function grantBody({ keys, read = [], write = [], expiresMs }: GivenGrant): Uint8Array {
  // In a grant, 0 means no expiry, but a caller's 0 usually comes from a missing value.
  if (expiresMs !== undefined && !(Number.isSafeInteger(expiresMs) && expiresMs > 0))
    throw invalidArgument("expiresMs must be a time in milliseconds since 1970; omit it for no expiry");
  if (keys.length !== PUBLIC_KEYS_BYTES) {
    throw invalidArgument(`a client's public keys must be ${PUBLIC_KEYS_BYTES} bytes long; see kv id`);
  }
  if (isSmallOrder(keys)) {
    throw invalidArgument(
      "these keys are not safe, because anyone could sign with them; create others with kv client-key",
    );
  }
  const prefixes = (list: readonly Key[]): string[] => canonicalPrefixes(list.map((key) => latin1(boundOf(key))));
  const body = { keys, expiresMs: expiresMs ?? 0, read: prefixes(read), write: prefixes(write) };
  if (body.read.length + body.write.length === 0) {
    throw invalidArgument("a grant must include at least one prefix to read or to write");
  }
  const most = Math.max(body.read.length, body.write.length);
  if (most > GRANT_PREFIXES_MAX) {
    const message = `a grant may have ${GRANT_PREFIXES_MAX} prefixes to read and ${GRANT_PREFIXES_MAX} to write, not ${most}; use shorter prefixes that cover several`;
    throw invalidArgument(message);
  }
  return encodeGrant(body);
}
