/** The exit code of kv-server after an error. Service managers restart it after 1, but not after 2. */
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";

export const START_AGAIN = 1;
export const NEEDS_OPERATOR = 2;

/**
 * Errors that may be gone after a restart: another process holds a port or the directory, or a disk does not respond.
 */
const PASSING: ReadonlySet<ErrorCode> = new Set(["PORT_IN_USE", "STORAGE_LOCKED", "STORAGE_FAILED"]);
/** File system errors that persist until an operator acts. */
const LASTING: ReadonlySet<unknown> = new Set([
  "EACCES",
  "EPERM",
  "EROFS",
  "ENOTDIR",
  "EISDIR",
  "ELOOP",
  "ENAMETOOLONG",
]);

export function exitCodeOf(error: unknown): number {
  if (!(error instanceof QuorateError)) return START_AGAIN;
  return PASSING.has(error.code) && !isLasting(error) ? START_AGAIN : NEEDS_OPERATOR;
}

function isLasting({ cause }: Error): boolean {
  if (!(cause instanceof Error)) return false;
  return LASTING.has((cause as NodeJS.ErrnoException).code) || isLasting(cause);
}
