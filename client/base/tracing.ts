/**
 * Describes calls for the channel `quorate:call` of `node:diagnostics_channel` (docs/reference/sdk-details.md, "Trace
 * calls").
 */
import type { ErrorCode } from "../../protocol/base/errors.ts";
import type { StoreCommand } from "../../protocol/store/store-commands.ts";

/**
 * The message that Node.js publishes on the channel `quorate:call` when a call has ended. It has no keys and no values.
 */
export interface CallTrace {
  /** "get", "put", "delete", "cas", "range" (one page), "txn", "history" and so on. */
  readonly operation: string;
  /** When the call began, in milliseconds since 1970. */
  readonly startMs: number;
  readonly durationMs: number;
  /** How often the client sent the command again. */
  readonly retries: number;
  /** "ok", or the code of the error; "error" if it has none. */
  readonly outcome: "ok" | "error" | ErrorCode;
  /** The id of the calling client. */
  readonly clientId: string;
}

/** The part of a diagnostics channel that the client uses. */
export interface TraceChannel {
  readonly hasSubscribers: boolean;
  publish(trace: CallTrace): void;
}

const OPERATIONS: Partial<Record<StoreCommand["type"], string>> = {
  set: "put",
  getAt: "get",
  rangeAt: "range",
  childrenAt: "range",
  versions: "history",
  history: "historyState",
};

export function operationOf(command: StoreCommand): string {
  return command.type === "stamped" ? operationOf(command.command) : (OPERATIONS[command.type] ?? command.type);
}
