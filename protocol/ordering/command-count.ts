/**
 * Counts the commands of a request for its cost. A transaction counts its comparisons and operations, so that wrapping
 * commands in transactions does not increase a client's share.
 */
import { decoded, isRejection } from "../base/errors.ts";
import { REQUEST_COMMANDS_MAX, TXN_DEPTH_MAX } from "../base/limits.ts";
import { decodeStoreCommand, storeCommandSchema } from "../store/store-commands.ts";

const { txn: TXN } = storeCommandSchema.tags;
/** A CBOR array of four items. */
const TXN_HEAD = 0x84;

const counts = new WeakMap<Uint8Array, number>();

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
  let count = 0;
  for (const command of commands) count += isTransaction(command) ? partsOf(command) : 1;
  return count;
}

function isTransaction(command: Uint8Array): boolean {
  return command[1] === TXN && command[0] === TXN_HEAD;
}

function partsOf(command: Uint8Array): number {
  let parts = counts.get(command);
  if (parts === undefined) {
    parts = countParts(command, 1);
    counts.set(command, parts);
  }
  return parts;
}

function countParts(bytes: Uint8Array, depth: number): number {
  if (!isTransaction(bytes) || depth > TXN_DEPTH_MAX) return 1;
  const command = decoded(() => decodeStoreCommand(bytes));
  if (isRejection(command) || command.type !== "txn") return 1;
  let parts = 1 + command.conditions.length;
  for (const operation of [...command.success, ...command.failure]) parts += countParts(operation, depth + 1);
  return parts;
}
