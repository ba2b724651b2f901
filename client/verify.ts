/**
 * `quorate/verify`: checks receipts, and reads from mirrors. It is one small module without imports, for Node.js and
 * for browsers. `quorate/client` has the same functions.
 */
export { type ErrorCode, QuorateError } from "../protocol/base/errors.ts";
export { enableJsonForms } from "../protocol/base/json-form.ts";
export type { ClusterFile } from "../protocol/membership/cluster.ts";
export { connectMirror } from "./proofs/connect-mirror.ts";
export type { Mirror } from "./proofs/mirror.ts";
export type * from "./proofs/mirror-types.ts";
export type { VerifyOptions, VerifyReceiptOptions } from "./proofs/trust.ts";
export type {
  ReceiptChange,
  ReceiptDelete,
  ReceiptEntry,
  ReceiptPut,
  ReceiptRange,
  VerifiedReceipt,
} from "./proofs/verified-receipt.ts";
export { verifyReceipt } from "./proofs/verify-receipt.ts";
