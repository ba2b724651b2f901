/** The Node.js key file reader gives the same keys and the same errors as the portable one. */
import { describe, expect, it } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { keyFileFrom } from "../../../../protocol/config/file-text.ts";
import { keysFrom } from "../../../../protocol/config/node-keys.ts";
import { keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";

const errorOf = (read: () => unknown): unknown => {
  try {
    return read();
  } catch (error) {
    return String(error);
  }
};

describe("the Node.js key file reader", () => {
  it("returns the same keys as the browser-compatible reader", () => {
    for (const role of ["client", "admin", "replica"] as const) {
      const identity = newIdentity(nodeCrypto);
      const bytes = utf8(keyFileText(role, identity));
      expect(utf8(keyFileText(role, keysFrom(bytes, "a.key").identity))).toEqual(bytes);
      expect(keysFrom(bytes, "a.key")).toEqual(keyFileFrom(bytes, "a.key"));
    }
  });

  it("rejects a mismatched public key with the same error as the browser-compatible reader", () => {
    const [own, other] = [newIdentity(nodeCrypto), newIdentity(nodeCrypto)];
    for (const wrong of [{ signKey: other.signKey }, { boxKey: other.boxKey }]) {
      const bytes = utf8(keyFileText("client", { ...own, ...wrong }));
      const message = errorOf(() => keysFrom(bytes, "a.key"));
      expect(message).toContain("public keys do not match its secret keys");
      expect(message).toBe(errorOf(() => keyFileFrom(bytes, "a.key")));
    }
  });
});
