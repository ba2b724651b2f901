/** The rules for the setting `mirrored`: the prefixes for which a replica keeps trees (protocol section 12). */
import { utf8 } from "../base/bytes.ts";
import { KEY_BYTES_MAX } from "../base/limits.ts";
import { quoted } from "./json-text.ts";

export const MIRRORED_MAX = 16;
export const MIRRORED_NEEDS_BFT = "replicas do not sign anything in crash mode, so no prefix can be mirrored";

/** Why these prefixes cannot be mirrored together, or null. */
export function mirroredFault(prefixes: readonly string[]): string | null {
  if (prefixes.length > MIRRORED_MAX) return `at most ${MIRRORED_MAX} prefixes can be mirrored, not ${prefixes.length}`;
  for (const [at, prefix] of prefixes.entries()) {
    if (utf8(prefix).length > KEY_BYTES_MAX) return `a prefix can have at most ${KEY_BYTES_MAX} bytes`;
    if (/\p{Surrogate}/u.test(prefix)) return `${quoted(prefix)} is not Unicode text`;
    const longer = prefixes.find((other, otherAt) => otherAt !== at && other.startsWith(prefix));
    if (longer === prefix) return `${quoted(prefix)} is listed twice`;
    if (longer !== undefined) return `${quoted(longer)} begins with ${quoted(prefix)}; leave one of them out`;
  }
  return null;
}
