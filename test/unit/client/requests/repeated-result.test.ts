/** The digests of large results that a client gets again and again. */
import { expect, test } from "vitest";
import { RepeatedResult } from "../../../../client/requests/repeated-result.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";

const resultWith = (last: number): Uint8Array => new Uint8Array(64 * 1024).fill(last, -1);

test("a repeated result is hashed only twice, and a result with another byte gets its own digest", () => {
  let hashes = 0;
  const sha256 = (data: Uint8Array) => {
    hashes++;
    return nodeCrypto.sha256(data);
  };
  const results = new RepeatedResult({ ...nodeCrypto, sha256 });
  for (const last of [1, 1, 1, 1, 2, 1]) {
    expect(results.sha256(resultWith(last))).toBe(nodeCrypto.sha256(resultWith(last)));
  }
  expect(hashes).toBe(3);
});

test("a caller who changes a result does not make other bytes pass for it", () => {
  const results = new RepeatedResult(nodeCrypto);
  const result = resultWith(1);
  results.sha256(result);
  results.sha256(result);
  result.fill(2, -1);
  expect(results.sha256(resultWith(2))).toBe(nodeCrypto.sha256(resultWith(2)));
});
