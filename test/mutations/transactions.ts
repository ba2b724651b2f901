/** Rules of transactions, and of reads at a revision (docs/internals/store.md). */
import type { Change, Mutation } from "./mutation.ts";

const TESTS = "test/unit/service/store";
const RULES = [`${TESTS}/transactions.test.ts`];
const RANDOM = [`${TESTS}/transactions.property.test.ts`];
const RIGHTS = [`${TESTS}/access.test.ts`];
const BOUNDS = [`${TESTS}/bounds.test.ts`];
const READS = [`${TESTS}/reads.test.ts`];

const change = (file: string, find: string, replace: string): readonly Change[] => [
  { file: `server/service/store/${file}`, find, replace },
];

export const TRANSACTION_BUGS: readonly Mutation[] = [
  {
    name: "inner-comparisons-after-outer-changes",
    rule: "Transactions 2: all comparisons are judged on the state before any change",
    changes: change(
      "transaction.ts",
      'steps: steps.map((step) => (step.type === "transaction" ? branchOf(step, comparisons) : step)),',
      `steps: steps.map((step) => (step.type !== "transaction" ? step : {
        type: "branch",
        get succeeded() { return branchOf(step, comparisons).succeeded; },
        get steps() { return branchOf(step, comparisons).steps; },
      })),`,
    ),
    suite: "unit",
    tests: RULES,
  },
  {
    name: "an-absent-key-has-an-empty-value",
    rule: "Transactions 1: an absent key fails every comparison of values",
    changes: change(
      "comparison.ts",
      "version !== null && isRelated(relation, latin1(this.#work.read(version)), operand)",
      'isRelated(relation, version ? latin1(this.#work.read(version)) : "", operand)',
    ),
    suite: "unit",
    tests: RULES,
  },
  {
    name: "the-first-key-decides-for-a-range",
    rule: "Transactions 1: a comparison of a range holds when it holds for each key",
    changes: change("comparison.ts", "if (!holdsFor(version)) return false;", "return holdsFor(version);"),
    suite: "unit",
    tests: RULES,
  },
  {
    name: "keys-of-one-branch-checked",
    rule: "Transactions 3: both branches are checked alike",
    changes: change("distinct-keys.ts", "  writesOf(failure);\n", ""),
    suite: "unit",
    tests: RULES,
  },
  {
    name: "a-step-is-not-compared-with-a-second-deletion",
    rule: "Transactions 3: on no path a key is put and deleted",
    changes: change(
      "distinct-keys.ts",
      "furthest.step === step ? second : furthest",
      "furthest.step === step ? NO_DELETION : furthest",
    ),
    suite: "unit",
    tests: RANDOM,
  },
  {
    name: "a-key-put-after-its-deletion",
    rule: "Transactions 3: from level 4 on, only a put may come before a deletion of the same key",
    changes: change("single-writes.ts", "if (puts.has(key) || deletions.has(key)) {", "if (puts.has(key)) {"),
    suite: "unit",
    tests: RULES,
  },
  {
    name: "ids-of-leases-without-a-sign",
    rule: "Comparison with etcd: from level 4 on, ids of leases are compared as signed numbers",
    changes: change("comparison.ts", "const SIGN = 0x80;", "const SIGN = 0;"),
    suite: "unit",
    tests: RULES,
  },
  {
    name: "the-lease-of-a-key-that-was-put-and-deleted",
    rule: "Leases: the index has exactly the keys that exist and have a lease",
    changes: change("leased-store.ts", "moved?.get(key) ?? ", ""),
    suite: "unit",
    tests: [`${TESTS}/joined.test.ts`],
  },
  {
    name: "more-keys-deleted-at-old-levels",
    rule: "Transactions 8: below level 4, a command deletes at most 10,000 keys",
    changes: change("writes.ts", "options.level >= ETCD_LEVEL ? DELETED_MAX : DELETED_MAX_BELOW", "DELETED_MAX"),
    suite: "unit",
    tests: BOUNDS,
  },
  {
    name: "operations-see-the-old-state",
    rule: "Transactions 4: an operation sees what stands before it",
    changes: change("overlay.ts", "at === undefined ? this.#changed?.get(key) : undefined", "undefined"),
    suite: "unit",
    tests: RULES,
  },
  {
    name: "each-change-has-a-revision",
    rule: "Transactions 5: all changes have one revision, and a refused transaction makes none",
    changes: change("overlay.ts", "    this.#writes.push(write);", "    this.#store.commit([write]);"),
    suite: "unit",
    tests: RULES,
  },
  {
    name: "a-revision-without-a-change",
    rule: "Transactions 5: without a change there is no new revision",
    changes: change(
      "overlay.ts",
      "this.#store.revision + (this.#writes.length > 0 ? 1 : 0)",
      "this.#store.revision + 1",
    ),
    suite: "unit",
    tests: RULES,
  },
  {
    name: "rights-of-one-branch",
    rule: "Transactions 7: the rights for both branches are needed",
    changes: change(
      "steps.ts",
      'return [...success, ...failure].flatMap((step) => (step.type === "transaction" ? operationsOf(step) : [step]));',
      'return success.flatMap((step) => (step.type === "transaction" ? operationsOf(step) : [step]));',
    ),
    suite: "unit",
    tests: RIGHTS,
  },
  {
    name: "comparing-needs-no-rights",
    rule: "Transactions 7: to compare is to read",
    changes: change("commands.ts", "...comparisonsOf(transaction).map(rangeOf), ", ""),
    suite: "unit",
    tests: RIGHTS,
  },
  {
    name: "every-command-has-the-work-of-a-batch",
    rule: "Transactions 8: the work of all commands of a batch is bounded",
    changes: change("work.ts", "this.#left = left;", "this.#left = { ...LIMITS };"),
    suite: "unit",
    tests: BOUNDS,
  },
  {
    name: "one-client-uses-up-the-work-of-a-batch",
    rule: "Transactions 8: a client may use as much as it leaves for the others",
    changes: change("work.ts", "this.#used[name] + amount > this.#left[name] - amount", "amount > this.#left[name]"),
    suite: "unit",
    tests: BOUNDS,
  },
  {
    name: "busy-forever",
    rule: "Transactions 8: a command that no batch could execute does not get BUSY",
    changes: change("work.ts", "2 * (this.#own[name] + amount) > LIMITS[name]", "false"),
    suite: "unit",
    tests: BOUNDS,
  },
  {
    name: "deletions-cost-nothing",
    rule: "Transactions 8: the number of keys that are deleted in a batch is bounded",
    changes: change("work.ts", "const DELETION_KEYS_BELOW = 20;", "const DELETION_KEYS_BELOW = 0;"),
    suite: "unit",
    tests: [...BOUNDS, `${TESTS}/leases.test.ts`],
  },
  {
    name: "older-versions-read-for-nothing",
    rule: "Reading 3: the size of older versions counts also in a page without values",
    changes: change(
      "work.ts",
      "return version.isOlder ? this.read(version).length : 0;",
      "return version.isOlder ? 0 : 0;",
    ),
    suite: "unit",
    tests: BOUNDS,
  },
  {
    name: "a-page-backwards-misses-a-key",
    rule: "Reading 3: pages follow each other without a gap",
    changes: change("reads.ts", "scan.reverse ? last : key", "key"),
    suite: "unit",
    tests: READS,
  },
  {
    name: "ten-thousand-keys-and-more-deleted-at-once",
    rule: "Transactions 8: only so many keys are deleted at one revision",
    changes: change("writes.ts", "this.#deletedKeys === this.#deletedMax.keys || ", ""),
    suite: "unit",
    tests: BOUNDS,
  },
  {
    name: "a-read-names-the-newest-revision",
    rule: "Reading 1: a result names the revision that was read",
    changes: change(
      "reads.ts",
      'type: "entryAt", revision: at ?? this.#view.revision,',
      'type: "entryAt", revision: this.#view.revision,',
    ),
    suite: "unit",
    tests: READS,
  },
  {
    name: "a-range-is-read-at-the-newest-revision",
    rule: "Reading 1: all keys of a range are read at the revision that the client asks for",
    changes: change(
      "reads.ts",
      "{ at, limit, keysOnly, keysMax: PAGE_KEYS_MAX }",
      "{ at: undefined, limit, keysOnly, keysMax: PAGE_KEYS_MAX }",
    ),
    suite: "unit",
    tests: READS,
  },
  {
    name: "a-compacted-revision-is-read",
    rule: "Reading 2: what is below the oldest revision gets the answer compacted",
    changes: change("reads.ts", "if (revision < compacted) throw", "if (revision < 0) throw"),
    suite: "unit",
    tests: READS,
  },
  {
    name: "a-replica-that-is-behind-refuses-a-read",
    rule: "Reading 2: an unordered read at a revision that is not reached gets no answer",
    changes: change(
      "key-commands.ts",
      'return result?.type === "refused" && result.code === "FUTURE_REVISION" ? null : result;',
      "return result;",
    ),
    suite: "unit",
    tests: READS,
  },
  {
    name: "a-page-looks-at-any-number-of-keys",
    rule: "Reading 3: a page ends after so many keys, deleted ones included",
    changes: change("reads.ts", "keysMax: PAGE_KEYS_MAX }", "keysMax: Number.POSITIVE_INFINITY }"),
    suite: "unit",
    tests: READS,
  },
  {
    name: "a-long-count-is-cut-off",
    rule: "Reading 3: a count says where the next one goes on",
    changes: change("reads.ts", "return counted(key);", "return counted(null);"),
    suite: "unit",
    tests: READS,
  },
  {
    name: "each-page-of-versions-is-the-first-one",
    rule: "Reading 4: the next page of versions begins below the last revision of this one",
    changes: change("reads.ts", "below === 0 ? revision + 1 : below)", "revision + 1)"),
    suite: "unit",
    tests: READS,
  },
];
