/**
 * Tracks the progress that each member claims (protocol section 4.7), from its unverified STATUS and other messages.
 */
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";

export type Status = MessageOf<"STATUS">;

/** How long a STATUS counts as recent. A correct member sends several in this time. */
const FRESH_US = 5_000_000;
/** A correct member abstains at most this far above the last decided instance. */
const ABSTENTION_AHEAD_MAX = 64;

/** The instance up to which a member abstains, or 0 if it has decided that instance. */
export function abstentionIn({ abstainingUntil, decided }: Status): number {
  return abstainingUntil > decided ? abstainingUntil : 0;
}

export class Claims {
  readonly statuses = new Map<ReplicaId, Status>();
  readonly #heardUs = new Map<ReplicaId, number>();
  readonly #view: View;
  /** An instance that a member has decided according to its other messages, which may be ahead of its STATUS. */
  readonly #known = new Map<ReplicaId, number>();
  /** The members' last decided instances, highest first; null when stale. Cached, because every request needs it. */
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

  /** How many members have reported since `sinceUs` that they have decided nothing above this instance. */
  countUpTo(instance: number, sinceUs: number): number {
    let count = 0;
    for (const [replica, status] of this.statuses) {
      if (status.decided <= instance && (this.#heardUs.get(replica) ?? 0) >= sinceUs) count++;
    }
    return count;
  }

  /** Null unless the member has sent a STATUS since `sinceUs`. */
  heightOf(replica: ReplicaId, sinceUs: number): number | null {
    const heardUs = this.#heardUs.get(replica);
    return heardUs !== undefined && heardUs >= sinceUs ? this.of(replica) : null;
  }

  get highest(): number {
    return this.#sorted()[0] ?? 0;
  }

  /** The highest instance that W members, and therefore a correct one, claim to have decided. */
  get credible(): number {
    return this.#sorted()[this.#view.weakQuorum - 1] ?? 0;
  }

  /**
   * The highest instance whose decision correct members can prove, whatever the others do: by a certificate for the
   * next one, or by the STATUS of W of them.
   */
  get provable(): number {
    return Math.max(this.credible - 1, this.#sorted()[this.#view.quorum - 1] ?? 0);
  }

  /**
   * The highest instance up to which a member with a recent STATUS abstains. Claims too high for a correct one are
   * ignored.
   */
  abstainingUntil(nowUs: number): number {
    const most = this.credible + ABSTENTION_AHEAD_MAX;
    let until = 0;
    for (const [replica, { abstainingUntil }] of this.statuses) {
      // The leader orders empty batches up to the result, so a dead or lying member could keep it busy for ever.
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
