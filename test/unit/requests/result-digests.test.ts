/** The digests of large results of reads. */
import { expect, test } from "vitest";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { ResultDigests } from "../../../server/requests/result-digests.ts";

const BYTES = 64 * 1024;

function counted() {
  const calls = { hashes: 0 };
  const sha256 = (data: Uint8Array) => {
    calls.hashes++;
    return nodeCrypto.sha256(data);
  };
  return { calls, digests: new ResultDigests({ ...nodeCrypto, sha256 }) };
}

test("the same large result is hashed once, and a result with another byte gets its own digest", () => {
  const { calls, digests } = counted();
  for (const first of [1, 1, 1, 2, 2]) {
    const result = new Uint8Array(BYTES).fill(first, 0, 1);
    expect(digests.of(result)).toBe(nodeCrypto.sha256(result));
  }
  expect(calls.hashes).toBe(2);
});

test("only the newest 4 MiB of results are kept", () => {
  const { calls, digests } = counted();
  const read = (value: number) => digests.of(new Uint8Array(BYTES).fill(value));
  for (let value = 0; value <= 64; value++) read(value);
  read(1);
  expect(calls.hashes).toBe(65);
  read(0);
  expect(calls.hashes).toBe(66);
});
