/** What `kv` reports for a write that a quorum refused but that may still have been executed. */
import { expect, test } from "vitest";
import { settledWrite } from "../../../../cli/cluster/settled-write.ts";
import type { Outcome } from "../../../../client/base/kv-types.ts";
import { writtenOf } from "../../../../client/base/results.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";

const requestId = { session: 1, sequence: 2, index: 0 };
const REFUSED = new QuorateError("REFUSED", "a quorum refused the request", { requestId, outcome: "unknown" });

function settled(error: QuorateError, outcome: Outcome | QuorateError) {
  const kv = {
    outcome: async (asked: unknown): Promise<Outcome> => {
      expect(asked).toEqual(requestId);
      if (outcome instanceof QuorateError) throw outcome;
      return outcome;
    },
  };
  return settledWrite(kv, Promise.reject(error), writtenOf);
}

test("kv reports success for a write that a quorum refused if the outcome query shows that it was executed", async () => {
  const result = { type: "written", createRevision: 3, modRevision: 7, version: 2 } as const;
  const outcome = { type: "replied", status: "OK", result, bytes: new Uint8Array() } as const;
  expect(await settled(REFUSED, outcome)).toEqual({ revision: 7n, createRevision: 3n, version: 2n });
});

test("kv reports the original refusal of a write if the outcome query shows that it was cancelled", async () => {
  await expect(settled(REFUSED, { type: "cancelled" })).rejects.toBe(REFUSED);
});

test("kv fails with UNKNOWN_OUTCOME if it cannot find out whether a refused write was executed", async () => {
  for (const answer of [{ type: "unknown" } as const, new QuorateError("TIMEOUT", "timed out")]) {
    await expect(settled(REFUSED, answer)).rejects.toMatchObject({ code: "UNKNOWN_OUTCOME", cause: REFUSED });
  }
});

test("kv reports the original error of a write that was never sent", async () => {
  const unsent = new QuorateError("REFUSED", "not sent", { outcome: "not-sent" });
  await expect(settled(unsent, REFUSED)).rejects.toBe(unsent);
});
