/**
 * The hash tree over the keys of a prefix: a binary trie (protocol section 12). Replicas and mirrors both keep it.
 *
 * 1. Its shape depends only on the set of keys, and its leaves are in key order.
 * 2. A node whose hash is out of date is marked, and so are all nodes above it.
 * 3. No function recurses, because a writer can make the tree `DEPTH_MAX` levels deep.
 */
import { type ByteBuffer, bufferOver, type Digest, latin1Slice } from "../base/bytes.ts";
import { emptyRoot, HASH_BYTES, type Hasher, NodeHasher, writeText } from "./tree-hashes.ts";

/** A part of a pruned tree. */
export type Part =
  | { readonly type: "hash"; readonly hash: Digest }
  | { readonly type: "leaf"; readonly key: string }
  | { readonly type: "join" };

/** A *link* above 0 is the number of a node. A link below 0 is the leaf with the number `~link`. */
const NO_LINK = 0;
/** A node has three words: left link, right link, and 2 * branch bit + dirty mark. */
const NODE_WORDS = 3;
const BIT_AND_MARK = 2;
const HASH_WORDS = HASH_BYTES / 4;
/** Hashes are stored in pages, so that a growing tree never copies them. */
const PAGE_BITS = 10;
const PAGE_HASHES = 1 << PAGE_BITS;
/** Memory per key in `#keys`, including the spare capacity of a growing array. */
const POINTER_BYTES = 12;

/** Bit 16 * n is set if the key has a byte n. The next eight bits are that byte. */
function bitOf(key: string, bit: number): number {
  const at = bit >> 4;
  return at < key.length ? ((256 | key.charCodeAt(at)) >> (8 - (bit & 15))) & 1 : 0;
}

function firstDifference(a: string, b: string): number {
  const shorter = Math.min(a.length, b.length);
  let at = 0;
  while (at < shorter && a.charCodeAt(at) === b.charCodeAt(at)) at++;
  return 16 * at + (at === shorter ? 0 : Math.clz32(a.charCodeAt(at) ^ b.charCodeAt(at)) - 23);
}

/** The index of a link's hash. */
function placeOf(link: number): number {
  return link > 0 ? 2 * link : 2 * ~link + 1;
}

function placeInPage(link: number): number {
  return placeOf(link) & (PAGE_HASHES - 1);
}

/** Detaches a long-lived buffer, so that a minor garbage collection can free it. */
export function release(buffer: ArrayBuffer): void {
  structuredClone(buffer, { transfer: [buffer] });
}

interface HashPage {
  readonly words: Int32Array;
  readonly bytes: Uint8Array;
  /** For fast native conversion of hashes to strings. */
  readonly buffer: ByteBuffer;
}

export class Tree {
  readonly #hasher: Hasher;
  readonly #nodeHasher: NodeHasher;
  /** Arrays never shrink; the slots of deleted keys are reused. */
  #nodes = new Int32Array(0);
  /** Node and leaf hashes, interleaved. */
  readonly #pages: HashPage[] = [];
  readonly #keys: string[] = [];
  readonly #freeLeaves: number[] = [];
  readonly #freeNodes: number[] = [];
  #nodeCount = 1;
  #top = NO_LINK;
  /** The first `#depth` items are the nodes that the last `#descend` passed. */
  readonly #path: number[] = [];
  #depth = 0;
  /** Total nodes visited so far, as a measure of work. */
  steps = 0;

  constructor(hasher: Hasher) {
    this.#hasher = hasher;
    this.#nodeHasher = new NodeHasher(hasher);
  }

  get size(): number {
    return this.#keys.length - this.#freeLeaves.length;
  }

  /** Memory use, excluding the key strings. `arrays` is outside the JavaScript heap. */
  get memoryBytes(): { readonly heap: number; readonly arrays: number } {
    const pointers = this.#keys.length + this.#freeLeaves.length + this.#freeNodes.length;
    return {
      heap: POINTER_BYTES * pointers,
      arrays: this.#nodes.byteLength + this.#pages.length * PAGE_HASHES * HASH_BYTES,
    };
  }

