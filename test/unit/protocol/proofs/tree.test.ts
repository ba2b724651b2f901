// Tier: slow-unit
/** Compares the tree with its reference definition, and runs the checker on every possible proof of small trees. */
import { describe, expect, it } from "vitest";
import { hex } from "../../../../protocol/base/bytes.ts";
import { Malformed } from "../../../../protocol/base/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { portableCrypto } from "../../../../protocol/crypto/portable.ts";
import { checkProof, type ProvenPage } from "../../../../protocol/proofs/proof-check.ts";
import { type LeafEntry, writeProof } from "../../../../protocol/proofs/proof-write.ts";
import { Tree } from "../../../../protocol/proofs/tree.ts";
import { DEPTH_MAX, leafHash } from "../../../../protocol/proofs/tree-hashes.ts";
import { EVERY_KEY, type KeyRange, rangeOfKey } from "../../../../protocol/store/key-ranges.ts";
import { type Random, seeded } from "../../../simulation/random.ts";
import { searched, variants } from "../../../support/soak.ts";
import { type Entries, entryIn, entryWith, items, pruningsOf, rootOf, shapeOf } from "./tree-definition.ts";

const LETTERS = "\0\x01ab\x80\xff";

function anyKey(random: Random): string {
  return Array.from({ length: 1 + random.below(3) }, () => LETTERS[random.below(LETTERS.length)]).join("");
}

function anyEntry(random: Random): LeafEntry {
  const stamp = random.below(4) === 0 ? { timeMs: 0, writer: null } : {};
  return entryWith("v".repeat(random.below(4)), { modRevision: 2 ** random.below(53) + random.below(9), ...stamp });
}

function anyRange(random: Random): KeyRange {
  const [from = "", to = ""] = [random.below(8) === 0 ? "" : anyKey(random), anyKey(random)].sort();
  return random.below(3) === 0 ? rangeOfKey(to) : { from, to: from === to || random.below(6) === 0 ? null : to };
}

function treeOf(entries: Entries): Tree {
  const tree = new Tree(nodeCrypto);
  for (const [key, entry] of entries) tree.set(key, leafHash(nodeCrypto, key, entry));
  return tree;
}

const entriesOf = (keys: readonly string[], value: string | Uint8Array = "v"): Entries => {
  const entry = entryWith(value);
  return new Map(keys.map((key) => [key, entry]));
};
const numbered = (count: number): string[] => Array.from({ length: count }, (_, n) => `k${10_000 + n}`);

function keysIn(entries: Entries, { from, to }: KeyRange): string[] {
  return [...entries.keys()].filter((key) => key >= from && (to === null || key < to)).sort();
}

function proofOf(tree: Tree, entries: Entries, range: KeyRange, limit?: number): Uint8Array {
  return writeProof(tree, range, (key) => entryIn(entries, key), limit);
}

/** The page, or the cause of the refusal. */
function verdict(proof: Uint8Array, root: string, range: KeyRange): ProvenPage | string {
  try {
    return checkProof(nodeCrypto, proof, root, range);
  } catch (error) {
    if (error instanceof Malformed) return error.code;
    throw error;
  }
}

function truePage(entries: Entries, range: KeyRange, limit: number): ProvenPage {
  const keys = keysIn(entries, range);
  return { entries: keys.slice(0, limit).map((key) => ({ key, ...entryIn(entries, key) })), next: keys[limit] ?? null };
}

