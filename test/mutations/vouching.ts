/** Planted bugs in what replicas do about requests that not all of them can check (protocol section 4, "Who vouches"). */
import type { Mutation } from "./mutation.ts";

const LEADER_WATCH = "server/consensus/leader-change/leader-watch.ts";
const VOUCHING = "server/consensus/forwarding/vouching.ts";
const CAUTION = "server/consensus/forwarding/caution.ts";
const UNSEEN = "server/consensus/queue/unseen.ts";
const QUEUE = "server/consensus/queue/request-queue.ts";
const OVERDUE = "server/consensus/queue/overdue-requests.ts";
const SUSPICION = "server/consensus/suspicion/suspicion.ts";
const VOCABULARY = "server/network/links/vocabulary.ts";
const ODD_TESTS = ["test/unit/consensus/forwarding/odd-clients.test.ts"];
const QUEUE_TESTS = ["test/unit/consensus/queue/request-queue.test.ts"];
const LINK_TESTS = ["test/unit/network/links/vocabulary.test.ts"];

export const VOUCHING_BUGS: readonly Mutation[] = [
  {
    name: "cautious-with-a-weak-quorum",
    rule: "4: a cautious leader proposes only what 2f others have; W may be f liars and the leader",
    changes: [
      {
        file: CAUTION,
        find: "this.#queue.demandMembers(enough ? view.witnesses : 1);",
        replace: "this.#queue.demandMembers(enough ? view.weakQuorum : 1);",
      },
    ],
    suite: "unit",
    tests: ODD_TESTS,
  },
  {
    name: "nobody-vouches-by-have",
    rule: "4: a request that W others said HAVE for is proven",
    changes: [
      {
        file: VOUCHING,
        find: "if (this.#holders.count(digest) >= view.weakQuorum) this.#ordering.vouched(digest);",
        replace: "if (this.#holders.count(digest) > view.n) this.#ordering.vouched(digest);",
      },
      {
        file: VOUCHING,
        find: "return this.#said.has(digest) || this.#holders.count(digest) >= this.#context.view.weakQuorum;",
        replace: "return this.#said.has(digest);",
      },
    ],
    suite: "unit",
    tests: ODD_TESTS,
  },
  {
    name: "have-for-what-is-not-proven",
    rule: "4: HAVE names only requests that the sender would vote for",
    changes: [{ file: VOUCHING, find: ": !unproven.has(digest)));", replace: ": unproven.size >= 0));" }],
    suite: "unit",
    tests: ODD_TESTS,
  },
  {
    name: "have-blames-the-leader",
    rule: "4: HAVE blames no leader",
    changes: [
      {
        file: QUEUE,
        find: 'if (kind === "forwarded" && !entry.holders.has(replica))',
        replace: "if (kind && !entry.holders.has(replica))",
      },
    ],
    suite: "unit",
    tests: QUEUE_TESTS,
  },
  {
    name: "signed-requests-escape-caution",
    rule: "4: a cautious leader proposes signed requests as well only when 2f others have them",
    changes: [
      {
        file: QUEUE,
        find: 'if (entry.state !== "waiting" || !this.#unseen.covers(entry)) return;',
        replace: 'if (entry.state !== "waiting" || isSigned(entry.envelope) || !this.#unseen.covers(entry)) return;',
      },
    ],
    suite: "unit",
    tests: ODD_TESTS,
  },
  {
    name: "only-those-that-held-are-cautious",
    rule: "4: a replica is cautious, too, when W others named clients in their STOPs",
    changes: [
      {
        file: "server/consensus/leader-change/synchronization.ts",
        find: "if (this.#stops.naming(this.#regency.number) >= this.#context.view.weakQuorum) this.#caution.begin();",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ODD_TESTS,
  },
  {
    name: "other-payload-keeps-its-place",
    rule: "4: an unseen request gives way to another of the same sequence that W others have",
    changes: [
      {
        file: "server/consensus/forwarding/forwarding.ts",
        find: 'if (state === "barred" ? !isSigned(envelope) : request.digest === digest) return false;',
        replace: "if (state) return false;",
      },
    ],
    suite: "unit",
    tests: ODD_TESTS,
  },
  {
    name: "unseen-requests-take-places",
    rule: "4: what too few others have counts for no share",
    changes: [
      {
        file: QUEUE,
        find: "this.#tally(entry, -1);\n    this.#unseen.add(entry);",
        replace: "this.#unseen.add(entry);",
      },
    ],
    suite: "unit",
    tests: QUEUE_TESTS,
  },
  {
    name: "unseen-requests-without-bound",
    rule: "4: what too few others have has a room of its own, in which the oldest gives way",
    changes: [{ file: UNSEEN, find: "return full ?", replace: "return full && this.needed < 0 ?" }],
    suite: "unit",
    tests: QUEUE_TESTS,
  },
  {
    name: "unseen-requests-hide-others",
    rule: "5: what too few others have hides no request that is late, and blames nobody",
    changes: [
      { file: "server/consensus/queue/lateness.ts", find: 'if (entry.state === "unseen") continue;', replace: "" },
    ],
    suite: "unit",
    tests: QUEUE_TESTS,
  },
  {
    name: "unseen-requests-forwarded-like-others",
    rule: "4: what too few others have is forwarded once, within bounds of its own",
    changes: [
      {
        file: OVERDUE,
        find: 'if (entry.state === "unseen") continue;\n      const { client }',
        replace: "const { client }",
      },
    ],
    suite: "unit",
    tests: QUEUE_TESTS,
  },
  {
    name: "every-ask-is-answered",
    rule: "4: one member gets one answer about a proposal every 25 ms",
    changes: [{ file: VOUCHING, find: "const ANSWERS_APART_US = 25_000;", replace: "const ANSWERS_APART_US = 0;" }],
    suite: "unit",
    tests: ODD_TESTS,
  },
  {
    name: "deceived-leader-on-probation",
    rule: "5: a leader that clients deceived before it was cautious has not failed",
    changes: [
      {
        file: LEADER_WATCH,
        find: "catchUp.behind || caution.begins ? null : failed",
        replace: "catchUp.behind ? null : failed",
      },
    ],
    suite: "unit",
    tests: ODD_TESTS,
  },
  {
    name: "others-stand-in-for-a-signature",
    rule: "5: a request without a signature is refused, whoever vouches for it",
    changes: [
      {
        file: "server/consensus/ordering/ordering.ts",
        find: "    ballot.proposal = proposal;\n",
        replace: "    ballot.proposal = proposal;\n    this.#context.tell((part) => part.onExamined?.(proposal));\n",
      },
    ],
    suite: "unit",
    tests: ["test/unit/consensus/leader-change/leaders-in-turn.test.ts"],
  },
  {
    name: "held-for-long",
    rule: "4: a proposal is held for unproven requests for T/4, not for 2 T",
    changes: [{ file: SUSPICION, find: "const UNPROVEN_SHARE = 1 / 4;", replace: "const UNPROVEN_SHARE = 2;" }],
    suite: "unit",
    tests: ODD_TESTS,
  },
  {
    name: "parked-requests-unnoticed",
    rule: "4: a replica that turns clients away because of what nobody else has becomes cautious",
    changes: [
      { file: CAUTION, find: "if (this.#queue.keptOutByUnseen(this.#context.nowUs)) this.begin();", replace: "" },
    ],
    suite: "unit",
    tests: ODD_TESTS,
  },
  {
    name: "large-requests-never-travel",
    rule: "4.1: a request that is larger than a batch should be travels alone",
    changes: [
      {
        file: "server/consensus/queue/batch-filling.ts",
        find: "if (first && (taken.length >= requestsMax",
        replace: "if ((taken.length >= requestsMax",
      },
    ],
    suite: "unit",
    tests: QUEUE_TESTS,
  },
  {
    name: "every-link-knows-everything",
    rule: "2: a link carries only messages that both its ends know",
    changes: [
      { file: VOCABULARY, find: "ours.has(type) && theirs.has(type)", replace: "ours.has(type) || theirs.has(type)" },
    ],
    suite: "unit",
    tests: LINK_TESTS,
  },
];
