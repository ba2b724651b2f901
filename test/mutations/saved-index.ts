/** Planted bugs in the saved index (docs/internals/store.md, "The saved index"). */
import type { Mutation } from "./mutation.ts";

const SAVED = "server/service/store/saved-index.ts";
const KV_STORE = "server/service/store/kv-store.ts";
const WRITER = "server/replica/index-writer.ts";
const LOAD = "server/replica/load.ts";

function bug(name: string, rule: string, file: string, find: string, replace: string): Mutation {
  const tests = ["test/unit/replica/saved-index.test.ts"];
  return { name, rule: `10: ${rule}`, changes: [{ file, find, replace }], suite: "unit", tests };
}

export const SAVED_INDEX_BUGS: readonly Mutation[] = [
  bug(
    "index-ahead-of-the-state",
    "an update takes effect when the stored state has reached it",
    WRITER,
    "if (storage.state.applied.instance < this.#written.instance) return;",
    "",
  ),
  bug(
    "index-restored-without-a-part",
    "a saved index is used whole or not at all",
    SAVED,
    "head.parts.size !== this.#restoredParts || ",
    "",
  ),
  bug(
    "removals-not-repeated-in-index",
    "a start repeats the removals since the update",
    KV_STORE,
    "this.#removeSinceSaved(removed);",
    "",
  ),
  bug(
    "outdated-index-condemns-the-state",
    "only a load of all entries judges the state",
    LOAD,
    'if (error instanceof QuorateError && error.code === "STORAGE_DAMAGED") return names;',
    "",
  ),
  bug(
    "index-parts-left-behind",
    "parts that the head does not name are deleted",
    SAVED,
    "for (const [name] of before) unused.add(name);",
    "",
  ),
  bug(
    "index-saved-on-a-low-disk",
    "nothing is saved while space is scarce",
    SAVED,
    "mayGrow && oldVersions",
    "oldVersions",
  ),
  bug(
    "index-shows-later-batches",
    "an update shows the index after one instance",
    "server/service/store/index-parts.ts",
    'column.copy("own")',
    'column.copy("shared")',
  ),
  bug("trees-miss-the-restored-keys", "the trees read what a start has not loaded", LOAD, "listener?.missed?.();", ""),
  bug(
    "head-while-keys-are-read",
    "a tree has no head before it has read all keys",
    "server/proofs/prefix-tree.ts",
    "if (this.#unread !== null) return;",
    "",
  ),
  bug(
    "tree-reads-appended-keys",
    "appended keys do not prolong the reading of a tree",
    "server/proofs/prefix-tree.ts",
    "{ ...this.range, reverse: true }",
    "{ ...this.range, reverse: false }",
  ),
  bug(
    "own-listener-misses-changes",
    "a listener without `missed` hears of all stored changes",
    "server/service/kv-service.ts",
    "if (listener && !listener.missed) return undefined;",
    "",
  ),
];
