/** Small files that may also be pipes. `-` stands for stdin or stdout. */
import { realpathSync, statSync, writeFileSync } from "node:fs";
import { readLimited } from "../../platform/read-limited.ts";
import { PRIVATE_MODE, replaceFile } from "../../platform/replace-file.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { fileText } from "../../protocol/config/file-text.ts";
import { CommandExit, usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";

/** Like `readLimited`, but also reads stdin. */
export function readInput(path: string, bytesMax?: number): Buffer {
  return readLimited(isStdin(path) ? 0 : path, bytesMax);
}

/** `/dev/stdin` cannot be opened if it is a socket, as under ssh or when Node.js has started `kv`. */
export function isStdin(path: string): boolean {
  return path === "-" || path === "/dev/stdin";
}

/** Whether the input can be read only once. False if it cannot be examined, so that the read reports the error. */
export function isPipe(path: string): boolean {
  try {
    return isStdin(path) || statSync(path).isFIFO();
  } catch {
    return false;
  }
}

export function isStdout(path: string): boolean {
  return path === "-" || path === "/dev/stdout";
}

/** The name of an output in messages; a placeholder for stdout, whose destination is unknown. */
export function outputName(path: string): string {
  return isStdout(path) ? "FILE" : path;
}

const TYPE = /"type"\s*:\s*"(\w+)"/;

/**
 * A change to sign replaces only one of its type, so that a mistyped path costs no key or backup.
 * @throws CommandExit
 */
export function requireReplaceable(path: string, type: string | undefined): void {
  const stats = isStdout(path) ? null : statSync(path, { throwIfNoEntry: false });
  if (!stats?.isFile() || stats.size === 0) return;
  const old = fileText(readLimited(path));
  if (old.includes('"clusterId"') && TYPE.exec(old)?.[1] === type) return;
  throw usageError(`${path} holds something else, so it will not be overwritten; choose another file`);
}

/**
 * After a change has gone to stdout, the command's messages go to stderr. `isPrivate` is for a file that can hold
 * values.
 * @throws CommandExit (usage)
 */
export function writeOutput(io: Io, path: string, text: string, { isPrivate = false } = {}): void {
  try {
    requireReplaceable(path, TYPE.exec(text)?.[1]);
    if (isStdout(path)) (io.takeStdout?.() ?? io.stdout).write(text);
    else if (statSync(path, { throwIfNoEntry: false })?.isFile() && !path.startsWith("/dev/fd/"))
      replaceFile(realpathSync(path), text, { isPrivate });
    else writeFileSync(path, text, { mode: isPrivate ? PRIVATE_MODE : 0o666 });
  } catch (error) {
    throw error instanceof CommandExit ? error : usageError(`cannot write ${path} ${systemCause(error)}`);
  }
}
