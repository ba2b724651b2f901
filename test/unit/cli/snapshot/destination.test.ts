/** Which files a snapshot may replace. */
import { writeFileSync } from "node:fs";
import { expect, it, onTestFinished } from "vitest";
import { destinationAt } from "../../../../cli/snapshot/destination.ts";
import { keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { temporaryFolder } from "../streams.ts";

it("a snapshot replaces an existing file, unless that holds a private key", () => {
  const folder = temporaryFolder();
  onTestFinished(folder.remove);
  const path = folder.in("file");
  writeFileSync(path, "older");
  expect(destinationAt(path, process).type).toBe("file");
  writeFileSync(path, keyFileText("client", newIdentity(nodeCrypto)));
  expect(() => destinationAt(path, process)).toThrow("holds a private key");
});
