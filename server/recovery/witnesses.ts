/**
 * Finds out which other members confirm the staged state, because they have the same roots (protocol section 6). f such members
 * prove the state: together with the donor they are f+1 members, so one of them is correct. W members with other roots prove that the donor
 * lied. A single member proves nothing. In cft mode, the donor alone is enough.
 *
 * Invariants
 *  1. Each member counts at most once: either for the state or against it.
 *  2. A root is computed only at an instance where a member that was not compared yet has a root. The comparison decides whether that
 *     member counts for or against the state, even if the member sends other roots meanwhile. So liars cannot cause more computations than
 *     there are members.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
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
  /** The roots of the staged state that this replica has computed. The keys are the instances. */
  readonly #computed = new Map<number, Digest>();
  /** The roots that members had for an instance when this replica began to compute its own root there. */
  readonly #compared: { readonly id: ReplicaId; readonly instance: number; readonly root: Digest }[] = [];
  readonly #matched = new Set<ReplicaId>();
  readonly #contradicting = new Set<ReplicaId>();
  /** Members whose root matched at one instance and differed at another. They count neither for nor against the state. */
  readonly #both = new Set<ReplicaId>();

  constructor(options: WitnessesOptions) {
    this.#options = options;
    const { view, self, donor } = options;
    this.#members = view.members.map((member) => member.id).filter((id) => id !== self && id !== donor);
  }

  get believed(): boolean {
    return this.#matched.size >= this.#options.view.rootWitnesses;
  }

  get refuted(): boolean {
    return this.#contradicting.size >= this.#options.view.weakQuorum;
  }

  get contradicting(): readonly ReplicaId[] {
    return this.#members.filter((id) => this.#contradicting.has(id));
  }

  /**
   * Called when the computation of the root at this instance begins. Remembers the roots that members have for this instance, because newer
   * roots can replace these roots before the comparison.
   */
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

  /** Compares the roots of other members with the roots that this replica has computed for the same instances. */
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

  /**
   * Returns the next instance for which a member has a root that was not compared yet, or null if there is none. The instance is at least
   * `executed`, and at most `reachable`, the instance up to which the log can be proven.
   */
  next(executed: number, reachable: number): number | null {
    let next: number | null = null;
    for (const id of this.#unjudged()) {
      const first = this.#firstRoot(id, executed, reachable);
      if (first !== null && (next === null || first < next)) next = first;
    }
    return next;
  }

  /** Returns the members that have a root at exactly this instance, and whose roots were not compared yet. */
  at(instance: number): readonly ReplicaId[] {
    return this.#unjudged().filter((id) => this.#options.rootsOf(id).has(instance));
  }

  /**
   * Takes the result of a trial: after a batch from `member`, the state has this root. Members with the same root confirm the state.
   * Returns true if there is such a member.
   */
  tried(member: ReplicaId, instance: number, root: Digest): boolean {
    const matching = this.at(instance).filter((id) => this.#options.rootsOf(id).get(instance) === root);
    for (const id of matching) this.#matched.add(id);
    if (!matching.includes(member)) this.contradicted(member);
    return matching.length > 0;
  }

  /** Called when a batch from this member and the staged state do not fit together. One of them is false. */
  contradicted(member: ReplicaId): void {
    if (this.#unjudged().includes(member)) this.#contradicting.add(member);
  }

  /** Returns whether f members can still confirm the state with the roots that are known. */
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
    // The member's root matched before, and now another root of this member differs. A right state never becomes false, so the member
    // contradicts itself. In the opposite case the member is not blamed: a false state can become right when all its false entries are
    // overwritten.
    if (!matches) this.#options.contradictsItself(id);
  }
}
