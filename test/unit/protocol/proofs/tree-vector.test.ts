/** The test vector in docs/reference/receipts.md, which third-party implementations rely on. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { hex } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { writeProof } from "../../../../protocol/proofs/proof-write.ts";
import { Tree } from "../../../../protocol/proofs/tree.ts";
import { leafHash } from "../../../../protocol/proofs/tree-hashes.ts";
import { rangeOfKey } from "../../../../protocol/store/key-ranges.ts";
import { entryWith } from "./tree-definition.ts";

test("the Merkle tree produces the root and proof of the documented test vector", () => {
  const docs = readFileSync(new URL("../../../../docs/reference/receipts.md", import.meta.url), "utf8");
  const [, root, digits = ""] = /### A vector.*?root \| `(\w+)`.*?```(.*?)```/s.exec(docs) ?? [];
  const keys = ["a", "ab", "b"];
  const entryOf = (key: string) => {
    const at = keys.indexOf(key) + 1;
    return entryWith(`${at}`, { createRevision: at, modRevision: at, version: 1, timeMs: 0, writer: null });
  };
  const tree = new Tree(nodeCrypto);
  for (const key of keys) tree.set(key, leafHash(nodeCrypto, key, entryOf(key)));
  const proof = writeProof(tree, rangeOfKey("ab"), entryOf);
  expect([hex(tree.root()), hex(proof)]).toEqual([root, digits.replace(/\s/g, "")]);
});
