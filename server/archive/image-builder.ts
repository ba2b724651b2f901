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
import { type PaceClock, pause } from "./pause.ts";

/** A slice ends after `sliceUs`. Its pause is `pauseTimes` as long. */
export interface Duty {
  readonly sliceUs: number;
  readonly pauseTimes: number;
}

/** For a checkpoint, which somebody may be waiting for. */
const HALF_DUTY: Duty = { sliceUs: 4_000, pauseTimes: 1 };
/** For a root that all members compute at once, so that no quorum is free of the work. */
export const LIGHT_DUTY: Duty = { sliceUs: 1_000, pauseTimes: 7 };
/** A slice also ends after this many bytes. */
const SLICE_BYTES = 256 * 1024;
const ENTRIES_PER_LOOK = 16;

export interface Image {
  readonly header: ImageHeader;
  readonly root: Digest;
  readonly manifest: Uint8Array;
  readonly entries: number;
  /** The first key of each chunk, from which the chunk can be read again. */
  readonly firstKeys: readonly string[];
}

export interface ImageBuilderParts {
  readonly crypto: Crypto;
  readonly view: View;
  readonly clock: PaceClock;
  readonly busy: () => boolean;
  readonly duty?: Duty;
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
  build(snapshot: StateSnapshot): Promise<Image | null> {
    const cancellations = this.#cancellations;
    const isOver = (): boolean => this.#stopped || this.#cancellations !== cancellations;
    const built = this.#queue.then(() => this.#build(snapshot, isOver));
    this.#queue = built.catch(() => null);
    return built;
  }

  stop(): void {
    this.#stopped = true;
  }

  cancel(): void {
    this.#cancellations++;
  }

  async #build(snapshot: StateSnapshot, isOver: () => boolean): Promise<Image | null> {
    const { crypto, view, clock, duty = HALF_DUTY } = this.#parts;
    const builder = new ChunkBuilder();
    const chunks: ChunkSummary[] = [];
    const firstKeys: string[] = [];
    const take = (): void => {
      const chunk = builder.take();
      if (!chunk) return;
      firstKeys.push(builder.firstKey);
      chunks.push({ digest: crypto.sha256(chunk), bytes: chunk.length });
    };
    let sinceUs = clock.nowUs();
    let sliceBytes = 0;
    let looked = 0;
    for await (const entries of snapshot.chunks(ALL_KEYS)) {
      for (const { 0: key, 1: value } of entries) {
        if (builder.add(key, value)) take();
        sliceBytes += key.length + value.length;
        const late = ++looked % ENTRIES_PER_LOOK === 0 && clock.nowUs() - sinceUs >= duty.sliceUs;
        if (!late && sliceBytes < SLICE_BYTES) continue;
        await this.#breathe(clock.nowUs() - sinceUs, duty);
        if (isOver()) return null;
        sinceUs = clock.nowUs();
        sliceBytes = 0;
      }
      if (isOver()) return null;
    }
    if (isOver()) return null;
    take();
    assert(firstKeys.length === chunks.length, "every chunk has a first key");
    const header = imageHeader(crypto, snapshot.applied, chunks);
    return { header, root: rootOf(crypto, view, header), manifest: encodeManifest(chunks), entries: looked, firstKeys };
  }

  #breathe(workedUs: number, { sliceUs, pauseTimes }: Duty): Promise<void> {
    // Capped, because a long slice may have been spent waiting for the disk or other work.
    const pauseUs = pauseTimes * Math.min(Math.max(workedUs, 1), 2 * sliceUs);
    return pause(this.#parts.clock, this.#parts.busy() ? pauseUs : 0);
  }
}
