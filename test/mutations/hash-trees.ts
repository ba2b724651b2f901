/** Planted bugs in the hash tree, in its proofs, and in the trees of a replica (protocol section 12, "Trees and heads"). */
import type { Mutation } from "./mutation.ts";

type Bug = readonly [name: string, rule: string, find: string, replace: string];

function bugs(file: string, test: string, list: readonly Bug[]): Mutation[] {
  return list.map(([name, rule, find, replace]) => ({
    name,
    rule: `12: ${rule}`,
    changes: [{ file, find, replace }],
    suite: "unit",
    tests: [`test/unit/${test}.test.ts`],
  }));
}

const OF_TREE = "protocol/proofs/tree";
const OF_REPLICA = "proofs/trees";
const COMPLETE = "a page has all keys of its range";
const HASHES = "the hashes are those of the definition";
const NO_WAIT = "consensus never waits for a tree";

export const HASH_TREE_BUGS: readonly Mutation[] = [
  ...bugs("protocol/proofs/proof-check.ts", OF_TREE, [
    ["proof-hides-keys-between-leaves", COMPLETE, "check(after === 0,", "check(true,"],
    ["proof-hides-keys-at-the-beginning", COMPLETE, "if (hidesBefore) check", "if (false) check"],
    ["proof-hides-keys-at-the-end", COMPLETE, "if (hidesAfter) check", "if (false) check"],
    ["an-open-range-ends-early", COMPLETE, "check(upper || fillsRange,", "check(upper || fillsRange || to === null,"],
    ["a-neighbour-counts-as-an-entry", "an entry has its value", "check(value, ", "check(true, "],
    ["a-page-without-progress", "a page with a next key has an entry", "if (next !== null) check", "if (false) check"],
    ["proven-value-unchecked", "a value fits its record", "hasher.sha256(value) === record.valueHash", "true"],
    ["items-after-the-root", "a proof has one root", "subtrees.length <= 1", "true"],
    ["an-empty-proof-fits-every-root", "the root is the signed one", "?? emptyRoot(hasher)", "?? root"],
    ["proof-shows-keys-outside-the-range", "a page has one proof", "check(!needless,", "check(true,"],
    ["proof-of-endless-hashes", "the work of a reader is bounded", "Math.max(before, after) <= DEPTH_MAX", "true"],
  ]),
  ...bugs("protocol/proofs/tree-hashes.ts", OF_TREE, [
    ["the-leaf-lacks-the-key", HASHES, "at = writeText(scratch, at, key);", ""],
    ["long-key-has-a-short-length", HASHES, "if (key.length >= 128) scratch[at++] = key.length | 128;", ""],
  ]),
  ...bugs("protocol/proofs/tree.ts", OF_TREE, [
    [
      "an-overwrite-marks-no-path",
      HASHES,
      "this.#storeHash(near, hash);\n      this.#markPath();",
      "this.#storeHash(near, hash);",
    ],
    ["the-end-of-a-key-is-a-zero-byte", HASHES, "(256 | key.charCodeAt(at))", "key.charCodeAt(at)"],
  ]),
  ...bugs("protocol/proofs/proof-write.ts", OF_TREE, [
    ["keys-do-not-fill-a-page", "a proof fits the reader's limit", "bytes += key.length + ", "bytes += "],
  ]),
  ...bugs("server/replica/execution.ts", "proofs/trees-in-cluster", [
    [
      "cut-after-the-batch",
      "a head has no change of the batch that passes its second",
      "trees.beforeBatch(batch.timestampMs);\n    const replies = executor.execute(batch, digest);",
      "const { applied } = executor;\n    const replies = executor.execute(batch, digest);\n" +
        '    Object.defineProperty(executor, "applied", { value: applied, configurable: true });\n' +
        '    trees.beforeBatch(batch.timestampMs);\n    Reflect.deleteProperty(executor, "applied");',
    ],
  ]),
  ...bugs("server/process/replica-stage.ts", "proofs/trees-in-cluster", [
    ["next-view-forgets-the-trees", "trees live as long as their executor", "kept?.trees ?? ", ""],
  ]),
  ...bugs("server/proofs/trees.ts", OF_REPLICA, [
    [
      "head-of-an-unsettled-state",
      "only a settled state gets a head",
      " && applied.instance >= replica.settledFrom",
      "",
    ],
    [
      "head-of-an-undated-revision",
      "heads begin with level 6",
      "const getsHead = this.#dated && ",
      "const getsHead = ",
    ],
    [
      "head-dated-a-second-early",
      "a head has no later change",
      "wholeSecond(applied.timestampMs) + SECOND_MS;\n    const toMs = wholeSecond(timeMs);\n    if (toMs < fromMs)",
      "wholeSecond(applied.timestampMs);\n    const toMs = wholeSecond(timeMs);\n    if (toMs <= fromMs)",
    ],
    ["head-for-a-part-of-the-prefix", "a head is for a whole prefix", " && each.range.to === range.to", ""],
    ["leaf-without-its-writer", "a leaf has the stamp", "stamp?.writer ?? null", "null"],
    ["a-slice-has-no-end", NO_WAIT, "if (clock.nowUs() >= endUs) break;", ""],
    ["slices-without-a-pause", NO_WAIT, "clock.nowUs() + PAUSE_US", "clock.nowUs()"],
    [
      "a-deep-tree-starves-the-others",
      "each tree gets an equal share",
      "for (const tree of this.#busy) {",
      "for (let tree; (tree = this.#trees.find((each) => this.#busy.has(each))); ) {",
    ],
  ]),
  ...bugs("server/proofs/prefix-tree.ts", OF_REPLICA, [
    [
      "later-changes-enter-a-cut",
      "a head has no later change",
      "this.#open.entries() });\n    this.#open = new Map();",
      "this.#open.entries() });",
    ],
    ["a-unit-of-work-has-no-end", NO_WAIT, "if (tree.steps >= end) return true;", ""],
    ["cuts-wait-without-a-limit", "at most 16 cuts wait", " || this.#waiting.length >= CUTS_MAX", ""],
    [
      "merging-drops-common-heads",
      "late replicas have common heads",
      "span.toMs - (span.toMs % MERGED_MS) >= span.fromMs",
      "false",
    ],
  ]),
  ...bugs("server/proofs/loaded-changes.ts", OF_REPLICA, [
    ["a-start-keeps-deleted-keys", "a restart changes no head", "page.hashes[end] === 1", "true"],
  ]),
];
