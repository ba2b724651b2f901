/** The option --mirrored of the commands that write a node.yaml. */
import { Option } from "commander";
import { MIRRORED_NEEDS_BFT, mirroredFault } from "../../protocol/config/mirrored.ts";
import type { Mode } from "../../protocol/ordering/view.ts";
import { usageError } from "../terminal/exit.ts";

export function mirroredOption(when = ""): Option {
  const text = `${when}let kv mirror serve this prefix (sets mirrored in node.yaml); may be repeated`;
  return new Option("--mirrored <prefix>", text).argParser((prefix, earlier: readonly string[] = []) => [
    ...earlier,
    prefix,
  ]);
}

/** @throws CommandExit (usage) */
export function refuseUnmirrorable(prefixes: readonly string[] | undefined, mode: Mode): void {
  if (prefixes === undefined) return;
  const fault = mode === "cft" ? MIRRORED_NEEDS_BFT : mirroredFault(prefixes);
  if (fault !== null) throw usageError(`--mirrored: ${fault}`);
}
