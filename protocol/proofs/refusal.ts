/** The error that a verifier throws when it rejects a receipt, a proof or evidence. */
import { QuorateError } from "../base/errors.ts";

/** `detail.reason` of RECEIPT_INVALID. docs/reference/receipts.md explains each. */
export type RefusalReason =
  | "FORM"
  | "TOO_LARGE"
  | "CRASH_MODE"
  | "OTHER_CLUSTER"
  | "LINK"
  | "UNKNOWN_VIEW"
  | "SIGNATURE"
  | "QUORUM"
  | "VIEW_ENDED"
  | "VALUE"
  | "PROOF"
  | "NOT_CURRENT"
  | "NO_CONTRADICTION";

/** The receipt is untrusted, so `message` may quote only its validated parts. */
export function refusal(reason: RefusalReason, message: string): QuorateError {
  return new QuorateError("RECEIPT_INVALID", message, { reason });
}

export function isRefusal(error: unknown): error is QuorateError {
  return error instanceof QuorateError && error.code === "RECEIPT_INVALID";
}
