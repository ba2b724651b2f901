/** Planted bugs with which one input halts a replica, or one host blocks the connections of others. */
import { type Mutation, unitBug } from "./mutation.ts";

export const AVAILABILITY_BUGS: readonly Mutation[] = [
  {
    name: "sequence-after-the-largest-overflows",
    rule: "3: a session may use the largest sequence",
    changes: [
      { file: "server/service/client-records.ts", find: "bound === SEQUENCE_BOUND_MAX ?", replace: "bound < 0 ?" },
    ],
    suite: "unit",
    tests: ["test/fuzz/fuzz.test.ts"],
  },
  unitBug(
    "one-source-evicts-all-handshakes",
    "8: the source with the most handshakes loses one",
    "network/base/strangers",
    ["server/network/base/strangers.ts", "if (count > most)", "if (most === 0)"],
  ),
];
