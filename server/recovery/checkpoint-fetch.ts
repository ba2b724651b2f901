/**
 * Fetches one checkpoint from its donor (protocol section 6): the manifest, checked against the offered header, and
 * then the chunks that are not staged yet, each checked against the manifest.
 *
 * Invariants
 * 1. Only verified chunks are staged.
 * 2. The chunks that are requested, have arrived, or are being written are bounded.
 * 3. Chunks are identified by digest. A staged chunk is not fetched again, even from another donor or after a restart.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type ChunkSummary, decodeChunk, decodeManifest, type ImageHeader } from "../../protocol/ordering/image.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { TransferPort, VerifiedChunk } from "./transfer-contract.ts";

const ASKED_MAX = 8;
/** No more chunks are asked for while this many bytes are not on disk. */
const UNSTAGED_BYTES_MAX = 8 * 1024 * 1024;
/** Chunks are written together once they have this many bytes. */
const STAGE_BYTES = 4 * 1024 * 1024;
/** An unanswered request is repeated after this long. */
const REPEAT_US = 2_000_000;
/** A donor that delivers nothing for this long has stalled. */
const STALL_US = 5_000_000;
const SLOW_WINDOW_US = 60_000_000;
/** A donor that delivers less per window is slow, and is replaced if there is another. */
const SLOW_WINDOW_BYTES = 32 * 1024 * 1024;

export interface CheckpointFetchOptions {
  readonly crypto: Crypto;
  readonly view: number;
  readonly port: TransferPort;
  readonly donor: ReplicaId;
  readonly header: ImageHeader;
  readonly root: Digest;
  /** The staged chunks by digest. `StateTransfer` keeps this up to date. */
  readonly held: ReadonlyMap<Digest, number>;
  readonly retain: (digests: ReadonlySet<Digest>) => void;
  readonly stage: (chunks: readonly VerifiedChunk[]) => void;
}

/** "gone": the donor has dropped the checkpoint or does not answer. "lied": its bytes prove that it lied. */
export type FetchFailure = { readonly type: "gone" | "lied"; readonly code: string };

const GONE: FetchFailure = { type: "gone", code: "CHECKPOINT_GONE" };

function lie(code: string): FetchFailure {
  return { type: "lied", code };
}

export class CheckpointFetch {
  readonly #options: CheckpointFetchOptions;
  #manifest: readonly ChunkSummary[] | null = null;
  #digests: ReadonlySet<Digest> = new Set();
  /** The sizes of the chunks that are not on disk yet. */
  readonly #missing = new Map<Digest, number>();
  /** Indexes of chunks; the last is asked for next. */
  #toAsk: number[] = [];
  /** When each chunk was requested, by index. */
  readonly #asked = new Map<number, number>();
  #arrived: VerifiedChunk[] = [];
  readonly #staging = new Map<Digest, number>();
  #arrivedBytes = 0;
  #stagingBytes = 0;
  #stagedBytes = 0;
  #receivedBytes = 0;
  #window: { readonly sinceUs: number; readonly bytes: number };
  #manifestAskedUs = Number.NEGATIVE_INFINITY;
  /** The donor's last delivery, or the beginning of the wait if that is later. */
  #deliveredUs: number;

  constructor(options: CheckpointFetchOptions) {
    this.#options = options;
    this.#deliveredUs = options.port.nowUs();
    this.#window = { sinceUs: this.#deliveredUs, bytes: 0 };
  }

  get complete(): boolean {
    return this.#manifest !== null && this.#missing.size === 0;
  }

  /** Verified bytes of this checkpoint. */
  get bytes(): number {
    return this.#stagedBytes + this.#arrivedBytes + this.#stagingBytes;
  }

  /** Unlike `bytes`, without the chunks that were staged before. */
  get receivedBytes(): number {
    return this.#receivedBytes;
  }

  /**
   * A donor that trickles never counts as stalled, so the fetch could last for ever. Reading this may begin a new
   * window.
   */
  get slow(): boolean {
    const { sinceUs, bytes } = this.#window;
    const nowUs = this.#options.port.nowUs();
    if (nowUs - sinceUs < SLOW_WINDOW_US) return false;
    this.#window = { sinceUs: nowUs, bytes: this.bytes };
    return this.bytes - bytes < SLOW_WINDOW_BYTES;
  }

  /** While the manifest is unknown, every chunk must be kept. */
  wants(digest: Digest): boolean {
    return this.#manifest === null || this.#digests.has(digest);
  }

  get stalled(): boolean {
    const owes = this.#manifest === null || this.#asked.size > 0;
    return owes && this.#options.port.nowUs() - this.#deliveredUs >= STALL_US;
  }

