/**
 * Resolves a refused write before `kv` exits, since it cannot be resolved later. Even if a quorum refused it, the
 * leader may have accepted it, and then all replicas execute it (docs/reference/errors.md).
 */
import { ASK_OUTCOME, type RequestId, UnknownOutcomeError } from "../../client/base/errors.ts";
import type { Outcome } from "../../client/base/kv-types.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";

interface Asked {
  outcome(requestId: RequestId): Promise<Outcome>;
}

/** @throws what `write` throws; the write was then not executed, unless that is an UnknownOutcomeError */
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
