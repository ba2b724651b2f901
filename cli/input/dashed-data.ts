/** Lets a key or value begin with dashes if it cannot be an option, as a PEM file, a YAML document or a list does. */
import type { Command } from "commander";
import { hasSecretKey } from "../../protocol/config/file-text.ts";
import { usageError } from "../terminal/exit.ts";
import { takesAnyBytes } from "./command.ts";

/** Also a mistyped option, such as `---ttl` or `"--ttl 60"`, which must not be stored. */
const OPTION = /^-{1,3}[\p{L}?]/u;

/** Commander takes every such word for an unknown option. Call it before the command is parsed. */
export function acceptDashedData(command: Command): void {
  if (!command.registeredArguments.some(takesAnyBytes)) return;
  const parse = command.parseOptions.bind(command);
  command.parseOptions = (words) => {
    const { operands, unknown } = parse(words);
    const [first, ...rest] = unknown;
    if (first === undefined || OPTION.test(first)) return { operands, unknown };
    const after = command.parseOptions(rest);
    return { operands: [...operands, first, ...after.operands], unknown: after.unknown };
  };
  // Keys are printed, so a secret that was meant as the value must not become one.
  command.hook("preAction", () => {
    const [key = ""] = command.args;
    if (key.startsWith("-") && hasSecretKey(key)) throw usageError("KEY contains a secret key; is a variable not set?");
  });
}
