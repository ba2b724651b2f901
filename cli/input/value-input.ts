/**
 * The value of a command: its argument, the file of `--file`, or else stdin. No argument names a file by itself,
 * because a script may pass text that somebody else wrote. A missing argument is refused in a shell loop that reads a
 * file on stdin, because the rest of that file would become the value.
 */

import { createReadStream } from "node:fs";
import { type Command, Option } from "commander";
import { systemCause } from "../../platform/system-cause.ts";
import { latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, readAll, writeErr } from "../terminal/io.ts";
import { type ArgumentForm, argumentIn } from "./keys.ts";

const MISSING = "VALUE is missing: specify a value, '' for an empty value, or --file - to read standard input";
const AS_TEXT = "to store it as text, write -- before KEY";

export function fileOption(): Option {
  return new Option("--file <file>", "read the value from this file; - for stdin");
}

/** @throws QuorateError VALUE_TOO_LARGE; CommandExit (usage) if the value is missing, ambiguous or unreadable */
export async function readValue(argument: string | undefined, io: Io, command: Command): Promise<Uint8Array> {
  const options = command.opts<ArgumentForm & { file?: string }>();
  const words = (command.parent as Command & { rawArgs: string[] }).rawArgs;
  const optionsEnd = words.includes("--") ? words.indexOf("--") : words.length;
  // As one word, it could be the text of a variable, as in `kv put "$key" "$value"`.
  if (words.slice(0, optionsEnd).some((word) => word.startsWith("--file=")))
    throw usageError(`write --file and its path as two arguments; if --file=… is the value, ${AS_TEXT}`);
  if (argument === undefined) {
    if (options.file === undefined && io.sharesStdin()) throw usageError(MISSING);
    return await readInput(options.file ?? "-", io);
  }
  if (options.file !== undefined) throw usageError("specify either VALUE or --file");
  if (optionsEnd >= words.length - 1 && (argument === "-" || argument.startsWith("@"))) {
    const asFile = argument === "-" ? "to read standard input, write --file -" : "to read a file, write --file PATH";
    throw usageError(`a VALUE that begins with ${argument[0]} is ambiguous; ${asFile}; ${AS_TEXT}`);
  }
  const value = argumentIn(argument, options, "VALUE");
  return notTooLarge(value.length > VALUE_BYTES_MAX ? null : value, "the value");
}

async function readInput(file: string, io: Io): Promise<Uint8Array> {
  if (file === "-" && io.stdin.isTTY) writeErr(io, "kv: reading the value from the terminal; end it with Ctrl-D\n");
  const what = file === "-" ? "standard input" : `file ${file}`;
  const input = await readAll(file === "-" ? io.stdin : createReadStream(file), VALUE_BYTES_MAX).catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code === undefined) throw error;
      const why = { ENOENT: "does not exist", EISDIR: "is a directory" }[error.code];
      throw usageError(`${what} ${why ?? `cannot be read ${systemCause(error)}`}`);
    },
  );
  // Usually the command that produced it has failed, or an unquoted variable was empty.
  if (input?.length === 0) throw usageError(`${what} is empty; to store an empty value, pass '' as VALUE`);
  // What `echo "$UNSET"` prints.
  if (input && input.length <= 2 && /^\r?\n$/.test(latin1(input)))
    throw usageError(`${what} is only a line end; is a variable not set? To store that, or '', pass it as VALUE`);
  return notTooLarge(input, what);
}

function notTooLarge(value: Uint8Array | null, what: string): Uint8Array {
  if (value) return value;
  const limit = `the maximum value size is ${VALUE_BYTES_MAX} bytes (1.5 MiB)`;
  throw new QuorateError("VALUE_TOO_LARGE", `${what} is too large: ${limit}`, { limit: VALUE_BYTES_MAX });
}