  ask(): void {
    const nowUs = this.#options.port.nowUs();
    if (this.#manifest === null) {
      if (nowUs - this.#manifestAskedUs < REPEAT_US) return;
      this.#manifestAskedUs = nowUs;
      this.#send({ type: "FETCH_MANIFEST", ...this.#place() });
      return;
    }
    for (const [index, askedUs] of this.#asked) if (nowUs - askedUs >= REPEAT_US) this.#askChunk(index, nowUs);
    while (this.#asked.size < ASKED_MAX && this.#arrivedBytes + this.#stagingBytes < UNSTAGED_BYTES_MAX) {
      const index = this.#toAsk.pop();
      if (index === undefined) return;
      if (this.#isHeld(index)) continue;
      if (this.#asked.size === 0) this.#deliveredUs = nowUs;
      this.#askChunk(index, nowUs);
    }
  }

  /** Earlier requests may be lost, so they are repeated at once. */
  reconnected(): void {
    this.#manifestAskedUs = Number.NEGATIVE_INFINITY;
    for (const index of this.#asked.keys()) this.#asked.set(index, Number.NEGATIVE_INFINITY);
  }

  /** Null if the answer was used or does not belong to this fetch; likewise `onChunk`. */
  onManifest({ instance, root, manifest }: MessageOf<"MANIFEST">): FetchFailure | null {
    if (this.#manifest !== null || !this.#isOurs(instance, root)) return null;
    const { crypto, header, held, port } = this.#options;
    if (manifest.length === 0 && header.chunks > 0) return GONE;
    if (crypto.sha256(manifest) !== header.manifest) return lie("MANIFEST_DIGEST");
    const chunks = decoded(() => decodeManifest(manifest));
    if (isRejection(chunks)) return lie("MANIFEST_MALFORMED");
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.bytes, 0);
    if (chunks.length !== header.chunks || bytes !== header.bytes) return lie("MANIFEST_SIZE");
    const digests = new Set(chunks.map((chunk) => chunk.digest));
    // No two chunks of a correct manifest are equal, because the keys rise.
    if (digests.size !== chunks.length) return lie("MANIFEST_TWICE");
    this.#manifest = chunks;
    this.#digests = digests;
    this.#toAsk = chunks.flatMap(({ digest }, index) => (held.has(digest) ? [] : [index])).reverse();
    for (const { digest, bytes } of chunks) {
      if (held.has(digest)) this.#stagedBytes += bytes;
      else this.#missing.set(digest, bytes);
    }
    this.#deliveredUs = port.nowUs();
    this.#options.retain(digests);
    return null;
  }

  onChunk({ instance, root, index, chunk }: MessageOf<"CHUNK">): FetchFailure | null {
    const summary = this.#manifest?.[index];
    if (!summary || !this.#asked.has(index) || !this.#isOurs(instance, root)) return null;
    if (chunk.length === 0) return GONE;
    const { crypto, port } = this.#options;
    const { digest, bytes } = summary;
    if (chunk.length !== bytes || crypto.sha256(chunk) !== digest) return lie("CHUNK_DIGEST");
    const entries = decoded(() => decodeChunk(chunk));
    if (isRejection(entries)) return lie("CHUNK_MALFORMED");
    this.#asked.delete(index);
    this.#deliveredUs = port.nowUs();
    this.#receivedBytes += bytes;
    if (!this.#isHeld(index)) {
      this.#arrived.push({ digest, bytes, entries });
      this.#arrivedBytes += bytes;
    }
    const last = this.#asked.size === 0 && this.#toAsk.every((other) => this.#isHeld(other));
    if (this.#arrivedBytes >= STAGE_BYTES || last) this.flush();
    return null;
  }

  onStaged(digests: readonly Digest[]): void {
    for (const digest of digests) {
      this.#stagingBytes -= this.#staging.get(digest) ?? 0;
      this.#staging.delete(digest);
      this.#stagedBytes += this.#missing.get(digest) ?? 0;
      this.#missing.delete(digest);
    }
  }

  /** Writes all chunks that have arrived, so that they outlast this donor. */
  flush(): void {
    const chunks = this.#arrived;
    if (chunks.length === 0) return;
    this.#arrived = [];
    for (const { digest, bytes } of chunks) this.#staging.set(digest, bytes);
    this.#stagingBytes += this.#arrivedBytes;
    this.#arrivedBytes = 0;
    this.#options.stage(chunks);
  }

  #isHeld(index: number): boolean {
    const digest = this.#manifest?.[index]?.digest;
    return digest !== undefined && this.#options.held.has(digest);
  }

  #isOurs(instance: number, root: Digest): boolean {
    return instance === this.#options.header.instance && root === this.#options.root;
  }

  #place(): { view: number; regency: number; instance: number; root: Digest } {
    const { view, header, root } = this.#options;
    return { view, regency: 0, instance: header.instance, root };
  }

  #askChunk(index: number, nowUs: number): void {
    this.#asked.set(index, nowUs);
    this.#send({ type: "FETCH_CHUNK", ...this.#place(), index });
  }

  #send(message: MessageOf<"FETCH_MANIFEST"> | MessageOf<"FETCH_CHUNK">): void {
    this.#options.port.send(this.#options.donor, message);
  }
}
