import { expect, test } from "vitest";
import { grantBody } from "../../../client/base/grant-arguments.ts";
import { newIdentity } from "../../../client/index.ts";
import { publicKeysBytes } from "../../../protocol/crypto/identity.ts";

test("the SDK refuses a grant of write rights to more than 256 prefixes, and the error states the limit", () => {
  const keys = publicKeysBytes(newIdentity());
  const write = Array.from({ length: 257 }, (_, index) => `app/${index}/`);
  expect(() => grantBody({ keys, write })).toThrow("256 to write, not 257");
  expect(grantBody({ keys, write: write.slice(1) }).length).toBeGreaterThan(0);
});
