/**
 * Chooses the exit code of kv-server after an error (docs/operations.md). Service managers start kv-server again after exit code 1, but not
 * after exit code 2.
 */
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";

const START_AGAIN = 1;
const NEEDS_OPERATOR = 2;

/** Errors that may be gone at the next start: another process uses a port or the directory, or a disk does not answer. */
const PASSING: ReadonlySet<ErrorCode> = new Set(["PORT_IN_USE", "STORAGE_LOCKED", "STORAGE_FAILED"]);
/** Errors of the operating system about files. They stay until an operator changes something. */
const LASTING: ReadonlySet<unknown> = new Set([
  "EACCES",
  "EPERM",
  "EROFS",
  "ENOTDIR",
  "EISDIR",
  "ELOOP",
  "ENAMETOOLONG",
]);

/** Returns the exit code of a start that failed with this error. */
export function exitCodeOf(error: unknown): number {
  if (!(error instanceof QuorateError)) return START_AGAIN;
  return PASSING.has(error.code) && !isLasting(error) ? START_AGAIN : NEEDS_OPERATOR;
}

function isLasting({ cause }: Error): boolean {
  if (!(cause instanceof Error)) return false;
  return LASTING.has((cause as NodeJS.ErrnoException).code) || isLasting(cause);
}
