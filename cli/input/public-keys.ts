/**
 * Public keys in arguments: as hexadecimal digits, in a file that `kv admin-key` or `kv id` printed, or in a public key
 * file.
 */

import { PUBLIC_KEY_FORMS, publicKeyIn } from "../../platform/public-key-file.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { fromHex, hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { jsonFileText } from "../../protocol/config/file-text.ts";
import { isSmallOrder } from "../../protocol/crypto/ed25519.ts";
import { clientIdOf, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { usageError } from "../terminal/exit.ts";
import { readInput } from "./piped-files.ts";

const FORMS = `specify a file that kv admin-key wrote, a file with its output, or ${PUBLIC_KEY_FORMS}`;

/** The key that a name refers to: a client id or an administrator's key. @throws like `signKeyIn` */
export function namedKeyIn(path: string): string {
  const json = readKeyJson(path);
  const { keys } = (JSON.parse(json) ?? {}) as { keys?: unknown };
  if (typeof keys !== "string" || !/^[0-9a-f]{128}$/.test(keys)) return hex(safeKey(path, signKeyOf(json)));
  return hex(clientIdOf(nodeCrypto, publicKeysFrom(fromHex(keys))));
}

/** @throws CommandExit (usage), QuorateError CONFIG_MISSING */
export function signKeyIn(name: string): Uint8Array {
  return safeKey(name, /^[0-9a-fA-F]{64}$/.test(name) ? name : signKeyOf(readKeyJson(name)));
}

function safeKey(name: string, text: string | null): Uint8Array {
  if (text === null) {
    throw usageError(`${name} does not contain an administrator's key; ${FORMS}`);
  }
  const key = fromHex(text);
  if (isSmallOrder(key))
    throw usageError(
      `${name}: this key is not safe, because anyone could sign with it; create another one with kv admin-key`,
    );
  return key;
}

function signKeyOf(text: string): string | null {
  const { signKey, role = "admin" } = (JSON.parse(text) ?? {}) as { signKey?: unknown; role?: unknown };
  return role === "admin" && typeof signKey === "string" && /^[0-9a-f]{64}$/.test(signKey) ? signKey : null;
}

/** Converts a public key file to what `kv admin-key` prints. */
function readKeyJson(path: string): string {
  const bytes = readBytes(path);
  const key = publicKeyIn(bytes, path);
  if (key) return JSON.stringify({ signKey: hex(key) });
  return jsonFileText(bytes, (why) => new QuorateError("CONFIG_INVALID", `${path} ${why}; ${FORMS}`, { path }));
}

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID */
export function readJson(path: string): string {
  return jsonFileText(readBytes(path), (why) => new QuorateError("CONFIG_INVALID", `${path} ${why}`, { path }));
}

function readBytes(path: string): Buffer {
  try {
    return readInput(path);
  } catch (cause) {
    throw new QuorateError(
      "CONFIG_MISSING",
      `${path} cannot be read ${systemCause(cause)}; specify a file that kv init wrote`,
      { path },
      cause,
    );
  }
}
