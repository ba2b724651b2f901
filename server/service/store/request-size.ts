/**
 * Bounds the time to decode a request, which its bytes do not: an operation can have five bytes, and a range three.
 * A replica decodes a request several times, to check rights and space.
 */
import { countItems } from "../../../protocol/base/codec.ts";
import { COMMAND_ITEMS, REQUEST_ITEMS_MAX, TRANSACTION_ITEMS, TXN_DEPTH_MAX } from "../../../protocol/base/limits.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { isTransaction, outlineOf } from "../../../protocol/store/flat-codec.ts";

/** An empty operation, of one byte, counts as the most items per byte. Requests up to this size need no count. */
const UNCOUNTED_BYTES_MAX = REQUEST_ITEMS_MAX / (COMMAND_ITEMS + 2);

/** How many commands are within `REQUEST_ITEMS_MAX`. The first always is, because its own limits bound it. */
export function countDecodable({ bytes, commands }: Pick<Request, "bytes" | "commands">): number {
  if (bytes.length <= UNCOUNTED_BYTES_MAX || commands.length === 1) return commands.length;
  // Outside a transaction, a byte is at most one item.
  if (bytes.length + COMMAND_ITEMS * commands.length <= REQUEST_ITEMS_MAX && !commands.some(isTransaction))
    return commands.length;
  let left = REQUEST_ITEMS_MAX;
  const count = (command: Uint8Array, depth: number): void => {
    left -= COMMAND_ITEMS + countItems(command);
    const outline = isTransaction(command) && depth <= TXN_DEPTH_MAX ? outlineOf(command) : null;
    if (outline === null) return;
    left -= TRANSACTION_ITEMS;
    for (const operation of outline.operations) if (left >= 0) count(operation, depth + 1);
  };
  const beyond = commands.findIndex((command) => {
    count(command, 1);
    return left < 0;
  });
  return beyond < 0 ? commands.length : Math.max(1, beyond);
}
