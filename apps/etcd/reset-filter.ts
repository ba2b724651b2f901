/** Removes the RST_STREAM frames from the bytes of an HTTP/2 client (RFC 9113). All other bytes pass unchanged. */

const PREFACE_BYTES = 24;
const HEADER_BYTES = 9;
const RST_STREAM = 3;
const RESET_PAYLOAD_BYTES = 4;
const STREAM_ID_MASK = 0x7fffffff;

export class ResetFilter {
  readonly #onReset: (streamId: number) => void;
  /** An incomplete frame header, held back until its type is known. */
  #held: Buffer = Buffer.alloc(0);
  #remainingBytes = PREFACE_BYTES;
  #isReset = false;

  constructor(onReset: (streamId: number) => void) {
    this.#onReset = onReset;
  }

  push(chunk: Buffer): Buffer {
    const bytes = this.#held.length === 0 ? chunk : Buffer.concat([this.#held, chunk]);
    const kept: Buffer[] = [];
    let from = 0;
    let at = 0;
    for (;;) {
      const step = Math.min(this.#remainingBytes, bytes.length - at);
      at += step;
      this.#remainingBytes -= step;
      if (this.#isReset) from = at;
      if (bytes.length - at < HEADER_BYTES) break;
      const length = bytes.readUIntBE(at, 3);
      this.#remainingBytes = HEADER_BYTES + length;
      this.#isReset = bytes[at + 3] === RST_STREAM && length === RESET_PAYLOAD_BYTES;
      if (!this.#isReset) continue;
      kept.push(bytes.subarray(from, at));
      this.#onReset(bytes.readUInt32BE(at + 5) & STREAM_ID_MASK);
    }
    this.#held = bytes.subarray(at);
    const last = bytes.subarray(from, at);
    return kept.length === 0 ? last : Buffer.concat([...kept, last]);
  }
}
