/** The digest of a batch (protocol section 1, "Batch digest"). */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { bytesOf, concat, utf8 } from "../../../../protocol/base/bytes.ts";
import { Writer } from "../../../../protocol/base/layout.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { batchDigestOf, encodeBatch, hashBatch } from "../../../../protocol/ordering/batch.ts";

const PLACE = { instance: 3, timestampMs: 5 };
const SMALL = new Uint8Array(511).fill(1);
const LARGE = new Uint8Array(512).fill(2);

const { sha256 } = nodeCrypto;
const digestOf = (bytes: Uint8Array) => batchDigestOf(nodeCrypto, bytes);
const outlined = (requests: readonly Uint8Array[]) => encodeBatch({ ...PLACE, requests, outlined: true });

const BATCH = outlined([SMALL, LARGE, SMALL]);
const OUTLINE = new Writer()
  .raw(utf8("QBT3"))
  .u53(3)
  .u53(5)
  .u32(3)
  .bytes(SMALL)
  .u32(512)
  .rawLatin1(sha256(LARGE))
  .bytes(SMALL)
  .finish();

describe("the digest of a request batch (protocol section 1)", () => {
  test("is the hash of all its bytes in the older batch formats QBT1 and QBT2", () => {
    for (const upgrades of [false, true]) {
      const bytes = encodeBatch({ ...PLACE, requests: [LARGE], upgrades });
      expect(digestOf(bytes)).toBe(sha256(bytes));
    }
  });

  test("hashes each large request's digest in place of the request in the newer batch format QBT3", () => {
    expect(digestOf(BATCH)).toBe(sha256(OUTLINE));
    expect(digestOf(outlined([SMALL]))).toBe(sha256(outlined([SMALL])));
    expect(hashBatch(nodeCrypto, BATCH)).toEqual({ batch: sha256(OUTLINE), requests: new Map([[1, sha256(LARGE)]]) });
  });

  test("changes when any byte is changed, or the batch is truncated or extended", () => {
    const others = [BATCH, concat([BATCH, Uint8Array.of(0)])];
    for (let at = 0; at < BATCH.length; at++) {
      others.push(
        BATCH.subarray(0, at),
        BATCH.map((byte, index) => (index === at ? byte ^ 1 : byte)),
      );
    }
    expect(new Set(others.map(digestOf)).size).toBe(others.length);
  });

  test("does not collide with a batch that contains a large request's digest instead of the request", () => {
    expect(digestOf(OUTLINE)).not.toBe(digestOf(BATCH));
    expect(digestOf(outlined([SMALL, bytesOf(sha256(LARGE)), SMALL]))).not.toBe(digestOf(BATCH));
  });

  test("can be computed for malformed batches without throwing", async () => {
    await fc.assert(
      fc.property(fc.nat(40), fc.uint8Array({ maxLength: 100 }), (kept, rest) => {
        expect(digestOf(concat([BATCH.subarray(0, kept), rest]))).toHaveLength(32);
      }),
    );
  });
});
