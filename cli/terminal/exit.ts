/**
 * The exit codes of the process: 0 ok, 1 key not found, 2 bad usage or input, 3 no quorum or timeout, 4 refused by the cluster. Every
 * failure prints one line that says what to do, never a stack trace. If the error has a stable code, the line contains it.
 */
import { CommanderError } from "commander";
import { ASK_OUTCOME } from "../../client/base/errors.ts";
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";
import { rightWord } from "./habits.ts";
import { terminalText } from "./text.ts";

export const EXIT = {
  OK: 0,
  NOT_FOUND: 1,
  USAGE: 2,
  UNAVAILABLE: 3,
  REFUSED: 4,
  /** A defect in kv itself (EX_SOFTWARE). */
  DEFECT: 70,
} as const;
export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

/** Ends a command with an exit code. `message` goes to stderr unless it is empty. */
export class CommandExit extends Error {
  override name = "CommandExit";
  readonly exitCode: ExitCode;
  constructor(exitCode: ExitCode, message = "") {
    super(message);
    this.exitCode = exitCode;
  }
}

/** Creates the error for wrong usage or wrong input that the command itself finds. */
export function usageError(message: string): CommandExit {
  return new CommandExit(EXIT.USAGE, message);
}

const EXIT_OF_CODE: Readonly<Record<ErrorCode, ExitCode>> = {
  CONFLICT: EXIT.REFUSED,
  SEQUENCE_CONFLICT: EXIT.REFUSED,
  WINDOW_FULL: EXIT.REFUSED,
  ACKED: EXIT.REFUSED,
  CANCELLED: EXIT.REFUSED,
  SESSION_EXPIRED: EXIT.REFUSED,
  REFUSED: EXIT.REFUSED,
  NOT_PERMITTED: EXIT.REFUSED,
  NOT_ADMINISTRATOR: EXIT.REFUSED,
  COMPACTED: EXIT.REFUSED,
  FUTURE_REVISION: EXIT.REFUSED,
  DUPLICATE_KEY: EXIT.USAGE,
  TXN_TOO_LARGE: EXIT.USAGE,
  LEASE_NOT_FOUND: EXIT.REFUSED,
  LEASE_EXISTS: EXIT.REFUSED,
  STORAGE_FULL: EXIT.REFUSED,
  MEMORY_FULL: EXIT.REFUSED,
  DEADLINE: EXIT.UNAVAILABLE,
  UNKNOWN_OUTCOME: EXIT.UNAVAILABLE,
  ABORTED: EXIT.UNAVAILABLE,
  TIMEOUT: EXIT.UNAVAILABLE,
  QUORUM_UNAVAILABLE: EXIT.UNAVAILABLE,
  BUSY: EXIT.UNAVAILABLE,
  CLOSED: EXIT.UNAVAILABLE,
  INVALID_ARGUMENT: EXIT.USAGE,
  KEY_EMPTY: EXIT.USAGE,
  KEY_TOO_LARGE: EXIT.USAGE,
  VALUE_TOO_LARGE: EXIT.USAGE,
  REQUEST_TOO_LARGE: EXIT.USAGE,
  DECODE_FAILED: EXIT.USAGE,
  CONFIG_MISSING: EXIT.USAGE,
  CONFIG_INVALID: EXIT.USAGE,
  CLUSTER_MISMATCH: EXIT.USAGE,
  KEY_FILE_UNREADABLE: EXIT.USAGE,
  KEY_FILE_PERMISSIONS: EXIT.USAGE,
  KEY_FILE_INVALID: EXIT.USAGE,
  REPLICA_RETIRED: EXIT.USAGE,
  DIRECTORY_EXISTS: EXIT.USAGE,
  PORT_IN_USE: EXIT.USAGE,
  STORAGE_LOCKED: EXIT.USAGE,
  STORAGE_UNFOUNDED: EXIT.USAGE,
  STORAGE_DAMAGED: EXIT.USAGE,
  STORAGE_FORMAT: EXIT.USAGE,
  STORAGE_FAILED: EXIT.USAGE,
  LEVEL_UNKNOWN: EXIT.USAGE,
  LEVEL_TOO_LOW: EXIT.REFUSED,
  SNAPSHOT_INVALID: EXIT.USAGE,
};

export interface Ending {
  readonly exitCode: ExitCode;
  /** The line that `kv` prints on stderr. If this text is empty, `kv` prints nothing. */
  readonly line: string;
}

/**
 * Converts a thrown value to the exit code and the line for stderr. `verb` is the command that was running. The hint of a usage error names
 * this command.
 */
export function endingOf(error: unknown, verb: string | null): Ending {
  if (error instanceof CommandExit) return { exitCode: error.exitCode, line: prefixed(error.message) };
  if (error instanceof QuorateError) return { exitCode: EXIT_OF_CODE[error.code], line: prefixed(textOf(error)) };
  if (error instanceof CommanderError) return usageEnding(error, verb);
  const { code, syscall, message } = (error ?? {}) as NodeJS.ErrnoException;
  if (error instanceof Error && code !== undefined && syscall !== undefined) {
    return { exitCode: EXIT.USAGE, line: prefixed(message) };
  }
  return { exitCode: EXIT.DEFECT, line: prefixed(`defect in kv: ${String(message ?? error)}; please report it`) };
}

/**
 * Returns the error's message, and adds the code if the message does not contain it. Advice that names a call of the SDK is replaced by
 * advice for users of `kv`.
 */
function textOf({ message, code }: QuorateError): string {
  const text = message.replace(ASK_OUTCOME, "the write may still take effect: read the key before writing again");
  return text.includes(code) ? text : `${text} [${code}]`;
}

const TAKES_VALUE = new Set(["put", "cas"]);

function usageEnding(error: CommanderError, verb: string | null): Ending {
  // The user asked for help or for the version, and the text is on stdout already.
  if (error.exitCode === 0) return { exitCode: EXIT.OK, line: "" };
  if (error.code === "commander.help") return { exitCode: EXIT.USAGE, line: "" };
  const help = verb === null ? "kv --help" : `kv ${verb} --help`;
  const message = error.message.replace(/^error: /, "").replace(/\.$/, "");
  const right = rightWord(message);
  // Commander suggests the verb with the most similar spelling, which may be wrong: it suggests `get` for `set`. The hint of `rightWord`
  // replaces this suggestion.
  if (right !== null) {
    return {
      exitCode: EXIT.USAGE,
      line: prefixed(`${message.replace(/\s*\(Did you mean.*/, "")}; here it is: ${right}`),
    };
  }
  const dashed = verb !== null && TAKES_VALUE.has(verb) && /unknown option '-/.test(message);
  const todo = dashed ? `write -- before KEY if the value begins with -, or see ${help}` : `see ${help}`;
  return { exitCode: EXIT.USAGE, line: prefixed(`${message}; ${todo}`) };
}

function prefixed(message: string): string {
  const line = terminalText(message.replace(/\s*\n\s*/g, " ")).trim();
  return line === "" ? "" : `kv: ${line}`;
}
