/**
 * The VALUE of a command: the argument itself, `@file`, or stdin for `-` and for no argument. A missing argument is
 * refused in a shell loop that reads a file on stdin, because the rest of that file would become the value.
 */

import { createReadStream } from "node:fs";
import { systemCause } from "../../platform/system-cause.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, readAll, writeErr } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";
import { argumentBytes } from "./exact-arguments.ts";
import { type ArgumentForm, argumentIn } from "./keys.ts";

const MISSING = "VALUE is missing: specify a value, '' for an empty value, or - to read standard input";
const NO_INPUT = "kv: warning: standard input is empty, so the value is empty; if that is intended, pass '' as VALUE\n";

/** @throws QuorateError VALUE_TOO_LARGE; CommandExit (usage) if there is no value, or its file cannot be read */
export async function readValue(argument: string | undefined, io: Io, form: ArgumentForm = {}): Promise<Uint8Array> {
  if (argument === undefined && io.sharesStdin()) throw usageError(MISSING);
  if (argument === undefined || argument === "-") {
    if (io.stdin.isTTY) writeErr(io, "kv: reading the value from the terminal; end it with Ctrl-D\n");
    const input = notTooLarge(await readAll(io.stdin, VALUE_BYTES_MAX), "the value on stdin");
    // Usually the command before the pipe has failed, or an unquoted variable was empty.
    if (input.length === 0) writeErr(io, NO_INPUT);
    return input;
  }
  if (argument.startsWith("@")) return await readValueFile(argumentBytes(argument));
  const value = argumentIn(argument, form, "VALUE");
  return notTooLarge(value.length > VALUE_BYTES_MAX ? null : value, "the value");
}

async function readValueFile(argument: Uint8Array): Promise<Uint8Array> {
  if (argument.length === 1) {
    throw usageError("VALUE @ has no file name; use @FILE. To store text that begins with @, send it through a pipe");
  }
  const path = Buffer.from(argument.subarray(1));
  const file = printable(path);
  let value: Uint8Array | null;
  try {
    value = await readAll(createReadStream(path), VALUE_BYTES_MAX);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === undefined) throw error;
    const why =
      code === "ENOENT"
        ? "does not exist"
        : code === "EISDIR"
          ? "is a directory"
          : `cannot be read ${systemCause(error)}`;
    throw usageError(`file ${file} ${why}; to store text that begins with @, send it through a pipe`);
  }
  return notTooLarge(value, `file ${file}`);
}

function notTooLarge(value: Uint8Array | null, what: string): Uint8Array {
  if (value) return value;
  const limit = `the maximum value size is ${VALUE_BYTES_MAX} bytes (1.5 MiB)`;
  throw new QuorateError("VALUE_TOO_LARGE", `${what} is too large: ${limit}`, { limit: VALUE_BYTES_MAX });
}
