/**
 * Bounds the time to decode a request, which its bytes do not: an operation can have five bytes, and a range three.
 * A replica decodes a request several times, to check rights and space.
 */
import { countItems } from "../../../protocol/base/codec.ts";
import { COMMAND_ITEMS, REQUEST_ITEMS_MAX, TXN_DEPTH_MAX } from "../../../protocol/base/limits.ts";
import { isTransaction, outlineOf } from "../../../protocol/store/flat-codec.ts";

/** How many commands are within `REQUEST_ITEMS_MAX`. The first always is, because its own limits bound it. */
export function countDecodable(commands: readonly Uint8Array[]): number {
  if (commands.length === 1) return 1;
  // Most requests need no count, because an item has at least one byte, and so has an operation.
  let most = 0;
  for (const command of commands)
    most += COMMAND_ITEMS + command.length * (isTransaction(command) ? COMMAND_ITEMS + 2 : 1);
  if (most <= REQUEST_ITEMS_MAX) return commands.length;
  let left = REQUEST_ITEMS_MAX;
  const count = (command: Uint8Array, depth: number): void => {
    left -= COMMAND_ITEMS + countItems(command);
    const outline = isTransaction(command) && depth <= TXN_DEPTH_MAX ? outlineOf(command) : null;
    if (outline) for (const operation of outline.operations) if (left >= 0) count(operation, depth + 1);
  };
  const beyond = commands.findIndex((command) => {
    count(command, 1);
    return left < 0;
  });
  return beyond < 0 ? commands.length : Math.max(1, beyond);
}
