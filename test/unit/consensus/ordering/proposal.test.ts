/** How a replica decodes a proposed batch (protocol section 4.2). */
import { expect, test } from "vitest";
import { isRejection } from "../../../../protocol/base/errors.ts";
import { encodeBatch, hashBatch } from "../../../../protocol/ordering/batch.ts";
import { decodeRequest, encodeRequest, type Request } from "../../../../protocol/ordering/request.ts";
import { candidateOf } from "../../../../server/consensus/agreement/proposal.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import type { CoreContext } from "../../../../server/consensus/state/context.ts";
import { CLUSTER, ENVELOPE, GENESIS } from "../../../simulation/core-cluster.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";

/** All these requests have the same client, session and sequence. */
function largeRequest(lastByte: number): Request {
  const command = new Uint8Array(20_000).fill(lastByte, -1);
  const fields = { session: 1, sequence: 1, ackedBelow: 1, kind: "ordered", deadlineMs: 0 } as const;
  return decodeRequest(
    fastCrypto,
    encodeRequest({ cluster: CLUSTER, client: CLUSTER, ...fields, commands: [command] }),
  );
}

test("a follower that decodes a proposal reuses its pending copy of a large request only if all bytes are equal", () => {
  const queue = new RequestQueue();
  const pending = largeRequest(1);
  queue.add(pending, ENVELOPE, 0, 0);
  const proposed = ({ bytes }: Request): Request | undefined => {
    const context = { crypto: fastCrypto, cluster: CLUSTER } as CoreContext;
    const batch = encodeBatch({ instance: 1, timestampMs: 1, requests: [bytes] });
    const candidate = candidateOf(context, sourceOf(queue), { instance: 0, digest: GENESIS, timestampMs: 0 }, batch);
    return isRejection(candidate) ? undefined : candidate.batch.requests[0];
  };
  expect(proposed(largeRequest(1))).toBe(pending);
  expect(proposed(largeRequest(2))?.digest).toBe(largeRequest(2).digest);
});

test("decoding a batch in the QBT3 format hashes a large request once, or not at all if log verification has hashed it", () => {
  const request = largeRequest(1);
  const batch = encodeBatch({ instance: 1, timestampMs: 1, requests: [request.bytes], outlined: true });
  const digests = hashBatch(fastCrypto, batch);
  for (const known of [{}, { digests }]) {
    let largeHashes = 0;
    const sha256 = (data: Uint8Array) => {
      if (data.length >= request.bytes.length) largeHashes++;
      return fastCrypto.sha256(data);
    };
    const context = { crypto: { ...fastCrypto, sha256 }, cluster: CLUSTER } as CoreContext;
    const position = { instance: 0, digest: GENESIS, timestampMs: 0 };
    const candidate = candidateOf(context, sourceOf(new RequestQueue()), position, batch, known);
    expect(candidate).toMatchObject({ batchDigest: digests.batch, batch: { requests: [{ digest: request.digest }] } });
    expect(largeHashes).toBe(known.digests ? 0 : 1);
  }
});

function sourceOf(queue: RequestQueue) {
  return { lookUp: queue.authentic.bind(queue), guessDigest: (key: string) => queue.find(key)?.request.digest };
}
