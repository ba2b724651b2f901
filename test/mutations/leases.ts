/** Rules of leases (docs/internals/store.md, "Leases"), and of the batches that a service wants (protocol section 4). */
import type { Mutation } from "./mutation.ts";

const TABLE = "server/service/store/lease-table.ts";
const LEASES = "server/service/store/leases.ts";
const WAKE_TIME = "server/consensus/ordering/wake-time.ts";
const ELAPSED_TIME = "server/consensus/ordering/elapsed-time.ts";
const AGREED_TIME = "server/consensus/ordering/agreed-time.ts";

const LEASE_TESTS = ["test/unit/service/store/leases.test.ts"];
const MODEL_TESTS = ["test/unit/service/store/leases-model.test.ts"];
const ID_TESTS = ["test/unit/service/store/lease-ids.test.ts"];
const ELAPSED_TESTS = ["test/unit/consensus/ordering/elapsed-time.test.ts"];
const WAKE_TESTS = ["test/unit/consensus/ordering/wake-time.test.ts"];

function unit(name: string, rule: string, tests: readonly string[], changes: Mutation["changes"]): Mutation {
  return { name, rule, changes, suite: "unit", tests };
}

function world(name: string, rule: string, changes: Mutation["changes"]): Mutation {
  return { name, rule, changes, suite: "world" };
}

const AS_AT_LEVEL_5 = {
  ids: { file: LEASES, find: "const hardened = this.#level() >= HARDENING_LEVEL;", replace: "const hardened = false;" },
  owners: {
    file: LEASES,
    find: "return owner.client !== client && this.#level()",
    replace: "return id === NO_LEASE && this.#level()",
  },
  time: {
    file: ELAPSED_TIME,
    find: "return level() >= HARDENING_LEVEL &&",
    replace: "return level() < 0 &&",
  },
};

