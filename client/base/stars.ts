/** Warns of a rule's or grant's prefix that looks like a glob. It is not refused, because keys may contain a star. */

import { latin1, utf8 } from "../../protocol/base/bytes.ts";
import type { Key } from "./kv-types.ts";
import { starWarning } from "./text.ts";
import { emitWarning } from "./warning.ts";

/** A prefix that is given as bytes is taken to be meant literally. */
export function warnOfStars(...lists: readonly (readonly Key[] | undefined)[]): void {
  const texts = lists.flat().filter((prefix) => typeof prefix === "string");
  const warning = starWarning(texts.map((text) => latin1(utf8(text))));
  if (warning !== null) emitWarning(warning);
}
