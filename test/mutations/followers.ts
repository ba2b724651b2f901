/** Rules that keep one faulty follower from stopping an instance (protocol section 4). */
import type { Mutation } from "./mutation.ts";

const tests = ["test/unit/consensus/faulty-follower.test.ts"];

export const FOLLOWER_BUGS: readonly Mutation[] = [
  {
    name: "last-votes-not-resent",
    rule: "4.7: a new link carries the PROPOSE and WRITE of the last decided instance",
    changes: [
      {
        file: "server/consensus/ordering/own-messages.ts",
        find: "for (const message of this.#lastVotes) this.#context.send(to, message);",
        replace: "",
      },
    ],
    suite: "unit",
    tests,
  },
  {
    name: "status-is-no-accept",
    rule: "4.4: a STATUS that names the running instance counts as an ACCEPT",
    changes: [{ file: "server/replica/core.ts", find: "this.#ordering.onStatus(from, message);", replace: "" }],
    suite: "unit",
    tests,
  },
  {
    name: "decided-without-a-word",
    rule: "4.4: a replica that decides without an ACCEPT of its own sends its STATUS at once",
    changes: [{ file: "server/replica/core.ts", find: " || (untold > 0 && this.#ordering.owesAccept)", replace: "" }],
    suite: "unit",
    tests,
  },
  {
    name: "left-out-by-older-leaders",
    rule: "9: below level 6, a STATUS abstains until instance 1",
    changes: [
      { file: "server/replica/core.ts", find: "HARDENING_LEVEL ? 1 : 0;", replace: "HARDENING_LEVEL ? 0 : 0;" },
    ],
    suite: "unit",
    tests,
  },
];
