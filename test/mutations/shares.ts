/** Rules that keep one client from taking the service of others (protocol sections 4.1, 5 and 8). */
import type { Mutation } from "./mutation.ts";

export const SHARE_BUGS: readonly Mutation[] = [
  {
    name: "ordered-work-is-free",
    rule: "8: the work of ordered commands causes debts",
    changes: [
      {
        file: "server/consensus/queue/debts.ts",
        find: "work && new Map(work)",
        replace: "work && new Map<Digest, number>()",
      },
    ],
    suite: "world",
  },
  {
    name: "unordered-work-is-free",
    rule: "8: a client pauses after a large read",
    changes: [
      {
        file: "server/requests/read-pauses.ts",
        find: "if (cost <= FREE_COST) return;",
        replace: "if (cost >= 0) return;",
      },
    ],
    suite: "world",
  },
  {
    name: "everybody-waits-for-one-client",
    rule: "4.1: one client gets little more time than clients usually need",
    changes: [
      {
        file: "server/consensus/ordering/batching.ts",
        find: "Math.min(this.#longestWaitUs, this.#waitForOneUs)",
        replace: "this.#longestWaitUs",
      },
    ],
    suite: "unit",
    tests: ["test/simulation/tests/service.test.ts"],
  },
  {
    name: "missed-requests-wait-for-the-timeout",
    rule: "5: a request that the leader has missed is forwarded long before T",
    changes: [
      {
        file: "server/consensus/forwarding/relay.ts",
        find: "  onTimers(): void {",
        replace: "  neverCalled(): void {",
      },
    ],
    suite: "unit",
    tests: ["test/simulation/tests/service.test.ts"],
  },
  {
    name: "requests-are-not-relayed",
    rule: "5: further requests of such a session go to the leader as they arrive",
    changes: [{ file: "server/replica/core.ts", find: "this.#relay.arrived(input.request);", replace: "" }],
    suite: "unit",
    tests: ["test/simulation/tests/service.test.ts"],
  },
  {
    name: "leader-blamed-for-what-it-lacked",
    rule: "5: the time in which the leader may have lacked a request does not make it slow",
    changes: [
      {
        file: "server/consensus/queue/lateness.ts",
        find: "const { arrivedUs, announcedUs, relayedUs, witnessedUs } = entry;",
        replace:
          "const { arrivedUs, announcedUs, relayedUs, witnessedUs } = entry;\n  if (nowUs > 0) return arrivedUs;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/consensus/suspicion/slow-leader.test.ts"],
  },
  {
    name: "lone-reader-pauses",
    rule: "8: a client pauses only beside another one",
    changes: [
      {
        file: "server/requests/read-pauses.ts",
        find: "this.#last.client === client ? this.#before : this.#last",
        replace: "this.#last",
      },
    ],
    suite: "unit",
    tests: ["test/unit/requests/read-pauses.test.ts"],
  },
  {
    name: "leader-blamed-without-witnesses",
    rule: "5: at most T/8 counts from before enough members have a request",
    changes: [
      {
        file: "server/consensus/queue/lateness.ts",
        find: "const DOUBT_SHARE = 1 / 8;",
        replace: "const DOUBT_SHARE = 8;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/consensus/suspicion/slow-leader.test.ts"],
  },
  {
    name: "one-member-replays-requests",
    rule: "5: a request that may leave no trace needs W forwarders",
    changes: [
      {
        file: "server/consensus/forwarding/forwarding.ts",
        find: "!confirmed && mayRepeat(",
        replace: "false && mayRepeat(",
      },
    ],
    suite: "unit",
    tests: ["test/simulation/tests/service.test.ts"],
  },
  {
    name: "forwarded-request-waits-for-backlog",
    rule: "8: an urgent request goes before its client's backlog",
    changes: [
      {
        file: "server/consensus/queue/request-queue.ts",
        find: "if (!queue || entry.urgentUs !== null",
        replace: "if (!queue || entry.urgentUs === null",
      },
    ],
    suite: "unit",
    tests: ["test/unit/consensus/forwarding/forwarding.test.ts"],
  },
  {
    name: "urgent-request-stays-within-share",
    rule: "8: an urgent request may exceed its client's bound in a batch",
    changes: [{ file: "server/consensus/queue/client-queue.ts", find: " || this.#isExempt(entry)", replace: "" }],
    suite: "unit",
    tests: ["test/unit/consensus/forwarding/forwarding.test.ts"],
  },
  {
    name: "leader-is-blamed-before-witnesses",
    rule: "5: the leader has T after 2f+1 members have forwarded a request",
    changes: [{ file: "server/consensus/queue/lateness.ts", find: "(entry.witnessedUs ?? 0) - doubtUs", replace: "0" }],
    suite: "unit",
    tests: ["test/unit/consensus/forwarding/forwarding.test.ts"],
  },
  {
    name: "debtor-starts-batches-over-distance",
    rule: "8: a far leader lets a debtor wait for a batch of others",
    changes: [
      {
        file: "server/consensus/ordering/batching.ts",
        find: "readyUs(nowUs, sinceUs + this.#debtorWaitUs(level))",
        replace: "readyUs(nowUs)",
      },
    ],
    suite: "unit",
    tests: ["test/simulation/tests/service.test.ts"],
  },
];
