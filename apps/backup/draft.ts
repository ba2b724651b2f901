/**
 * The file that a save writes. Each plan begins it anew, with the verified chunks that it shares with the plan before.
 */
import { open, rename, rm } from "node:fs/promises";
import { type Digest, utf8 } from "../../protocol/base/bytes.ts";
import { encode } from "../../protocol/base/codec.ts";
import { assert } from "../../protocol/base/errors.ts";
import { type ClusterFile, clusterFileText } from "../../protocol/membership/cluster.ts";
import { encodeLink, type ViewChain } from "../../protocol/membership/view-chain.ts";
import { type ChunkSummary, encodeManifest } from "../../protocol/ordering/image.ts";
import { imageHeaderSchema } from "../../protocol/ordering/messages.ts";
import { reasonOf } from "../../server/recovery/reasons.ts";
import { type ChunkPlacer, type Extent, readChunkAt, SnapshotWriter } from "../../server/snapshot/file.ts";
import { PlanFailed } from "./failures.ts";
import type { Plan } from "./plan.ts";

export class Draft {
  readonly #path: string;
  readonly #clusterFile: ClusterFile;
  #writer: SnapshotWriter | null = null;
  #place: ChunkPlacer | null = null;
  #chunks = new Map<Digest, Extent>();
  #root: Digest | null = null;

  constructor(path: string, clusterFile: ClusterFile) {
    this.#path = path;
    this.#clusterFile = clusterFile;
  }

  /** The sizes of the chunks in the file, by digest. */
  get held(): Map<Digest, number> {
    return new Map([...this.#chunks].map(([digest, { length }]) => [digest, length]));
  }

  /** The checkpoint of which the file has chunks. */
  get heldRoot(): Digest | null {
    return this.#chunks.size > 0 ? this.#root : null;
  }

  get writer(): SnapshotWriter {
    assert(this.#writer, "the file is begun before it is written");
    return this.#writer;
  }

  /** @throws PlanFailed if the manifest has a false size for a chunk that is already in the file */
  async begin(chain: ViewChain, plan: Plan, manifest: readonly ChunkSummary[]): Promise<void> {
    const kept = new Map<Digest, Extent>();
    for (const { digest, bytes } of manifest) {
      const extent = this.#chunks.get(digest);
      if (extent && extent.length !== bytes) throw new PlanFailed(reasonOf("MANIFEST_SIZE"), "lied", [plan.donor]);
      if (extent) kept.set(digest, extent);
    }
    const earlier = `${this.#path}.earlier`;
    if (kept.size > 0) await rename(this.#path, earlier);
    this.#chunks = new Map();
    this.#root = plan.root;
    const writer = await SnapshotWriter.create(this.#path);
    this.#writer = writer;
    await writer.add("cluster", utf8(clusterFileText(this.#clusterFile)));
    for (const link of chain.linksFrom(0)) await writer.add("link", encodeLink(link));
    await writer.add("header", encode(imageHeaderSchema, plan.header));
    await writer.add("manifest", encodeManifest(manifest));
    this.#place = writer.reserveChunks(manifest);
    if (kept.size > 0) await this.#moveChunks(earlier, kept);
  }

  async #moveChunks(from: string, chunks: ReadonlyMap<Digest, Extent>): Promise<void> {
    const file = await open(from, "r");
    try {
      for (const [digest, extent] of chunks) await this.addChunk(digest, await readChunkAt(file, extent, digest));
    } finally {
      await file.close();
    }
    await rm(from);
  }

  async addChunk(digest: Digest, chunk: Uint8Array): Promise<void> {
    assert(this.#place, "the file is begun before it is written");
    this.#chunks.set(digest, { position: await this.#place(digest, chunk), length: chunk.length });
  }

  /** Closes the file of a plan that has failed. Its chunks stay. */
  async abandon(): Promise<void> {
    await this.#writer?.abort();
    this.#writer = null;
    this.#place = null;
  }
}
