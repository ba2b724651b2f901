/**
 * Forwards requests between replicas (protocol sections 4.2 and 5, "Timer"). A replica forwards overdue requests to all members. So
 * every replica gets a request even if its client could reach only some replicas, and every replica knows which others have the request.
 *
 * Invariants
 *  1. A replica takes a forwarded request if it can prove the request's origin itself, or if W members forward it.
 *  2. Whatever one member sends, it can cause only a bounded use of memory and a bounded number of signature checks.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection, type Rejection, reject } from "../../../protocol/base/errors.ts";
import type { SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { decodeEnvelope, decodeRequest, type Request } from "../../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Ordering } from "../ordering/ordering.ts";
import { costOf, type PendingRequest, type Source } from "../queue/client-queue.ts";
import type { Holders } from "../queue/holders.ts";
import { isSigned, type RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Regency } from "../state/regency.ts";
import type { Vouching } from "./vouching.ts";

/**
 * This replica counts how often it has told a member that a request is executed. For each member, it keeps the counts of at most this many
 * requests. Beyond that it forgets the oldest one.
 */
const DIGESTS_KEPT_MAX = 4_096;
/**
 * At most this many signatures of requests from one member are verified at the same time. Beyond that, FORWARDs of the member are dropped.
 */
const VERIFYING_MAX = 256;
const PER_TICK_MAX = 256;
/** An unseen request (unseen.ts) is forwarded once, after this part of T. */
const UNSEEN_SHARE = 1 / 8;
/** If a member forwards a request that this replica has already executed, this replica tells the member so, but at most this many times. */
const ANSWERS_MAX = 3;
/** After this many times T, this replica forgets a request that too few members have. No leader could get such a request ordered. */
const HOPELESS_TIMEOUTS = 8;
/** At most this many overdue requests are checked in one tick, to find out whether they still need ordering. */
const SETTLED_CHECKS_MAX = 256;

/** The data that this replica keeps about the FORWARDs of one member. */
class Correspondent {
  /** For each request, the number of times that this replica has told the member that the request is already executed. */
  readonly answered = new Map<Digest, number>();
  verifying = 0;

  /** Returns true if this replica may answer this member once more about this request. Then the answer is also counted. */
  mayAnswer(digest: Digest): boolean {
    const count = this.answered.get(digest) ?? 0;
    if (count >= ANSWERS_MAX) return false;
    if (count === 0 && this.answered.size >= DIGESTS_KEPT_MAX) {
      this.answered.delete(this.answered.keys().next().value as Digest);
    }
    this.answered.set(digest, count + 1);
    return true;
  }
}

export class Forwarding {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #regency: Regency;
  readonly #ordering: Ordering;
  readonly #vouching: Vouching;
  readonly #holders: Holders;
  readonly #members: ReadonlyMap<ReplicaId, Correspondent>;

  constructor(
    context: CoreContext,
    queue: RequestQueue,
    regency: Regency,
    holders: Holders,
    ordering: Ordering,
    vouching: Vouching,
  ) {
    this.#context = context;
    this.#queue = queue;
    this.#regency = regency;
    this.#holders = holders;
    this.#ordering = ordering;
    this.#vouching = vouching;
    this.#members = new Map(context.view.members.map(({ id }) => [id, new Correspondent()]));
  }

