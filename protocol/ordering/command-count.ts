/**
 * Counts the commands of a request for its cost. A transaction counts its comparisons and operations, so that wrapping
 * commands in transactions does not increase a client's share.
 */
import { REQUEST_COMMANDS_MAX, TXN_DEPTH_MAX } from "../base/limits.ts";
import { recall } from "../base/memo.ts";
import { isTransaction, outlineOf } from "../store/flat-codec.ts";

/** A request's cost is needed at each queue that it passes. */
const counts = new WeakMap<readonly Uint8Array[], number>();

/**
 * At most `REQUEST_COMMANDS_MAX`, so that the cost of a request is bounded. A command that cannot be decoded counts as
 * one.
 */
export function countCommands(commands: readonly Uint8Array[]): number {
  return Math.min(countAll(commands), REQUEST_COMMANDS_MAX);
}

/** The number of commands beyond `REQUEST_COMMANDS_MAX`. Their client is charged for them after execution. */
export function uncountedCommands(commands: readonly Uint8Array[]): number {
  return Math.max(0, countAll(commands) - REQUEST_COMMANDS_MAX);
}

function countAll(commands: readonly Uint8Array[]): number {
  for (const command of commands)
    if (isTransaction(command)) return commands.length + recall(counts, commands, sumParts);
  return commands.length;
}

/** A request can have two million parts, so only inner transactions become objects. */
function sumParts(commands: readonly Uint8Array[], depth = 1): number {
  let parts = 0;
  for (const command of commands) {
    const outline = isTransaction(command) && depth <= TXN_DEPTH_MAX ? outlineOf(command, "transactions") : null;
    if (outline) parts += outline.parts + sumParts(outline.operations, depth + 1);
  }
  return parts;
}
