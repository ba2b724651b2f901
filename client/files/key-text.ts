/** Keys from text, for web pages and for programs that get their secrets from the environment. */
import { QuorateError } from "../../protocol/base/errors.ts";
import { decodeFileContent, keyFileFrom } from "../../protocol/config/file-text.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { Signature } from "../base/entrance.ts";
import { KEY } from "../base/kinds.ts";

const FROM_KEY_FILE = new Signature("identityFromKeyFile", { text: KEY });

/**
 * Returns the keys in the text of a key file, which may be in base64.
 * @throws QuorateError KEY_FILE_INVALID
 */
export function identityFromKeyFile(text: string): Identity {
  if (!text) throw new QuorateError("KEY_FILE_INVALID", "the key file is empty; is a variable not set?");
  FROM_KEY_FILE.admit([text]);
  // JavaScript programs also pass a Buffer.
  return keyFileFrom(decodeFileContent(String(text)), "the key file").identity;
}
