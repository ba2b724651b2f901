/**
 * A checkpoint with entries at their boundaries and consistent digests. A replica loads it before others can refute its
 * root.
 */
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import type { Position } from "../../protocol/base/position.ts";
import { ChunkBuilder, encodeManifest, imageHeader, rootOf } from "../../protocol/ordering/image.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import { SIGNATURE_BYTES } from "../../protocol/ordering/request.ts";
import type { Random } from "../simulation/random.ts";
import type { World } from "../simulation/world.ts";
import { atBoundaries, withBoundaryInside } from "./boundaries.ts";

/** Puts the forged checkpoint into a donor's message, or returns null if the message is not about it. */
export type ForgedImage = (message: Message) => Message | null;

export function forgeEntries(random: Random, stored: ReadonlyMap<string, Uint8Array>): Map<string, Uint8Array> {
  const entries = new Map(stored);
  for (let left = Math.min(stored.size, 1 + random.below(3)); left > 0; left--) {
    const [key, value] = random.pick([...stored]);
    if (random.chance(0.1)) entries.delete(key);
    else if (random.chance(0.2)) entries.set(latin1(withBoundaryInside(random, bytesOf(key))), value);
    else entries.set(key, random.chance(0.8) ? withBoundaryInside(random, value) : atBoundaries(random, value, 1));
  }
  return entries;
}

export function forgeImage(world: World, applied: Position, stored: ReadonlyMap<string, Uint8Array>): ForgedImage {
  const {
    crypto,
    view,
    scheduler: { random },
  } = world;
  const entries = forgeEntries(random, stored);
  const builder = new ChunkBuilder();
  const chunks: Uint8Array[] = [];
  for (const [at, key] of [...entries.keys()].sort().entries()) {
    if (builder.add(key, entries.get(key) as Uint8Array) || at === entries.size - 1)
      chunks.push(new Uint8Array(builder.take() ?? []));
  }
  const summaries = chunks.map((chunk) => ({ digest: crypto.sha256(chunk), bytes: chunk.length }));
  const header = imageHeader(
    crypto,
    { ...applied, timestampMs: atBoundaries(random, applied.timestampMs, 0.2) },
    summaries,
  );
  const root = rootOf(crypto, view, header);
  const roots = [{ instance: header.instance, root, signature: new Uint8Array(SIGNATURE_BYTES) }];
  return (message) => {
    if (message.type === "OFFER") return { ...message, checkpoints: [header], roots };
    if (message.type === "MANIFEST" && message.root === root)
      return { ...message, manifest: encodeManifest(summaries) };
    if (message.type !== "CHUNK" || message.root !== root) return null;
    world.trace.count("fuzz: forged chunks");
    return { ...message, chunk: chunks[message.index] ?? message.chunk };
  };
}
