/** What `kv txn --receipt` asks for is admitted by `Kv.receipt`. */
import { expect, test } from "vitest";
import { subjectOf } from "../../../../cli/receipt/subjects.ts";
import { ASYNC_CALLS } from "../../../../client/kv/kv-signatures.ts";
import { compare, op } from "../../../../client/kv/operations.ts";

test.each([
  ["a deleted range", op.deleteRange({ prefix: "a/" }), { deleted: 1, revision: 2n }, [{ prefix: "a/" }]],
  ["a count", op.count({ from: "a", to: undefined }), { count: 0, more: false }, [{ to: "c" }, { from: "a" }]],
])("the receipt of a transaction with %s asks only for bounds", (_, operation, result, ranges) => {
  const txn = { conditions: [compare({ from: undefined, to: "c" }).exists()], success: [operation], failure: [] };
  const committed = { succeeded: true, revision: 2n, results: [result] };
  const { asked } = subjectOf({ type: "txn", revision: 2n, txn, committed } as never);
  expect(ASYNC_CALLS.receipt.options(asked, "options", "receipt")).toHaveProperty("ranges", ranges);
});
