/** Small files that may also be pipes. `-` stands for stdin or stdout. */
import { statSync, writeFileSync } from "node:fs";
import { readLimited } from "../../platform/read-limited.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";
import { refuseProtectedFile } from "./protected-files.ts";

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

/** After a file has gone to stdout, the command's messages go to stderr. @throws CommandExit (usage) */
export function writeOutput(io: Io, path: string, text: string): void {
  if (!isStdout(path)) refuseProtectedFile(path);
  try {
    if (isStdout(path)) (io.takeStdout?.() ?? io.stdout).write(text);
    else writeFileSync(path, text);
  } catch (error) {
    throw usageError(`cannot write ${path} ${systemCause(error)}`);
  }
}
