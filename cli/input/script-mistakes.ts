/**
 * Refuses arguments that come from a variable that is empty, missing, quoted or ends in CR. Keys and values may be any
 * bytes.
 */

import { isDeepStrictEqual } from "node:util";
import { type Command, CommanderError, type Option } from "commander";
import { isSecretAsPath, tildeFault } from "../../platform/path-mistakes.ts";
import { hasSecretKey, SECRET_AS_PATH } from "../../protocol/config/file-text.ts";
import { variableFault } from "../../protocol/config/variable-text.ts";
import { AS_DATA, type CommandExit, usageError } from "../terminal/exit.ts";
import { takesAnyBytes } from "./command.ts";
import { variableOf } from "./globals.ts";

/** Free text, prefixes, and lists that their commands check or trim. */
const FREE_TEXT = ["--note", "--read", "--write", "--mirrored", "--from-etcd", "--keys"];
/** An empty value means "none", also if etcdctl's variable is set. */
const MAY_BE_EMPTY = /^--etcd-/;

function optionsOf(command: Command | null): Option[] {
  return command ? [...command.options, ...optionsOf(command.parent)] : [];
}

/** `argv` is the whole command line. @throws CommandExit (usage) */
export function refuseScriptMistakes(command: Command, argv: readonly string[]): void {
  const options = optionsOf(command);
  refuseSwallowedOptions(options, argv);
  const values = command.optsWithGlobals();
  for (const option of options) {
    const flag = option.long ?? "";
    const value: unknown = values[option.attributeName()];
    // The other bounds may be empty, but nothing is below an empty end.
    if (flag === "--to" && value === "") check(flag, value);
    if (takesAnyBytes(option) || FREE_TEXT.includes(flag) || (value === "" && MAY_BE_EMPTY.test(flag))) continue;
    // Its first and last word may be quoted.
    if (flag === "--sign-command" && value !== "") continue;
    const isVariable = command.getOptionValueSourceWithGlobals(option.attributeName()) === "env";
    check(isVariable ? variableOf(option) : flag, value);
  }
  for (const [at, argument] of command.registeredArguments.entries()) {
    const value: unknown = command.processedArgs[at];
    // The words of a command belong to another program, and a lock's name is a key.
    if (takesAnyBytes(argument) || argument.parseArg || argument.name() === "command" || command.name() === "lock")
      continue;
    check(argument.name().toUpperCase(), value);
  }
  const runs = command.registeredArguments.some((argument) => argument.name() === "command");
  if (runs && argv.includes("--") && argv[argv.indexOf("--") + 1] === "") check("COMMAND", "");
}

/** The placeholders of paths in the help. */
const PATH = /^(?:files?|dir|receipts|\w+\.(?:json|yaml))\b/;
/** The options whose files are only read. A new file may well be named by a digest. */
const READS_KEYS = /^--(?:cluster|identity|key-file|\w+-key)$/;

/**
 * Refuses a secret in place of a path before any message can repeat it, and a tilde.
 * @throws CommandExit (usage)
 */
export function checkPaths(command: Command): void {
  const checkPath = (name: string, value: unknown, readsKeys: boolean): void => {
    for (const path of [value].flat()) {
      if (typeof path !== "string") continue;
      if (readsKeys ? isSecretAsPath(path) : hasSecretKey(path))
        throw usageError(`an argument or variable ${SECRET_AS_PATH}`);
      const tilde = tildeFault(name, path);
      if (tilde) throw usageError(tilde);
    }
  };
  const values = command.optsWithGlobals();
  for (const option of optionsOf(command)) {
    if (!PATH.test(option.flags.split(/[<[]/)[1] ?? "")) continue;
    const [flag, name] = [option.long ?? "", option.attributeName()];
    const isVariable = command.getOptionValueSourceWithGlobals(name) === "env";
    checkPath(isVariable ? variableOf(option) : flag, values[name], READS_KEYS.test(flag));
  }
  for (const [at, argument] of command.registeredArguments.entries())
    if (PATH.test(argument.name()))
      checkPath(argument.name().toUpperCase(), command.processedArgs[at], command.name() === "id");
}

function check(name: string, value: unknown): void {
  for (const each of [value].flat()) {
    const fault = typeof each === "string" && variableFault(each);
    if (fault) throw usageError(`${name} ${fault}`);
  }
}

/** With `--note $UNSET --dry-run`, the note would be "--dry-run", and the change would be made. */
function refuseSwallowedOptions(options: readonly Option[], argv: readonly string[]): void {
  const named = (word: string | undefined): Option | undefined => options.find(({ long }) => long === word);
  for (const [at, word] of argv.entries()) {
    if (word === "--") return;
    const next = argv[at + 1];
    const option = named(word);
    if (!option?.required || next === undefined) continue;
    // A key may look like an option of another command.
    if (named(next) || (/^--[a-z][a-z-]*$/.test(next) && !takesAnyBytes(option)))
      throw usageError(
        `${word} has no value, because ${next} follows it; is a variable not set? If that is the value, write ${word}=${next}`,
      );
  }
}

/** Commander would keep only the last value, as of `--prefix a/ --prefix b/`. Call it before the command is parsed. */
export function refuseRepeatedOptions(command: Command): void {
  for (const option of command.options.filter((option) => option.required || option.optional)) {
    let earlier: unknown;
    command.on(`option:${option.name()}`, () => {
      const value: unknown = command.getOptionValue(option.attributeName());
      // An option that collects its values still begins with the earlier ones.
      const kept = Array.isArray(value) && Array.isArray(earlier) ? value.slice(0, earlier.length) : value;
      if (earlier !== undefined && !isDeepStrictEqual(kept, earlier))
        throw usageError(`${option.long} is given twice with different values; give it once`);
      earlier = Array.isArray(value) ? [...value] : value;
    });
  }
  for (const each of command.commands) refuseRepeatedOptions(each);
}

/** The failure of `kv put "$key" "$value"` if one of them was taken for --help or --version; otherwise null. */
export function helpInsteadOfData(error: unknown, command: Command): CommandExit | null {
  if (!(error instanceof CommanderError) || !command.registeredArguments.some(takesAnyBytes)) return null;
  // After a complete command line, as in `kv get KEY --help`, there is no place for more data.
  const places = command.registeredArguments.filter(({ variadic }) => !variadic).length;
  const { length } = command.args;
  const isHelp = error.code === "commander.helpDisplayed" && length > 1 && length <= places;
  if (!isHelp && error.code !== "commander.version") return null;
  const option = isHelp ? "--help" : "--version";
  return usageError(`nothing was done, because of ${option}; if that is a key or a value, ${AS_DATA}`);
}
