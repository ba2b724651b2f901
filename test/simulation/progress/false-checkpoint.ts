/**
 * Replaces a donor's checkpoint with a consistent false one, which only the state's root exposes after the last chunk.
 */
import { copyOf, EMPTY } from "../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { ChunkBuilder, encodeManifest, imageHeader } from "../../../protocol/ordering/image.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";

const CHUNK_BYTES = 1_000_000;

function buildImage(crypto: Crypto, length: number) {
  const chunks = Array.from({ length }, (_, at) => {
    const builder = new ChunkBuilder();
    builder.add(`key ${at}`, new Uint8Array(CHUNK_BYTES));
    return copyOf(builder.take() ?? EMPTY);
  });
  return { chunks, summaries: chunks.map((chunk) => ({ digest: crypto.sha256(chunk), bytes: chunk.length })) };
}

export class FalseCheckpoint {
  readonly #crypto: Crypto;
  readonly #chunks: number;
  #built: ReturnType<typeof buildImage> | null = null;

  /** With 0 chunks it changes nothing. */
  constructor(crypto: Crypto, chunks: number) {
    this.#crypto = crypto;
    this.#chunks = chunks;
  }

  get #image(): ReturnType<typeof buildImage> {
    this.#built ??= buildImage(this.#crypto, this.#chunks);
    return this.#built;
  }

  falsify(message: Message): Message {
    if (this.#chunks === 0) return message;
    if (message.type === "MANIFEST") return { ...message, manifest: encodeManifest(this.#image.summaries) };
    if (message.type === "CHUNK") return { ...message, chunk: this.#image.chunks[message.index] ?? EMPTY };
    if (message.type !== "OFFER") return message;
    const newest = message.checkpoints.slice(0, 1);
    return {
      ...message,
      checkpoints: newest.map((header) => imageHeader(this.#crypto, header, this.#image.summaries)),
    };
  }
}
