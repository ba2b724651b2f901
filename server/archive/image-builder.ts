/**
 * Computes the image of a snapshot (protocol/ordering/image.ts; protocol section 6), one at a time, in slices of a few
 * milliseconds. While clients are being served, each slice is followed by a pause.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import {
  ALL_KEYS,
  ChunkBuilder,
  type ChunkSummary,
  encodeManifest,
  type ImageHeader,
  imageHeader,
  rootOf,
} from "../../protocol/ordering/image.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { StateSnapshot } from "../../storage/base/contract.ts";
import { type Pace, Pacer } from "./pacer.ts";

export interface Image {
  readonly header: ImageHeader;
  readonly root: Digest;
  readonly manifest: Uint8Array;
  readonly entries: number;
  /** The first key of each chunk, from which the chunk can be read again. */
  readonly firstKeys: readonly string[];
}

export interface ImageBuilderParts extends Pace {
  readonly crypto: Crypto;
  readonly view: View;
}

export class ImageBuilder {
  readonly #parts: ImageBuilderParts;
  #queue: Promise<unknown> = Promise.resolve();
  #stopped = false;
  #cancellations = 0;

  constructor(parts: ImageBuilderParts) {
    this.#parts = parts;
  }

  /**
   * Resolves to null if `stop` or `cancel` comes first. Leaves the snapshot open. Concurrent calls queue.
   * @throws QuorateError STORAGE_DAMAGED (rejection)
   */
  build(snapshot: StateSnapshot, pace: Pace = this.#parts): Promise<Image | null> {
    const cancellations = this.#cancellations;
    const isOver = (): boolean => this.#stopped || this.#cancellations !== cancellations;
    const built = this.#queue.then(() => this.#build(snapshot, new Pacer(pace), isOver));
    this.#queue = built.catch(() => null);
    return built;
  }

  stop(): void {
    this.#stopped = true;
  }

  cancel(): void {
    this.#cancellations++;
  }

  async #build(snapshot: StateSnapshot, pacer: Pacer, isOver: () => boolean): Promise<Image | null> {
    const { crypto, view } = this.#parts;
    const builder = new ChunkBuilder();
    const chunks: ChunkSummary[] = [];
    const firstKeys: string[] = [];
    const take = (): void => {
      const chunk = builder.take();
      if (!chunk) return;
      firstKeys.push(builder.firstKey);
      chunks.push({ digest: crypto.sha256(chunk), bytes: chunk.length });
    };
    let count = 0;
    for await (const entries of snapshot.chunks(ALL_KEYS)) {
      for (const { 0: key, 1: value } of entries) {
        if (builder.add(key, value)) take();
        if (!pacer.endsSlice(key.length + value.length)) continue;
        await pacer.rest();
        if (isOver()) return null;
      }
      count += entries.length;
      if (isOver()) return null;
    }
    if (isOver()) return null;
    take();
    assert(firstKeys.length === chunks.length, "every chunk has a first key");
    const header = imageHeader(crypto, snapshot.applied, chunks);
    return { header, root: rootOf(crypto, view, header), manifest: encodeManifest(chunks), entries: count, firstKeys };
  }
}
