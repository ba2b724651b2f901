/** Rules that save message delays over distance (protocol section 4, "Distance" and "Early proposals"). */
import type { Mutation } from "./mutation.ts";

/** Each row has the name of a bug, a file, the text to find, and its replacement. */
function bugs(rule: string, test: string, rows: readonly (readonly [string, string, string, string])[]): Mutation[] {
  const tests = [`test/unit/${test}.test.ts`];
  return rows.map(([name, file, find, replace]) => ({
    name,
    rule,
    changes: [{ file, find, replace }],
    suite: "unit",
    tests,
  }));
}

const at = (name: string): string => `server/consensus/ordering/${name}.ts`;
const [PERMISSION, OWN, LOOP, DISTANCE] = [at("permission"), at("own-messages"), at("closed-loop"), at("distance")];
const EARLY = "consensus/ordering/early-proposals";
const MEASURES = "consensus/ordering/distance";

export const DISTANCE_BUGS: readonly Mutation[] = [
  ...bugs("4: an early PROPOSE follows the leader's ACCEPT, in a known view and level", EARLY, [
    ["early-before-the-record", PERMISSION, " || ownAccept?.digest !== proposal.candidate.digest", ""],
    ["early-in-crash-mode", at("proposal"), 'view.mode === "bft" && view.rotation', "view.rotation"],
    ["early-in-turns", at("proposal"), " && view.rotation === 0", ""],
    ["early-after-the-view", PERMISSION, "next === null && ", ""],
    ["early-after-an-upgrade", PERMISSION, "batch.upgrade === undefined && ", ""],
    ["early-below-level-6", PERMISSION, " && this.#context.level() >= HARDENING_LEVEL", ""],
  ]),
  ...bugs("4: an early PROPOSE is the only one of its instance, also after a restart", EARLY, [
    ["early-twice", at("ordering"), " && !this.#own.proposedEarly", ""],
    ["early-is-forgotten-at-the-decision", at("ordering"), "this.#own.resumeEarly();", ""],
    ["early-is-not-in-the-clean-stop", OWN, "if (this.#early) messages.push(this.#early.message);", ""],
    ["early-again-after-a-lost-journal", PERMISSION, "this.#voteRecovery.forgotten?.until === instance - 1", "false"],
    ["early-again-after-a-restored-disk", PERMISSION, "this.forgetful && this.#until === instance - 1", "false"],
    [
      "early-again-beside-its-certificate",
      PERMISSION,
      "running.ballot.certification && !running.ballot.proposal",
      "false",
    ],
    ["early-outlives-its-regency", OWN, "this.#restored = [];\n    this.#early = null;", "this.#restored = [];"],
    ["early-is-not-sent-again", OWN, "if (this.#early) this.#context.send(to, this.#early.message);", ""],
  ]),
  ...bugs("4: the times of an early PROPOSE continue those of the running batch", EARLY, [
    [
      "early-goes-back-in-time",
      at("ordering"),
      "Math.max(running.timestampMs, agreedTime.next())",
      "agreedTime.next()",
    ],
    ["early-reports-time-twice", at("elapsed-time"), " - undecidedMs", ""],
    ["early-ages-while-it-waits", at("chain"), "early && proposal ?", "false && proposal ?"],
    ["early-ages-in-a-restart", at("chain"), " + (early ? 1 : 0)", ""],
    ["early-after-another-batch-is-a-lie", at("ordering"), " && !proposed ? null", " && false ? null"],
  ]),
  ...bugs("4: a leader saves message delays only while CPU time is plentiful", MEASURES, [
    ["a-load-counts-as-distance", DISTANCE, "Math.min(this.#quickestUs, tookUs)", "tookUs"],
    ["a-busy-leader-does-not-collect", DISTANCE, " && !this.#busy", ""],
  ]),
  ...bugs("4: only a closed loop is waited for, and not for long", MEASURES, [
    ["random-arrivals-are-waited-for", LOOP, "this.#reached < REACHED_MIN || ", ""],
    ["a-full-batch-waits-for-more", LOOP, "!this.#fits || ", ""],
    ["each-request-extends-the-wait", LOOP, "this.#firstUs ??= waitedUs", "this.#firstUs = waitedUs"],
  ]),
  ...bugs("4: no message delay is wasted over distance", "simulation/distance", [
    ["early-splits-a-closed-loop", at("batching"), " && this.#closedLoop?.suspected === false", ""],
    ["waits-in-vain-go-on", at("batching"), "this.#closedLoop?.proposed();", ""],
    ["an-input-has-the-time-of-the-last-turn", "server/replica/driver.ts", "!this.#timeKnown &&", "!this.#turnDue &&"],
    ["a-far-first-read-is-ordered", "client/requests/read-route.ts", "FIRST_WAIT_HANDSHAKES * this.#handshakeMs", "0"],
  ]),
  ...bugs("3: a large request goes to the leader against its advice", "client/requests/leader-route", [
    ["large-requests-go-to-all", "client/requests/leader-route.ts", " && bytes <= DIRECT_BYTES_MAX", ""],
  ]),
];
