/** The options --prefix, --from and --to. */
import { usageError } from "../terminal/exit.ts";
import { type ArgumentForm, argumentIn } from "./keys.ts";

export interface RangeBounds extends ArgumentForm {
  readonly prefix?: string;
  readonly from?: string;
  readonly to?: string;
}

/** The keys that satisfy all bounds. @throws CommandExit (usage) */
export function boundsOf(options: RangeBounds): { prefix?: Uint8Array; from?: Uint8Array; to?: Uint8Array } {
  const { prefix, from, to } = options;
  return {
    ...(prefix === undefined ? {} : { prefix: argumentIn(prefix, options, "--prefix") }),
    ...(from === undefined ? {} : { from: argumentIn(from, options, "--from") }),
    ...(to === undefined ? {} : { to: argumentIn(to, options, "--to") }),
  };
}

/** Either a whole prefix or a range, as a receipt needs. @throws CommandExit (usage) */
export function rangeOf(options: RangeBounds): { prefix: Uint8Array } | { from?: Uint8Array; to?: Uint8Array } {
  const { prefix, ...ends } = boundsOf(options);
  if (prefix === undefined) return ends;
  if (ends.from ?? ends.to) throw usageError("--prefix cannot be used together with --from or --to");
  return { prefix };
}
