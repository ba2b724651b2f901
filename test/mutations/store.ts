/** Planted bugs in the history of the store (docs/internals/store.md, "History"). */
import type { Mutation } from "./mutation.ts";

const KV_STORE = "server/service/store/kv-store.ts";
const TESTS = ["test/unit/service/store/history.property.test.ts"];

const REMOVAL = ["test/unit/service/store/removal.test.ts"];

export const STORE_BUGS: readonly Mutation[] = [
  {
    name: "compaction-removes-young-changes",
    rule: "history: a compaction waits until the changes are 30 seconds old",
    changes: [{ file: KV_STORE, find: "Math.min(this.#wanted, grown)", replace: "this.#wanted" }],
    suite: "unit",
    tests: REMOVAL,
  },
  {
    name: "a-wanted-compaction-forgotten-at-a-restart",
    rule: "history: a compaction that waits is part of the state",
    changes: [{ file: KV_STORE, find: "    this.#wanted = wanted;", replace: "    this.#wanted = compacted;" }],
    suite: "unit",
    tests: [...REMOVAL, ...TESTS],
  },
  {
    name: "reads-examine-deleted-keys",
    rule: "reading: at the newest revision, deleted keys cause no work",
    changes: [
      {
        file: KV_STORE,
        find: "at === this.#revision ? this.#keys.range(range) : this.#keys.rangeWithDeleted(range)",
        replace: "this.#keys.rangeWithDeleted(range)",
      },
    ],
    suite: "unit",
    tests: REMOVAL,
  },
  {
    name: "deletion-kept-as-oldest-version",
    rule: "history: of each key the newest version is kept, unless it is a deletion",
    changes: [
      {
        file: "server/service/store/key-index.ts",
        find: "keys.baseRevisions.set(slot, deletes ? 0 : log.revision(at));",
        replace: "keys.baseRevisions.set(slot, log.revision(at));",
      },
    ],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "revision-removed-in-part",
    rule: "history: a revision is never split",
    changes: [
      {
        file: KV_STORE,
        find: "while (log.size > 0 && log.revision(log.start) === revision) this.#removeReplaced();",
        replace: "this.#removeReplaced();",
      },
    ],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "newest-change-removed",
    rule: "history: below level 6, the newest change tells the revision, so it stays",
    changes: [{ file: KV_STORE, find: "if (isNewest && level < HARDENING_LEVEL) return null;", replace: "" }],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "replaced-version-under-its-key-forgotten",
    rule: "history: versions from below level 2 are removed like others",
    changes: [
      { file: KV_STORE, find: "if (replaced !== 0) {", replace: "if (replaced > (this.#versions.founded ?? 0)) {" },
    ],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "old-changes-still-in-the-log-after-a-restart",
    rule: "history: memory after a restart equals memory before",
    changes: [
      { file: KV_STORE, find: "log.revision(log.start) <= removed", replace: "log.revision(log.start) < removed" },
    ],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "history-kept-for-ever",
    rule: "history 4: administrators set how many changes are kept",
    changes: [
      {
        file: KV_STORE,
        find: "const { changes, bytes } = this.#retention;",
        replace: "const { bytes } = this.#retention;\n    const changes = Number.POSITIVE_INFINITY;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/store/raised-store.test.ts"],
  },
  {
    name: "large-deletions-forgotten-at-once",
    rule: "history 4: from level 4 on, the store keeps 100,000 changes until they are 30 s old",
    changes: [{ file: KV_STORE, find: "? Math.max(changes, YOUNG_CHANGES_MIN)", replace: "? changes" }],
    suite: "unit",
    tests: ["test/unit/service/store/removal.test.ts"],
  },
  {
    name: "all-old-changes-removed-in-one-batch",
    rule: "history 5: a batch handles only so many old changes",
    changes: [{ file: KV_STORE, find: "2 * changes + STEPS_MIN", replace: "Number.MAX_SAFE_INTEGER" }],
    suite: "unit",
    tests: ["test/unit/service/store/removal.test.ts"],
  },
  {
    name: "missing-entries-unnoticed",
    rule: "history 6: a replica notices when an entry of the store is missing",
    changes: [
      {
        file: KV_STORE,
        find: "if (entries !== this.#entries.count || nameSum !== this.#entries.sum)",
        replace: "if (entries < 0 || nameSum === undefined)",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/store/raised-store.test.ts"],
  },
  {
    name: "leased-keys-founded-without-a-lease",
    rule: "history 8: a cluster founded from a snapshot does not get keys under a lease",
    changes: [{ file: "server/snapshot/newest-entries.ts", find: 'if (version.lease !== "") continue;', replace: "" }],
    suite: "unit",
    tests: ["test/unit/snapshot/newest-entries.test.ts"],
  },
  {
    name: "limits-of-the-history-too-low",
    rule: "History 4: from level 4 on, replicas refuse limits that are too low",
    changes: [
      {
        file: "server/service/settings.ts",
        find: "    fault: retentionFault,\n",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/retention.test.ts"],
  },
  {
    name: "compacted-history-waits-for-the-next-write",
    rule: "store.md, History 5: while changes wait to be removed after a compact, the service asks for further batches",
    changes: [
      {
        file: "server/service/store/kv-store.ts",
        find: " && oldest > this.#compacted",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/store/removal.test.ts"],
  },
  {
    name: "compaction-asks-for-batches-in-vain",
    rule: "store.md, History 5: each batch that the service asks for removes changes",
    changes: [{ file: "server/service/store/ages.ts", find: "(this.#ages[0]?.period ?? 0)", replace: "0" }],
    suite: "unit",
    tests: ["test/unit/service/store/removal.test.ts"],
  },
  {
    name: "revision-lost-with-the-newest-change",
    rule: "history 5: from level 6 on, the summary tells the revision",
    changes: [
      {
        file: "server/service/store/kv-store.ts",
        find: "this.#revision = Math.max(this.#revision, compacted);",
        replace: "void 0;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/store/level-6.test.ts"],
  },
  {
    name: "old-history-waits-for-a-write",
    rule: "history 5: from level 6 on, the store asks for the batches that remove old changes",
    changes: [
      {
        file: "server/service/store/kv-store.ts",
        find: "this.#level() < HARDENING_LEVEL && oldest",
        replace: "oldest",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/store/level-6.test.ts"],
  },
  {
    name: "large-value-below-level-6",
    rule: "large values: below level 6, a command with one is no command",
    changes: [
      {
        file: "protocol/store/large-values.ts",
        find: "bytes.length > EARLIER_DECODED_BYTES_MAX",
        replace: "bytes.length > 2 * EARLIER_DECODED_BYTES_MAX",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/store/level-6.test.ts"],
  },
  {
    name: "transaction-outgrows-the-reply",
    rule: "transactions 8: the results of a request fit a frame",
    changes: [{ file: "server/service/store/key-commands.ts", find: "!fits(result, context)", replace: "false" }],
    suite: "unit",
    tests: ["test/unit/service/store/level-6.test.ts"],
  },
];
