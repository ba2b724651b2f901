/**
 * Computes the image of a snapshot (protocol/ordering/image.ts; protocol section 6), one at a time, in slices of a few
 * milliseconds. While clients are being served, each slice is followed by a pause.
 *
 * Invariant: an image is the same with and without a base. A chunk of the base is reused only where a chunk begins, and
 * if no key up to the next chunk has been written. Its entries alone have decided where it ends.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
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
  readonly chunks: readonly Chunk[];
  readonly writes: StateSnapshot["writes"];
  /** False if it reuses a chunk. It then says nothing about damage on the disk. */
  readonly isWhollyRead: boolean;
}

interface Chunk extends ChunkSummary {
  readonly firstKey: string;
  readonly entries: number;
}

export interface BuildOptions {
  readonly pace?: Pace | undefined;
  /** An image of the same store, whose unchanged chunks are not read again. */
  readonly base?: Image | null | undefined;
}

/** The first key of the range that each chunk covers. */
export const startsOf = ({ firstKeys }: Image): string[] => [ALL_KEYS.from, ...firstKeys.slice(1)];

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
  build(snapshot: StateSnapshot, { pace = this.#parts, base = null }: BuildOptions = {}): Promise<Image | null> {
    const cancellations = this.#cancellations;
    const isOver = (): boolean => this.#stopped || this.#cancellations !== cancellations;
    const built = this.#queue.then(() => this.#build(snapshot, base, { pacer: new Pacer(pace), isOver }));
    this.#queue = built.catch(() => null);
    return built;
  }

  stop(): void {
    this.#stopped = true;
  }

  cancel(): void {
    this.#cancellations++;
  }

  async #build(
    snapshot: StateSnapshot,
    base: Image | null,
    { pacer, isOver }: { pacer: Pacer; isOver: () => boolean },
  ): Promise<Image | null> {
    const { crypto, view } = this.#parts;
    const builder = new ChunkBuilder();
    const chunks: Chunk[] = [];
    let pending = 0;
    let isWhollyRead = true;
    const take = (): void => {
      const chunk = builder.take();
      if (!chunk) return;
      chunks.push({ digest: crypto.sha256(chunk), bytes: chunk.length, firstKey: builder.firstKey, entries: pending });
      pending = 0;
    };
    for (const { from, to, unchanged } of stretchesOf(snapshot, base)) {
      if (unchanged && pending === 0) {
        chunks.push(unchanged);
        isWhollyRead = false;
        continue;
      }
      for await (const entries of snapshot.chunks({ from, to })) {
        for (const { 0: key, 1: value } of entries) {
          pending++;
          if (builder.add(key, value)) take();
          if (!pacer.endsSlice(key.length + value.length)) continue;
          await pacer.rest();
          if (isOver()) return null;
        }
        if (isOver()) return null;
      }
    }
    if (isOver()) return null;
    take();
    const header = imageHeader(crypto, snapshot.applied, chunks);
    return {
      ...{ header, root: rootOf(crypto, view, header), manifest: encodeManifest(chunks) },
      entries: chunks.reduce((sum, { entries }) => sum + entries, 0),
      firstKeys: chunks.map(({ firstKey }) => firstKey),
      chunks,
      writes: snapshot.writes,
      isWhollyRead,
    };
  }
}

interface Stretch {
  readonly from: string;
  to: string;
  readonly unchanged: Chunk | null;
}

/** Covers all keys with the unchanged chunks of the base, and the ranges between them. */
function stretchesOf({ writes }: StateSnapshot, base: Image | null): Stretch[] {
  if (!writes || base?.writes?.ranges !== writes.ranges) return [{ ...ALL_KEYS, unchanged: null }];
  const epoch = Math.min(writes.epoch, base.writes.epoch);
  const starts = startsOf(base);
  const stretches: Stretch[] = [];
  for (const [at, from] of starts.entries()) {
    const to = starts[at + 1] ?? ALL_KEYS.to;
    const unchanged = writes.ranges.isUnchanged(from, to, epoch) ? (base.chunks[at] ?? null) : null;
    const last = stretches.at(-1);
    if (last && !last.unchanged && !unchanged) last.to = to;
    else stretches.push({ from, to, unchanged });
  }
  return stretches;
}
