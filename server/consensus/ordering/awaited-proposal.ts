/**
 * Votes overtake a large PROPOSE, so a follower may learn of a decision while the batch is still arriving. It then waits
 * instead of fetching a second copy (protocol section 4, "Limited bandwidth").
 *
 * Invariant: waits that the size of the proposals does not justify take at most about a fifth of the time.
 */
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { PACED_BATCH_BYTES_MIN } from "../../../protocol/ordering/progress.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { CoreContext } from "../state/context.ts";
import type { RunningInstance } from "../state/running-instance.ts";

const PENALTY_TIMES = 5;
/** Forgives a second of such waits, because a link with a correct leader can pause too. */
const TOLERANCE_US = PENALTY_TIMES * 1_000_000;

export class AwaitedProposal {
  readonly #context: CoreContext;
  /** The instance of each member's last large PROPOSE. These arrive in order. */
  readonly #last = new Map<ReplicaId, number>();
  #wait: { readonly sinceUs: number; readonly untilUs: number } | null = null;
  /** Of proposals during the wait. Those of instances that were fetched meanwhile are queued in front. */
  #receivedBytes = 0;
  #distrustedUntilUs = Number.NEGATIVE_INFINITY;

  constructor(context: CoreContext) {
    this.#context = context;
  }

  received(from: ReplicaId, { instance, batch }: MessageOf<"PROPOSE">): void {
    if (batch.length < PACED_BATCH_BYTES_MIN) return;
    if (this.#wait && instance > (this.#last.get(from) ?? 0)) this.#receivedBytes += batch.length;
    this.#last.set(from, instance);
    this.#context.arrivals.completed(from, "PROPOSE");
  }

  /** Called instead of a fetch. True if the replica should wait. */
  waits({ instance, ballot }: RunningInstance, leader: ReplicaId, type: "PROPOSE" | "SYNC"): boolean {
    const { nowUs, arrivals } = this.#context;
    if (ballot.proposal || nowUs < this.#distrustedUntilUs || (this.#last.get(leader) ?? 0) >= instance) return false;
    const sinceUs = this.#wait?.sinceUs ?? nowUs;
    if (!arrivals.delivers(leader, type, sinceUs)) return false;
    this.#wait = { sinceUs, untilUs: nowUs };
    return true;
  }

  decided({ ballot: { proposal } }: RunningInstance): void {
    if (!this.#wait) return;
    const { nowUs, arrivals } = this.#context;
    const justifiedUs = proposal ? arrivals.transferUs(this.#receivedBytes) : 0;
    const wastedUs = Math.max(0, this.#wait.untilUs - this.#wait.sinceUs - justifiedUs);
    this.#distrustedUntilUs = Math.max(this.#distrustedUntilUs, nowUs - TOLERANCE_US) + PENALTY_TIMES * wastedUs;
    this.#wait = null;
    this.#receivedBytes = 0;
  }
}
