/** The framing of gRPC: a flag for compression, four bytes with the length, and the message. */
import { unzipSync } from "node:zlib";
import { EtcdError, status } from "./errors.ts";

const HEAD_BYTES = 5;

/** If the message continues in `rest`, the result is only the start of the frame. */
export function frameOf(message: Uint8Array, rest: readonly Uint8Array[] = []): Buffer {
  const frame = Buffer.allocUnsafe(HEAD_BYTES + message.length);
  frame[0] = 0;
  frame.writeUInt32BE(
    rest.reduce((sum, { length }) => sum + length, message.length),
    1,
  );
  frame.set(message, HEAD_BYTES);
  return frame;
}

export class FrameReader {
  readonly #bytesMax: number;
  #chunks: Buffer[] = [];
  #bytes = 0;
  #neededBytes = HEAD_BYTES;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Returns the messages that end in this chunk. @throws EtcdError */
  push(chunk: Buffer): Buffer[] {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes < this.#neededBytes) return [];
    let rest = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    const messages: Buffer[] = [];
    for (;;) {
      const length = rest.length < HEAD_BYTES ? 0 : rest.readUInt32BE(1);
      if (length > this.#bytesMax) {
        const text = `grpc: received message larger than max (${length} vs. ${this.#bytesMax})`;
        throw new EtcdError(status.RESOURCE_EXHAUSTED, text);
      }
      this.#neededBytes = HEAD_BYTES + length;
      if (rest.length < this.#neededBytes) break;
      const message = rest.subarray(HEAD_BYTES, this.#neededBytes);
      messages.push(rest[0] === 0 ? message : this.#unpacked(message));
      rest = rest.subarray(this.#neededBytes);
    }
    this.#chunks = rest.length === 0 ? [] : [rest];
    this.#bytes = rest.length;
    return messages;
  }

  #unpacked(message: Buffer): Buffer {
    try {
      return unzipSync(message, { maxOutputLength: this.#bytesMax });
    } catch {
      const text = `grpc: a compressed message must use gzip or deflate, and expand to at most ${this.#bytesMax} bytes`;
      throw new EtcdError(status.INVALID_ARGUMENT, text);
    }
  }
}
