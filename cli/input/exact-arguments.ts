/**
 * Command-line arguments without lost bytes. Node replaces each byte that is not UTF-8 by U+FFFD, so two keys could
 * become one. Here such a byte becomes a lone surrogate (U+DC80 to U+DCFF), which valid text never contains, and
 * `argumentBytes` turns it back. Only a `bytesArgument` or `bytesOption` may contain such bytes.
 */
import { readFileSync } from "node:fs";
import { Argument, type Command, Option } from "commander";
import { textOf, utf8 } from "../../protocol/base/bytes.ts";
import { usageError } from "../terminal/exit.ts";
import { printable } from "../terminal/text.ts";

const LOST = "\ufffd";
const BYTES = 0xdc00;
/** Placeholder for a replaced byte if the OS does not expose the original arguments. */
const UNKNOWN = String.fromCharCode(BYTES);
const NOT_UTF8 = /\p{Surrogate}/u;

/** `argv` has the arguments as Node decoded them. */
export function exactArguments(
  argv: readonly string[],
  commandLine = () => readFileSync("/proc/self/cmdline"),
): readonly string[] {
  if (!argv.some((text) => text.includes(LOST))) return argv;
  const given = wordsOf(commandLine).slice(-argv.length);
  return argv.map((text, index) => {
    const bytes = given[index];
    if (!text.includes(LOST)) return text;
    return bytes?.toString("utf8") === text ? textWithBytes(bytes) : text.replaceAll(LOST, UNKNOWN);
  });
}

/** Empty if the system does not show the original arguments. */
function wordsOf(commandLine: () => Buffer): Buffer[] {
  try {
    const words = commandLine().toString("latin1").split("\0").slice(0, -1);
    return words.map((word) => Buffer.from(word, "latin1"));
  } catch {
    return [];
  }
}

function textWithBytes(bytes: Buffer): string {
  const whole = textOf(bytes);
  if (whole !== null) return whole;
  let text = "";
  for (let at = 0; at < bytes.length; ) {
    const length = [1, 2, 3, 4].find(
      (size) => at + size <= bytes.length && textOf(bytes.subarray(at, at + size)) !== null,
    );
    text += length ? bytes.toString("utf8", at, at + length) : String.fromCharCode(BYTES + (bytes[at] ?? 0));
    at += length ?? 1;
  }
  return text;
}

/** The bytes that the user typed. @throws CommandExit (usage) if the system has lost them */
export function argumentBytes(text: string): Uint8Array {
  if (!NOT_UTF8.test(text)) return utf8(text);
  const parts = [...text].map((character) => {
    const code = character.codePointAt(0) ?? 0;
    if (code > BYTES && code <= BYTES + 0xff) return Uint8Array.of(code - BYTES);
    if (!NOT_UTF8.test(character)) return utf8(character);
    throw usageError("an argument has non-UTF-8 bytes, which this system does not preserve; use --base64");
  });
  return Buffer.concat(parts);
}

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

/** @throws CommandExit (usage) if an argument that must be text, such as a file name, is not UTF-8 */
export function refuseLostBytes(command: Command): void {
  const options = [...command.options, ...(command.parent?.options ?? []), ...(command.parent?.parent?.options ?? [])];
  const given: unknown[] = [
    ...command.registeredArguments.flatMap((argument, at) =>
      takesBytes.has(argument) ? [] : command.processedArgs[at],
    ),
    ...options.flatMap((option) => (takesBytes.has(option) ? [] : command.optsWithGlobals()[option.attributeName()])),
  ];
  const wrong = given.find((value): value is string => typeof value === "string" && NOT_UTF8.test(value));
  if (wrong === undefined) return;
  const shown = wrong.includes(UNKNOWN) ? wrong.replaceAll(UNKNOWN, "?") : printable(argumentBytes(wrong));
  throw usageError(
    `"${shown}" is not UTF-8 text; only keys and values may contain other bytes, so give the file another name`,
  );
}
