/** Planted bugs in what clients believe about watches (docs/internals/store.md, "Watches"). */
import type { Mutation } from "./mutation.ts";

const PROOF = "client/watch/proof.ts";
const SHARED_STREAM = "client/watch/shared-stream.ts";
const TESTS = {
  proof: ["test/unit/client/watch/proof.test.ts"],
  watch: ["test/unit/client/watch/watch.test.ts"],
  sharing: ["test/unit/client/watch/sharing.test.ts"],
} as const;

export const CLIENT_WATCH_BUGS: readonly Mutation[] = [
  {
    name: "watch-believes-a-weak-quorum",
    rule: "a change is delivered when a quorum has confirmed it",
    changes: [
      { file: PROOF, find: "confirmed[this.#view.quorum - 1]", replace: "confirmed[this.#view.weakQuorum - 1]" },
    ],
    suite: "unit",
    tests: TESTS.proof,
  },
  {
    name: "watch-forgets-that-nothing-happened",
    rule: "a member that reported an interval without a change does not confirm a change in it",
    changes: [{ file: PROOF, find: "if (member.confirmed < from) continue;", replace: "if (from > 0) continue;" }],
    suite: "unit",
    tests: TESTS.proof,
  },
  {
    name: "watch-skips-reports-that-do-not-fit",
    rule: "a member confirms changes up to the end of its reports without a gap",
    changes: [
      {
        file: PROOF,
        find: "if (first.upTo <= this.#sent) contradict(member);\n      return;",
        replace:
          "if (first.upTo > this.#sent) return;\n      member.waiting.shift();\n      member.confirmed = first.upTo;",
      },
    ],
    suite: "unit",
    tests: TESTS.proof,
  },
  {
    name: "one-replica-ends-a-watch",
    rule: "a watch is over when the other members are no quorum",
    changes: [{ file: "client/watch/ending.ts", find: "count >= needed", replace: "count >= 1" }],
    suite: "unit",
    tests: TESTS.watch,
  },
  {
    name: "watch-waits-for-a-silent-sender",
    rule: "another replica sends when the sender does not send what others know",
    changes: [
      {
        file: "client/watch/stream.ts",
        find: "const LATE_MS = 200;",
        replace: "const LATE_MS = 900_000_000;",
      },
    ],
    suite: "unit",
    tests: TESTS.watch,
  },
  {
    name: "watch-waits-for-a-quorum-that-cannot-be",
    rule: "if too few replicas still serve a watch, all are asked again from the last delivered change",
    changes: [
      {
        file: "client/watch/stream.ts",
        find: "if (this.#lacksQuorum(this.#proof)) {",
        replace: "if (this.#over) {",
      },
    ],
    suite: "unit",
    tests: TESTS.watch,
  },
  {
    name: "shared-stream-begins-at-the-last-watch",
    rule: "a stream begins at the lowest position of its watches, so that none of them misses a change",
    changes: [{ file: SHARED_STREAM, find: "after: Math.min(", replace: "after: Math.max(" }],
    suite: "unit",
    tests: TESTS.sharing,
  },
  {
    name: "shared-stream-repeats-changes",
    rule: "a watch gets no change from its stream that it has got before",
    changes: [{ file: SHARED_STREAM, find: "change.revision <= watch.after", replace: "change.revision <= 0" }],
    suite: "unit",
    tests: TESTS.sharing,
  },
];
