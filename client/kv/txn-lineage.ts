/**
 * Refuses the commit of a program that treats the immutable `Txn` as a mutable builder, and so would lose the
 * operations or conditions that it has "added". Several transactions may still be derived from a common one.
 */

import { invalidCall } from "../base/kinds.ts";

export type BuilderMethod = "if" | "do" | "else";

/** A node in the tree of derived transactions. It refers only to its parent, and so keeps no transaction alive. */
export class Lineage {
  readonly #origin: { readonly parent: Lineage; readonly method: BuilderMethod } | null;
  /** How many results of each method have not led to a commit. */
  readonly #uncommitted: Record<BuilderMethod, number> = { if: 0, do: 0, else: 0 };
  /** How many results of `if` were neither extended nor committed. */
  #looseConditions = 0;
  #isTouched = false;
  #isCommitted = false;

  constructor(origin: { readonly parent: Lineage; readonly method: BuilderMethod } | null = null) {
    this.#origin = origin;
  }

  derive(method: BuilderMethod): Lineage {
    this.#touch();
    this.#uncommitted[method]++;
    if (method === "if") this.#looseConditions++;
    return new Lineage({ parent: this, method });
  }

  /** Called when the transaction is committed, alone or nested. @throws QuorateError INVALID_ARGUMENT */
  use(): void {
    this.#touch();
    for (const method of ["if", "do", "else"] as const) if (this.#uncommitted[method] > 0) refuse(method);
    // As in `txn.if(c); txn.do(o).commit()`. Other siblings are usually alternatives, or are committed later.
    for (let origin = this.#origin; origin; origin = origin.parent.#origin)
      if (origin.method !== "if" && origin.parent.#looseConditions > 0) refuse("if");
    for (let node: Lineage = this; node.#origin && !node.#isCommitted; node = node.#origin.parent) {
      node.#isCommitted = true;
      node.#origin.parent.#uncommitted[node.#origin.method]--;
    }
  }

  #touch(): void {
    if (!this.#isTouched && this.#origin?.method === "if") this.#origin.parent.#looseConditions--;
    this.#isTouched = true;
  }
}

function refuse(method: BuilderMethod): never {
  const advice = `chain the calls, as in txn.${method}(...list).commit(), and build only what you commit`;
  throw invalidCall(method, `returns a new transaction, but this commit lacks that addition; ${advice}`);
}
