/** Joins commands of the store into a transaction without conditions. */
import { type Comparison, encodeStoreCommand, type StoreCommand } from "../../protocol/store/store-commands.ts";

export function together(...commands: readonly StoreCommand[]): StoreCommand {
  return branch([], commands);
}

export function branch(
  conditions: Comparison[],
  success: readonly StoreCommand[],
  failure: readonly StoreCommand[] = [],
): StoreCommand {
  return {
    type: "txn",
    conditions,
    success: success.map(encodeStoreCommand),
    failure: failure.map(encodeStoreCommand),
  };
}
