/**
 * Relays requests from clients that cannot reach the leader (protocol section 5, "Relay"). A request that the leader
 * seems to have missed is forwarded to all members long before T. For a while, further requests of its session go to
 * the leader as they arrive.
 *
 * Invariant: a false alarm, such as after a leader pause, causes a bounded number of messages. Requests that the leader
 * does not order cannot push this replica's recent FORWARDs out of its memory (holders.ts).
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { HAVE_DIGESTS_MAX } from "../../../protocol/base/limits.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { Ordering } from "../agreement/ordering.ts";
import type { Regency } from "../agreement/regency.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import type { PendingRequest } from "../queue/client-queue.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Listener } from "../state/listener.ts";
import type { Forwarding } from "./forwarding.ts";
import { forwardedBytes } from "./scheduler.ts";

/** The leader is assumed to have missed a request after `TIMES_T.relay` plus this many instance durations. */
const MISSED_INSTANCES = 2;
const RELAYED_US = 2_000_000;
const QUEUED_WINDOWS = 4;
const SESSIONS_MAX = 256;
const UNDECIDED_MAX = HAVE_DIGESTS_MAX / 4;
/** The last request of a tick may exceed it. */
const TICK_BYTES_MAX = 256 * 1024;

export class Relay implements Listener {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #regency: Regency;
  readonly #forwarding: Forwarding;
  readonly #ordering: Ordering;
  /** When relaying ends for each session. Two clients rarely share a session number, and a collision is harmless. */
  readonly #untilUs = new Map<number, number>();
  /** When each recently relayed request was sent, until it is decided. */
  readonly #undecided = new Map<Digest, number>();
  #instanceUs = 0;

  constructor(context: CoreContext, queue: RequestQueue, regency: Regency, ordering: Ordering, forwarding: Forwarding) {
    this.#forwarding = forwarding;
    this.#context = context;
    this.#queue = queue;
    this.#regency = regency;
    this.#ordering = ordering;
  }

  get #follows(): boolean {
    return this.#regency.isSynced && this.#ordering.chain.leader !== this.#context.self;
  }

  onDecided(_: unknown, { requests }: Batch): void {
    if (this.#undecided.size > 0) for (const { digest } of requests) this.#undecided.delete(digest);
    const { previous } = this.#ordering.chain;
    const begun = previous?.round.arrival ?? previous?.round.proposal;
    if (begun) this.#instanceUs = this.#context.nowUs - begun.sinceUs + this.#context.executionUs;
  }

  arrived({ session, key }: PendingRequest["request"]): void {
    const entry = this.#untilUs.has(session) ? this.#queue.find(key) : undefined;
    if (entry && this.#follows) this.#toLeader(entry);
  }

  onTimers(): void {
    const { nowUs, requestTimeoutUs } = this.#context;
    for (const [session, untilUs] of this.#untilUs) if (untilUs <= nowUs) this.#untilUs.delete(session);
    const expiredUs = nowUs - TIMES_T.forwardExpiry * requestTimeoutUs;
    for (const [digest, sentUs] of this.#undecided) if (sentUs < expiredUs) this.#undecided.delete(digest);
    const { arrival, proposal } = this.#ordering.chain.running.round;
    // A batch that is still arriving may contain any of the requests.
    if (!this.#follows || (arrival && !proposal)) return;
    const instanceUs = Math.max(this.#instanceUs, nowUs - (proposal?.sinceUs ?? nowUs));
    const missedUs = requestTimeoutUs * TIMES_T.relay + MISSED_INSTANCES * instanceUs;
    const { budget } = this.#forwarding.firstForwards;
    const clients = new Set<Digest>();
    let proposed: ReadonlySet<Digest> | null = null;
    let bytes = 0;
    for (const entry of this.#queue.missedSince(nowUs - missedUs)) {
      const { session, digest } = entry.request;
      proposed ??= new Set(this.#ordering.proposal?.candidate.batch.requests.map((request) => request.digest));
      // The leader has this request. It still counts as waiting here, because only the leader marks it as proposed.
      if (proposed.has(digest)) continue;
      if (this.#untilUs.size < SESSIONS_MAX) this.#untilUs.set(session, nowUs + RELAYED_US);
      const isForwarded = this.#forwarding.announcer.forwarded.has(digest);
      // Links are reliable while they are connected, so a second copy helps only after a reconnection.
      if ((isForwarded && !this.#isLost(entry)) || bytes >= TICK_BYTES_MAX) continue;
      // FORWARDs to all members share a bandwidth budget, so each account gets one per tick. Its other requests go to
      // the leader alone.
      const announces = !isForwarded && !clients.has(entry.queue.account) && budget.hasRoom;
      if (announces) {
        clients.add(entry.queue.account);
        budget.spend(forwardedBytes(entry));
        this.#forwarding.announcer.toAll([entry]);
        this.#queue.record(entry, "announcedUs", nowUs);
      }
      if (announces || this.#toLeader(entry)) bytes += entry.request.bytes.length;
    }
  }

  /** Whether it was last sent before the present link to the leader stood, so that sending it is no repetition. */
  #isLost({ forwardedUs, announcedUs, relayedUs }: PendingRequest): boolean {
    const sentUs = Math.max(forwardedUs, announcedUs ?? 0, relayedUs ?? 0);
    return sentUs > 0 && sentUs < this.#context.repeats.connectedUs(this.#ordering.chain.leader);
  }

  /**
   * Returns false if nothing was sent. Skips relaying under overload, because the leader probably refused the request.
   */
  #toLeader(entry: PendingRequest): boolean {
    const { leader } = this.#ordering.chain;
    // A FORWARD to all has reached the leader too, so a client that resends its requests causes no second copies.
    const isSent = entry.relayedUs !== null || entry.announcedUs !== null;
    if ((isSent && !this.#isLost(entry)) || this.#queue.crowded) return false;
    // The leader remembers a limited number of FORWARDs per member, and more would evict recent ones. On a link that is
    // backed up, they would only lengthen the queue.
    if (this.#undecided.size >= UNDECIDED_MAX || !this.#forwarding.announcer.hasRoom(leader, QUEUED_WINDOWS))
      return false;
    this.#undecided.set(entry.request.digest, this.#context.nowUs);
    this.#queue.record(entry, "relayedUs", this.#context.nowUs);
    this.#forwarding.announcer.to(leader, [entry]);
    return true;
  }
}