export const LEASE_BUGS: readonly Mutation[] = [
  world("lease-ids-taken-over", "store, ids: nobody takes over a lease", [AS_AT_LEVEL_5.ids, AS_AT_LEVEL_5.owners]),
  world("chosen-lease-ids-taken-over", "store, ids 3: a chosen id exists only for its client", [AS_AT_LEVEL_5.owners]),
  world("restores-repeat-lease-ids", "store, ids 2: each cluster begins at another place", [
    { file: TABLE, find: "reservedId(this.#cluster, ", replace: 'reservedId("the same" as Digest, ' },
  ]),
  world("leases-end-by-timestamps", "4, elapsed: leases end on time, whatever the timestamps are", [
    AS_AT_LEVEL_5.time,
  ]),
  unit(
    "leases-end-before-the-requests",
    "store 4: a lease that is kept in the batch in which it would end goes on",
    LEASE_TESTS,
    [
      {
        file: LEASES,
        find: "    this.#table.beginBatch(batch);",
        replace: "    this.#table.beginBatch(batch);\n    this.endBatch();",
      },
    ],
  ),
  unit(
    "lease-clock-is-agreed-time",
    "store 1: the lease clock goes on by at most a second in each batch",
    LEASE_TESTS,
    [
      {
        file: TABLE,
        find: "elapsedMsOf(batch, this.#batchMs)",
        replace: "batch.timestampMs - this.#batchMs",
      },
    ],
  ),
  unit("lease-clock-lost-at-a-restart", "store 2: the lease clock is replicated state", MODEL_TESTS, [
    {
      file: TABLE,
      find: "      this.#clock = new LeaseClock(reader.u53(), reader.u53());",
      replace: "      this.#clock = new LeaseClock(0, reader.u53() * 0 + reader.u53());",
    },
  ]),
  unit("leases-end-in-the-order-of-ids", "store 4: leases end in the order of their ends", LEASE_TESTS, [
    {
      file: TABLE,
      find: "    return due;",
      replace: "    return due.sort((a, b) => (a.id < b.id ? -1 : 1));",
    },
  ]),
  unit("half-ended-lease-is-kept", "store 5: a lease that has lost a key is over", LEASE_TESTS, [
    { file: LEASES, find: "    if (more) this.#table.move(lease, OVER);\n    else", replace: "    if (!more)" },
  ]),
  unit("leader-orders-no-batch-for-the-service", "4: the leader orders a batch that the service wants", WAKE_TESTS, [
    { file: WAKE_TIME, find: "if (leftMs === 0) this.#ordering.wantEmptyBatch();\n    else", replace: "" },
  ]),
  unit(
    "nobody-judges-the-leader-for-the-service",
    "4: a leader that owes the service a batch for 2 T is replaced",
    WAKE_TESTS,
    [
      {
        file: "server/consensus/suspicion/suspicion.ts",
        find: 'if (older(waiting.wantedSinceUs, 2 * timeoutUs)) return "BATCH_OVERDUE";',
        replace: "",
      },
    ],
  ),
  unit("cut-off-replica-blames-the-leader", "4: only time counts in which a quorum waits", WAKE_TESTS, [
    { file: WAKE_TIME, find: " && this.#quorumAt(lastDecided.instance)", replace: "" },
  ]),
  unit(
    "time-ahead-needs-no-batches",
    "4: while agreed time is ahead of the clocks, only batches move it on",
    WAKE_TESTS,
    [
      {
        file: AGREED_TIME,
        find: "    if (this.aheadMs <= 0) return Math.max(0, leftMs);",
        replace: "    if (leftMs > -1) return Math.max(0, leftMs);",
      },
    ],
  ),
  unit("any-elapsed-time-gets-votes", "4, elapsed 2: a replica approves only the time that has passed", ELAPSED_TESTS, [
    {
      file: ELAPSED_TIME,
      find: "return elapsedMs <= this.#creditMs",
      replace: "return elapsedMs >= 0",
    },
  ]),
  unit("credit-without-a-bound", "4, elapsed 2: a standstill saves up no more than the largest credit", ELAPSED_TESTS, [
    { file: ELAPSED_TIME, find: "Math.min(creditMs, this.#gapMsMax + RESERVE_MS)", replace: "creditMs" },
  ]),
  unit("no-credit-after-catching-up", "4, elapsed 2: a replica that has caught up can vote at once", ELAPSED_TESTS, [
    { file: ELAPSED_TIME, find: "this.#creditMs += doseMs;", replace: "" },
  ]),
  unit("unreported-time-is-no-fault", "4, elapsed 3: a leader that reports too little is replaced", ELAPSED_TESTS, [
    { file: ELAPSED_TIME, find: "overUs > 0 ? Math.min(", replace: "overUs > 1e12 ? Math.min(" },
  ]),
  unit("unreported-time-is-forgotten", "4, elapsed 1: the next leader reports the missing time", ELAPSED_TESTS, [
    {
      file: ELAPSED_TIME,
      find: "Math.min(this.#dueMs, this.#creditMs",
      replace: "Math.min(this.#dueMs - this.#lagMs, this.#creditMs",
    },
  ]),
  unit("time-without-a-quorum-counts", "4, elapsed 1: a standstill counts as a second", ELAPSED_TESTS, [
    { file: ELAPSED_TIME, find: "this.#stoodStill || gapMs", replace: "gapMs" },
  ]),
  unit("clocks-must-run-equally-fast", "4, elapsed 4: small differences of speed do not add up", ELAPSED_TESTS, [
    { file: ELAPSED_TIME, find: "SPEED_TOLERANCE = 1e-4", replace: "SPEED_TOLERANCE = 0" },
  ]),
  unit("elapsed-time-below-level-6", "9.9: below level 6, a proposal with QBT4 is invalid", ELAPSED_TESTS, [
    {
      file: "server/consensus/ordering/proposal.ts",
      find: "context.level() < HARDENING_LEVEL) return",
      replace: "context.level() < 0) return",
    },
  ]),
  unit(
    "held-proposal-is-not-looked-at-again",
    "4: a replica votes for a held proposal once its time is right",
    ELAPSED_TESTS,
    [
      {
        file: "server/consensus/ordering/ordering.ts",
        find: "if (proposal && !answered) examineAgain",
        replace: "if (proposal && this.holding) examineAgain",
      },
    ],
  ),
  unit("time-without-leases-counts", "store 1: the lease clock stands still while there is no lease", LEASE_TESTS, [
    {
      file: TABLE,
      find: "    this.#batchMs = batch.timestampMs;\n  }",
      replace: "    if (runs) this.#batchMs = batch.timestampMs;\n  }",
    },
  ]),
  unit("a-lease-id-is-chosen-twice", "store 3: replicas never choose the same id twice", LEASE_TESTS, [
    { file: TABLE, find: "this.#countedIds = reader.u53();", replace: "reader.u53();" },
  ]),
  unit("clients-choose-ids-of-the-replicas", "store, ids 1: an id of the replicas is granted once", ID_TESTS, [
    { file: LEASES, find: "hardened && this.#table.isOfReplicas(chosen)", replace: "hardened && chosen === NO_LEASE" },
  ]),
  unit("counted-ids-are-free-at-level-6", "store, ids 1: counted ids are not granted again", ID_TESTS, [
    { file: TABLE, find: "isCounted(id, this.#countedIds)", replace: "isCounted(id, 0)" },
  ]),
  unit("a-restore-forgets-the-counted-ids", "store, ids 1: a snapshot passes on the counted ids", ID_TESTS, [
    {
      file: TABLE,
      find: "if (this.#countedIds === 0) return null;",
      replace: "if (this.#countedIds >= 0) return null;",
    },
  ]),
  unit("all-clusters-choose-the-same-ids", "store, ids 2: each cluster begins at another place", ID_TESTS, [
    { file: TABLE, find: "this.#cluster = cluster ?? this.#cluster;", replace: "" },
  ]),
  unit("a-lease-shows-all-its-keys", "store 3: a lease shows only keys that the client may read", ID_TESTS, [
    { file: LEASES, find: 'context.readPrefixes ?? [""]', replace: '[""]' },
  ]),
  unit("a-lease-is-for-everybody", "store 3: only the owner and clients with all rights may use a lease", LEASE_TESTS, [
    { file: LEASES, find: "return allRights || owner.client === client;", replace: "return true;" },
  ]),
  unit(
    "some-of-the-leases-are-renewed",
    "store 3: if one lease belongs to another client, none is renewed",
    LEASE_TESTS,
    [{ file: LEASES, find: "if (leases.some((lease) => lease &&", replace: "if (leases.every((lease) => lease &&" }],
  ),
  unit("everybody-lists-all-leases", "store 3: to list the leases of all clients needs all rights", LEASE_TESTS, [
    { file: LEASES, find: "if (!allRights) return refused(", replace: "if (allRights === null) return refused(" },
  ]),
  unit("a-client-has-any-number-of-leases", "store 3: a client may have only so many leases", LEASE_TESTS, [
    { file: LEASES, find: "this.#table.countOf(client) >= leasesPerClientMax", replace: "leasesPerClientMax === 0" },
  ]),
  unit("a-put-leaves-the-key-under-its-lease", "store 3: a key is under the lease of its last put", LEASE_TESTS, [
    {
      file: "server/service/store/leased-store.ts",
      find: 'if (before !== "") this.#remove(before, key);',
      replace: "",
    },
  ]),
  unit("all-leases-end-in-one-batch", "store 4: only so many leases and keys end in one batch", LEASE_TESTS, [
    { file: LEASES, find: "let left = ENDED_MAX;", replace: "let left = Number.POSITIVE_INFINITY;" },
  ]),
  unit("the-id-of-a-half-ended-lease-is-free", "store 5: an id is free when the last key is deleted", LEASE_TESTS, [
    {
      file: LEASES,
      find: "chosen !== null && this.#table.get(chosen)",
      replace: "chosen !== null && this.#find(chosen)",
    },
  ]),
  {
    name: "time-is-stated-in-quiet-times",
    rule: "4, elapsed time: only while the service wants a batch every second",
    changes: [
      {
        file: "server/consensus/ordering/elapsed-time.ts",
        find: "<= executedMs() + UNSTATED_MS_MAX",
        replace: "< Number.POSITIVE_INFINITY",
      },
    ],
    suite: "unit",
    tests: ["test/unit/consensus/ordering/elapsed-time.test.ts"],
  },
];
