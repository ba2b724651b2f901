/**
 * Hashes the results that a client checks. If a program reads the same large value again and again, this class keeps a copy of the result.
 * To compare the next result with the copy is much faster than to hash it.
 *
 * Invariant: the kept digest is used only for exactly the same bytes. The copy is private, so a caller who changes a value cannot change it.
 */
import { copyOf, type Digest, sameBytes } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";

const RESULT_BYTES_MIN = 8 * 1024;
const RESULT_BYTES_MAX = 256 * 1024;

export class RepeatedResult implements Pick<Crypto, "sha256"> {
  readonly #crypto: Crypto;
  /** The digest of the last large result. A result is copied only when it comes for the second time in a row. */
  #last: Digest | null = null;
  #kept: { readonly result: Uint8Array; readonly digest: Digest } | null = null;

  constructor(crypto: Crypto) {
    this.#crypto = crypto;
  }

  sha256(result: Uint8Array): Digest {
    if (result.length < RESULT_BYTES_MIN || result.length > RESULT_BYTES_MAX) return this.#crypto.sha256(result);
    if (this.#kept && sameBytes(this.#kept.result, result)) return this.#kept.digest;
    const digest = this.#crypto.sha256(result);
    if (digest === this.#last) this.#kept = { result: copyOf(result), digest };
    this.#last = digest;
    return digest;
  }
}
