/** Bugs in recovery that the seeded search must find by itself, besides their directed tests. */
import type { Mutation } from "../mutation.ts";

const RECOVERY = "server/consensus/ordering/vote-recovery.ts";

export const BUGS: readonly Mutation[] = [
  {
    name: "recovered-before-execution",
    breaks: "safety",
    rule: "4, lost journal: recovery ends only after the forgotten instances are executed",
    foundBy: { suite: "recovery", seed: 1 },
    file: RECOVERY,
    find: "Math.min(certifiedUpTo, executedUpTo) > until",
    replace: "certifiedUpTo > until",
  },
  {
    name: "sync-after-a-clean-restart",
    breaks: "safety",
    rule: "4, restart rules: a clean stop permits no SYNC in its regency",
    foundBy: { suite: "recovery", seed: 1 },
    file: "server/consensus/ordering/permission.ts",
    find: "Math.max(this.#startRegency, this.#voteRecovery.recoveredIn)",
    replace: "Math.max(this.#forgetful ? this.#startRegency : 0, this.#voteRecovery.recoveredIn)",
    also: [
      {
        file: "server/consensus/leader-change/stop-data-collector.ts",
        find: "this.#onGathered = onGathered;",
        replace: "this.#onGathered = onGathered; this.begin();",
      },
    ],
  },
  {
    name: "lost-stops-unclaimed",
    breaks: "safety",
    rule: "4, lost journal: a recovered replica claims every regency that it may have requested",
    foundBy: { suite: "recovery", seed: 1 },
    file: RECOVERY,
    find: "const wanted = reachFrom(view, floor);",
    replace: "const wanted = floor;",
  },
  {
    name: "floor-from-few-answers-after-a-restart",
    breaks: "safety",
    rule: "4, lost journal: after a restart, the floor again needs all the answers of a lost journal",
    foundBy: { suite: "recovery", seed: 1 },
    file: RECOVERY,
    find: "wanted[this.#context.view.rememberers - 1]",
    replace: "wanted[(this.#restarted ? this.#consulted : this.#context.view.rememberers) - 1]",
    also: [
      { file: RECOVERY, find: "#recoveredIn = 0;", replace: "#recoveredIn = 0; #restarted = false;" },
      {
        file: RECOVERY,
        find: "this.#forgotten = start.forgotten;",
        replace: "this.#forgotten = start.forgotten; this.#restarted = start.forgotten?.until != null;",
      },
    ],
  },
  {
    name: "transfer-answers-from-its-start",
    breaks: "safety",
    rule: "4, lost journal: during a transfer, answers come from the current journal",
    foundBy: { suite: "recovery", seed: 1 },
    file: "server/transfer/memory.ts",
    find: "await journal.summarize()",
    replace: "journal.atOpen",
  },
  {
    name: "clean-stop-at-the-end-of-a-view",
    breaks: "safety",
    rule: "4, 7: no clean stop is recorded once the last batch of a view is accepted",
    foundBy: "test/simulation/tests/recovery-across-views.test.ts",
    file: "server/replica/core.ts",
    find: "this.#context.holdsJournal || this.ending",
    replace: "this.#context.holdsJournal",
  },
  {
    name: "start-leaves-a-view-without-its-link",
    breaks: "availability",
    rule: "7: a start does not execute the last batch of a view",
    foundBy: { suite: "recovery", seed: 1 },
    file: "server/replica/recover.ts",
    find: "const decided = endsView ?",
    replace: "const decided = endsView && false ?",
  },
  {
    name: "transfer-leaves-a-view-without-its-link",
    breaks: "availability",
    rule: "7: a transfer does not execute the last batch of a view without its link",
    foundBy: "test/unit/recovery/log-fetch.test.ts",
    file: "server/recovery/log-fetch.ts",
    find: "? count - 1 : count;",
    replace: "? count : count;",
  },
  {
    name: "reads-in-a-view-that-is-over",
    breaks: "safety",
    rule: "7: a replica that knows the next view answers no quorum read in its own",
    foundBy: "test/simulation/tests/restart-at-the-end-of-a-view.test.ts",
    file: RECOVERY,
    find: " && !this.#over;",
    replace: ";",
  },
];
