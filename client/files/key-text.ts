/** Keys from text, for web pages and for programs that get their secrets from the environment. */
import { utf8 } from "../../protocol/base/bytes.ts";
import { keyFileFrom } from "../../protocol/config/file-text.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";

/**
 * Returns the keys in the text of a key file.
 * @throws QuorateError KEY_FILE_INVALID
 */
export function identityFromKeyFile(text: string): Identity {
  return keyFileFrom(utf8(text), "the key file").identity;
}