  /** @param hash the result of `leafHash` */
  set(key: string, hash: Digest): void {
    const near = this.#descend(key);
    const nearKey = this.#keyAt(near);
    if (nearKey === key) {
      this.#storeHash(near, hash);
      this.#markPath();
      return;
    }
    const leaf = this.#newLeaf(key);
    this.#storeHash(leaf, hash);
    if (nearKey === undefined) {
      this.#top = leaf;
      return;
    }
    const bit = firstDifference(key, nearKey);
    const node = this.#freeNodes.pop() ?? this.#nodeCount++;
    const side = bitOf(key, bit);
    this.#nodes[NODE_WORDS * node + side] = leaf;
    this.#nodes[NODE_WORDS * node + 1 - side] = this.#climb(near, bit);
    this.#nodes[NODE_WORDS * node + BIT_AND_MARK] = 2 * bit + 1;
    this.#attach(key, node);
  }

  /** Does nothing if the key does not exist. */
  delete(key: string): void {
    const leaf = this.#descend(key);
    if (this.#keyAt(leaf) !== key) return;
    this.#keys[~leaf] = "";
    this.#freeLeaves.push(~leaf);
    if (this.#depth === 0) {
      this.#top = NO_LINK;
      return;
    }
    const parent = this.#lastOfPath();
    this.#depth--;
    this.#freeNodes.push(parent);
    this.#attach(key, this.#child(parent, 1 - bitOf(key, this.#bit(parent))));
  }

  /** Recomputes at most `hashesMax` stale hashes. Returns true if none is left. */
  rehash(hashesMax = Number.POSITIVE_INFINITY): boolean {
    const open = this.#isMarked(this.#top) ? [this.#top] : [];
    for (let hashes = 0; open.length > 0 && hashes < hashesMax; this.steps++) {
      const node = open[open.length - 1] ?? NO_LINK;
      const left = this.#child(node, 0);
      const right = this.#child(node, 1);
      if (this.#isMarked(left)) open.push(left);
      else if (this.#isMarked(right)) open.push(right);
      else {
        this.#nodeHasher.setChild(0, this.#pageOf(left).words, HASH_WORDS * placeInPage(left));
        this.#nodeHasher.setChild(1, this.#pageOf(right).words, HASH_WORDS * placeInPage(right));
        this.#storeHash(node, this.#nodeHasher.hash());
        this.#nodes[NODE_WORDS * node + BIT_AND_MARK] = 2 * this.#bit(node);
        open.pop();
        hashes++;
      }
    }
    return open.length === 0;
  }

  root(): Digest {
    this.rehash();
    return this.#top === NO_LINK ? emptyRoot(this.#hasher) : this.#hashAt(this.#top);
  }

  /** The greatest key below `key`, or null. */
  keyBelow(key: string): string | null {
    let link = this.#subtreesBeside(key, 0).pop() ?? NO_LINK;
    while (link > 0) link = this.#child(link, 1);
    return this.#keyAt(link) ?? null;
  }

  /** The keys from `from` on, ascending. The tree must not change meanwhile. */
  *keysFrom(from: string): Generator<string> {
    const open = this.#subtreesBeside(from, 1);
    for (let link = open.pop(); link !== undefined; link = open.pop()) {
      if (link > 0) open.push(this.#child(link, 1), this.#child(link, 0));
      else yield this.#keyAt(link) ?? "";
    }
  }

  /**
   * The tree in postfix order, with a hash for each subtree that has no key from `first` to `last`. Both must exist.
   */
  pruned(first: string, last: string): Part[] {
    this.rehash();
    // Parts are found in reverse: a node, its right subtree, its left subtree.
    const parts: Part[] = [];
    const open = [{ link: this.#top, hidden: false, hasFirst: true, hasLast: true }];
    for (let next = open.pop(); next !== undefined; next = open.pop()) {
      const { link, hidden, hasFirst, hasLast } = next;
      if (hidden) parts.push({ type: "hash", hash: this.#hashAt(link) });
      else if (link < 0) parts.push({ type: "leaf", key: this.#keyAt(link) ?? "" });
      else {
        const firstIsRight = hasFirst && bitOf(first, this.#bit(link)) === 1;
        const lastIsLeft = hasLast && bitOf(last, this.#bit(link)) === 0;
        parts.push({ type: "join" });
        open.push(
          { link: this.#child(link, 0), hidden: firstIsRight, hasFirst, hasLast: lastIsLeft },
          { link: this.#child(link, 1), hidden: lastIsLeft, hasFirst: firstIsRight, hasLast },
        );
      }
    }
    return parts.reverse();
  }

  /** With `side` 0, the subtrees that hold the keys below `key`; with 1, all others. The nearest one is the last. */
  #subtreesBeside(key: string, side: number): number[] {
    const near = this.#descend(key);
    const nearKey = this.#keyAt(near);
    if (nearKey === undefined) return [];
    const bit = firstDifference(key, nearKey);
    const nearest = nearKey === key ? near : this.#climb(near, bit);
    const sideOfNearest = nearKey === key ? 1 : 1 - bitOf(key, bit);
    const subtrees = this.#path
      .slice(0, this.#depth)
      .filter((node) => bitOf(key, this.#bit(node)) !== side)
      .map((node) => this.#child(node, side));
    if (sideOfNearest === side) subtrees.push(nearest);
    return subtrees;
  }

  /** Follows the bits of the key to a leaf, which shares the longest prefix with it. */
  #descend(key: string): number {
    let link = this.#top;
    let depth = 0;
    while (link > 0) {
      this.#path[depth++] = link;
      link = this.#child(link, bitOf(key, this.#bit(link)));
    }
    this.#depth = depth;
    this.steps += depth + 1;
    return link;
  }

  /** Shortens the path to the nodes that branch at an earlier bit. Returns the subtree below them. */
  #climb(leaf: number, bit: number): number {
    let below = leaf;
    for (; this.#depth > 0 && this.#bit(this.#lastOfPath()) > bit; this.#depth--) below = this.#lastOfPath();
    return below;
  }

  /** Attaches the subtree at the end of the path, on the key's side. */
  #attach(key: string, link: number): void {
    if (this.#depth === 0) {
      this.#top = link;
      return;
    }
    const parent = this.#lastOfPath();
    this.#nodes[NODE_WORDS * parent + bitOf(key, this.#bit(parent))] = link;
    this.#markPath();
  }

  #markPath(): void {
    for (; this.#depth > 0 && !this.#isMarked(this.#lastOfPath()); this.#depth--) {
      const node = this.#lastOfPath();
      this.#nodes[NODE_WORDS * node + BIT_AND_MARK] = 2 * this.#bit(node) + 1;
    }
  }

  /** Also makes room for the node above the leaf: a tree has one node fewer than leaves, and node 0 is unused. */
  #newLeaf(key: string): number {
    const leaf = this.#freeLeaves.pop() ?? this.#keys.length;
    this.#keys[leaf] = key;
    if (NODE_WORDS * leaf === this.#nodes.length) {
      const larger = new Int32Array(NODE_WORDS * (leaf + (leaf >> 2) + 64));
      larger.set(this.#nodes);
      release(this.#nodes.buffer);
      this.#nodes = larger;
    }
    if (placeOf(~leaf) >> PAGE_BITS === this.#pages.length) {
      const words = new Int32Array(PAGE_HASHES * HASH_WORDS);
      const bytes = new Uint8Array(words.buffer);
      this.#pages.push({ words, bytes, buffer: bufferOver(bytes) });
    }
    return ~leaf;
  }

  #lastOfPath(): number {
    return this.#path[this.#depth - 1] ?? NO_LINK;
  }

  #child(node: number, side: number): number {
    return this.#nodes[NODE_WORDS * node + side] ?? NO_LINK;
  }

  #bit(node: number): number {
    return (this.#nodes[NODE_WORDS * node + BIT_AND_MARK] ?? 0) >> 1;
  }

  #isMarked(link: number): boolean {
    return link > 0 && ((this.#nodes[NODE_WORDS * link + BIT_AND_MARK] ?? 0) & 1) === 1;
  }

  #keyAt(link: number): string | undefined {
    return link < 0 ? this.#keys[~link] : undefined;
  }

  #pageOf(link: number): HashPage {
    return this.#pages[placeOf(link) >> PAGE_BITS] as HashPage;
  }

  #storeHash(link: number, hash: Digest): void {
    writeText(this.#pageOf(link).bytes, HASH_BYTES * placeInPage(link), hash);
  }

  #hashAt(link: number): Digest {
    const at = HASH_BYTES * placeInPage(link);
    return latin1Slice(this.#pageOf(link).buffer, at, at + HASH_BYTES);
  }
}
