/**
 * Notices a program that treats the immutable `Txn` as a mutable builder, and so commits it without the operations or
 * conditions that it has "added". Deriving several transactions from a common one is correct, so this only warns.
 */

import { warnOnce } from "../base/options.ts";

export type BuilderMethod = "if" | "do" | "else";

/** A node in the tree of derived transactions. It refers only to its parent, and so keeps no transaction alive. */
export class Lineage {
  readonly #origin: { readonly parent: Lineage; readonly method: BuilderMethod } | null;
  /** How many results of each method have not led to a commit. */
  readonly #unused: Record<BuilderMethod, number> = { if: 0, do: 0, else: 0 };
  #isUsed = false;

  constructor(origin: { readonly parent: Lineage; readonly method: BuilderMethod } | null = null) {
    this.#origin = origin;
  }

  derive(method: BuilderMethod): Lineage {
    this.#unused[method]++;
    return new Lineage({ parent: this, method });
  }

  /** Called when the transaction is committed, alone or nested. */
  use(): void {
    for (const method of ["if", "do", "else"] as const) this.#warnIfUnused(method);
    for (let node: Lineage = this; node.#origin && !node.#isUsed; node = node.#origin.parent) {
      const { parent, method } = node.#origin;
      node.#isUsed = true;
      parent.#unused[method]--;
      // As in `txn.if(c); txn.do(o).commit()`. Other siblings are usually alternatives, or are committed later.
      if (method !== "if") parent.#warnIfUnused("if");
    }
  }

  #warnIfUnused(method: BuilderMethod): void {
    if (this.#unused[method] === 0) return;
    const advice = `chain the calls, as in txn.${method}(...list).commit(), or use kv.transact()`;
    warnOnce(method, `returns a new transaction, but the program committed one without that addition; ${advice}`);
  }
}
