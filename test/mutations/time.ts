/** Planted bugs in agreed time (protocol section 4, "Agreed time"). */
import type { Mutation } from "./mutation.ts";

const AGREED_TIME = "server/consensus/ordering/agreed-time.ts";
const AGREED_TIME_TEST = "test/unit/consensus/ordering/agreed-time.test.ts";

function unit(name: string, rule: string, change: { readonly find: string; readonly replace: string }): Mutation {
  return { name, rule, changes: [{ file: AGREED_TIME, ...change }], suite: "unit", tests: [AGREED_TIME_TEST] };
}

export const TIME_BUGS: readonly Mutation[] = [
  unit("a-leader-stops-agreed-time", "4: a leader that lets agreed time stand still gets no vote after a while", {
    find: "return leader === this.#leader && this.#owedMs > 0;",
    replace: "return leader === this.#leader && this.#owedMs < this.#owedMs;",
  }),
  {
    name: "the-latest-clock-counts",
    rule: "4: the median of the clocks counts, whatever f members say",
    changes: [
      {
        file: "server/consensus/state/clocks.ts",
        find: "lowerMedian(differences) ?? 0",
        replace: "Math.max(...differences)",
      },
    ],
    suite: "unit",
    tests: [AGREED_TIME_TEST],
  },
  {
    name: "outcome-of-a-refused-write-forgotten",
    rule: "3: the outcome of a write that a quorum refused can be asked for",
    changes: [
      {
        file: "client/requests/replies.ts",
        find: 'if (entry.lane === "write") this.#giveUpAll(entry, errorOf);',
        replace: "if (entry.attempts < 0) this.#giveUpAll(entry, errorOf);",
      },
    ],
    suite: "unit",
    tests: ["test/unit/client/session/session-outcomes.test.ts"],
  },
  {
    name: "writes-of-an-open-session-sent-again",
    rule: "3: a write of an expired session is sent again only if W members have cleared it",
    changes: [
      {
        file: "client/requests/unexecuted.ts",
        find: "cleared.length >= weakQuorum",
        replace: "cleared.length >= 1",
      },
    ],
    suite: "unit",
    tests: ["test/unit/client/session/session-outcomes.test.ts"],
  },
  {
    name: "refused-session-number-kept",
    rule: "3: after a session that lies too far ahead, the next one follows the clock",
    changes: [{ file: "client/requests/session-opening.ts", find: "    this.#last = 0;\n", replace: "" }],
    suite: "unit",
    tests: ["test/unit/client/requests/session-opening.test.ts"],
  },
  unit("clocks-set-back-stop-writes", "4: while agreed time is ahead of the clocks, it is allowed to go on", {
    find: "this.#limitMs = Math.max(wallMs + options.clockDriftMs, allowedMs);",
    replace: "this.#limitMs = allowedMs > 0 ? wallMs + options.clockDriftMs : 0;",
  }),
  unit("agreed-time-stands-still", "4: a leader moves agreed time on while it is ahead of the clocks", {
    find: "return Math.max(this.#context.wallMs, Math.floor(this.#movedMs));",
    replace: "return Math.max(this.#context.wallMs, this.#lastMs);",
  }),
  unit(
    "limit-from-each-batch",
    "4: the latest time allowed does not follow from the last batch, or many batches move it at will",
    {
      find: "this.#limitMs = Math.max(this.#limitMs, timestampMs);",
      replace: "this.#limitMs = timestampMs + this.#context.options.clockDriftMs;",
    },
  ),
  unit("steps-without-a-bound", "4: a leader saves up no more than one second in a pause", {
    find: "this.#movedMs = Math.min(this.#movedMs + passedMs * AHEAD_SPEED, this.#lastMs + STEP_MS_MAX);",
    replace: "this.#movedMs = this.#movedMs + passedMs * AHEAD_SPEED;",
  }),
];
