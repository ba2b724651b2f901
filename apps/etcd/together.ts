/** Joins commands of the store into a transaction without conditions. */
import { encodeStoreCommand, type StoreCommand } from "../../protocol/store/store-commands.ts";

export function together(...commands: readonly StoreCommand[]): StoreCommand {
  return { type: "txn", conditions: [], success: commands.map(encodeStoreCommand), failure: [] };
}
