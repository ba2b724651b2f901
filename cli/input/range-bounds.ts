/** The options --prefix, --from and --to. */
import { usageError } from "../terminal/exit.ts";
import { type ArgumentForm, argumentIn } from "./keys.ts";

export interface RangeBounds extends ArgumentForm {
  readonly prefix?: string;
  readonly from?: string;
  readonly to?: string;
}

/** All keys if no bound is given. @throws CommandExit (usage) */
export function rangeOf(options: RangeBounds): { prefix: Uint8Array } | { from?: Uint8Array; to?: Uint8Array } {
  const { prefix, from, to } = options;
  if (prefix !== undefined) {
    if (from !== undefined || to !== undefined) {
      throw usageError("--prefix cannot be used together with --from or --to");
    }
    return { prefix: argumentIn(prefix, options, "--prefix") };
  }
  return {
    ...(from === undefined ? {} : { from: argumentIn(from, options, "--from") }),
    ...(to === undefined ? {} : { to: argumentIn(to, options, "--to") }),
  };
}
