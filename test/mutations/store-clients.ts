/** Planted bugs in what the SDK builds on history and leases (docs/internals/store.md, "Clients"). */
import type { Mutation } from "./mutation.ts";

const LEASES = "client/leases/lease-group.ts";
const LOCK = "client/locking/lock.ts";
const LOCKS = "client/locking/locks.ts";
const TESTS = {
  history: ["test/unit/client/commands/history.test.ts"],
  leases: ["test/unit/client/leases/leases.test.ts"],
  lock: ["test/unit/client/locking/lock.test.ts"],
  pings: ["test/unit/client/connections/pings.test.ts"],
  waiting: ["test/unit/client/watch/waiting.test.ts"],
} as const;

export const STORE_CLIENT_BUGS: readonly Mutation[] = [
  {
    name: "pages-of-several-revisions",
    rule: "all pages of a range belong to the revision of the first one",
    changes: [
      {
        file: "client/commands/ranges.ts",
        find: "hasHistory ? (revision ?? page.revision) : undefined",
        replace: "options.revision",
      },
    ],
    suite: "unit",
    tests: TESTS.history,
  },
  {
    name: "keys-of-several-revisions",
    rule: "getMany reads all keys at one revision",
    changes: [{ file: "client/commands/history.ts", find: "each.revision === newest ?", replace: "newest >= 0 ?" }],
    suite: "unit",
    tests: TESTS.history,
  },
  {
    name: "lease-counted-from-the-answer",
    rule: "the time of a lease runs from when its renewal was sent",
    changes: [{ file: LEASES, find: "sentAt + safeMsOf(seconds)", replace: "this.#now + safeMsOf(seconds)" }],
    suite: "unit",
    tests: TESTS.leases,
  },
  {
    name: "lease-used-to-its-end",
    rule: "a lease counts as lost before the cluster ends it",
    changes: [{ file: LEASES, find: "Math.max(seconds - UNUSED_SECONDS, (2 / 3) * seconds)", replace: "seconds" }],
    suite: "unit",
    tests: TESTS.leases,
  },
  {
    name: "lock-waits-for-the-first-key-it-finds-only",
    rule: "after the key before its own was deleted, a client looks again at all keys",
    changes: [
      {
        file: LOCKS,
        find: "BigInt(before.revision), signal);",
        replace: "BigInt(before.revision), signal);\n      return own.revision;",
      },
    ],
    suite: "unit",
    tests: TESTS.lock,
  },
  {
    name: "lock-key-left-behind",
    rule: "a client that gives up cancels the request that would write its key",
    changes: [{ file: LOCKS, find: "if (requestId) await", replace: "if (requestId && !requestId) await" }],
    suite: "unit",
    tests: TESTS.lock,
  },
  {
    name: "lock-held-for-ever",
    rule: "a write with an old fencing number changes nothing",
    changes: [{ file: LOCK, find: 'relation: "="', replace: 'relation: "!="' }],
    suite: "unit",
    tests: TESTS.lock,
  },
  {
    name: "one-replica-feigns-another-cluster",
    rule: "a cluster counts as replaced only if the other members are no quorum",
    changes: [
      {
        file: "client/connections/replicas.ts",
        find: "fault !== FOREIGN).length >= need",
        replace: "fault !== FOREIGN).length >= this.#view.n",
      },
    ],
    suite: "unit",
    tests: TESTS.waiting,
  },
  {
    name: "liar-and-late-replica-end-a-watch",
    rule: "only a quorum of refusals ends what waits",
    changes: [
      {
        file: "client/connections/replicas.ts",
        find: "filter(refuses).length >= quorum",
        replace: "filter(refuses).length >= this.#view.blocking",
      },
    ],
    suite: "unit",
    tests: TESTS.waiting,
  },
  {
    name: "busy-replica-taken-for-dead",
    rule: "a silent connection is dead only if a second one gets an answer",
    changes: [{ file: "client/connections/heartbeat.ts", find: "this.#test?.answered ||", replace: "this.#test ||" }],
    suite: "unit",
    tests: TESTS.pings,
  },
  {
    name: "notices-hide-a-dead-direction",
    rule: "notices count only while large frames are on their way to the gateway",
    changes: [{ file: "client/connections/heartbeat.ts", find: "> 0 || this.#uploads;", replace: ">= 0;" }],
    suite: "unit",
    tests: TESTS.pings,
  },
];
