/** The framing of gRPC: a flag for compression, four bytes with the length, and the message. */
import { unzipSync } from "node:zlib";
import { Pieces } from "../../platform/pieces.ts";
import { codeOf, EtcdError, status } from "./errors.ts";

const HEAD_BYTES = 5;
const COMPRESSED = 1;

export const ENCODINGS: readonly string[] = ["identity", "deflate", "gzip"];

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
  readonly #encoding: string;
  /** The start of an incomplete frame. */
  #held: Pieces | null = null;
  #neededBytes = HEAD_BYTES;

  /** `encoding` is the sender's `grpc-encoding`. @throws EtcdError if it is not supported */
  constructor(bytesMax: number, encoding = "identity") {
    if (!ENCODINGS.includes(encoding))
      throw new EtcdError(status.UNIMPLEMENTED, `grpc: Decompressor is not installed for grpc-encoding "${encoding}"`);
    this.#encoding = encoding;
    this.#bytesMax = bytesMax;
  }

  /**
   * Yields the messages that end in this chunk, one at a time, because each may expand to the largest size. Take all of
   * them before the next push. @throws EtcdError
   */
  *push(chunk: Buffer): Generator<Buffer> {
    this.#held?.push(chunk);
    if (this.#held && this.#held.bytes < this.#neededBytes) return;
    let rest = this.#held?.join() ?? chunk;
    this.#held = null;
    for (;;) {
      const length = rest.length < HEAD_BYTES ? 0 : rest.readUInt32BE(1);
      if (length > this.#bytesMax) {
        const text = `grpc: received message larger than max (${length} vs. ${this.#bytesMax})`;
        throw new EtcdError(status.RESOURCE_EXHAUSTED, text);
      }
      this.#neededBytes = HEAD_BYTES + length;
      if (rest.length < this.#neededBytes) break;
      const message = rest.subarray(HEAD_BYTES, this.#neededBytes);
      yield rest[0] === 0 ? message : this.#unpacked(rest.readUInt8(0), message);
      rest = rest.subarray(this.#neededBytes);
    }
    if (rest.length === 0) return;
    this.#held = new Pieces();
    this.#held.push(rest);
  }

  #unpacked(flag: number, message: Buffer): Buffer {
    if (flag !== COMPRESSED) throw new EtcdError(status.INTERNAL, `grpc: received unexpected payload format ${flag}`);
    if (this.#encoding === "identity")
      throw new EtcdError(status.INTERNAL, "grpc: compressed flag set with identity or empty encoding");
    try {
      return unzipSync(message, { maxOutputLength: this.#bytesMax });
    } catch (error) {
      if (codeOf(error) === "ERR_BUFFER_TOO_LARGE")
        throw new EtcdError(status.RESOURCE_EXHAUSTED, `grpc: a message may expand to at most ${this.#bytesMax} bytes`);
      throw new EtcdError(
        status.INTERNAL,
        `grpc: failed to decompress the received message: ${(error as Error).message}`,
      );
    }
  }
}
