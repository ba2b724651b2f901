/**
 * Tracks which other members confirm the staged state with matching roots (protocol section 6). f of them prove it: with
 * the donor they are f+1, so one is correct. W members with different roots prove that the donor lied. In cft mode the
 * donor alone is enough.
 *
 * Invariants
 * 1. Each member counts at most once: for the state or against it.
 * 2. A root is computed only where a member that was not compared yet has one, and the comparison judges that member
 *    even if it sends other roots meanwhile. So faulty members cannot cause more computations than there are members.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { Roots } from "./offers.ts";

export interface WitnessesOptions {
  readonly view: View;
  readonly self: ReplicaId;
  readonly donor: ReplicaId;
  readonly rootsOf: (member: ReplicaId) => Roots;
  readonly contradictsItself: (member: ReplicaId) => void;
}

export class Witnesses {
  readonly #options: WitnessesOptions;
  readonly #members: readonly ReplicaId[];
  readonly #computed = new Map<number, Digest>();
  /** The members' roots as they were when the computation at their instance began. */
  readonly #compared: { readonly id: ReplicaId; readonly instance: number; readonly root: Digest }[] = [];
  readonly #matched = new Set<ReplicaId>();
  readonly #contradicting = new Set<ReplicaId>();
  /** Members whose root matched at one instance and differed at another. They count for neither side. */
  readonly #both = new Set<ReplicaId>();

  constructor(options: WitnessesOptions) {
    this.#options = options;
    const { view, self, donor } = options;
    this.#members = view.members.map((member) => member.id).filter((id) => id !== self && id !== donor);
  }

  get believed(): boolean {
    assert(!this.#matched.has(this.#options.donor), "the donor is not its own witness");
    assert(!this.contradicting.some((id) => this.#matched.has(id)), "a member counts for one side");
    return this.#matched.size >= this.#options.view.rootWitnesses;
  }

  get refuted(): boolean {
    return this.#contradicting.size >= this.#options.view.weakQuorum;
  }

  get contradicting(): readonly ReplicaId[] {
    return this.#members.filter((id) => this.#contradicting.has(id));
  }

  /** Remembers the members' roots at this instance, because newer ones may evict them before the comparison. */
  computing(instance: number): void {
    for (const id of this.#unjudged()) {
      const root = this.#options.rootsOf(id).get(instance);
      if (root !== undefined) this.#compared.push({ id, instance, root });
    }
  }

  add(instance: number, root: Digest): void {
    this.#computed.set(instance, root);
    this.judge();
  }

  judge(): void {
    for (const id of this.#members) {
      for (const [instance, root] of this.#options.rootsOf(id)) {
        const mine = this.#computed.get(instance);
        if (mine !== undefined) this.#judge(id, mine === root);
      }
    }
    for (const { id, instance, root } of this.#compared) {
      const mine = this.#computed.get(instance);
      if (mine !== undefined) this.#judge(id, mine === root);
    }
  }

  /** The lowest instance from `executed` to `reachable` (the end of the provable log) for which a member not yet compared has a root. */
  next(executed: number, reachable: number): number | null {
    let next: number | null = null;
    for (const id of this.#unjudged()) {
      const first = this.#firstRoot(id, executed, reachable);
      if (first !== null && (next === null || first < next)) next = first;
    }
    return next;
  }

  /** The members not yet compared that have a root at exactly this instance. */
  at(instance: number): readonly ReplicaId[] {
    return this.#unjudged().filter((id) => this.#options.rootsOf(id).has(instance));
  }

  /** Records the root of a trial with `member`'s batch. Returns true if some member has the same root, which confirms the state. */
  tried(member: ReplicaId, instance: number, root: Digest): boolean {
    const matching = this.at(instance).filter((id) => this.#options.rootsOf(id).get(instance) === root);
    for (const id of matching) this.#matched.add(id);
    if (!matching.includes(member)) this.contradicted(member);
    return matching.length > 0;
  }

  /** Records that this member's batch does not fit the staged state, so one of the two is false. */
  contradicted(member: ReplicaId): void {
    if (this.#unjudged().includes(member)) this.#contradicting.add(member);
  }

  /** Whether f members can still confirm the state with the known roots. */
  enough(executed: number, reachable: number): boolean {
    const open = this.#unjudged().filter((id) => this.#firstRoot(id, executed, reachable) !== null);
    return this.#matched.size + open.length >= this.#options.view.rootWitnesses;
  }

  #unjudged(): ReplicaId[] {
    return this.#members.filter((id) => !this.#matched.has(id) && !this.#contradicting.has(id) && !this.#both.has(id));
  }

  #firstRoot(id: ReplicaId, executed: number, reachable: number): number | null {
    let first: number | null = null;
    for (const instance of this.#options.rootsOf(id).keys()) {
      if (instance >= executed && instance <= reachable && (first === null || instance < first)) first = instance;
    }
    return first;
  }

  #judge(id: ReplicaId, matches: boolean): void {
    if (this.#both.has(id)) return;
    const before = matches ? this.#contradicting : this.#matched;
    if (!before.has(id)) {
      (matches ? this.#matched : this.#contradicting).add(id);
      return;
    }
    before.delete(id);
    this.#both.add(id);
    // A member that matched and now differs contradicts itself. The reverse is not blamed, because later writes can correct a wrong state.
    if (!matches) this.#options.contradictsItself(id);
  }
}
