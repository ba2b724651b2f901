/** Rules by which the driver leaves out the turn between a replica's WRITE and the decision (decision 096). */
import type { Mutation } from "./mutation.ts";

const CORE = "server/replica/core.ts";
const RULE = "4: a tick is left out only where it would do nothing";
const tests = ["test/unit/replica/voting.test.ts"];

export const VOTES_WITHOUT_TURN_BUGS: readonly Mutation[] = [
  {
    name: "a-proposal-sets-no-timer",
    rule: RULE,
    changes: [{ file: CORE, find: "(`voting`).\n        this.#wakeForTimers();", replace: "" }],
    suite: "unit",
    tests,
  },
  {
    name: "no-tick-after-a-decision",
    rule: RULE,
    changes: [{ file: CORE, find: "this.#ordering.chain.running.ballot.answered &&", replace: "" }],
    suite: "unit",
    tests,
  },
];
