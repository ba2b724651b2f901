/** Planted bugs in joins by proposal (protocol section 11, "Joining by proposal"). */
import type { Mutation } from "./mutation.ts";

export const ATTACHED_READY_BUGS: readonly Mutation[] = [
  {
    name: "attached-ready-not-checked",
    rule: "11: an attached READY is checked like a signed one",
    changes: [
      {
        file: "protocol/membership/reconfiguration.ts",
        find: 'if (attached === undefined || !("ready" in change)) return signed;',
        replace: 'if (attached === undefined || "ready" in change) return signed;',
      },
    ],
    suite: "unit",
    tests: ["test/unit/protocol/membership/attached-ready.test.ts"],
  },
  {
    name: "join-without-any-ready",
    rule: "11: a join that awaits its READY is refused without one",
    changes: [
      {
        file: "protocol/membership/reconfiguration.ts",
        find: 'if (awaitsReady(change) !== (attached !== undefined)) throw new Malformed("CHANGE_READY");',
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/protocol/membership/attached-ready.test.ts"],
  },
  {
    name: "attached-ready-in-any-batch",
    rule: "11: an attached READY has an effect only in a batch with the mark of level 6",
    changes: [
      {
        file: "protocol/membership/next-view.ts",
        find: 'signed.attached && !attaches ? "FORM" : signed',
        replace: "signed",
      },
    ],
    suite: "unit",
    tests: ["test/unit/protocol/membership/attached-ready.test.ts"],
  },
  {
    name: "join-marked-at-any-level",
    rule: "11: the mark is invalid below level 6, and a join without it from then on",
    changes: [
      {
        file: "server/consensus/ordering/proposal.ts",
        find: "(batch.attaches ?? false) !== attaches",
        replace: "false",
      },
    ],
    suite: "unit",
    tests: ["test/unit/consensus/ordering/attached-ready.test.ts"],
  },
  {
    name: "attached-ready-taken-below-level-6",
    rule: "11: below level 6 gateways refuse a statement with an attached READY",
    changes: [
      {
        file: "server/service/administration.ts",
        find: "signed.attached ? HARDENING_LEVEL :",
        replace: "false ? HARDENING_LEVEL :",
      },
    ],
    suite: "unit",
    tests: ["test/unit/consensus/ordering/attached-ready.test.ts"],
  },
];
