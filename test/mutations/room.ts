/** Planted bugs where heap or disk are full (protocol section 8, "Memory" and "Full disks"). */
import type { Mutation } from "./mutation.ts";

const DRIVER = "server/replica/driver.ts";
const HEAP = "server/replica/heap.ts";
const COMMANDS = "server/service/store/commands.ts";

export const ROOM_BUGS: readonly Mutation[] = [
  {
    name: "garbage-taken-for-use",
    rule: "8: what V8 has not collected yet is no reason to refuse keys",
    changes: [
      {
        file: HEAP,
        find: "Math.min(this.#figures.used(), Math.max(0, this.#live + heldBytes - this.#heldThen))",
        replace: "this.#figures.used()",
      },
    ],
    suite: "unit",
    tests: ["test/unit/replica/heap.test.ts"],
  },
  {
    name: "full-heap-refuses-new-values",
    rule: "8: a full heap refuses keys that are not there, and nothing else",
    changes: [
      {
        file: COMMANDS,
        find: 'return resource === "disk" || !store.holds(latin1(key));',
        replace: "return true;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/kv-service.test.ts"],
  },
  {
    name: "full-heap-refuses-nothing",
    rule: "8: new keys are refused while little is left of the heap",
    changes: [
      {
        file: "server/requests/space.ts",
        find: 'return shortage & LOW_MEMORY && this.#executor.grows(request, "memory") ? "MEMORY_FULL" : null;',
        replace: "return null;",
      },
    ],
    suite: "unit",
    tests: ["test/simulation/tests/small-heaps.test.ts"],
  },
  {
    name: "full-disk-votes",
    rule: "8: what found no room on the disk is never taken for written",
    changes: [
      {
        file: DRIVER,
        find: "      (error: unknown) => this.failed(error),\n",
        replace: '      () => this.input({ type: "journaled", ticket }),\n',
      },
    ],
    suite: "unit",
    tests: ["test/simulation/tests/full-disks.test.ts"],
  },
  {
    name: "full-disk-answers-nothing",
    rule: "8: with more than f full disks reads go on",
    changes: [{ file: DRIVER, find: "if (!full || this.halted || this.draining) {", replace: "if (full || !full) {" }],
    suite: "unit",
    tests: ["test/simulation/tests/full-disks.test.ts"],
  },
];
