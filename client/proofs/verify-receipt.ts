/** `verifyReceipt` with the portable cryptography, for browsers. */
// biome-ignore-all lint/complexity/noArguments: the entrance also refuses an argument that has no parameter.

import { verifyingCrypto } from "../../protocol/crypto/portable.ts";
import { VERIFY_RECEIPT } from "./proof-signatures.ts";
import { trustOf, type VerifyReceiptOptions } from "./trust.ts";
import { type VerifiedReceipt, verifiedReceipt } from "./verified-receipt.ts";

/**
 * Checks that a quorum of the cluster has signed a receipt, and returns what it proves. It needs no connection and no
 * identity. docs/reference/receipts.md says what a receipt does not prove.
 * @throws QuorateError RECEIPT_INVALID, with the cause in `detail.reason`; CONFIG_INVALID for a wrong `cluster` or
 *   `views`
 */
export function verifyReceipt(text: string | Uint8Array, options: VerifyReceiptOptions): VerifiedReceipt {
  [text, options] = VERIFY_RECEIPT.admit<[typeof text, typeof options]>(arguments);
  return verifiedReceipt(trustOf(verifyingCrypto, options), text, options);
}
