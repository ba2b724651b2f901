/**
 * The keys of a mirror, their tree, and the head that names its root (protocol section 12, "Mirrors"). Invariants:
 * 1. While there is a head, the root of the tree is the root of this head, except inside `adopt`.
 * 2. Changes that no head covers yet are *staged*: readers do not see them, and each key has at most one.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import { type LeafEntry, writeProof } from "../../protocol/proofs/proof-write.ts";
import { Tree } from "../../protocol/proofs/tree.ts";
import { type Hasher, leafHash } from "../../protocol/proofs/tree-hashes.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";

export interface Head {
  readonly revision: number;
  readonly timeMs: number;
  readonly view: number;
  readonly root: Digest;
  /** The signed note, as it appears in receipts. */
  readonly signed: Uint8Array;
  /** The encoded chain of views, at least up to `view`. */
  readonly views: Uint8Array;
  /** `timeMs` on the clock of `performance.now()`, so that the age does not depend on this machine's date. */
  readonly madeAt: number;
}

export class MirroredKeys {
  readonly #hasher: Hasher;
  readonly #tree: Tree;
  readonly #entries = new Map<string, LeafEntry>();
  /** Null is a deletion. */
  readonly #staged = new Map<string, LeafEntry | null>();
  #head: Head | null = null;

  constructor(hasher: Hasher) {
    this.#hasher = hasher;
    this.#tree = new Tree(hasher);
  }

  get head(): Head | null {
    return this.#head;
  }

  get size(): number {
    return this.#entries.size;
  }

  value(key: string): Uint8Array | undefined {
    return this.#entries.get(key)?.value;
  }

  proof(range: KeyRange, limit: number): Uint8Array {
    const entryOf = (key: string): LeafEntry => {
      const entry = this.#entries.get(key);
      assert(entry, "each key of the tree has an entry");
      return entry;
    };
    return writeProof(this.#tree, range, entryOf, limit);
  }

  /** Before the first head there are no readers, so a change goes straight into the tree. */
  stage(key: string, entry: LeafEntry | null): void {
    if (this.#head === null) this.#write(key, entry);
    else if (isSame(this.#entries.get(key) ?? null, entry)) this.#staged.delete(key);
    else this.#staged.set(key, entry);
  }

  /** Stages the deletion of all keys, before they are loaded again. */
  stageEmpty(): void {
    this.#staged.clear();
    for (const key of this.#entries.keys()) this.stage(key, null);
  }

  /** Serves the head from now on, if the staged changes lead to its root. Otherwise readers see no change. */
  adopt(head: Head): boolean {
    const before = Array.from(this.#staged.keys(), (key) => [key, this.#entries.get(key) ?? null] as const);
    for (const [key, entry] of this.#staged) this.#write(key, entry);
    if (this.#tree.root() !== head.root) {
      for (const [key, entry] of before) this.#write(key, entry);
      return false;
    }
    this.#staged.clear();
    this.#head = head;
    return true;
  }

  #write(key: string, entry: LeafEntry | null): void {
    if (entry === null) {
      this.#entries.delete(key);
      this.#tree.delete(key);
    } else {
      this.#entries.set(key, entry);
      this.#tree.set(key, leafHash(this.#hasher, key, entry));
    }
  }
}

const FIELDS = ["modRevision", "valueHash", "createRevision", "version", "timeMs", "writer"] as const;

function isSame(a: LeafEntry | null, b: LeafEntry | null): boolean {
  return a === null || b === null ? a === b : FIELDS.every((field) => a[field] === b[field]);
}
