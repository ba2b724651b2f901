/** Cuts entries into the chunks of an image (protocol/ordering/image.ts), with one chunk in memory at a time. */
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { ChunkBuilder, type ChunkSummary } from "../../protocol/ordering/image.ts";

/** Entries in key order. They come in pages, because awaiting each one would cost more than hashing it. */
export type EntryPages = AsyncIterable<readonly (readonly [key: string, value: Uint8Array])[]>;

/** A chunk is valid until the next one is taken. */
export async function* chunksOf(pages: EntryPages): AsyncGenerator<Uint8Array> {
  const builder = new ChunkBuilder();
  for await (const page of pages) {
    for (const { 0: key, 1: value } of page) if (builder.add(key, value)) yield builder.take() as Uint8Array;
  }
  const last = builder.take();
  if (last) yield last;
}

export async function manifestOf(crypto: Crypto, pages: EntryPages): Promise<ChunkSummary[]> {
  const manifest: ChunkSummary[] = [];
  for await (const chunk of chunksOf(pages)) manifest.push({ digest: crypto.sha256(chunk), bytes: chunk.length });
  return manifest;
}
