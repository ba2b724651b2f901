/** Marks the arguments that are keys or values, which may be any text, and refuses arguments that have lost bytes. */
import { Argument, type Command, Option } from "commander";
import { usageError } from "../terminal/exit.ts";

const takesBytes = new WeakSet<Argument | Option>();

export function takesAnyBytes(what: Argument | Option): boolean {
  return takesBytes.has(what);
}

export function bytesArgument(name: string, description: string): Argument {
  const argument = new Argument(name, description);
  takesBytes.add(argument);
  return argument;
}

export function bytesOption(flags: string, description: string): Option {
  const option = new Option(flags, description);
  takesBytes.add(option);
  return option;
}

/** Node.js replaces each byte that is not UTF-8 by U+FFFD, so two keys could become one. @throws CommandExit (usage) */
export function refuseLostBytes(command: Command, argv: readonly string[]): void {
  const at = argv.findIndex((text) => /[\ufffd\p{Surrogate}]/u.test(text));
  if (at < 0) return;
  const todo = command.options.some(({ long }) => long === "--base64")
    ? "give such keys and values with --base64, and rename such files"
    : "correct it, or rename such a file";
  throw usageError(`argument ${at + 1} is not UTF-8, or contains U+FFFD; ${todo}`);
}
