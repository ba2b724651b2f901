/** Planted bugs that lose nothing but progress (protocol section 5, "Timer", and section 6). */
import type { Mutation } from "./mutation.ts";

const GATHERING = "server/consensus/leader-change/gathering.ts";
const LEADER_WATCH = "server/consensus/leader-change/leader-watch.ts";
const OWN_MESSAGES = "server/consensus/ordering/own-messages.ts";
const PERMISSION = "server/consensus/ordering/permission.ts";
const CORE = "server/replica/core.ts";
const LAST_BATCH = "server/consensus/ordering/chain.ts";
const ORDERING = "server/consensus/ordering/ordering.ts";
const PATIENCE = "server/consensus/suspicion/suspicion.ts";
const SHUTDOWN = "server/replica/shutdown.ts";
const SYNCHRONIZATION = "server/consensus/leader-change/synchronization.ts";

export const LIVENESS_BUGS: readonly Mutation[] = [
  {
    name: "stop-sent-once",
    rule: "5: a STOP is repeated until its regency is installed, also on reconnect",
    changes: [
      {
        file: SYNCHRONIZATION,
        find: "if (this.#wanted > this.#regency.number && nowUs - this.#stopSentUs >= timeoutUs) this.#sendStop();",
        replace: "",
      },
      { file: SYNCHRONIZATION, find: "if (this.#wanted > this.#regency.number) this.#sendStop(to);", replace: "" },
    ],
    suite: "core",
  },
  {
    name: "silent-leader-waited-for",
    rule: "5, timer: T that has doubled is not for a leader that is gone",
    changes: [
      { file: PATIENCE, find: "return silent ? this.#baseUs : this.timeoutUs;", replace: "return this.timeoutUs;" },
    ],
    suite: "unit",
    tests: ["test/unit/consensus/suspicion/suspicion.test.ts"],
  },
  {
    name: "resigned-leader-stays",
    rule: "5: a STOP of the leader is joined, also one that it said before its turn came",
    changes: [
      {
        file: SYNCHRONIZATION,
        find: "if ((news || idle) && this.#ordering.acts(from))",
        replace: "if (news && this.#ordering.acts(from))",
      },
    ],
    suite: "unit",
    tests: ["test/unit/consensus/leader-change/leaders-in-turn.test.ts"],
  },
  {
    name: "transfer-again-at-once",
    rule: "6: where no checkpoint was to be had, the log is out of reach for a while before one is asked for again",
    changes: [
      {
        file: "server/recovery/catch-up.ts",
        find: " && nowUs - this.#unreachableSinceUs >= outOfReachMs * 1_000",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/recovery/catch-up.test.ts"],
  },
  {
    name: "first-claim-decides-for-the-log",
    rule: "6, empty state: whether a checkpoint is fetched is decided once enough members have said how far they are",
    changes: [
      {
        file: "server/recovery/catch-up.ts",
        find: "if (this.#awaitsClaims(instance, nowUs)) return;",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/recovery/catch-up.test.ts"],
  },
  {
    name: "own-silence-counts",
    rule: "5, timer: a leader, which nobody tells of itself, has T as it is now in its own eyes",
    changes: [{ file: PATIENCE, find: "replica !== this.#self && ", replace: "" }],
    suite: "unit",
    tests: ["test/unit/consensus/suspicion/patience.test.ts"],
  },
  {
    name: "installed-batch-not-fetched",
    rule: "5: a synchronizer whose state came with a checkpoint fetches the batch it never had",
    changes: [
      {
        file: "server/consensus/ordering/chain.ts",
        find: "if (this.#lastBatch.onHistory(message, this.lastDecided))",
        replace: "if (false)",
      },
    ],
    suite: "unit",
    tests: ["test/unit/consensus/leader-change/installed-synchronizer.test.ts"],
  },
  {
    name: "installed-batch-believed",
    rule: "5: that batch and the digest below it hash to the decided one",
    changes: [{ file: LAST_BATCH, find: " || candidate.digest !== digest) return false;", replace: ") return false;" }],
    suite: "unit",
    tests: ["test/unit/consensus/leader-change/installed-synchronizer.test.ts"],
  },
  {
    name: "second-stop-asks-again",
    rule: "4, clean stop: the core is stopped once, however many reasons to end there are",
    changes: [{ file: SHUTDOWN, find: "this.#coreStopped ??= new", replace: "this.#coreStopped = new" }],
    suite: "unit",
    tests: ["test/simulation/tests/world.test.ts"],
  },
  {
    name: "sync-not-resent",
    rule: "4.7: on reconnect the messages of the synchronization phase are sent again",
    changes: [
      {
        file: SYNCHRONIZATION,
        find: "if (ownSync) this.#context.send(to, ownSync);\n    else if",
        replace: "if",
      },
      {
        file: "server/consensus/leader-change/gathering.ts",
        find: "      this.#repeatSync(from, this.#ownSync);\n",
        replace: "",
      },
    ],
    suite: "targeted",
  },
  {
    name: "votes-not-resent",
    rule: "4.7: on reconnect the messages of the running instance are sent again",
    changes: [
      { file: OWN_MESSAGES, find: "if (ownWrite) this.#context.send(to, ownWrite);", replace: "" },
      { file: OWN_MESSAGES, find: "if (ownAccept) this.#context.send(to, ownAccept);", replace: "" },
    ],
    suite: "targeted",
  },
  {
    name: "patience-never-grows",
    rule: "5: T doubles with every regency that ends without a decision",
    changes: [
      {
        file: PATIENCE,
        find: "if (!this.#decidedInRegency && this.#doublings < DOUBLINGS_MAX) this.#doublings++;",
        replace: "",
      },
    ],
    suite: "targeted",
  },
  {
    name: "requests-of-lost-regency-forgotten",
    rule: "5: what a lost regency proposed and did not decide waits again",
    changes: [{ file: ORDERING, find: "this.#queue.proposalsDropped();", replace: "" }],
    suite: "targeted",
  },
  {
    name: "decided-value-not-voted-again",
    rule: "5: who has decided the instance of a SYNC votes again for the same batch",
    changes: [
      {
        file: SYNCHRONIZATION,
        find: "if (candidate) this.#ordering.voteOnSelected(at.instance, candidate);",
        replace: "",
      },
    ],
    suite: "core",
  },
  {
    name: "selection-never-given-up",
    rule: "5: a synchronizer goes on without those who report a record whose batch nobody serves",
    changes: [
      {
        file: GATHERING,
        find: "for (const data of reporting) gathered.excluded.add(data.replica);",
        replace: "",
      },
    ],
    suite: "targeted",
  },
  {
    name: "abstention-in-every-regency",
    rule: "4, restart rules: abstention ends with the regency in which votes may be forgotten",
    changes: [
      {
        file: PERMISSION,
        find: "return running.ballot.regency === this.#startRegency && running.instance <= this.#until;",
        replace: "return this.#forgetful && running.instance <= this.#until;",
      },
    ],
    suite: "core",
  },
  {
    name: "no-empty-batch-for-abstaining-members",
    rule: "4, restart rules: while a member abstains, empty batches pass its instances",
    changes: [
      {
        file: CORE,
        find: "if (due && this.#catchUp.abstainingUntil > this.lastDecided) this.#ordering.wantEmptyBatch();",
        replace: "",
      },
    ],
    suite: "targeted",
  },
  {
    name: "requests-never-overdue",
    rule: "5: a request older than two timeouts makes a replica ask for another leader",
    changes: [{ file: LEADER_WATCH, find: "if (reason) this", replace: 'if (reason === "NO_SYNC") this' }],
    suite: "core",
  },
  {
    name: "missing-sync-tolerated",
    rule: "5: a regency without SYNC is left after a timeout",
    changes: [{ file: LEADER_WATCH, find: "if (reason) this", replace: 'if (reason && reason !== "NO_SYNC") this' }],
    suite: "core",
  },
  {
    name: "requests-not-forwarded",
    rule: "5: at its first timeout a request is forwarded to all",
    changes: [
      {
        file: "server/consensus/forwarding/forwarding.ts",
        find: "this.#queue.overdue(nowUs, forwardAfterUs, PER_TICK_MAX);",
        replace: "this.#queue.overdue(nowUs, forwardAfterUs, 0);",
      },
    ],
    suite: "scenario",
  },
];
