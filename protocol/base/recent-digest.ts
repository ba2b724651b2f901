/**
 * Reads digests that mostly repeat, such as a cluster's id. Comparing costs less than a new string, which each Map must
 * also hash again.
 */
import { DIGEST_BYTES, type Digest, latin1Slice } from "./bytes.ts";

export class RecentDigest {
  readonly #bytes = new Uint8Array(DIGEST_BYTES);
  #text: Digest = "\0".repeat(DIGEST_BYTES);

  /** The caller must check that the 32 bytes exist. */
  read(source: Uint8Array, start: number): Digest {
    const bytes = this.#bytes;
    let at = 0;
    while (at < DIGEST_BYTES && bytes[at] === source[start + at]) at++;
    if (at === DIGEST_BYTES) return this.#text;
    this.#text = latin1Slice(source, start, start + DIGEST_BYTES);
    for (; at < DIGEST_BYTES; at++) bytes[at] = source[start + at] as number;
    return this.#text;
  }
}
