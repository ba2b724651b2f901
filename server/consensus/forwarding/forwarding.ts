/**
 * Forwards overdue requests to all members (protocol sections 4.2 and 5, "Deadlines"). Every replica thus receives a
 * request that its client sent to only some, and knows which members have it.
 * Invariants
 * 1. A forwarded request is accepted if it is authenticated here, or if W members forward it.
 * 2. The memory and the signature checks that one member can consume are bounded.
 * 3. f members cannot get a request ordered twice: one that may leave no trace in the state needs the FORWARDs of W
 *    members.
 * 4. A leader is blamed only for a request that W correct members still forward. It has then accepted that request, and
 *    treats it as urgent (client-queue.ts). An old FORWARD proves nothing: the leader may have evicted it, or
 *    restarted.
 * 5. No leader is suspected for a settled request that a scan has left out.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection, type Rejection, reject } from "../../../protocol/base/errors.ts";
import { SESSION_AHEAD_FULL_MS_MAX, SESSION_WINDOW } from "../../../protocol/base/limits.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { decodeEnvelope, decodeRequest, type Request } from "../../../protocol/ordering/request.ts";
import { spaceReportIn } from "../../../protocol/ordering/space-report.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Ordering } from "../agreement/ordering.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import type { PendingRequest } from "../queue/client-queue.ts";
import { type Holders, keepNewest } from "../queue/holders.ts";
import type { Source } from "../queue/quotas.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Rechecks } from "../state/contract.ts";
import { LinkBudget } from "../state/link-budget.ts";
import type { LedInstance, Listener } from "../state/listener.ts";
import { distanceAllowanceUs, roundTripUs } from "../state/measurements.ts";
import { Announcer, isAnnounced } from "./announcer.ts";
import { MissingRequests } from "./missing-requests.ts";
import { ForwardScheduler } from "./scheduler.ts";
import type { Vouching } from "./vouching.ts";

/** Digests kept per member; the oldest is evicted. */
const DIGESTS_KEPT_MAX = 4_096;
/** Signature checks in flight for one member. Further FORWARDs are dropped. */
const VERIFYING_MAX = 256;
const SETTLED_CHECKS_MAX = 256;

/** Whether the request could be ordered again, because executing it may not consume a sequence number. */
function mayRepeat(request: Request, nowMs: number): boolean {
  const { kind, session, sequence, ackedBelow } = request;
  if (kind !== "ordered") return spaceReportIn(request) === null;
  return sequence - ackedBelow >= SESSION_WINDOW || session > (nowMs + SESSION_AHEAD_FULL_MS_MAX) * 1_000;
}

type Correspondent = { verifying: number };

export class Forwarding implements Listener {
  readonly announcer: Announcer;
  readonly missing: MissingRequests;
  readonly firstForwards: ForwardScheduler;
  readonly #laterForwards: ForwardScheduler;
  /** The instances of recently decided requests that are large or may repeat. */
  readonly #decided = new Map<Digest, number>();
  readonly #copies = new WeakSet<Request>();
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #ordering: Ordering;
  readonly #vouching: Vouching;
  readonly #holders: Holders;
  readonly #members: ReadonlyMap<ReplicaId, Correspondent>;
  #isScanComplete = true;

  constructor(
    context: CoreContext,
    queue: RequestQueue,
    holders: Holders,
    ordering: Ordering,
    vouching: Vouching,
    catchUp: { readonly behind: boolean },
  ) {
    this.#context = context;
    this.#queue = queue;
    this.#holders = holders;
    this.#ordering = ordering;
    this.#vouching = vouching;
    this.firstForwards = new ForwardScheduler(new LinkBudget(context, "forward"));
    this.#laterForwards = new ForwardScheduler(new LinkBudget(context, "forwardAgain"));
    this.announcer = new Announcer(context, queue, ordering);
    this.missing = new MissingRequests(context, ordering, vouching, catchUp);
    this.#members = new Map(context.view.members.map(({ id }) => [id, { verifying: 0 }]));
  }

