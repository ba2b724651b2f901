/** Rules of watches at the replicas (docs/internals/store.md, "At the replicas"). */
import type { Mutation } from "./mutation.ts";

const WATCHES = "server/requests/watches/watches.ts";
const TESTS = ["test/unit/requests/watches/watches.test.ts"];

export const WATCH_BUGS: readonly Mutation[] = [
  {
    name: "a-revision-is-split",
    rule: "watches, 1: no revision is split",
    changes: [
      {
        file: "server/requests/watches/reports.ts",
        find: "if (change.revision !== revision) {",
        replace: "if (change.revision > 0) {",
      },
    ],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "a-gap-between-reports",
    rule: "watches, 1: a report has everything that matches since the one before it",
    changes: [
      {
        file: WATCHES,
        find: "this.#wake(range.owner, change.revision - 1);",
        replace: "this.#wake(range.owner, change.revision);",
      },
    ],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "a-watch-that-is-behind-waits",
    rule: "watches, 1: a report that was cut is followed by the next one",
    changes: [
      {
        file: WATCHES,
        find: "if (report.upTo < this.#seen) feed.due.add(watch);",
        replace: "if (report.upTo < 0) feed.due.add(watch);",
      },
    ],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "rights-of-the-start",
    rule: "watches, 5: rights are judged before each answer",
    changes: [{ file: WATCHES, find: "if (rights !== watch.rights && ", replace: "if (watch.rights === null && " }],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "compaction-overtakes-a-watch-unseen",
    rule: "watches, 6: a watch ends when changes are forgotten that were not sent",
    changes: [{ file: WATCHES, find: "return watch.clean < compacted", replace: "return watch.clean < 0" }],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "an-answer-that-an-early-client-cannot-read",
    rule: "watches, 7: only clients that accept them get answers with more than 16,384 changes",
    changes: [{ file: WATCHES, find: " && !feed.connection.acceptsLargeAnswers", replace: " && false" }],
    suite: "unit",
    tests: TESTS,
  },
  {
    name: "a-slow-reader-is-served",
    rule: "watches: a connection with 256 KiB unread is passed over",
    changes: [{ file: WATCHES, find: "let unread = connection.queuedBytes;", replace: "let unread = 0;" }],
    suite: "unit",
    tests: TESTS,
  },
];
