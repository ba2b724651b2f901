/** Replicas of all releases must estimate the same cost, or they would disagree about a client's debt. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { decoded, isRejection } from "../../../../protocol/base/errors.ts";
import { TXN_DEPTH_MAX } from "../../../../protocol/base/limits.ts";
import { countCommands } from "../../../../protocol/ordering/command-count.ts";
import { decodeStoreCommand, encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";

function countByDecoding(bytes: Uint8Array, depth = 1): number {
  const command = decoded(() => decodeStoreCommand(bytes));
  if (isRejection(command) || command.type !== "txn" || depth > TXN_DEPTH_MAX) return 1;
  const operations = [...command.success, ...command.failure];
  return operations.reduce((sum, each) => sum + countByDecoding(each, depth + 1), 1 + command.conditions.length);
}

const bytes = fc.uint8Array({ maxLength: 30 });
const number = fc.constantFrom(0, 23, 24, 256, 2 ** 32 - 1, 2 ** 32, Number.MAX_SAFE_INTEGER);
const comparison = fc.record({ from: bytes, to: fc.option(bytes), target: number, relation: number, number, bytes });
const { transaction } = fc.letrec<{ transaction: Uint8Array; operations: Uint8Array[] }>((tie) => ({
  operations: fc.array(fc.oneof({ maxDepth: 3 }, bytes, tie("transaction")), { maxLength: 3 }),
  transaction: fc
    .tuple(fc.array(comparison, { maxLength: 2 }), tie("operations"), tie("operations"))
    .map(([conditions, success, failure]) =>
      Uint8Array.from(encodeStoreCommand({ type: "txn", conditions, success, failure })),
    ),
}));

test("counting a transaction's parts agrees with decoding it, also if it is damaged or cut short", async () => {
  const damage = fc.option(fc.tuple(fc.nat(), fc.nat(255)));
  const property = fc.property(transaction, damage, fc.constantFrom(0, 0, 0, 1), (whole, damaged, cut) => {
    const command = whole.slice(0, whole.length - cut);
    if (damaged) command[damaged[0] % command.length] = damaged[1];
    expect(countCommands([command])).toBe(countByDecoding(command));
  });
  await fc.assert(property, { numRuns: 1_000 });
});
