/**
 * What the commands of `kv` add to Commander's. Arguments that are keys or values are marked, because they may be any
 * text. Arguments that have lost bytes are refused.
 */
import { Argument, Option, Command as Parser } from "commander";
import { hasSecretKey } from "../../protocol/config/file-text.ts";
import { usageError } from "../terminal/exit.ts";

const takesBytes = new WeakSet<Argument | Option>();

export function takesAnyBytes(what: Argument | Option): boolean {
  return takesBytes.has(what);
}

/** What a command's help has besides its arguments and options. help.ts lays it out. */
export interface HelpParts {
  /** The most useful first. The options that they use count as common. */
  readonly examples: readonly string[];
  /** Common options that no example uses. */
  readonly common?: readonly string[];
  readonly notes?: string;
  /** The form of the output with `-o json`. */
  readonly json?: string;
}

/** A command of `kv`. */
export class Command extends Parser {
  helpParts: HelpParts = { examples: [] };

  bytesArgument(name: string, description: string): this {
    const argument = new Argument(name, description);
    takesBytes.add(argument);
    return this.addArgument(argument);
  }

  bytesOption(flags: string, description: string, parse?: (text: string, earlier?: string[]) => string[]): this {
    const option = new Option(flags, description);
    takesBytes.add(option);
    return this.addOption(parse ? option.argParser(parse) : option);
  }

  helpText(parts: HelpParts): this {
    this.helpParts = parts;
    return this;
  }
}

/** Node.js replaces each byte that is not UTF-8 by U+FFFD, so two keys could become one. @throws CommandExit (usage) */
export function refuseLostBytes(command: Parser, argv: readonly string[]): void {
  const at = argv.findIndex((text) => /[\ufffd\p{Surrogate}]/u.test(text));
  if (at < 0) return;
  const todo = command.options.some(({ long }) => long === "--base64")
    ? "give such keys and values with --base64, and rename such files"
    : "correct it, or rename such a file";
  throw usageError(`argument ${at + 1} is not UTF-8, or contains U+FFFD; ${todo}`);
}

/** Also a mistyped option, such as `---ttl` or `"--ttl 60"`, which must not be stored. */
const OPTION = /^-{1,3}[\p{L}?]/u;

/**
 * Lets a key or value begin with dashes if it cannot be an option, as a PEM file, a YAML document or a list does.
 * Commander takes every such word for an unknown option. Call it before the command is parsed.
 */
export function acceptDashedData(command: Parser): void {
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
