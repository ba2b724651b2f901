/**
 * Limits what timers send to a share of a link's minimum rate (protocol section 8, "Waiting creates no work").
 *
 * Invariants
 * 1. Whatever the backlog, repeated messages take less than a tenth of that rate.
 * 2. No message is repeated on a link where its last copy may still be queued.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { LinkFacts } from "./contract.ts";

/** A request's first FORWARD; its later ones; a SYNC, batch or large request that a member asks for again. */
export const LINK_SHARES = { forward: 1 / 4, forwardAgain: 1 / 20, answerAgain: 1 / 40 } as const;
const BURST_US = 500_000;

interface Sender {
  readonly nowUs: number;
  readonly linkBytesPerSMin: number;
  readonly links: () => LinkFacts | null;
}

/** A token bucket. The last message may overdraw it, so that any size fits. */
export class LinkBudget {
  readonly #sender: Sender;
  readonly #share: number;
  #paidUs = Number.NEGATIVE_INFINITY;

  constructor(sender: Sender, use: keyof typeof LINK_SHARES) {
    this.#sender = sender;
    this.#share = LINK_SHARES[use];
  }

  get hasRoom(): boolean {
    return this.#paidUs <= this.#sender.nowUs;
  }

  spend(bytes: number): void {
    const { nowUs, linkBytesPerSMin } = this.#sender;
    this.#paidUs = Math.max(this.#paidUs, nowUs - BURST_US) + (1e6 * bytes) / (this.#share * linkBytesPerSMin);
  }
}

export class Repeats {
  readonly #sender: Sender;
  readonly #links = new Map<ReplicaId, { connectedUs: number; drainedUs: number; answers: LinkBudget }>();

  constructor(sender: Sender) {
    this.#sender = sender;
  }

  connected(peer: ReplicaId, connectedUs = this.#sender.nowUs): void {
    this.#links.set(peer, {
      connectedUs,
      drainedUs: connectedUs,
      answers: new LinkBudget(this.#sender, "answerAgain"),
    });
  }

  onTimers(): void {
    for (const [peer, link] of this.#links) if (this.#isDrained(peer)) link.drainedUs = this.#sender.nowUs;
  }

  /** Whether what was sent at `sentUs` has left the link's queue. */
  hasLeft(peer: ReplicaId, sentUs: number): boolean {
    return sentUs < (this.#links.get(peer)?.drainedUs ?? 0) || this.#isDrained(peer);
  }

  /** Whether to send an answer that was last sent at `sentUs`. If it is a repetition on this connection, charges it. */
  tryAnswer(peer: ReplicaId, bytes: number, sentUs = Number.NEGATIVE_INFINITY): boolean {
    if (!this.#links.has(peer)) this.connected(peer, 0);
    const link = this.#links.get(peer);
    if (!link || sentUs < link.connectedUs) return true;
    if (!link.answers.hasRoom || !this.hasLeft(peer, sentUs)) return false;
    link.answers.spend(bytes);
    return true;
  }

  #isDrained(peer: ReplicaId): boolean {
    return !this.#sender.links()?.queuedBytes(peer);
  }
}
