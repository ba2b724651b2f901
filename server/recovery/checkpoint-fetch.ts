/**
 * Fetches the chunks that the donor's manifest lists (protocol section 6). If they arrive slowly, *secondary* sources
 * send the chunks that their own checkpoints share, so the donor's link does not set the pace.
 *
 * Invariants
 * 1. Only verified chunks of the donor's manifest are staged.
 * 2. The chunks that are requested, have arrived, or are being written are bounded.
 * 3. Chunks are identified by digest. A staged chunk is not fetched again, even from another donor or after a restart.
 * 4. A chunk is requested from a second source only if that source is idle and much faster.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { Progress } from "../../protocol/ordering/progress.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { ChunkSource, type FetchFailure, type OfferedCheckpoint, type SourceContext } from "./chunk-source.ts";
import type { VerifiedChunk } from "./transfer-contract.ts";

const MIB = 1024 * 1024;
/** No more chunks are requested while this many bytes are waiting to be written. */
const UNSTAGED_BYTES_MAX = 8 * MIB;
/** Chunks are written in groups of this size. */
const STAGE_BYTES = 4 * MIB;
/** Secondary sources are added if a review period brings fewer bytes than this. Faster transfers are usually CPU-bound. */
const REVIEW_US = 5_000_000;
const REVIEW_BYTES = 40 * MIB;
const SLOW_WINDOW_US = 60_000_000;
/** A donor that delivers fewer bytes per window on its own is slow, and is replaced if there is another. */
const SLOW_WINDOW_BYTES = 32 * MIB;

export interface CheckpointFetchOptions extends SourceContext {
  readonly donor: OfferedCheckpoint;
  /** The checkpoints of the other members, best first. */
  readonly others: () => readonly OfferedCheckpoint[];
  /** Maximum number of secondary sources: enough that they and the donor include a correct member. */
  readonly secondariesMax: number;
  /** The staged chunks by digest. */
  readonly held: ReadonlyMap<Digest, number>;
  readonly retain: (digests: ReadonlySet<Digest>) => void;
  readonly stage: (chunks: readonly VerifiedChunk[]) => void;
  /** Reports a secondary source that sent false data. */
  readonly lied: (member: ReplicaId, code: string) => void;
}

interface Period {
  readonly sinceUs: number;
  readonly bytes: number;
}

export class CheckpointFetch {
  bytes = 0;
  readonly #options: CheckpointFetchOptions;
  readonly #donor: ChunkSource;
  readonly #sources = new Map<ReplicaId, ChunkSource>();
  readonly #addedUs = new Map<ReplicaId, number>();
  /** The sizes of the chunks that have not arrived. */
  readonly #missing = new Map<Digest, number>();
  #arrived: VerifiedChunk[] = [];
  readonly #staging = new Map<Digest, number>();
  #arrivedBytes = 0;
  #stagingBytes = 0;
  #receivedBytes = 0;
  #review: Period;
  #window: Period;

  constructor(options: CheckpointFetchOptions) {
    this.#options = options;
    this.#donor = new ChunkSource(options, options.donor);
    this.#sources.set(options.donor.member, this.#donor);
    this.#window = { sinceUs: options.port.nowUs(), bytes: 0 };
    this.#review = this.#window;
  }

  get complete(): boolean {
    return this.#donor.manifest !== null && this.#missing.size + this.#arrived.length + this.#staging.size === 0;
  }

  /** Bytes received. Unlike `bytes`, excludes chunks that were already staged. */
  get receivedBytes(): number {
    return this.#receivedBytes;
  }

