import { expect, test, vi } from "vitest";
import { cacheSignatures } from "../../../../apps/backup/offer-poll.ts";
import { concat, utf8 } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto, signKeyOf } from "../../../../protocol/crypto/node.ts";

test("a valid signature in offers is verified once, and vouches for no other key, statement or signature", () => {
  const verifyRelayed = vi.fn(nodeCrypto.verifyRelayed);
  const cached = cacheSignatures({ ...nodeCrypto, verifyRelayed });
  const seed = new Uint8Array(32);
  const [key, data] = [signKeyOf(seed), utf8("root")];
  const signature = nodeCrypto.signer(seed)(data);
  for (let round = 0; round < 2; round++) expect(cached.verifyRelayed(key, data, signature)).toBe(true);
  expect(verifyRelayed).toHaveBeenCalledTimes(1);
  for (let round = 0; round < 2; round++) {
    expect(cached.verifyRelayed(signKeyOf(key), data, signature)).toBe(false);
    expect(cached.verifyRelayed(key, utf8("toor"), signature)).toBe(false);
    expect(cached.verifyRelayed(key, data, nodeCrypto.signer(key)(data))).toBe(false);
    expect(cached.verifyRelayed(key, utf8("roo"), concat([utf8("t"), signature]))).toBe(false);
  }
});