  /** Queues a request whose origin is proven. */
  add(request: Request, envelope: Uint8Array, replier: number, source?: Source, forwarder?: ReplicaId): void {
    // An UPGRADE that too few members support blocks all decisions, so it must not return once it has been given up.
    if (this.#isOverdueUpgrade(request)) return;
    // A signed copy that replaces a barred one is a new message.
    if (this.#queue.find(request.key)?.state === "barred") this.announcer.forwarded.delete(request.digest);
    if (!this.#queue.add(request, envelope, replier, this.#context.nowUs, source, forwarder)) return;
    const { digest } = request;
    // The state may never show this copy as settled, so `#isLeftOver` has to recognize it.
    if (this.#decided.has(digest)) this.#copies.add(request);
    this.#holders.take(digest, (replica, kind, atUs) => this.#queue.addHolder(digest, replica, kind, atUs));
    const entry = this.#queue.authentic(digest);
    if (this.missing.size > 0) this.missing.forget(digest);
    if (entry) this.#countForwards(entry);
    this.#vouching.proven(digest);
    this.#ordering.markProven(digest);
  }

  #countForwards(entry: PendingRequest): void {
    const { view, nowUs } = this.#context;
    const { size } = entry.holders;
    // The other forwarders need this replica to join them, even if it alone demands signatures from the client.
    if (size >= view.weakQuorum) this.#queue.vouch(entry);
    // The allowance needs a median, and most requests have no FORWARD that it could apply to.
    const allowanceUs = size === 0 ? 0 : distanceAllowanceUs(this.#context);
    if (this.#isWitnessed(entry, allowanceUs)) this.#queue.record(entry, "witnessedUs", nowUs);
    // W forwarders, this replica included, mean that the leader may soon be blamed, so it must prefer the request.
    if (size + (entry.announcedUs === null ? 0 : 1) >= view.weakQuorum) this.#queue.makeUrgent(entry, nowUs);
  }

  /** A later FORWARD counts for longer, because repetitions back off, and wait for their slot. */
  #isWitnessed({ holders, arrivedUs }: PendingRequest, allowanceUs: number): boolean {
    const { nowUs, requestTimeoutUs, view } = this.#context;
    const leastUs = TIMES_T.forwardExpiry * requestTimeoutUs + allowanceUs;
    const recent = [...holders.values()].filter((atUs) => nowUs - atUs <= Math.max(leastUs, 2 * (atUs - arrivedUs)));
    return recent.length + 1 >= view.witnesses;
  }

  onAnnounce(from: ReplicaId, { decided, echo, digests }: MessageOf<"ANNOUNCE">): void {
    const known: Digest[] = [];
    const lacking: Digest[] = [];
    for (const digest of digests) {
      const pending = this.#queue.authentic(digest);
      if (pending) this.#heldBy(from, pending);
      else if ((this.#decided.get(digest) ?? 0) > decided) known.push(digest);
      else if (!this.#ignoresRepeat(digest)) lacking.push(digest);
    }
    // An echo's sender has no body to fetch, and answering it could make two replicas echo each other forever.
    if (echo) return;
    this.announcer.echo(from, known);
    for (const digest of lacking) this.#holders.add(from, "forwarded", digest, this.#context.nowUs);
    this.missing.announced(from, lacking);
  }

  #heldBy(member: ReplicaId, pending: PendingRequest): void {
    const { digest } = pending.request;
    this.#queue.addHolder(digest, member, "forwarded", this.#context.nowUs);
    this.#countForwards(pending);
    this.#vouching.proven(digest);
  }

  onDecided(_: LedInstance | null, batch: Batch): void {
    for (const request of batch.requests) {
      const repeats = mayRepeat(request, this.#context.wallMs);
      if (repeats || isAnnounced(request)) this.#decided.set(request.digest, batch.instance);
      if (!repeats) continue;
      // FORWARDs from before the decision must not add up with late ones.
      this.#holders.take(request.digest, () => undefined);
      this.#queue.markSpent(request.digest);
    }
    keepNewest(this.#decided, 2 * DIGESTS_KEPT_MAX);
    if (this.missing.size > 0) for (const { digest } of batch.requests) this.missing.forget(digest);
  }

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
    this.missing.answered(from, digest);
    const pending = this.#queue.authentic(digest);
    if (pending) {
      this.#heldBy(from, pending);
      return null;
    }
    if (this.#isSettled(request)) {
      // The request is already executed. Confirm it anyway, so that members that missed the decision can collect enough
      // confirmations to suspect the leader.
      for (const other of this.missing.forget(digest)) if (other !== from) this.announcer.echo(other, [digest]);
      this.announcer.echo(from, [digest]);
      return null;
    }
    if (this.#ignoresRepeat(digest)) return null;
    this.#holders.add(from, "forwarded", digest, this.#context.nowUs);
    // A HAVE does not count here, because a member also lists what it has only seen in a proposal.
    const urgent = this.#holders.countForwarders(digest) >= view.weakQuorum;
    // The state may not show that this request was ordered, so faulty members could replay it forever (invariant 3).
    if (!urgent && mayRepeat(request, this.#context.wallMs)) return null;
    // A different request with this sequence number is queued. Only one that W members have forwarded may replace it.
    if (!urgent && this.#queue.find(request.key)) return null;
    const add = (): void => {
      if (urgent) this.#forgetTwinOf(request);
      const source = this.#queue.roomForForwarded(request, { id: from, peers: view.n - 1 }, urgent);
      if (source) this.add(request, message.envelope, envelope.replier, source, from);
    };
    const verdict = this.#context.authenticate(request, message.envelope);
    // Where clients must sign, a leader that proposes an unsigned request counts as faulty, whoever vouched for it.
    const mayPropose = view.faultModel === "plain" || envelope.authenticator.type === "signature";
    const vouched = this.#holders.count(digest) >= view.weakQuorum && mayPropose;
    if (verdict === "authentic" || vouched) add();
    else if (verdict !== "unproven") this.#verify(member, verdict, add);
    return null;
  }

  /**
   * A client may send each replica a different request with one sequence number. The twin's FORWARDs still count at
   * other members.
   */
  #forgetTwinOf({ key, digest }: Request): void {
    const twin = this.#queue.find(key);
    if (!twin || twin.request.digest === digest) return;
    for (const [replica, atUs] of twin.holders) this.#holders.add(replica, "forwarded", twin.request.digest, atUs);
    this.#queue.forget(key);
  }

  /**
   * Some requests, such as RESOLVE, leave no trace in the state, so two followers could forward one to each other
   * forever, or confirm it by FORWARDs that the leader has used up. Only the leader accepts such a repeat, because the
   * client may have resent it.
   */
  #ignoresRepeat(digest: Digest): boolean {
    return this.#queue.isSpent(digest) && this.#ordering.chain.leader !== this.#context.self;
  }

  #verify(member: Correspondent, check: SignatureCheck, add: () => void): void {
    if (member.verifying >= VERIFYING_MAX) return;
    member.verifying++;
    this.#context.verify([check], ([valid]) => {
      member.verifying--;
      if (valid) add();
    });
  }

  /** No leader is blamed for a request that is executed, cancelled or past its deadline. */
  #isSettled(request: Request, state: Pick<Rechecks, "settled"> = this.#context): boolean {
    const expired = request.deadlineMs > 0 && request.deadlineMs < this.#ordering.chain.lastDecided.timestampMs;
    return expired || this.#isOverdueUpgrade(request) || state.settled(request);
  }

  /**
   * Late FORWARDs can confirm a resent copy of a decided request here alone. The state may never show it as settled.
   */
  #isLeftOver({ request, holders, arrivedUs }: PendingRequest): boolean {
    const { nowUs, requestTimeoutUs, view } = this.#context;
    const beforeUs = nowUs - 2 * TIMES_T.forwardExpiry * requestTimeoutUs;
    if (arrivedUs > beforeUs || !this.#copies.has(request)) return false;
    return [...holders.values()].filter((us) => us > beforeUs).length + 1 < view.witnesses;
  }

  #isOverdueUpgrade(request: Request): boolean {
    const { nowUs, wallMs: nowMs } = this.#context;
    return this.#queue.overdueUpgrades.has(request, { nowUs, nowMs });
  }

  onTimers(): void {
    const { nowUs, view, requestTimeoutUs, self, links } = this.#context;
    const leaderTimeoutUs = this.#context.allowance.timeoutUs;
    const leads = this.#ordering.acting === self;
    // These come before the backstop, so they do not grow with leader changes.
    const times = {
      forwardAfterUs: requestTimeoutUs * TIMES_T.forward[view.faultModel],
      forwardAgainUs: requestTimeoutUs * TIMES_T.forwardAgain + roundTripUs(this.#context),
      unseenAfterUs: leaderTimeoutUs * TIMES_T.unseen,
      crowdedUs: requestTimeoutUs * TIMES_T.crowded[view.faultModel],
    };
    const [joined, first, later]: [PendingRequest[], PendingRequest[], PendingRequest[]] = [[], [], []];
    for (const entry of this.#queue.overdue(nowUs, times, leads)) {
      // An urgent request needs no slot, because a correct member has paid for it.
      const isJoined = !leads && entry.urgentUs !== null;
      const isRepeated = entry.announcedUs !== null || this.announcer.forwarded.has(entry.request.digest);
      (isRepeated ? later : isJoined ? joined : first).push(entry);
    }
    this.#forward(joined);
    const peers = view.members.filter(({ id }) => id !== self && links()?.knows(id, "FORWARD"));
    // While every link is backed up, more FORWARDs would only prolong the overload. The requests stay due.
    if (peers.length === 0 || peers.some(({ id }) => this.announcer.hasRoom(id)))
      this.#forward([...this.firstForwards.take(first), ...this.#laterForwards.take(later)]);
    this.missing.fetch();
    const allowanceUs = distanceAllowanceUs(this.#context);
    // The leader may have evicted old FORWARDs or restarted, so they no longer justify blaming it (invariant 4).
    this.#queue.unconfirm((entry) => !this.#isWitnessed(entry, allowanceUs));
    const { rechecks } = this.#context;
    const settled = (entry: PendingRequest): boolean =>
      this.#isLeftOver(entry) || this.#isSettled(entry.request, rechecks);
    this.#queue.dropSettled(nowUs - TIMES_T.settledCheck * requestTimeoutUs, settled, SETTLED_CHECKS_MAX);
    this.#isScanComplete = rechecks.endScan();
    const expiryUs = TIMES_T.forwardExpiry * leaderTimeoutUs + allowanceUs;
    this.#queue.dropHopeless(nowUs - expiryUs, view.witnesses, leads);
  }

  /** Checks the urgent requests that the last scan has left out (invariant 5). False if there were none. */
  completeScan(): boolean {
    if (this.#isScanComplete) return false;
    this.#isScanComplete = true;
    this.#queue.dropSettled(0, ({ request }) => this.#isSettled(request), 0);
    return true;
  }

  #forward(entries: readonly PendingRequest[]): void {
    this.announcer.toAll(entries);
    for (const entry of entries) {
      this.#queue.record(entry, "forwardedUs", this.#context.nowUs);
      this.#queue.record(entry, "announcedUs", this.#context.nowUs);
      this.#countForwards(entry);
    }
  }
}
