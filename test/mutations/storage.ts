/** Planted bugs in the layer between the stores and LevelDB (docs/internals/formats.md; protocol section 6). */
import type { Mutation } from "./mutation.ts";

const LEVEL_STORE = "storage/leveldb/store.ts";
const VERSIONS_TEST = ["test/unit/storage/leveldb/older-versions.test.ts"];
const SPLIT_TEST = ["test/unit/storage/leveldb/split-store.test.ts"];
const LARGE_TEST = ["test/unit/storage/leveldb/large-values.test.ts"];
const DAMAGE_TEST = ["test/unit/storage/leveldb/damage.test.ts"];

export const STORAGE_BUGS: readonly Mutation[] = [
  {
    name: "snapshot-held-in-the-live-store",
    rule: "6: no snapshot of LevelDB is open while the state is written",
    changes: [
      {
        file: LEVEL_STORE,
        find: "    await this.compact({ from: BEYOND_KEYS, to: BEYOND_KEYS });",
        replace: "    this.#level.snapshot();\n    await this.compact({ from: BEYOND_KEYS, to: BEYOND_KEYS });",
      },
    ],
    suite: "unit",
    tests: VERSIONS_TEST,
  },
  {
    name: "entries-read-during-writes",
    rule: "6: several entries are read only while nothing is written",
    changes: [
      {
        file: "storage/leveldb/quiet-store.ts",
        find: "const done = this.#last ? this.#last.then(work) : work();",
        replace: "const done = work();",
      },
    ],
    suite: "unit",
    tests: ["test/unit/storage/leveldb/quiet-store.test.ts"],
  },
  {
    name: "older-versions-left",
    rule: "6: an older version that an earlier release left on top is covered before anything is read",
    changes: [
      {
        file: "storage/directory/on-disk.ts",
        find: "if (misplaced && misplaced.length > 0) await opened.write(misplaced);",
        replace: "",
      },
    ],
    suite: "unit",
    tests: VERSIONS_TEST,
  },
  {
    name: "older-value-served",
    rule: "6: a value from disk is the one that the index knows",
    changes: [
      {
        file: "server/service/store/versions.ts",
        find: 'if (modRevisionIn(stored) !== revision) throw damaged("an older value", key, revision);',
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/kv-service.test.ts"],
  },
  {
    name: "deleted-sequence-comes-back",
    rule: "6: an entry of a session or sequence that is over is deleted again at the start",
    changes: [
      { file: "server/replica/load.ts", find: "if (strays.length > 0) await state.remove(strays);", replace: "" },
    ],
    suite: "unit",
    tests: ["test/unit/replica/recover.test.ts"],
  },
  {
    name: "states-not-compared-at-a-new-level",
    rule: "6: all compute a common root where the level rises",
    changes: [
      {
        file: "server/archive/checkpoints.ts",
        find: "else if (raisedLevel || commonRootDue(at))",
        replace: "else if (commonRootDue(at))",
      },
    ],
    suite: "unit",
    tests: ["test/unit/archive/checkpoints.test.ts"],
  },
  {
    name: "damage-looked-for-too-late",
    rule: "6: damage is found before LevelDB compacts it away",
    changes: [
      {
        file: "storage/directory/on-disk.ts",
        find: "    if (damage) throw damaged(place, damage);",
        replace: "    void damage;",
      },
    ],
    suite: "unit",
    tests: DAMAGE_TEST,
  },
  {
    name: "system-error-is-damage",
    rule: "6: an error of the operating system costs no journal",
    changes: [
      {
        file: "storage/leveldb/errors.ts",
        find: 'if (code !== "LEVEL_IO_ERROR") return damaged(',
        replace: 'if (code !== "") return damaged(',
      },
    ],
    suite: "unit",
    tests: DAMAGE_TEST,
  },
  {
    name: "pointer-before-the-value-is-synced",
    rule: "6: a large value is synced before LevelDB points to it",
    changes: [{ file: "storage/leveldb/value-files.ts", find: "        await handle.sync();", replace: "" }],
    suite: "world",
  },
  {
    name: "pointer-before-the-name-is-synced",
    rule: "6: the name of a value file is synced before LevelDB points to it",
    changes: [
      {
        file: "storage/leveldb/value-files.ts",
        find: "    await this.#system.syncDirectory(this.#path);",
        replace: "",
      },
    ],
    suite: "unit",
    tests: SPLIT_TEST,
  },
  {
    name: "value-file-deleted-too-early",
    rule: "6: a value file is deleted only after the write that freed it is synced",
    changes: [
      {
        file: "storage/leveldb/split-store.ts",
        find: "    let next = 0;",
        replace:
          "    let next = 0;\n    for (const [name, value] of large) if (!value) this.#point(name, null);\n    if (appended.length === 0) this.#removeUnused();",
      },
    ],
    suite: "unit",
    tests: SPLIT_TEST,
  },
  {
    name: "value-files-never-rewritten",
    rule: "6: value files need at most twice the space of their values",
    changes: [
      {
        file: "storage/leveldb/split-store.ts",
        find: "    return surplus > 0 ? emptiest : null;",
        replace: "    return null;",
      },
    ],
    suite: "unit",
    tests: SPLIT_TEST,
  },
  {
    name: "journal-files-before-their-format",
    rule: "9.6: the journal has no value files before its format allows them",
    changes: [{ file: "storage/journal/journal.ts", find: "this.#format >= JOURNAL_FORMAT_FILES && ", replace: "" }],
    suite: "unit",
    tests: LARGE_TEST,
  },
  {
    name: "state-files-before-their-format",
    rule: "9.6: the state has no value files and no CRCs before its format allows them",
    changes: [{ file: "storage/state/state.ts", find: "this.#format >= STATE_FORMAT_FILES ?", replace: "true ?" }],
    suite: "unit",
    tests: LARGE_TEST,
  },
  {
    name: "pass-ends-a-fetch-at-once",
    rule: "6, reclaiming space 4: a pass waits for a replica that fetches a checkpoint",
    changes: [{ file: "server/archive/reclaim.ts", find: "isPatient && checkpoints.images.inUse", replace: "false" }],
    suite: "unit",
    tests: ["test/unit/archive/reclaim.test.ts"],
  },
  {
    name: "a-liar-stops-every-pass",
    rule: "6, reclaiming space 4: but not for ever",
    changes: [
      {
        file: "server/archive/reclaim.ts",
        find: "isPatient && checkpoints.images.inUse",
        replace: "checkpoints.images.inUse",
      },
    ],
    suite: "unit",
    tests: ["test/unit/archive/reclaim.test.ts"],
  },
  {
    name: "pass-cuts-the-newest-log",
    rule: "6, reclaiming space 3: the log of the last 10 s stays",
    changes: [
      {
        file: "server/archive/reclaim.ts",
        find: "logKept(storedBytes)), this.#passedAt)",
        replace: "logKept(storedBytes)), Infinity)",
      },
    ],
    suite: "unit",
    tests: ["test/unit/archive/reclaim.test.ts"],
  },
];