  /**
   * Adds a request whose origin is proven. The request waits in the queue. If this replica is the leader, it proposes the request in the
   * next tick.
   */
  add(request: Request, envelope: Uint8Array, replier: number, source?: Source): void {
    if (this.#isOverdueUpgrade(request)) return;
    if (!this.#queue.add(request, envelope, replier, this.#context.nowUs, source)) return;
    const { digest } = request;
    this.#holders.take(digest, (replica, kind) => this.#queue.voice(digest, replica, kind));
    const entry = this.#queue.authentic(digest);
    if (entry && entry.holders.size + 1 >= this.#context.view.witnesses) entry.witnessedUs = this.#context.nowUs;
    this.#vouching.proven(digest);
    // If this replica holds a proposal because of this request, it may now be able to vote for that proposal.
    this.#ordering.vouched(digest);
  }

  /**
   * Handles a request that another member forwards. This replica takes the request if it can prove the origin itself, or once W members
   * forward it: at least one of them has checked the origin.
   */
  onForward(from: ReplicaId, message: MessageOf<"FORWARD">): Rejection | null {
    const { crypto, cluster, view } = this.#context;
    const member = this.#members.get(from);
    const request = decoded(() => decodeRequest(crypto, message.request));
    if (isRejection(request)) return request;
    const envelope = decoded(() => decodeEnvelope(message.envelope));
    if (isRejection(envelope)) return envelope;
    if (!member || request.cluster !== cluster || request.kind === "unordered") {
      return reject("ignore", "FORWARD_REQUEST");
    }
    const { digest } = request;
    const pending = this.#queue.find(request.key);
    if (pending && !this.#isReplaced(pending, digest, from)) {
      this.#queue.voice(digest, from);
      if (pending.holders.size + 1 >= view.witnesses) pending.witnessedUs ??= this.#context.nowUs;
      // This tells the members that sent an ASK (vouching.ts) that this replica has the request, too.
      if (pending.request.digest === digest) this.#vouching.proven(digest);
      return null;
    }
    if (this.#isSettled(request)) {
      // This replica sends the FORWARD back, because a replica that has executed the request also counts as a replica that has it. Without
      // this answer, too few replicas would seem to have the request, and members that missed the decision could never blame a leader for
      // its delay. This replica answers only a few times. Otherwise two replicas that have executed the request would answer each other
      // forever.
      if (member.mayAnswer(digest)) this.#context.send(from, { ...message, regency: this.#regency.number });
      return null;
    }
    this.#holders.add({ replica: from, kind: "forwarded" }, digest);
    const add = (): void => {
      const wanted = { client: request.client, bytes: request.bytes.length, cost: costOf(request), lot: 0 };
      if (this.#queue.room(wanted, "replica")) this.add(request, message.envelope, envelope.replier, "replica");
    };
    const verdict = this.#context.authenticate(request, message.envelope);
    const vouched = this.#holders.count(digest) >= view.weakQuorum && this.#mayPropose(message.envelope);
    if (verdict === "authentic" || vouched) add();
    else if (verdict !== "unproven") this.#verify(member, verdict, add);
    return null;
  }

  /**
   * Returns true if this replica may propose the request with this envelope. In a view where clients must sign all requests, the envelope
   * needs a signature.
   */
  #mayPropose(envelope: Uint8Array): boolean {
    return this.#context.view.faultModel === "plain" || isSigned(envelope);
  }

  /**
   * A client may send a different request with the same sequence to each replica. If too few members have the pending request, and W other
   * members have the new one, this function removes the pending request and returns true. If the pending request stayed, a cautious leader
   * would order neither of the two.
   */
  #isReplaced({ state, request }: PendingRequest, digest: Digest, from: ReplicaId): boolean {
    if (state !== "unseen" || request.digest === digest) return false;
    this.#holders.add({ replica: from, kind: "forwarded" }, digest);
    if (this.#holders.count(digest) < this.#context.view.weakQuorum) return false;
    this.#queue.forget(request.key);
    return true;
  }

  #verify(member: Correspondent, check: SignatureCheck, add: () => void): void {
    if (member.verifying >= VERIFYING_MAX) return;
    member.verifying++;
    this.#context.verify([check], ([valid]) => {
      member.verifying--;
      if (valid) add();
    });
  }

  /** Returns true if this request is executed, cancelled, or past its deadline. Then no leader is blamed for its delay. */
  #isSettled(request: Request): boolean {
    const expired = request.deadlineMs > 0 && request.deadlineMs < this.#ordering.chain.lastDecided.timestampMs;
    return expired || this.#isOverdueUpgrade(request) || this.#context.settled(request);
  }

  #isOverdueUpgrade(request: Request): boolean {
    const { nowUs, wallMs: nowMs } = this.#context;
    return this.#queue.overdueUpgrades.has(request, { nowUs, nowMs });
  }

  /**
   * Forwards the requests that have been due for `forwardAfterUs` and are still not executed. So every replica gets them, whichever
   * replicas the clients could reach.
   */
  tick(timeoutUs: number, forwardAfterUs: number): void {
    const { nowUs, view } = this.#context;
    const regency = this.#regency.number;
    const late = this.#queue.overdue(nowUs, forwardAfterUs, PER_TICK_MAX);
    const unseen = this.#queue.unseenToForward(nowUs, nowUs - timeoutUs * UNSEEN_SHARE);
    for (const { request, envelope } of [...late, ...unseen]) {
      this.#context.broadcast({ type: "FORWARD", view: view.id, regency, request: request.bytes, envelope });
    }
    // Drops requests for which no leader can be blamed. These requests were executed or have expired, or they have waited for a long time
    // and too few members have them.
    this.#queue.dropSettled(nowUs - 2 * timeoutUs, (request) => this.#isSettled(request), SETTLED_CHECKS_MAX);
    this.#queue.dropHopeless(nowUs - HOPELESS_TIMEOUTS * timeoutUs, view.witnesses);
  }
}
