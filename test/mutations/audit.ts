/** Planted bugs in the audit (protocol section 12, "Audit"). */
import type { Mutation } from "./mutation.ts";

const FOLLOWER = "cli/audit/follower.ts";
const WALK = "server/audit/walk.ts";
const JUDGE = "server/audit/note-judge.ts";
const REPLAY = "server/audit/replay.ts";
const WRITER = "server/audit/writer.ts";

type Planted = readonly [name: string, rule: string, file: string, find: string, replace: string];

function foundBy(test: "follow" | "check" | "log", ...bugs: Planted[]): Mutation[] {
  return bugs.map(([name, rule, file, find, replace]) => ({
    name: `audit-${name}`,
    rule: `12: ${rule}`,
    changes: [{ file, find, replace }],
    suite: "unit",
    tests: [`test/unit/cli/audit/${test}.test.ts`],
  }));
}

export const AUDIT_BUGS: readonly Mutation[] = [
  ...foundBy(
    "follow",
    [
      "skips-a-gap",
      "a snapshot after the first file is a gap",
      WALK,
      "(number > 1 || snapshot === null)",
      "snapshot === null",
    ],
    [
      "keeps-the-newest-batch",
      "a batch is kept only if it is proven",
      FOLLOWER,
      "provenPrefix(crypto, history, proven.length)",
      "history",
    ],
    [
      "keeps-another-history",
      "a batch is kept only if it continues the archive",
      FOLLOWER,
      "own !== null && own !== digest",
      "own === undefined",
    ],
    ["gap-by-one-member", "a gap needs n-f members", FOLLOWER, "lacking.length >= n - f", "lacking.length >= f"],
    [
      "gap-without-grace",
      "a gap waits for members that may have the log",
      FOLLOWER,
      "lacking.length === n ||",
      "lacking.length > 0 ||",
    ],
    [
      "once-without-a-new-batch",
      "--once needs a batch that continues the archive",
      FOLLOWER,
      "target <= before",
      "target < before",
    ],
    [
      "no-look-back",
      "a cluster that is behind the archive is compared with it",
      FOLLOWER,
      "last.instance < kept && !compares",
      "last.instance < kept",
    ],
    [
      "link-below-the-end",
      "a view link below the archive's end contradicts it",
      FOLLOWER,
      "(passed ? next : null)",
      "null",
    ],
    [
      "ends-with-old-keys",
      "present keys must prove the end",
      WALK,
      "this.#hasPresentKeys(history.proof.certificate)",
      "true",
    ],
    [
      "view-goes-on",
      "a view that the log has ended certifies nothing later",
      WALK,
      " || executor.view.digest !== this.#chain.at(instance).digest",
      "",
    ],
    [
      "cuts-off-damage",
      "only an unfinished last record is removed",
      WRITER,
      ' || tail.file.flaw?.type === "damaged"',
      "",
    ],
    ["keeps-a-failed-write", "a write replaces what a failed one has left", WRITER, "await file.truncate(from);", ""],
  ),
  ...foundBy(
    "check",
    [
      "old-keys-confirm-themselves",
      "a snapshot of replaced keys confirms no receipt of replaced keys",
      WALK,
      "timestampMs }, !this.#isCurrent);",
      "timestampMs }, false);",
    ],
    ["executes-unproven", "a file's batches are all proven", WALK, " || proven.length < history.batches.length", ""],
    [
      "executes-another-history",
      "a record continues the one before it",
      WALK,
      " || history.previous !== previous.digest",
      "",
    ],
    [
      "other-genesis",
      "the log begins with the genesis digest",
      WALK,
      "digest !== this.#cluster.genesis",
      "digest === null",
    ],
    [
      "old-value-with-a-later-time",
      "a note is false after the next change",
      JUDGE,
      "due.note.timeMs > timeMs",
      "due.note.timeMs < 0",
    ],
    [
      "new-value-with-an-earlier-time",
      "a note is false before its revision",
      JUDGE,
      "note.timeMs < (this.#changedMs ?? 0)",
      "note.timeMs < 0",
    ],
    [
      "hidden-key",
      "a note that leaves out a key is false",
      JUDGE,
      "!notedLines.has(entryLine(entry))",
      "notedLines.has(entry.key)",
    ],
    [
      "true-after-the-end",
      "a time after the archive is outside it",
      JUDGE,
      "note.timeMs > end.timeMs",
      "note.timeMs < 0",
    ],
  ),
  ...foundBy(
    "log",
    ["lease-gets-the-last-client", "the end of a lease has no writer", REPLAY, "this.running = null;", ""],
    [
      "unsigned-statement",
      "only statements of administrators are shown",
      REPLAY,
      " || !this.executor.proven(request)",
      "",
    ],
    ["statement-twice", "a statement is shown once", REPLAY, " || this.executor.lookup(request) !== null", ""],
  ),
];
