/** Planted bugs in changes of the administrators (protocol section 7). */
import type { Mutation } from "./mutation.ts";

export const ADMINISTRATOR_BUGS: readonly Mutation[] = [
  {
    name: "founding-administrators-judge",
    rule: "7: statements are judged by the administrators of the view in force",
    changes: [
      {
        file: "server/service/executor.ts",
        find: "administratorsOf(this.#membership.view)",
        replace: "administratorsOf(options.view)",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/administration.test.ts"],
  },
  {
    name: "old-administrators-still-heard",
    rule: "7: administrators are those of the newest view",
    changes: [
      {
        file: "server/membership/views.ts",
        find: "return this.#chain.newest.administrators.some(",
        replace: "return this.#chain.genesis.administrators.some(",
      },
    ],
    suite: "unit",
    tests: ["test/unit/membership/views.test.ts"],
  },
  {
    name: "guests-of-a-stolen-key-stay",
    rule: "7: an invitation ends with the administrators who signed it",
    changes: [{ file: "server/membership/invitations.ts", find: " || left < administratorThreshold", replace: "" }],
    suite: "unit",
    tests: ["test/unit/membership/invitations.test.ts"],
  },
  {
    name: "founding-administrators-asked-for",
    rule: "7: clients, too, take the administrators of the view in force",
    changes: [
      {
        file: "client/admin/administration.ts",
        find: "requireAdministrators(this.#session.chain.newest, ",
        replace: "requireAdministrators(this.#session.chain.genesis, ",
      },
    ],
    suite: "unit",
    tests: ["test/unit/client/admin/administration.test.ts"],
  },
];
