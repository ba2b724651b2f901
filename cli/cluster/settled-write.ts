/**
 * Finds out whether the cluster executed a write that was first refused. Even if a quorum refused the write, the leader may have accepted
 * it. Then the other replicas execute it too (docs/errors.md). After `kv` has ended, nobody can ask for the outcome any more. So `kv` asks
 * for it before it ends.
 */
import { ASK_OUTCOME, type RequestId, UnknownOutcomeError } from "../../client/base/errors.ts";
import type { Outcome } from "../../client/base/kv-types.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";

interface Asked {
  outcome(requestId: RequestId): Promise<Outcome>;
}

/**
 * Returns the result of the write, also if the write was first refused but then executed.
 * @throws what `write` throws. Then the write was not executed, unless the error is an UnknownOutcomeError.
 */
export async function settledWrite<T>(kv: Asked, write: Promise<T>, resultOf: (result: StoreResult) => T): Promise<T> {
  try {
    return await write;
  } catch (error) {
    if (!(error instanceof QuorateError) || error instanceof UnknownOutcomeError) throw error;
    const { outcome, requestId } = error.detail as { outcome?: string; requestId?: RequestId };
    if (outcome !== "unknown" || !requestId) throw error;
    const found = await kv.outcome(requestId).catch(() => null);
    if (found?.type === "cancelled") throw error;
    if (found?.type === "replied" && found.result) return resultOf(found.result);
    throw new UnknownOutcomeError("UNKNOWN_OUTCOME", `${error.message}; ${ASK_OUTCOME}`, { requestId, cause: error });
  }
}