  get partialBytes(): number {
    return [...this.#sources.values()].reduce((sum, source) => sum + source.partialBytes, 0);
  }

  /**
   * Whether the donor is slow. False if all secondary sources are delivering too, because the local link is then the bottleneck. May start
   * a new measurement window.
   */
  get slow(): boolean {
    const { sinceUs, bytes } = this.#window;
    const nowUs = this.#options.port.nowUs();
    if (nowUs - sinceUs < SLOW_WINDOW_US) return false;
    this.#window = { sinceUs: nowUs, bytes: this.bytes };
    const delivering = [...this.#sources.values()].filter((source) => source.receivedBytes > 0).length;
    const gained = this.bytes - bytes;
    const endsSoon = this.#options.donor.header.bytes - this.bytes < gained;
    return gained < SLOW_WINDOW_BYTES && !endsSoon && delivering <= this.#options.secondariesMax;
  }

  get stalled(): boolean {
    return this.#donor.stalled;
  }

  ask(): void {
    const hasRoom = this.#arrivedBytes + this.#stagingBytes < UNSTAGED_BYTES_MAX;
    for (const source of this.#sources.values()) {
      if (source !== this.#donor && source.stalled) this.#remove(source);
      else {
        source.repeat();
        if (hasRoom) this.#askFrom(source);
      }
    }
    if (hasRoom) this.#reviewSources();
  }

  #askFrom(source: ChunkSource): void {
    const all = [...this.#sources.values()];
    source.ask((digest) => this.#missing.has(digest) && !all.some((other) => other.owes(digest)));
    if (!source.idle) return;
    const late = new Set(
      all.flatMap((other) => other.outpacedBy(source)).filter((digest) => this.#missing.has(digest)),
    );
    if (late.size === 0) return;
    source.rewind();
    source.ask((digest) => late.has(digest));
  }

  /** Periodically replaces idle secondary sources with other members. */
  #reviewSources(): void {
    const { port, others, secondariesMax, donor } = this.#options;
    const nowUs = port.nowUs();
    if (nowUs - this.#review.sinceUs < REVIEW_US) return;
    const gained = this.#receivedBytes - this.#review.bytes;
    this.#review = { sinceUs: nowUs, bytes: this.#receivedBytes };
    if (this.#missing.size === 0 || gained >= Math.min(REVIEW_BYTES, donor.header.bytes - this.bytes)) return;
    for (const source of this.#sources.values()) if (source !== this.#donor && source.idle) this.#remove(source);
    const addedUs = ({ member }: OfferedCheckpoint): number => this.#addedUs.get(member) ?? nowUs - SLOW_WINDOW_US;
    const rested = others().filter(
      (other) => !this.#sources.has(other.member) && nowUs - addedUs(other) >= SLOW_WINDOW_US,
    );
    for (const other of rested.slice(0, secondariesMax + 1 - this.#sources.size)) {
      this.#addedUs.set(other.member, nowUs);
      this.#sources.set(other.member, new ChunkSource(this.#options, other));
    }
  }

  #remove(source: ChunkSource): void {
    this.#sources.delete(source.checkpoint.member);
    for (const other of this.#sources.values()) other.rewind();
  }

  reconnected(member: ReplicaId): void {
    this.#sources.get(member)?.reconnected();
  }

  onProgress(from: ReplicaId, progress: Progress): void {
    this.#sources.get(from)?.onProgress(progress);
  }

  /** Returns only a failure of the donor. */
  onAnswer(from: ReplicaId, message: MessageOf<"MANIFEST"> | MessageOf<"CHUNK">): FetchFailure | null {
    const source = this.#sources.get(from);
    if (!source) return null;
    const known = this.#donor.manifest;
    const result = message.type === "CHUNK" ? source.onChunk(message) : source.onManifest(message);
    if (this.#donor.manifest !== known) this.#plan();
    if (result === null) return null;
    if ("entries" in result) return this.#take(result);
    if (source === this.#donor) return result;
    if (result.type === "lied") this.#options.lied(from, result.code);
    this.#remove(source);
    return null;
  }

  #plan(): void {
    const { held, retain } = this.#options;
    const chunks = this.#donor.manifest ?? [];
    for (const { digest, bytes } of chunks) {
      if (held.has(digest)) this.bytes += bytes;
      else this.#missing.set(digest, bytes);
    }
    retain(new Set(chunks.map(({ digest }) => digest)));
  }

  #take(chunk: VerifiedChunk): FetchFailure | null {
    const bytes = this.#missing.get(chunk.digest);
    if (bytes === undefined) return null;
    if (bytes !== chunk.bytes) return { type: "lied", code: "MANIFEST_SIZE" };
    this.#missing.delete(chunk.digest);
    this.#arrived.push(chunk);
    this.#arrivedBytes += bytes;
    this.#receivedBytes += bytes;
    this.bytes += bytes;
    if (this.#arrivedBytes >= STAGE_BYTES || this.#missing.size === 0) this.flush();
    return null;
  }

  onStaged(digests: readonly Digest[]): void {
    for (const digest of digests) {
      this.#stagingBytes -= this.#staging.get(digest) ?? 0;
      this.#staging.delete(digest);
    }
  }

  /** Writes all chunks that have arrived, so that they are kept if the donor changes. */
  flush(): void {
    const chunks = this.#arrived;
    if (chunks.length === 0) return;
    this.#arrived = [];
    for (const { digest, bytes } of chunks) this.#staging.set(digest, bytes);
    this.#stagingBytes += this.#arrivedBytes;
    this.#arrivedBytes = 0;
    this.#options.stage(chunks);
  }
}
