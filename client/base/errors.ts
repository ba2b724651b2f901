/** Errors of the SDK: `QuorateError` with a stable code, and two subclasses with details for callers. docs/reference/errors.md explains the codes. */
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";

export { type ErrorCode, QuorateError };

/** The permanent id of one command of this client. Pass it to `Kv.outcome`. */
export interface RequestId {
  readonly session: number;
  readonly sequence: number;
  /** The position of the command among the commands of its request. A missing `index` means 0. */
  readonly index?: number;
}

/** The condition of a write was false, so nothing was written. Code CONFLICT. */
export class ConflictError extends QuorateError {
  override name = "ConflictError";
  /** The key's current modRevision; 0n when the key is absent. Also in `detail.revision`. */
  readonly revision: bigint;

  constructor(revision: bigint) {
    const now = revision === 0n ? "the key is absent" : `the key is at revision ${revision}`;
    super("CONFLICT", `the condition failed: ${now}; read it and decide again`, { revision });
    this.revision = revision;
  }
}

/**
 * Error messages about an unknown outcome contain this advice for programs. The command line `kv` prints other advice, because its users
 * have no `error` object.
 */
export const ASK_OUTCOME = "ask with outcome(error.requestId) before writing again";

/**
 * A write was sent and its result is not known. Perhaps the cluster has executed the write, perhaps it will execute the write later, and
 * perhaps it will never execute the write. Call `kv.outcome(error.requestId)` to find out. Codes: UNKNOWN_OUTCOME (the call timed out, or
 * the replicas have forgotten the session or the result), QUORUM_UNAVAILABLE (fewer than a quorum connected at the time-out), ABORTED (the
 * caller's signal), CLOSED (`kv.close()`).
 */
export class UnknownOutcomeError extends QuorateError {
  override name = "UnknownOutcomeError";
  /** Identifies the write: give it to `outcome()`. */
  readonly requestId: RequestId;
  /** "executed": the write was executed, but its result did not come from a quorum. */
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
