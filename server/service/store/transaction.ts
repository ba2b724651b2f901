/**
 * Executes transactions (docs/internals/store.md, "Transactions").
 *
 * Invariants
 * 1. All comparisons, including those of nested transactions, are evaluated before the first operation.
 * 2. Changes go to an overlay. If one operation is refused, so is the whole transaction, and the store is unchanged.
 */

import { REVISION_CHANGES_MAX, storeLimitsAt } from "../../../protocol/base/limits.ts";
import type { StoreOperation } from "../../../protocol/store/operations.ts";
import { Comparisons } from "./comparison.ts";
import { draftOf, draftOfTransaction, type OperationResult, type TransactionDraft } from "./draft.ts";
import { Operations } from "./operations.ts";
import type { Overlay } from "./overlay.ts";
import { refuse } from "./refusal.ts";
import type { Transaction } from "./steps.ts";
import type { WriteOptions } from "./writes.ts";

/** A bound for the overhead of each result in the answer. */
const RESULT_FRAME_BYTES = 32;

interface Branch {
  readonly type: "branch";
  readonly succeeded: boolean;
  readonly steps: readonly (StoreOperation | Branch)[];
}

/** `view` must have no changes yet. @throws Refusal */
export function executeTransaction(transaction: Transaction, view: Overlay, options: WriteOptions): TransactionDraft {
  const branch = branchOf(transaction, new Comparisons(view, options));
  const operations = new Operations(view, options);
  const { txnResultsBytes } = storeLimitsAt(options.level);
  let bytes = 0;
  const run = ({ succeeded, steps }: Branch): TransactionDraft => {
    const results = steps.map((step) => {
      const isBranch = step.type === "branch";
      const result = isBranch ? run(step) : draftOf(executed(operations, step));
      // A nested transaction's results are already counted.
      bytes += RESULT_FRAME_BYTES + (isBranch ? 0 : result.bytes);
      if (isBranch) options.work.copied(result.bytes);
      if (bytes > txnResultsBytes) {
        refuse("TXN_TOO_LARGE", `the results of the transaction have more than ${txnResultsBytes} bytes`);
      }
      return result;
    });
    return draftOfTransaction(succeeded, view.revision, results);
  };
  const result = run(branch);
  if (view.changes > REVISION_CHANGES_MAX)
    refuse("TXN_TOO_LARGE", `one revision has at most ${REVISION_CHANGES_MAX} changes`);
  return result;
}

function branchOf({ conditions, success, failure }: Transaction, comparisons: Comparisons): Branch {
  const succeeded = comparisons.hold(conditions);
  const steps = succeeded ? success : failure;
  return {
    type: "branch",
    succeeded,
    steps: steps.map((step) => (step.type === "transaction" ? branchOf(step, comparisons) : step)),
  };
}

/** In a transaction, a conflict or a partial result fails the whole transaction. */
function executed(operations: Operations, operation: StoreOperation): OperationResult {
  const result = operations.execute(operation);
  if (result.type === "conflict") {
    refuse("CONFLICT", "the transaction would keep the value or the lease of a key that does not exist");
  }
  if (result.type === "deletedRange" && result.next !== null) {
    refuse("TXN_TOO_LARGE", "the transaction would delete more keys than one revision may");
  }
  return result;
}
