/**
 * Compares the roots of a foreign state with those that members have signed (docs/internals/protocol/safety.md,
 * "Foreign states"). W members with matching roots confirm it, because one of them is correct. W members with different
 * roots prove that its supplier lied.
 *
 * Invariants
 * 1. Each member counts at most once on each side.
 * 2. A different root accuses its member only if that member has confirmed an earlier state. Otherwise the state may
 *    have been false there, even if the log made it true later.
 * 3. `next` names only roots of members that were not compared yet, and a root that the state heads for is compared
 *    even if its member sends others meanwhile. So a faulty member can cause one computation, and can lead the state
 *    past the others' roots only once.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { Roots } from "./offers.ts";

export interface ConfirmersOptions {
  readonly view: View;
  /** The fetching replica, whose earlier roots do not count. */
  readonly self?: ReplicaId;
  /** The member that sent the state over an authenticated link. It is one of the W without a root. */
  readonly donor?: ReplicaId;
  readonly rootsOf: (member: ReplicaId) => Roots;
  readonly contradictsItself?: (member: ReplicaId) => void;
}

export class Confirmers {
  readonly #options: ConfirmersOptions;
  readonly #members: readonly ReplicaId[];
  readonly #computed = new Map<number, Digest>();
  /** Each member's lowest root that the state has headed for. */
  readonly #pinned = new Map<ReplicaId, readonly [instance: number, root: Digest]>();
  readonly #matched = new Map<ReplicaId, number>();
  readonly #differed = new Map<ReplicaId, number>();
  readonly #excused = new Set<ReplicaId>();
  readonly #reported = new Set<ReplicaId>();

  constructor(options: ConfirmersOptions) {
    this.#options = options;
    const { view, self, donor } = options;
    this.#members = view.members.map((member) => member.id).filter((id) => id !== self && id !== donor);
  }

  get believed(): boolean {
    return this.#matched.size >= this.#needed;
  }

  get #needed(): number {
    const { view, donor } = this.#options;
    return donor === undefined ? view.weakQuorum : view.rootWitnesses;
  }

  get refuted(): boolean {
    return this.#differed.size >= this.#options.view.weakQuorum;
  }

  /** The members with a matching root, and the last instance at which they have one. */
  get matched(): ReadonlyMap<ReplicaId, number> {
    return this.#matched;
  }

  /** The members with a different root, and the last instance at which they have one. */
  get differed(): ReadonlyMap<ReplicaId, number> {
    return this.#differed;
  }

  /** Remembers the members' roots at this instance, because newer ones may evict them before the comparison. */
  headFor(instance: number): void {
    for (const id of this.#unjudged()) {
      const root = this.#rootsOf(id).get(instance);
      if (root !== undefined && instance < (this.#pinned.get(id)?.[0] ?? Number.POSITIVE_INFINITY))
        this.#pinned.set(id, [instance, root]);
    }
  }

  #rootsOf(id: ReplicaId): Roots {
    const [offered, pinned] = [this.#options.rootsOf(id), this.#pinned.get(id)];
    return pinned && offered.get(pinned[0]) !== pinned[1] ? new Map([...offered, pinned]) : offered;
  }

  add(instance: number, root: Digest): void {
    this.#computed.set(instance, root);
    this.judge();
  }

  judge(): void {
    for (const id of this.#members) {
      for (const [instance, root] of this.#rootsOf(id)) this.#compare(id, instance, root);
    }
  }

  /**
   * The lowest instance from `executed` to `reachable` (the end of the provable log) for which a member not yet
   * compared has a root.
   */
  next(executed: number, reachable: number): number | null {
    const instances = this.#unjudged().flatMap((id) => this.#usableRoots(id, executed, reachable));
    return instances.length === 0 ? null : Math.min(...instances);
  }

  /** The members not yet compared that have a root at exactly this instance. */
  at(instance: number): readonly ReplicaId[] {
    return this.#unjudged().filter((id) => this.#rootsOf(id).has(instance));
  }

  /**
   * Records the root of a trial with `member`'s batch. Returns true if some member has the same root, which confirms
   * the state.
   */
  tried(member: ReplicaId, instance: number, root: Digest): boolean {
    const matching = this.at(instance).filter((id) => this.#rootsOf(id).get(instance) === root);
    for (const id of matching) this.#matched.set(id, instance);
    if (!matching.includes(member)) this.contradicted(member, instance);
    return matching.length > 0;
  }

  /** Records that this member's batch does not fit the staged state, so one of the two is false. */
  contradicted(member: ReplicaId, instance: number): void {
    // A member that is already judged or excused must not count against the donor because of a trial.
    if (this.#unjudged().includes(member)) this.#differed.set(member, instance);
  }

  /** Spends no more work on this member, without counting it for either side. */
  excuse(member: ReplicaId): void {
    this.#excused.add(member);
  }

  /** Whether enough members can still confirm the state with the known roots. */
  enough(executed: number, reachable: number): boolean {
    const open = this.#unjudged().filter((id) => this.#usableRoots(id, executed, reachable).length > 0);
    return this.#matched.size + open.length >= this.#needed;
  }

  #unjudged(): ReplicaId[] {
    return this.#members.filter((id) => !this.#matched.has(id) && !this.#differed.has(id) && !this.#excused.has(id));
  }

  #usableRoots(id: ReplicaId, executed: number, reachable: number): number[] {
    // The state cannot go back to an earlier root, and one beyond the provable log may be for a made-up instance.
    return [...this.#rootsOf(id).keys()].filter((instance) => instance >= executed && instance <= reachable);
  }

  #compare(id: ReplicaId, instance: number, root: Digest): void {
    const mine = this.#computed.get(instance);
    if (mine === undefined) return;
    const side = mine === root ? this.#matched : this.#differed;
    side.set(id, Math.max(instance, side.get(id) ?? 0));
    // The order of the instances decides, not that of the comparisons: a member's older root can arrive later.
    const differsLater = (this.#differed.get(id) ?? 0) > (this.#matched.get(id) ?? Number.POSITIVE_INFINITY);
    if (!differsLater || this.#reported.has(id)) return;
    this.#reported.add(id);
    this.#options.contradictsItself?.(id);
  }
}
