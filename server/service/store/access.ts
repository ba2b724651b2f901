/** Finds out which keys a command could read and write, independently of the current state (protocol section 2, "Rights"). */
import { latin1 } from "../../../protocol/base/bytes.ts";
import { assertNever } from "../../../protocol/base/errors.ts";
import { EVERY_KEY, type KeyRange, rangeOfKey } from "../../../protocol/store/key-ranges.ts";
import type { StoreCommand, StoreCommandOf } from "../../../protocol/store/store-commands.ts";
import type { Access } from "../contract.ts";
import { Refusal, refusable } from "./refusal.ts";
import { comparisonsOf, decodeTransaction, operationsOf } from "./steps.ts";

const NOTHING: Access = { reads: [], writes: [] };

/**
 * Returns the keys that a command could read and write. If the command has a range, all keys of the range count, even if a condition or a
 * limit would stop the command earlier. Returns null for an invalid transaction: it reads and writes nothing, because it is refused when it
 * is executed.
 */
export function accessOf(command: StoreCommand, level: number): Access | null {
  switch (command.type) {
    case "get":
    case "getAt":
    case "versions":
      return { reads: [rangeOfKey(latin1(command.key))], writes: [] };
    case "range":
    case "rangeAt":
    case "count":
      return { reads: [rangeOf(command)], writes: [] };
    case "watch":
      return { reads: command.ranges.map(rangeOf), writes: [] };
    case "put":
    case "set":
    case "delete":
    case "cas":
      return { reads: [], writes: [rangeOfKey(latin1(command.key))] };
    case "deleteRange":
      return { reads: [], writes: [rangeOf(command)] };
    case "txn":
      return accessOfTransaction(command, level);
    case "compact":
    case "raiseRevision":
      return { reads: [EVERY_KEY], writes: [EVERY_KEY] };
    // For a command for leases, this function returns no keys. Whether the client may use the lease is checked when the command is
    // executed.
    case "grantLease":
    case "keepLeases":
    case "revokeLease":
    case "revokeLeaseOf":
    case "lease":
    case "leases":
    case "noop":
    case "level":
    case "history":
    case "unwatch":
      return NOTHING;
    default:
      return assertNever(command);
  }
}

/** Returns all keys that both branches could read and write, including inner transactions. A comparison counts as a read. */
function accessOfTransaction(command: StoreCommandOf<"txn">, level: number): Access | null {
  const transaction = refusable(() => decodeTransaction(command, level));
  if (transaction instanceof Refusal) return null;
  const parts = operationsOf(transaction).map((operation) => accessOf(operation, level) ?? NOTHING);
  return {
    reads: [...comparisonsOf(transaction).map(rangeOf), ...parts.flatMap(({ reads }) => reads)],
    writes: parts.flatMap(({ writes }) => writes),
  };
}

function rangeOf({ from, to }: { readonly from: Uint8Array; readonly to: Uint8Array | null }): KeyRange {
  return { from: latin1(from), to: to === null ? null : latin1(to) };
}
