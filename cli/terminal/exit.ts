/**
 * Exit codes and the line on stderr. Every failure prints one line that says what to do, with the error's stable code
 * if it has one, and never a stack trace.
 */
import { CommanderError } from "commander";
import { ASK_OUTCOME, MEANS_ABSENT } from "../../client/base/errors.ts";
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";
import { hasSecretKey, SECRET_AS_PATH } from "../../protocol/config/file-text.ts";
import { rightWord } from "./habits.ts";
import { oneLine } from "./text.ts";

export const EXIT = {
  OK: 0,
  NOT_FOUND: 1,
  USAGE: 2,
  UNAVAILABLE: 3,
  REFUSED: 4,
  /** The cluster serves, but an operator must act. */
  ATTENTION: 5,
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

export function usageError(message: string): CommandExit {
  return new CommandExit(EXIT.USAGE, message);
}

let interrupted = false;

/** A signal has asked the command to stop (interrupt.ts). */
export function noteInterruption(): void {
  interrupted = true;
}

export function wasInterrupted(): boolean {
  return interrupted;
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
  NOTE_TOO_LARGE: EXIT.REFUSED,
  KEY_EXISTS: EXIT.REFUSED,
  NOT_AN_INTEGER: EXIT.REFUSED,
  OUT_OF_RANGE: EXIT.REFUSED,
  STORAGE_FULL: EXIT.REFUSED,
  MEMORY_FULL: EXIT.REFUSED,
  QUOTA_EXCEEDED: EXIT.REFUSED,
  HISTORY_FULL: EXIT.REFUSED,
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
  SIGNER_FAILED: EXIT.USAGE,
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
  RECEIPT_INVALID: EXIT.REFUSED,
  STALE: EXIT.UNAVAILABLE,
  CACHE_FULL: EXIT.REFUSED,
  NOT_MIRRORED: EXIT.REFUSED,
  MIRROR_UNAVAILABLE: EXIT.UNAVAILABLE,
  SNAPSHOT_INVALID: EXIT.USAGE,
};

export interface Ending {
  readonly exitCode: ExitCode;
  /** For stderr; empty if there is nothing to print. */
  readonly line: string;
}

/** `verb` is the command that was running, for the hint of a usage error. */
export function endingOf(error: unknown, verb: string | null): Ending {
  if (error instanceof CommandExit) return { exitCode: error.exitCode, line: prefixed(error.message) };
  if (error instanceof QuorateError) return { exitCode: EXIT_OF_CODE[error.code], line: prefixed(textOf(error)) };
  if (error instanceof CommanderError) return usageEnding(error, verb);
  const { code, syscall, message } = (error ?? {}) as NodeJS.ErrnoException;
  if (error instanceof Error && code !== undefined && syscall !== undefined) {
    return { exitCode: EXIT.USAGE, line: prefixed(message) };
  }
  return {
    exitCode: EXIT.DEFECT,
    line: prefixed(`internal error in kv: ${String(message ?? error)}; please report it`),
  };
}

/** The message with its code. Advice about SDK calls is replaced with advice for `kv`. */
function textOf({ message, code }: QuorateError): string {
  const text = message
    .replace(ASK_OUTCOME, "the write may still take effect: read the key before writing again")
    .replace(MEANS_ABSENT, "");
  return text.includes(code) ? text : `${text} [${code}]`;
}

/** Every word after `--` is data, so the advice must also place the options. */
export const AS_DATA = "write all options first, and then -- KEY";

const TAKES_VALUE = new Set(["put", "cas", "append"]);

function usageEnding(error: CommanderError, verb: string | null): Ending {
  // --help or --version, already printed.
  if (error.exitCode === 0) return { exitCode: EXIT.OK, line: "" };
  if (error.code === "commander.help") return { exitCode: EXIT.USAGE, line: "" };
  const help = verb === null ? "kv --help" : `kv ${verb} --help`;
  const message = error.message.replace(/^error: /, "").replace(/\.$/, "");
  // Commander lists all arguments, and a PEM file that the shell has split is no longer recognized as a secret.
  if (error.code === "commander.excessArguments" && message.includes("-----")) {
    const advice = `put quotes around a value that has spaces or lines, or see ${help}`;
    return { exitCode: EXIT.USAGE, line: prefixed(`too many arguments; ${advice}`) };
  }
  const right = rightWord(message, verb);
  // Replace Commander's suggestion, which goes by spelling and may mislead (`get` for `set`).
  if (right !== null) {
    return {
      exitCode: EXIT.USAGE,
      line: prefixed(`${message.replace(/\s*\(Did you mean.*/, "")}; use: ${right}`),
    };
  }
  return { exitCode: EXIT.USAGE, line: prefixed(`${message}; ${dashesAdvice(message, verb)}see ${help}`) };
}

function dashesAdvice(complaint: string, verb: string | null): string {
  if (/^too many arguments.*, --[a-z]/.test(complaint)) return "write all options before --, or ";
  const isValue = verb !== null && TAKES_VALUE.has(verb) && /unknown option '-/.test(complaint);
  return isValue ? `if the value begins with -, ${AS_DATA} VALUE, or ` : "";
}

/** Hides secret keys, because messages quote arguments and end up in logs. */
function prefixed(message: string): string {
  if (hasSecretKey(message)) return `kv: an argument or variable ${SECRET_AS_PATH}`;
  const line = oneLine(message);
  return line === "" ? "" : `kv: ${line}`;
}
