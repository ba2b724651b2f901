/** The errors of the SDK. docs/reference/errors.md explains their codes. */
import { type ErrorCode, QuorateError, recognizeAcrossCopies } from "../../protocol/base/errors.ts";

export { type ErrorCode, QuorateError };

/** The permanent id of one command of this client. Pass it to `Kv.outcome`. */
export interface RequestId {
  readonly session: number;
  readonly sequence: number;
  /** The position of the command in its request; 0 if missing. */
  readonly index?: number;
}

/** The condition of a write was false, so nothing was written. Code CONFLICT. */
export class ConflictError extends QuorateError {
  override name = "ConflictError";
  /**
   * The key's current modRevision; 0n when the key is absent. From `Kv.transact`, the store's revision. Also in
   * `detail.revision`.
   */
  readonly revision: bigint;

  constructor(revision: bigint);
  /** @internal */
  constructor(revision: bigint, message: string);
  constructor(revision: bigint, message?: string) {
    const now = revision === 0n ? "the key is absent" : `the key is at revision ${revision}`;
    super("CONFLICT", message ?? `the condition failed: ${now}; read it again before retrying`, { revision });
    this.revision = revision;
  }
}
recognizeAcrossCopies(ConflictError, "ConflictError");

/** The hint in the ConflictError of a write that needs an absent key. The CLI, which has other options, omits it. */
export const MEANS_ABSENT = "ifAbsent, and an ifRevision that is undefined or 0n, mean that ";

/** The advice in an UnknownOutcomeError's message. The CLI replaces it with its own. */
export const ASK_OUTCOME = "call outcome(error.requestId) before writing again";

/**
 * A write was sent, but its outcome is unknown: it may have been executed, may be executed later, or may never be. Call
 * `kv.outcome(error.requestId)` to find out. Codes: UNKNOWN_OUTCOME (the call timed out, or the replicas have forgotten
 * the session or the result), QUORUM_UNAVAILABLE (fewer than a quorum connected at the timeout), ABORTED (the caller's
 * signal), CLOSED (`kv.close()`).
 */
export class UnknownOutcomeError extends QuorateError {
  override name = "UnknownOutcomeError";
  /** Identifies the write: pass it to `outcome()`. */
  readonly requestId: RequestId;
  /** "executed": a quorum executed the write, so linearizable reads see it, but its result is not available. */
  readonly outcome: "unknown" | "executed";

  constructor(
    code: ErrorCode,
    message: string,
    options: {
      requestId: RequestId;
      outcome?: "unknown" | "executed";
      detail?: Readonly<Record<string, unknown>>;
      cause?: unknown;
    },
  ) {
    const { requestId, outcome = "unknown", detail, cause } = options;
    super(code, message, { ...detail, outcome, requestId }, cause);
    this.requestId = requestId;
    this.outcome = outcome;
  }
}
recognizeAcrossCopies(UnknownOutcomeError, "UnknownOutcomeError");
