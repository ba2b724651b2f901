/**
 * Votes overtake a large message, so a follower may learn of a decision while the batch is still arriving. It then waits
 * instead of fetching a second copy (protocol section 4, "Limited bandwidth").
 *
 * Invariant: waiting for one member beyond the expected transfer time takes at most about a fifth of the total time.
 */
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { PACED_BATCH_BYTES_MIN } from "../../../protocol/ordering/progress.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { CoreContext } from "../state/context.ts";
import type { RunningInstance } from "../state/running-instance.ts";

const PENALTY_TIMES = 5;
/** A member may exceed the expected transfer time by one second without penalty, because even a correct member's link can stall. */
const TOLERANCE_US = PENALTY_TIMES * 1_000_000;

interface Wait {
  readonly sinceUs: number;
  untilUs: number;
  /** Bytes of proposals that were queued ahead of this one, for instances that have since been fetched. */
  proposedBytes: number;
}

export class AwaitedBatch {
  readonly #context: Pick<CoreContext, "nowUs" | "arrivals">;
  /** The instance of each member's last large PROPOSE. These arrive in order. */
  readonly #last = new Map<ReplicaId, number>();
  /** Waits in the running instance, by member. */
  readonly #waits = new Map<ReplicaId, Wait>();
  readonly #distrustedUntilUs = new Map<ReplicaId, number>();

  constructor(context: Pick<CoreContext, "nowUs" | "arrivals">) {
    this.#context = context;
  }

  received(from: ReplicaId, { instance, batch }: MessageOf<"PROPOSE">): void {
    if (batch.length < PACED_BATCH_BYTES_MIN) return;
    const wait = this.#waits.get(from);
    if (wait) wait.proposedBytes += batch.length;
    this.#last.set(from, instance);
    this.#context.arrivals.completed(from, "PROPOSE");
  }

  waitsForLeader({ instance, round }: RunningInstance, leader: ReplicaId, type: "PROPOSE" | "SYNC"): boolean {
    return !round.proposal && (this.#last.get(leader) ?? 0) < instance && this.waits(leader, type);
  }

  /** True if the replica should wait for the batch instead of fetching it. The wait counts against the member's budget. */
  waits(member: ReplicaId, type: "PROPOSE" | "SYNC" | "BATCH"): boolean {
    const { nowUs, arrivals } = this.#context;
    const wait = this.#waits.get(member) ?? { sinceUs: nowUs, untilUs: nowUs, proposedBytes: 0 };
    if (nowUs < (this.#distrustedUntilUs.get(member) ?? 0) || !arrivals.delivers(member, type, wait.sinceUs))
      return false;
    wait.untilUs = nowUs;
    this.#waits.set(member, wait);
    return true;
  }

  decided(batchBytes: number): void {
    const { nowUs, arrivals } = this.#context;
    for (const [member, { sinceUs, untilUs, proposedBytes }] of this.#waits) {
      const wastedUs = Math.max(0, untilUs - sinceUs - arrivals.transferUs(Math.max(batchBytes, proposedBytes)));
      const fromUs = Math.max(this.#distrustedUntilUs.get(member) ?? 0, nowUs - TOLERANCE_US);
      this.#distrustedUntilUs.set(member, fromUs + PENALTY_TIMES * wastedUs);
      this.#waits.delete(member);
    }
  }
}
