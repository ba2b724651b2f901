/**
 * Loads a client's keys with node:crypto. In a short-lived program, computing the public keys in JavaScript would take
 * most of the time.
 */
import { fromHex, sameBytes, textOf } from "../base/bytes.ts";
import type { Identity, Role } from "../crypto/identity.ts";
import { nodeCrypto, signKeyOf } from "../crypto/node.ts";
import { keyFileFrom } from "./file-text.ts";

const KEY = "([0-9a-f]{64})";
/** Matches a key file exactly as `keyFileText` writes it. */
const WRITTEN = new RegExp(
  `^{\\s*"format": 1,\\s*"role": "(replica|client|admin)",\\s*"signSeed": "${KEY}",\\s*"boxSecret": "${KEY}",` +
    `\\s*"signKey": "${KEY}",\\s*"boxKey": "${KEY}"\\s*}\\s*$`,
);

/** @throws QuorateError KEY_FILE_INVALID */
export function keysFrom(bytes: Uint8Array, name: string): { role: Role; identity: Identity } {
  return soundKeys(textOf(bytes) ?? "") ?? keyFileFrom(bytes, name);
}

/** Fast path for well-formed key files. If it returns null, `keyFileFrom` parses the file or reports the error. */
function soundKeys(text: string): { role: Role; identity: Identity } | null {
  const [, role, ...keys] = WRITTEN.exec(text) ?? [];
  const [signSeed, boxSecret, signKey, boxKey] = keys.map(fromHex);
  if (!signSeed || !boxSecret || !signKey || !boxKey) return null;
  if (!sameBytes(signKeyOf(signSeed), signKey) || !sameBytes(nodeCrypto.boxKeyOf(boxSecret), boxKey)) return null;
  return { role: role as Role, identity: { signSeed, boxSecret, signKey, boxKey } };
}
