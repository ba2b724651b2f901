/** Rules of the store from level 2 on (docs/internals/store.md) that simulated worlds judge. */
import type { Mutation } from "./mutation.ts";

function world(name: string, rule: string, change: Mutation["changes"][number]): Mutation {
  return { name, rule, changes: [change], suite: "world" };
}

export const SIMULATED_STORE_BUGS: readonly Mutation[] = [
  world("one-member-proves-a-change", "watches: a quorum proves each change", {
    file: "client/watch/proof.ts",
    find: "confirmed[this.#view.quorum - 1]",
    replace: "confirmed[0]",
  }),
  world("the-first-comparison-decides", "transactions: all comparisons must hold", {
    file: "server/service/store/transaction.ts",
    find: "const succeeded = comparisons.hold(conditions);",
    replace: "const succeeded = comparisons.hold(conditions.slice(0, 1));",
  }),
];
