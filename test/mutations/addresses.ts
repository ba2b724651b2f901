/** Planted bugs in lists of addresses (protocol section 7, "Addresses without a quorum"). */
import type { Mutation } from "./mutation.ts";

const LIST = "protocol/membership/address-list.ts";
const TESTS = {
  list: ["test/unit/protocol/membership/address-list.test.ts"],
  client: ["test/unit/client/admin/addresses.test.ts"],
} as const;

export const ADDRESS_BUGS: readonly Mutation[] = [
  {
    name: "older-list-replaces-newer",
    rule: "7: an older list of addresses never replaces a newer one",
    changes: [{ file: LIST, find: "return list.number > known.number;", replace: "return true;" }],
    suite: "unit",
    tests: TESTS.list,
  },
  {
    name: "list-of-replaced-administrators",
    rule: "7: what a replica hands out is signed by the administrators in force",
    changes: [
      {
        file: LIST,
        find: "isSignedList(crypto, chain, offered, chain.newest)",
        replace: "isSignedList(crypto, chain, offered, chain.of(offered.view) ?? chain.newest)",
      },
    ],
    suite: "unit",
    tests: TESTS.list,
  },
  {
    name: "list-outlives-set-address",
    rule: "7: a later change of a member's address counts more than the list",
    changes: [
      {
        file: LIST,
        find: "if (!announced || !later || !sameAddress(announced, later)) return member;",
        replace: "if (!announced || !later) return member;",
      },
    ],
    suite: "unit",
    tests: TESTS.list,
  },
  {
    name: "list-changes-the-view",
    rule: "7: a list of addresses leaves the view as it is",
    changes: [
      {
        file: "client/connections/view-follower.ts",
        find: "    this.#list = list;\n",
        replace: "    this.#list = list;\n    this.#onAdopted(this.view);\n",
      },
    ],
    suite: "unit",
    tests: TESTS.client,
  },
  {
    name: "wrong-list-locks-out",
    rule: "7: a client tries the address of the view, too",
    changes: [
      {
        file: "client/connections/connection.ts",
        find: "this.#attempts % 2 === 0 && reachedAt",
        replace: "reachedAt",
      },
    ],
    suite: "unit",
    tests: TESTS.client,
  },
];
