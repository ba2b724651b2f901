/**
 * Limits for JSON from other parties. Parsing and validating tiny values takes hundreds of times their size, and deep
 * nesting overflows the stack, so a limit on bytes is not enough.
 */

/** Large enough for the largest cluster file in UTF-16. */
export const JSON_FILE_BYTES_MAX = 4 * 1024 * 1024;
/** Enough for a cluster file with 10,000 clients. */
export const JSON_VALUES_MAX = 20_000;
const DEPTH_MAX = 32;

/** Which limit the text exceeds, or null. Allocates nothing, and does not check the syntax. */
export function jsonExcess(text: string, valuesMax = JSON_VALUES_MAX, depthMax = DEPTH_MAX): string | null {
  let [values, depth, inString] = [0, 0, false];
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (character === "\\") at++;
    if (character === '"') inString = !inString;
    if (inString) continue;
    const opens = character === "[" || character === "{";
    if (character === "]" || character === "}") depth--;
    if (opens && ++depth > depthMax) return `is nested more than ${depthMax} levels deep`;
    if ((opens || character === ",") && ++values > valuesMax) return `has more than ${valuesMax} values`;
  }
  return null;
}

/** Undefined if the text is not JSON. */
export function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
