/**
 * Remembers how far each member claims to be (protocol section 4.7). The claims come from the member's STATUS, whose signature is
 * not verified, and from the member's other messages.
 */
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";

export type Status = MessageOf<"STATUS">;

/** A STATUS counts as recent for this time. Each correct member sends several STATUS messages in this time. */
const FRESH_US = 5_000_000;
/** A correct member abstains only in instances that are at most this far above the last decided instance. */
const ABSTENTION_AHEAD_MAX = 64;

/** The instance up to which a member says that it abstains, or 0 if it has decided that instance already. */
export function abstentionIn({ abstainingUntil, decided }: Status): number {
  return abstainingUntil > decided ? abstainingUntil : 0;
}

export class Claims {
  readonly statuses = new Map<ReplicaId, Status>();
  readonly #heardUs = new Map<ReplicaId, number>();
  readonly #view: View;
  /** For each member, an instance that the member has decided according to its other messages, although its STATUS does not say so yet. */
  readonly #known = new Map<ReplicaId, number>();
  /**
   * The last decided instance of each member, the highest first. The list is cached, because every request of a client needs it. It is null
   * when one of the instances has changed and the list must be sorted again.
   */
  #heights: readonly number[] | null = null;

  constructor(view: View) {
    this.#view = view;
  }

  onStatus(from: ReplicaId, status: Status, nowUs: number): void {
    this.statuses.set(from, status);
    this.#heardUs.set(from, nowUs);
    this.#heights = null;
  }

  raise(replica: ReplicaId, decided: number): void {
    this.#known.set(replica, Math.max(this.of(replica), decided));
    this.#heights = null;
  }

  of(replica: ReplicaId): number {
    return Math.max(this.statuses.get(replica)?.decided ?? 0, this.#known.get(replica) ?? 0);
  }

  /** Returns how many members have said since `sinceUs` that they have decided nothing above this instance. */
  countUpTo(instance: number, sinceUs: number): number {
    let count = 0;
    for (const [replica, { decided }] of this.statuses) {
      if (decided <= instance && (this.#heardUs.get(replica) ?? 0) >= sinceUs) count++;
    }
    return count;
  }

  get highest(): number {
    return this.#sorted()[0] ?? 0;
  }

  /** The highest instance that W members claim to have decided. At least one of them is correct. */
  get credible(): number {
    return this.#sorted()[this.#view.weakQuorum - 1] ?? 0;
  }

  /**
   * Each member says in its STATUS up to which instance it does not vote. Returns the highest of these instances. Only members with a
   * recent STATUS count. An instance that is too high for a correct member is ignored.
   */
  abstainingUntil(nowUs: number): number {
    const most = this.credible + ABSTENTION_AHEAD_MAX;
    let until = 0;
    for (const [replica, { abstainingUntil }] of this.statuses) {
      if (nowUs - (this.#heardUs.get(replica) ?? 0) > FRESH_US || abstainingUntil > most) continue;
      until = Math.max(until, abstainingUntil);
    }
    return until;
  }

  #sorted(): readonly number[] {
    this.#heights ??= this.#view.members.map(({ id }) => this.of(id)).sort((a, b) => b - a);
    return this.#heights;
  }
}