describe("the Merkle tree", () => {
  it("keeps a correct root and correct range proofs after random writes, deletes and partial rehashing", () => {
    const random = seeded(1);
    for (let round = 0; round < searched(6); round++) {
      const tree = new Tree(nodeCrypto);
      const entries = new Map<string, LeafEntry>();
      for (let step = 0; step < 600; step++) {
        const deletes = random.below(10) < (step < 350 ? 2 : 9);
        const present = [...entries.keys()][random.below(entries.size + 2)];
        const key = (deletes || random.below(3) === 0 ? present : undefined) ?? anyKey(random);
        if (deletes) {
          entries.delete(key);
          tree.delete(key);
        } else {
          entries.set(key, anyEntry(random));
          tree.set(key, leafHash(nodeCrypto, key, entryIn(entries, key)));
        }
        if (random.below(4) === 0) tree.rehash(random.below(3));
        if (random.below(12) > 0) continue;
        expect([hex(tree.root()), tree.size]).toEqual([hex(rootOf(entries)), entries.size]);
        const [range, limit] = [anyRange(random), 1 + random.below(6)];
        expect(verdict(proofOf(tree, entries, range, limit), tree.root(), range)).toEqual(
          truePage(entries, range, limit),
        );
      }
    }
  });

  it("correctly hashes long keys (two-byte length prefix), and their proof verifies with browser crypto", () => {
    const entries = entriesOf([127, 128, 129, 300, KEY_BYTES_MAX].map((length) => "k".repeat(length)));
    const tree = treeOf(entries);
    expect(hex(tree.root())).toBe(hex(rootOf(entries)));
    const page = checkProof(portableCrypto, proofOf(tree, entries, EVERY_KEY), tree.root(), EVERY_KEY);
    expect(page).toEqual(truePage(entries, EVERY_KEY, 5));
  });

  it("uses at most 130 bytes per key, and reuses the memory of deleted keys", () => {
    const tree = new Tree(nodeCrypto);
    const hash = "h".repeat(32);
    for (const key of numbered(20_000)) {
      tree.set(key, hash);
      const { heap, arrays } = tree.memoryBytes;
      if (tree.size > 1000 && heap + arrays > 130 * tree.size) expect.fail(`too large with ${tree.size} keys`);
    }
    const before = tree.memoryBytes;
    for (const key of numbered(20_000)) {
      tree.delete(key);
      tree.set(`other ${key}`, hash);
    }
    expect(tree.memoryBytes).toEqual(before);
  });
});

describe("a page of a Merkle range proof", () => {
  const pageOf = (entries: Entries): ProvenPage => {
    const tree = treeOf(entries);
    return checkProof(nodeCrypto, proofOf(tree, entries, EVERY_KEY, 5000), tree.root(), EVERY_KEY);
  };

  it.each([
    ["1,000 entries", entriesOf(numbered(1200)), 1000],
    ["1 MiB of values", entriesOf(numbered(8), new Uint8Array(300_000)), 3],
    ["1 MiB of keys", entriesOf(numbered(300).map((key) => key.padEnd(KEY_BYTES_MAX - 1))), 256],
    ["a single entry of the maximum value size", entriesOf(numbered(2), new Uint8Array(VALUE_BYTES_MAX)), 1],
  ])("is limited to %s", (_, entries, length) => {
    const page = pageOf(entries);
    expect([page.entries.length, page.next]).toEqual([length, [...entries.keys()][length]]);
  });
});

