/** The option `--without` of `kv init`: the protections of a snapshot's cluster that only `kv party found` can keep. */

import { InvalidArgumentError, Option } from "commander";

const PROTECTIONS = ["threshold", "encryption", "owners"] as const;

export type Protection = (typeof PROTECTIONS)[number];

export function withoutOption(): Option {
  return new Option(
    "--without <protections>",
    `with --from-snapshot: give up these protections of the old cluster, separated by commas: ${PROTECTIONS.join(", ")}`,
  ).argParser((text, earlier: readonly Protection[] = []) => [...earlier, ...text.split(",").map(parseProtection)]);
}

function parseProtection(text: string): Protection {
  const protection = PROTECTIONS.find((name) => name === text);
  if (!protection) throw new InvalidArgumentError(`Allowed choices are ${PROTECTIONS.join(", ")}.`);
  return protection;
}
