/** Rules for moving the leader, and for the advice where to (protocol section 5, "Moving the leader"). */
import { type Mutation, unitBug } from "./mutation.ts";

const unit: typeof unitBug = (name, rule, ...rest) => unitBug(name, `5: ${rule}`, ...rest);

const MOVE = "server/consensus/leader-change/leader-move.ts";
const ADVICE = "cli/cluster/leader-advice.ts";
const RULES = "consensus/leader-change/leader-move";
const REPLICAS = "simulation/leader-move";
const ONCE = "a MOVE counts only in the regency in which it was proposed";
const FIT = "only a member that is alive and up to date is asked for";
const LIAR = "a liar cannot make itself the advised leader";

export const LEADER_MOVE_BUGS: readonly Mutation[] = [
  {
    name: "an-old-move-counts-again",
    rule: `5: ${ONCE}`,
    changes: [{ file: MOVE, find: "instance <= this.#staleUpTo || ", replace: "" }],
    suite: "world",
  },
  unit("a-move-from-a-log-counts", ONCE, RULES, [MOVE, "if (led === null) this", "if (false) this"]),
  unit("a-move-outlives-its-regency", ONCE, RULES, [MOVE, "onRegency(): void {", "onRegency(): void {\n    return;"]),
  unit("a-move-to-a-silent-member", FIT, REPLICAS, [MOVE, 'return "silent";', "return null;"]),
  unit("a-move-to-a-member-far-behind", FIT, RULES, [MOVE, "height < instance - LAG_MAX", "false"]),
  unit("the-leader-asks-first-in-a-move", "the leader only joins the STOPs of a move", REPLICAS, [
    MOVE,
    " || chain.leader === self",
    "",
  ]),
  unit("a-move-counts-in-later-batches", "a MOVE is carried out once", "service/move", [
    "server/service/executor.ts",
    "    this.#move = null;\n",
    "",
  ]),
  unit("a-move-below-level-6", "a MOVE needs level 6", "service/move", [
    "server/service/settings.ts",
    'if (type === "move") return HARDENING_LEVEL;',
    "",
  ]),
  unit("a-move-where-leaders-take-turns", "leaders in turn cannot be chosen", "service/move", [
    "protocol/ordering/move.ts",
    "view.rotation > 0",
    "false",
  ]),
  unit("advice-believes-one-end-of-a-link", LIAR, "cli/cluster/leader-advice", [
    ADVICE,
    "Math.max(said(one, other), said(other, one))",
    "Math.min(said(one, other), said(other, one))",
  ]),
  unit("advice-believes-that-the-leader-is-slow", LIAR, "cli/cluster/leader-advice", [
    ADVICE,
    'cluster.mode === "cft" || cluster.f === 0',
    "true",
  ]),
  unit("an-echo-before-its-probe", LIAR, "health/round-trips", [
    "server/health/round-trips.ts",
    "peer?.probes.get(nonce)",
    "peer?.probedMs",
  ]),
];
