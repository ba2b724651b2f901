/**
 * The value of a command: its argument, the file of `--file`, or else stdin. No argument names a file by itself,
 * because a script may pass text that somebody else wrote. A missing argument is refused in a shell loop that reads a
 * file on stdin, because the rest of that file would become the value.
 */

import { createReadStream, existsSync, statSync } from "node:fs";
import { type Command, Option } from "commander";
import { systemCause } from "../../platform/system-cause.ts";
import { latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import { AS_DATA, usageError } from "../terminal/exit.ts";
import { type Io, readAll, writeErr } from "../terminal/io.ts";
import { type ArgumentForm, argumentIn } from "./keys.ts";
import { isStdin } from "./piped-files.ts";

const MISSING = "VALUE is missing: specify a value, '' for an empty value, or --file - to read standard input";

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
    throw usageError(`write --file and its path as two arguments; if --file=… is the value, ${AS_DATA} VALUE`);
  if (argument === undefined) {
    if (options.file === undefined && io.sharesStdin()) throw usageError(MISSING);
    return await readInput(options.file ?? "-", io);
  }
  if (options.file !== undefined) throw usageError("specify either VALUE or --file");
  if (optionsEnd >= words.length - 1) refuseAmbiguous(argument);
  const value = argumentIn(argument, options, "VALUE");
  return notTooLarge(value.length > VALUE_BYTES_MAX ? null : value, "the value");
}

/** Other tools read stdin for `-` and `@-`, and a file for `@FILE`. Storing such a word would lose the meant value. */
function refuseAmbiguous(argument: string): void {
  const asText = `to store it as text, ${AS_DATA} VALUE`;
  if (argument === "-" || argument === "@-")
    throw usageError(`the VALUE ${argument} is ambiguous; to read standard input, write --file -; ${asText}`);
  const path = argument.slice(1);
  if (argument.startsWith("@") && existsSync(path) && !statSync(path).isDirectory())
    throw usageError(
      `VALUE is ambiguous, because a file has the name after its @; to read it, write --file PATH; ${asText}`,
    );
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
  // A named file is meant as it is. Stdin may be a regular file too, but a shell makes one of `<<< "$UNSET"`.
  if (!isStdin(file) && statSync(file, { throwIfNoEntry: false })?.isFile()) return notTooLarge(input, what);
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
