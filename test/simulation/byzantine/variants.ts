/** Another batch for the same place: what a liar shows instead of what correct code proposed. */

import { type Digest, utf8 } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { type Batch, batchDigestOf, decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import { encodeRequest, type Request } from "../../../protocol/ordering/request.ts";
import type { KnownBatch } from "./guild.ts";
import type { Liar } from "./tactic.ts";

export interface Proposed {
  readonly batch: Uint8Array;
  readonly envelopes: readonly Uint8Array[];
}

function batchOf({ guild }: Liar, bytes: Uint8Array): Batch | null {
  const batch = decoded(() => decodeBatch(guild.crypto, bytes));
  return isRejection(batch) ? null : batch;
}

/** With a slightly later time or other requests: valid for a replica that sees only this one. */
export function validVariant(liar: Liar, { batch: bytes, envelopes }: Proposed): KnownBatch | null {
  const { guild, random } = liar;
  const batch = batchOf(liar, bytes);
  if (!batch) return null;
  const { instance, timestampMs, outlined, elapsedMs } = batch;
  const requests = batch.requests.map((request) => request.bytes);
  const how = random.below(3);
  const kept = how === 0 ? requests : how === 1 ? requests.slice(1) : requests.toReversed();
  const beside = how === 0 ? envelopes : how === 1 ? envelopes.slice(1) : envelopes.toReversed();
  const moved = how === 0 || random.chance(0.5) ? timestampMs + 1 : timestampMs;
  return guild.learnBatch(encodeBatch({ instance, timestampMs: moved, requests: kept, outlined, elapsedMs }), beside);
}

/** With a request that no client made, under another request's envelope; or in a format that is too new. */
export function fabricatedVariant(liar: Liar, { batch: bytes, envelopes }: Proposed): KnownBatch | null {
  const { guild, random } = liar;
  const batch = batchOf(liar, bytes);
  if (!batch || batch.requests.length === 0) return null;
  const victim = random.below(batch.requests.length);
  const { instance, timestampMs, outlined, elapsedMs } = batch;
  const how = random.below(3);
  if (!outlined && batch.upgrade === undefined && timestampMs % 8 === 0) {
    // The true requests, but in the format of a level that is probably not in force.
    const requests = batch.requests.map((request) => request.bytes);
    return guild.learnBatch(encodeBatch({ instance, timestampMs, requests, outlined: true }), envelopes);
  }
  const requests = batch.requests.map((request, at) => (at === victim ? fabricated(request, how) : request.bytes));
  return guild.learnBatch(encodeBatch({ instance, timestampMs, requests, outlined, elapsedMs }), envelopes);
}

/** A batch of one request that no client made, for the next instance or the one after it. */
export function inventedBatch(liar: Liar): KnownBatch | null {
  const { guild, random } = liar;
  const known = guild.batches.findLast(({ envelopes }) => envelopes.length > 0);
  const batch = known ? batchOf(liar, known.bytes) : null;
  const [request] = batch?.requests ?? [];
  if (!batch || !request) return null;
  const instance = guild.instance + random.below(2);
  const { timestampMs } = batch;
  return guild.learnBatch(encodeBatch({ instance, timestampMs, requests: [fabricated(request, random.below(3))] }), []);
}

/**
 * The bytes whose SHA-256 is the batch's digest: the outline of a "QBT3" batch with a large request, else the batch.
 */
export function hashedPart(crypto: Crypto, batch: Uint8Array): Uint8Array {
  let last = batch;
  const sha256 = (data: Uint8Array): Digest => {
    last = Uint8Array.from(data);
    return crypto.sha256(data);
  };
  batchDigestOf({ ...crypto, sha256 }, batch);
  return last;
}

function fabricated(request: Request, how: number): Uint8Array {
  if (how === 0) return encodeRequest({ ...request, sequence: request.sequence + 1 });
  if (how === 1) return encodeRequest({ ...request, commands: [utf8("never issued")] });
  return encodeRequest({ ...request, session: request.session + 1 });
}
