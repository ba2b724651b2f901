/**
 * Words a refusal of `kv lock` in the user's terms: the lock's name, instead of the key that would have joined its
 * queue.
 */
import { latin1, utf8 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { hasSdkName } from "../../protocol/store/lock-queue.ts";
import { keyText } from "../../protocol/store/refusal-text.ts";
import { PROPOSE_ADVICE } from "../terminal/party-advice.ts";

/** The key in a refusal of a write, as `keyText` quotes it. A long one is cut off, and followed by dots. */
const WRITTEN_KEY = /(?<=write )"((?:[^"\\]|\\.)*)"(\.\.\.)?/;

/** Returns any other error unchanged, also one about another client's key, which the user may have to delete. */
export function asLockRefusal(error: unknown, name: string): unknown {
  if (!(error instanceof QuorateError) || error.cause instanceof QuorateError) return error;
  const [quoted, key = "", isCut] = WRITTEN_KEY.exec(error.message) ?? [];
  if (quoted === undefined || !(isCut || hasSdkName(key))) return error;
  const keys = `keys under ${keyText(latin1(utf8(`${name}/`)))}`;
  const why = error.message.replace(quoted, () => keys).replace(PROPOSE_ADVICE, "choose another lock name");
  return new QuorateError(error.code, `cannot take the lock: ${why}`, error.detail, error);
}
