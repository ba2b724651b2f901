/** Planted bugs where one replica answers for all (protocol section 3, "One answer for all"). */
import type { Mutation } from "./mutation.ts";

const COLLECTOR = "client/requests/leader-route.ts";
const CLIENT_REPLIES = "client/requests/replies.ts";
const REPLY_COLLECTOR = "server/requests/reply-collector.ts";
const CLIENT_TESTS = ["test/unit/client/requests/leader-route.test.ts"];
const LEADER_TESTS = ["test/unit/requests/reply-collector.test.ts"];
const REPLY_TESTS = ["test/unit/requests/collected-replies.test.ts"];

export const ONE_ANSWER_BUGS: readonly Mutation[] = [
  {
    name: "client-believes-a-weak-quorum-of-macs",
    rule: "3: the leader's answer for all needs the MACs of a quorum, or later reads may miss a write",
    changes: [
      {
        file: "client/requests/verdict.ts",
        find: "return votes.count(status, reply.resultDigest) >= view.quorum ? resultOf(judge, reply) : WAIT;",
        replace: "return votes.count(status, reply.resultDigest) >= view.weakQuorum ? resultOf(judge, reply) : WAIT;",
      },
    ],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "leader-answers-with-a-weak-quorum",
    rule: "3: the leader answers when it has the MACs of a quorum",
    changes: [
      {
        file: REPLY_COLLECTOR,
        find: "const needed = this.#view.quorum - 1;",
        replace: "const needed = Math.floor(this.#view.quorum / 2);",
      },
    ],
    suite: "unit",
    tests: LEADER_TESTS,
  },
  {
    name: "leader-says-gone-for-all",
    rule: "3: the leader speaks only for itself about the bytes of a result",
    changes: [
      {
        file: CLIENT_REPLIES,
        find: "connections[at]?.hasMade(reply)) entry.votes.add(at, reply);",
        replace: "connections[at]?.hasMade(reply)) entry.votes.add(at, { ...reply, body: own.body });",
      },
    ],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "macs-before-the-execution-are-lost",
    rule: "3: the leader keeps MACs that come before it has executed the batch itself",
    changes: [
      {
        file: REPLY_COLLECTOR,
        find: "if (!known && (instance <= this.#executedUpTo || instance > this.#executedUpTo + INSTANCES_MAX)) return;",
        replace: "if (!known) return;",
      },
    ],
    suite: "unit",
    tests: LEADER_TESTS,
  },
  {
    name: "macs-in-the-order-in-which-replies-leave",
    rule: "3: each MAC is at its request's place in the batch, whichever replies leave",
    changes: [
      {
        file: "server/requests/replies.ts",
        find: "macsByPlace(collected.map((reply) => reply && this.#macOf(reply)))",
        replace: "macsByPlace(collected.flatMap((reply) => (reply ? [this.#macOf(reply)] : [])))",
      },
    ],
    suite: "unit",
    tests: REPLY_TESTS,
  },
  {
    name: "follower-forgets-that-it-was-asked",
    rule: "3: a replica that the client asked answers itself, also when the request was already decided",
    changes: [
      {
        file: "server/consensus/queue/request-queue.ts",
        find: "const entry = this.#byKey.get(key) ?? this.#decidedUnseen.get(key);",
        replace: "const entry = this.#byKey.get(key);",
      },
    ],
    suite: "unit",
    tests: REPLY_TESTS,
  },
  {
    name: "no-samples",
    rule: "3: some requests go to all replicas, so that others can judge the leader",
    changes: [
      {
        file: COLLECTOR,
        find: "if (!doubts && this.#sinceSample < SAMPLED && now - this.#sampledAt < pauseMs) {",
        replace: "if (now >= 0) {",
      },
    ],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "no-distrust",
    rule: "3: a leader that was at fault gets nothing alone for a while",
    changes: [
      { file: COLLECTOR, find: "this.#distrust.set(member, { untilMs: now + pauseMs, pauseMs });", replace: "" },
    ],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "full-replicas-are-not-asked",
    rule: "3: where W replicas have no room, all are asked, so that a quorum can refuse",
    changes: [
      {
        file: COLLECTOR,
        find: "if (told.filter((hint) => hint?.full).length >= view.weakQuorum) return -1;",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/simulation/tests/small-heaps.test.ts"],
  },
  {
    name: "refusing-is-no-fault",
    rule: "3: a leader that takes no request alone is not asked alone",
    changes: [
      {
        file: CLIENT_REPLIES,
        find: "reply.position === 0) {\n      this.#fallBack(entry);",
        replace:
          "reply.position === 0) {\n      this.#options.sender.resend(entry, this.#options.clock.monotonicMs());",
      },
    ],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "slow-clusters-get-every-request-twice",
    rule: "3: a client learns how long answers take from samples, even if it sent them again",
    changes: [
      {
        file: "client/requests/router.ts",
        find: "this.latency.sampled(latencyMs, entry.attempts > 1);",
        replace: "if (entry.attempts === 1) this.latency.sampled(latencyMs);",
      },
    ],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "single-faults-cost-nothing",
    rule: "3: the time that a fault of the leader costs counts as its latency",
    changes: [{ file: COLLECTOR, find: "conduct.answersMs += lostMs;", replace: "" }],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "slow-samples-are-accepted-at-once",
    rule: "3: a client accepts a slow cluster only after the replicas have seen eight of its requests",
    changes: [{ file: COLLECTOR, find: "if (++conduct.slowSamples < SLOW_SAMPLES_MAX) return;", replace: "" }],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "delays-ask-for-no-sample",
    rule: "3: when the delays of the leader add up, the next request is a sample",
    changes: [{ file: COLLECTOR, find: " || this.#conduct.delayMs(this.#sampleMs) >= DELAY_MS_MAX;", replace: ";" }],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "busy-clusters-blame-the-leader",
    rule: "3: a late answer is no fault if the next sample is slow, too",
    changes: [
      {
        file: COLLECTOR,
        find: "if (delayMs <= 0) conduct.faults = Math.max(0, conduct.faults - conduct.late);",
        replace: "",
      },
    ],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "slow-replicas-delay-every-read",
    rule: "3: reads go only to a quorum while they have not lost more time than their credit",
    changes: [{ file: "client/requests/read-route.ts", find: " || this.#creditMs <= 0", replace: "" }],
    suite: "unit",
    tests: ["test/unit/client/requests/read-route.test.ts"],
  },
  {
    name: "one-liar-names-the-leader",
    rule: "3: clients believe a regency that W members name, or a later one",
    changes: [
      {
        file: COLLECTOR,
        find: "const regency = credibleMaximum(\n      view,\n      told.map((hint) => hint?.regency ?? -1),\n    );",
        replace: "const regency = Math.max(...told.map((hint) => hint?.regency ?? -1));",
      },
    ],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "report-clears-older-writes",
    rule: "3: a report clears only writes that were sent after its connection was open",
    changes: [
      { file: "client/requests/unexecuted.ts", find: "Math.max(first, executedUpTo + 1)", replace: "executedUpTo + 1" },
    ],
    suite: "unit",
    tests: ["test/unit/client/session/session-outcomes.test.ts"],
  },
  {
    name: "report-clears-executed-writes",
    rule: "3: a report clears only writes above the executed sequence",
    changes: [{ file: "client/requests/unexecuted.ts", find: "Math.max(first, executedUpTo + 1)", replace: "first" }],
    suite: "unit",
    tests: ["test/unit/client/session/session-outcomes.test.ts"],
  },
  {
    name: "liar-makes-an-outcome-unknown",
    rule: "3: the client waits for reports that could still clear a write",
    changes: [
      { file: "client/requests/requests.ts", find: "if (!waits) this.#newSession", replace: "this.#newSession" },
    ],
    suite: "unit",
    tests: ["test/unit/client/session/session-outcomes.test.ts"],
  },
  {
    name: "report-hides-executions",
    rule: "3: a report names the highest executed sequence, whoever answered",
    changes: [
      {
        file: "server/requests/replies.ts",
        find: "expiryReport(this.#executedUpTo.get(connection) ?? 0)",
        replace: "expiryReport(0)",
      },
    ],
    suite: "unit",
    tests: ["test/unit/requests/collected-replies.test.ts"],
  },
  {
    name: "report-unheard-by-released-clients",
    rule: "3: a report of an execution has the status ACKED",
    changes: [
      {
        file: "protocol/gateway/client-frames.ts",
        find: 'executedUpTo > 0 ? "ACKED" : "SESSION_EXPIRED"',
        replace: '"SESSION_EXPIRED"',
      },
    ],
    suite: "unit",
    tests: ["test/unit/requests/collected-replies.test.ts"],
  },
  {
    name: "large-result-left-to-the-leader",
    rule: "3: a result that the client table does not keep is sent by every replica",
    changes: [
      {
        file: "server/requests/replies.ts",
        find: " || !asksCollector(envelope) || isLostIfWithheld(result)",
        replace: " || !asksCollector(envelope)",
      },
    ],
    suite: "unit",
    tests: ["test/unit/requests/collected-replies.test.ts"],
  },
];