describe("the Merkle proof checker", () => {
  it.each(
    variants<[string, string[]], [string, string[]]>(
      [
        ["no keys", []],
        ["one key", ["a"]],
        ["two adjacent keys", ["a", "a\0"]],
        ["keys that differ by trailing zero bytes", ["a", "a\0\0", "b"]],
        ["keys with the lowest and highest byte", ["\0", "a", "a\x01", "\xff"]],
      ],
      [
        ["four one-letter keys", ["a", "b", "c", "q"]],
        ["keys that are prefixes of others", ["a", "ab", "b", "b\0", "\x80"]],
      ],
    ),
  )("accepts only the genuine range proofs among all ways to prune a tree with %s", (_: string, keys: string[]) => {
    const entries = new Map(keys.map((key) => [key, entryWith(`value of ${key}`)]));
    const [tree, root] = [treeOf(entries), rootOf(entries)];
    const prunings = [Buffer.alloc(0), ...(keys.length > 0 ? pruningsOf(shapeOf(entries), entries) : [])];
    const bounds = [...new Set(["", "z", ...keys.flatMap((key) => [key, `${key}\0`, `${key}\0\0`])])].sort();
    for (const [at, from] of bounds.entries()) {
      for (const to of [...bounds.slice(at + 1), null]) {
        const range = { from, to };
        const accepted = new Map<string, ProvenPage>();
        for (const proof of prunings) {
          const page = verdict(proof, root, range);
          if (typeof page !== "string") accepted.set(hex(proof), page);
        }
        const written = new Map<string, ProvenPage>();
        for (let limit = 1; limit <= keys.length + 1; limit++)
          written.set(hex(proofOf(tree, entries, range, limit)), truePage(entries, range, limit));
        expect(accepted, JSON.stringify(range)).toEqual(written);
      }
    }
  });

  const [a, b] = [entryWith("1"), entryWith("2")];
  const onlyA = rootOf(new Map([["a", a]]));
  const hash = items.hash(Buffer.alloc(32));

  it.each([
    ["an invented entry after the root", [items.entry("a", a), items.entry("b", b)], "more than one root"],
    ["a changed value", [items.entry("a", { ...a, value: b.value })], "does not match its hash"],
    ["a changed key", [items.entry("b", a)], "signed root"],
    ["no content", [], "signed root"],
    ["an inner node that lacks a subtree", [items.entry("a", a), items.join], "a missing subtree"],
    ["an item of an unknown type", [items.entry("a", a), Buffer.of(5)], "unknown item"],
    ["an empty key", [items.entry("", a)], "empty or too long"],
    ["an over-long key", [items.entry("k".repeat(KEY_BYTES_MAX + 1), a)], "empty or too long"],
    ["an out-of-range revision (2^53)", [items.entry("a", { ...a, modRevision: 2 ** 53 })], "too large"],
    ["a claimed value length of 4 GiB", [items.entry("a", a).subarray(0, -5), Buffer.alloc(4, 255)], "truncated"],
    ["more hashes than the maximum tree depth", Array(DEPTH_MAX + 1).fill(hash), "exceeds the maximum tree depth"],
    ["more leaves than one page of results allows", Array(1003).fill(items.neighbour("a", a)), "too many leaves"],
  ])("rejects a proof with %s", (_, parts, cause) => {
    expect(verdict(Buffer.concat(parts), onlyA, EVERY_KEY)).toContain(cause);
  });

  it("hashes a bounded number of nodes, however long the proof is", () => {
    const step = Buffer.concat([hash, items.join]);
    const proof = Buffer.concat([items.entry("a", a), Buffer.alloc(step.length * 240_000, step)]);
    let hashes = 0;
    const counting = { sha256: () => (hashes++ === 0 ? a.valueHash : onlyA) };
    expect(() => checkProof(counting, proof, onlyA, EVERY_KEY)).toThrow("exceeds the maximum tree depth");
    expect(hashes).toBeLessThanOrEqual(DEPTH_MAX + 2);
  });

  it("rejects every mutated proof, unless it is itself the valid proof of a page of the range", () => {
    const random = seeded(2);
    const entries = new Map(Array.from({ length: 40 }, () => [anyKey(random), anyEntry(random)]));
    const [tree, root] = [treeOf(entries), rootOf(entries)];
    const causes = new Set<string>();
    for (let round = 0; round < searched(6000, 2000); round++) {
      const range = anyRange(random);
      const proof = Buffer.from(proofOf(tree, entries, range, 1 + random.below(4)));
      const [at, other] = [random.below(proof.length), random.below(proof.length)];
      const changed = Buffer.concat(
        [
          [proof.subarray(0, at)],
          [proof.subarray(0, at), Buffer.of((proof[at] ?? 0) ^ (1 << random.below(8))), proof.subarray(at + 1)],
          [proof.subarray(0, at), Buffer.of(random.below(6)), proof.subarray(at)],
          [proof.subarray(0, at), proof.subarray(other)],
          [proofOf(tree, entries, anyRange(random), 1 + random.below(4))],
          [Buffer.from(Array.from({ length: random.below(300) }, () => random.below(5)))],
        ][random.below(6)] ?? [],
      );
      const page = verdict(changed, root, range);
      if (typeof page === "string") causes.add(page);
      else expect(hex(changed)).toBe(hex(proofOf(tree, entries, range, Math.max(1, page.entries.length))));
    }
    expect(causes.size).toBeGreaterThanOrEqual(12);
  });
});
