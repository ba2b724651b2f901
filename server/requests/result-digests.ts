/**
 * Computes the digests of the results of reads (protocol section 3). Many clients often read the same large value. To compare a
 * result with an earlier one is much faster than to hash it, so the newest large results are kept with their digests.
 *
 * Invariant: a kept digest is used only for a result with exactly the same bytes. So writes need not remove anything here.
 */
import { type Digest, latin1, sameBytes } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";

const RESULT_BYTES_MIN = 8 * 1024;
const KEPT_BYTES_MAX = 4 * 1024 * 1024;
/** A kept result is found by its length and by this many of its last bytes. In the answer to a `get`, these bytes have the revisions. */
const END_BYTES = 32;

export class ResultDigests {
  readonly #crypto: Crypto;
  readonly #kept = new Map<string, { readonly result: Uint8Array; readonly digest: Digest }>();
  #bytes = 0;

  constructor(crypto: Crypto) {
    this.#crypto = crypto;
  }

  /** Returns the SHA-256 of the result. The caller must never change the result after this call. */
  of(result: Uint8Array): Digest {
    const { length } = result;
    if (length < RESULT_BYTES_MIN || length > KEPT_BYTES_MAX) return this.#crypto.sha256(result);
    const name = latin1(result.subarray(-END_BYTES)) + length;
    const known = this.#kept.get(name);
    if (known && sameBytes(known.result, result)) return known.digest;
    const digest = this.#crypto.sha256(result);
    if (!known) this.#makeRoom(length);
    this.#kept.set(name, { result, digest });
    return digest;
  }

  /** Removes the oldest results until a further one of this size fits. */
  #makeRoom(bytes: number): void {
    this.#bytes += bytes;
    for (const [name, { result }] of this.#kept) {
      if (this.#bytes <= KEPT_BYTES_MAX) return;
      this.#kept.delete(name);
      this.#bytes -= result.length;
    }
  }
}
