/**
 * Sends a large batch to a quorum first, when no other request waits (protocol section 4, "Limited bandwidth"). The
 * other members get most of it after the decision, when the leader's uplink would be idle. This helps only if the links
 * share that uplink and the quorum is correct, so each attempt must beat the time measured without it.
 *
 * Invariants
 * 1. Every member gets at least the minimum rate, so none suspects the leader or fetches the batch.
 * 2. A failed attempt costs less than one instance, and doubles the number of batches until the next.
 */

import { leaderOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Chain } from "../agreement/chain.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Listener } from "../state/listener.ts";
import { capacityOf } from "./capacity.ts";

const BYTES_MIN = 64 * 1024;
/** An attempt fails if it takes longer than this fraction of the normal duration. */
const TIME_SHARE = 0.9;
const ATTEMPTS_MAX = 16;
const BACKOFF_BATCHES_MIN = 2;
const BACKOFF_BATCHES_MAX = 256;
/** Throttled members are kept this far ahead of the minimum rate. */
const LEAD_US = 100_000;

interface Sending {
  readonly bytes: number;
  readonly sinceUs: number;
  /** Empty while the normal duration is measured. */
  readonly throttled: readonly ReplicaId[];
  grantedUs: number;
}

export class QuorumFirst implements Listener {
  readonly #context: CoreContext;
  readonly #chain: Chain;
  readonly #queue: Pick<RequestQueue, "waiting">;
  #sending: Sending | null = null;
  #ordinaryUsPerByte = 0;
  #ordinaryBatches = 1;
  #attempts = 0;
  #backoffBatches = BACKOFF_BATCHES_MIN;

  constructor(context: CoreContext, chain: Chain, queue: Pick<RequestQueue, "waiting">) {
    this.#context = context;
    this.#chain = chain;
    this.#queue = queue;
  }

  onProposing(bytes: number): void {
    // If requests wait, the uplink will not be idle after the decision, so the throttled members could not catch up.
    if (this.#queue.waiting > 0 || bytes < BYTES_MIN || bytes < capacityOf(this.#context).windowBytes() / 2) return;
    const { nowUs } = this.#context;
    const throttled = this.#ordinaryBatches > 0 ? [] : this.#spareMembers(bytes);
    this.#sending = { bytes, sinceUs: nowUs, throttled, grantedUs: nowUs - LEAD_US };
    this.#grant(this.#sending);
  }

  onTimers(): void {
    const sending = this.#sending;
    if (!sending || sending.throttled.length === 0) return;
    // A member of the chosen quorum may be stalling, so the decision may need the throttled ones.
    if (this.#isLate(sending)) this.#end();
    else this.#grant(sending);
  }

  onNextInstance(): void {
    const sending = this.#sending;
    if (sending?.throttled.length === 0) {
      this.#ordinaryUsPerByte = (this.#context.nowUs - sending.sinceUs) / sending.bytes;
      this.#ordinaryBatches = Math.max(0, this.#ordinaryBatches - 1);
      this.#attempts = 0;
    }
    this.#end();
  }

  onRegency(): void {
    this.#end();
  }

  #end(): void {
    const sending = this.#sending;
    this.#sending = null;
    if (!sending || sending.throttled.length === 0) return;
    for (const peer of sending.throttled) this.#context.emit({ type: "throttle", peer, bytes: null });
    if (this.#isLate(sending)) {
      this.#ordinaryBatches = this.#backoffBatches;
      this.#backoffBatches = Math.min(BACKOFF_BATCHES_MAX, 2 * this.#backoffBatches);
    } else if (++this.#attempts >= ATTEMPTS_MAX) {
      // Send one batch normally, to renew the duration with which attempts are compared.
      this.#ordinaryBatches = 1;
      this.#backoffBatches = BACKOFF_BATCHES_MIN;
    }
  }

  #isLate({ sinceUs, bytes }: Sending): boolean {
    return this.#context.nowUs - sinceUs > TIME_SHARE * bytes * this.#ordinaryUsPerByte;
  }

  #grant(sending: Sending): void {
    const { nowUs, arrivals } = this.#context;
    const bytes = Math.ceil((nowUs - sending.grantedUs) / arrivals.usPerByte);
    sending.grantedUs = nowUs;
    for (const peer of sending.throttled) this.#context.emit({ type: "throttle", peer, bytes });
  }

  /** The members that the last decision did not need, unless they lead next or already lag. */
  #spareMembers(bytes: number): ReplicaId[] {
    const { view, self, links } = this.#context;
    const { previous, lastDecided, running } = this.#chain;
    const voters = previous?.round.accepts.of(lastDecided.digest).map(({ sender }) => sender) ?? [];
    const quorum = [...new Set([self, ...voters])].slice(0, view.quorum);
    if (quorum.length < view.quorum || leaderOf(view, running.round.regency, running.instance + 1) !== self) return [];
    const isSpare = (id: ReplicaId): boolean => !quorum.includes(id) && (links()?.queuedBytes(id) ?? 0) < bytes / 2;
    return view.members.map(({ id }) => id).filter(isSpare);
  }
}
