/** Decodes a transaction and its nested transactions, and runs the stateless checks on both branches. */

import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { storeLimitsAt } from "../../../protocol/base/limits.ts";
import { isOperation, isRead, type StoreOperation } from "../../../protocol/store/operations.ts";
import {
  type Comparison,
  decodeStoreCommand,
  levelOfCommand,
  NO_OPERATION,
  type StoreCommand,
  type StoreCommandOf,
} from "../../../protocol/store/store-commands.ts";
import { requireComparison } from "./comparison.ts";
import { requireValid } from "./operations.ts";
import { refuse } from "./refusal.ts";
import type { Work } from "./work.ts";

export interface Transaction {
  readonly type: "transaction";
  readonly conditions: readonly Comparison[];
  readonly success: readonly Step[];
  readonly failure: readonly Step[];
}

export type Step = StoreOperation | Transaction;

/** @throws Refusal if the transaction is invalid or too large */
export function decodeTransaction(command: StoreCommandOf<"txn">, level: number): Transaction {
  const { txnParts, txnDepth } = storeLimitsAt(level);
  let parts = 0;
  const decode = ({ conditions, success, failure }: StoreCommandOf<"txn">, depth: number): Transaction => {
    parts += conditions.length + success.length + failure.length;
    if (parts > txnParts) refuse("TXN_TOO_LARGE", `a transaction has at most ${txnParts} comparisons and operations`);
    if (depth > txnDepth) refuse("TXN_TOO_LARGE", `transactions lie at most ${txnDepth} deep in each other`);
    for (const condition of conditions) requireComparison(condition, level);
    const step = (bytes: Uint8Array): Step => {
      const inner = decoded(() => decodeStoreCommand(bytes));
      // Reject commands of later levels exactly as older releases do.
      if (isRejection(inner) || levelOfCommand(inner) > level) return refuse("INVALID_ARGUMENT", NO_OPERATION);
      return inner.type === "txn" ? decode(inner, depth + 1) : operationOf(inner, level);
    };
    return { type: "transaction", conditions, success: success.map(step), failure: failure.map(step) };
  };
  return decode(command, 1);
}

/** @throws Refusal if the request may not do that much */
export function countParts({ conditions, success, failure }: Transaction, work: Work, depth = 0): void {
  let writes = 0;
  for (const steps of [success, failure]) {
    for (const step of steps) {
      if (step.type === "transaction") countParts(step, work, depth + 1);
      else if (!isRead(step)) writes += 1;
    }
  }
  work.validate({ parts: conditions.length + success.length + failure.length, writes, depth });
}

/** Those of all branches, at every depth. */
export function comparisonsOf(transaction: Transaction, found: Comparison[] = []): Comparison[] {
  for (const condition of transaction.conditions) found.push(condition);
  for (const steps of [transaction.success, transaction.failure])
    for (const step of steps) if (step.type === "transaction") comparisonsOf(step, found);
  return found;
}

/** Those of all branches, at every depth. */
export function operationsOf({ success, failure }: Transaction, found: StoreOperation[] = []): StoreOperation[] {
  for (const steps of [success, failure]) {
    for (const step of steps) {
      if (step.type === "transaction") operationsOf(step, found);
      else found.push(step);
    }
  }
  return found;
}

function operationOf(command: Exclude<StoreCommand, { type: "txn" }>, level: number): StoreOperation {
  if (!isOperation(command)) refuse("INVALID_ARGUMENT", `a transaction cannot contain the command "${command.type}"`);
  if ("ifRevision" in command && command.ifRevision !== null) {
    refuse("INVALID_ARGUMENT", "an operation of a transaction has no condition; use a comparison");
  }
  requireValid(command, level);
  return command;
}
