/**
 * Handles requests that not every replica can verify (protocol section 4, "Vouching"). A replica that holds a proposal
 * because of one asks the members which requests they would vote for (ASK), and they answer with HAVE.
 *
 * Invariants
 * 1. HAVE lists only requests that were verified here, or for which W other members vouch. So the first correct replica
 *    that lists a request has verified it itself.
 * 2. A replica votes for every request that it listed, even if it has dropped the request since.
 * 3. Only FORWARDs, never HAVEs, are a reason to blame a leader (queue/confirmation.ts).
 * 4. While no proposal is held and no replica is cautious, vouching causes no messages.
 */

import { type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { HAVE_DIGESTS_MAX } from "../../../protocol/base/limits.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Ordering } from "../agreement/ordering.ts";
import type { BatchProposal } from "../agreement/running-instance.ts";
import { type Holders, keepNewest } from "../queue/holders.ts";
import { isSigned, type RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Listener } from "../state/listener.ts";

/** After a member sends an ASK, it is notified of newly authenticated requests for this long. */
const ASK_LASTS_US = 1_000_000;
const ANSWER_LASTS_US = 1_000_000;
/** Minimum interval between answers about one proposal. */
const ANSWERS_APART_US = 25_000;
const DIGEST_BYTES = 34;
/** Maximum vouched-for requests to remember (invariant 2); the oldest is evicted. */
const SAID_MAX = 4 * HAVE_DIGESTS_MAX;

export class Vouching implements Listener {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #holders: Holders;
  readonly #ordering: Ordering;
  readonly #asking = new Map<ReplicaId, number>();
  /** The proposal about which each member was last answered. */
  readonly #about = new Map<ReplicaId, Digest | undefined>();
  readonly #answered = new Map<ReplicaId, number>();
  readonly #said = new Set<Digest>();
  readonly #news = new Set<Digest>();
  #askedUs = Number.NEGATIVE_INFINITY;

  constructor(context: CoreContext, queue: RequestQueue, holders: Holders, ordering: Ordering) {
    this.#context = context;
    this.#queue = queue;
    this.#holders = holders;
    this.#ordering = ordering;
  }

  /** True if 2f+1 members (including this replica), and therefore W correct ones, have recently answered ASKs. */
  get enoughAnswer(): boolean {
    const sinceUs = this.#context.nowUs - ANSWER_LASTS_US;
    let answering = 1;
    for (const answeredUs of this.#answered.values()) if (answeredUs > sinceUs) answering++;
    return answering >= this.#context.view.witnesses;
  }

  ask(): void {
    this.#askedUs = this.#context.nowUs;
    this.#context.broadcast({ type: "ASK", ...this.#ordering.place });
  }

  /**
   * Always answers, even with an empty list, to show liveness. The first answer also lists all pending requests, if the
   * budget allows.
   */
  onAsk(from: ReplicaId): void {
    const { nowUs, repeats } = this.#context;
    const { digest: about, batch } = this.#ordering.proposal?.candidate ?? {};
    // An ASK is small and its answer can be large, so a member could otherwise flood this replica's links.
    if (this.#about.get(from) === about && nowUs - (this.#asking.get(from) ?? -Infinity) < ANSWERS_APART_US) return;
    const fits = (digests = 0): boolean => repeats.tryAnswer(from, digests * DIGEST_BYTES, nowUs);
    const pending = !this.listens(from) && fits(this.#queue.pending) ? this.#queue.pendingRequests() : [];
    const proposed = this.#about.get(from) !== about || fits(batch?.requests.length) ? this.#provenInProposal() : [];
    this.#asking.set(from, nowUs);
    this.#about.set(from, about);
    // The receiver keeps only the newest digests, so the proposal's come last.
    this.#say([from], [...new Set([...proposed, ...pending.map(({ digest }) => digest)])].reverse());
  }

  onHave(from: ReplicaId, digests: readonly Digest[]): void {
    const { nowUs, view } = this.#context;
    // Members send HAVE only for this long after an ASK, so this one is late or unsolicited.
    if (nowUs - this.#askedUs > ASK_LASTS_US) return;
    this.#answered.set(from, nowUs);
    for (const digest of digests) {
      if (this.#queue.authentic(digest)) {
        this.#queue.addHolder(digest, from, "named", nowUs);
        continue;
      }
      this.#holders.add(from, "named", digest, nowUs);
      // One of W members is correct, so a correct replica has verified the request (invariant 1).
      if (this.#holders.count(digest) >= view.weakQuorum) this.#ordering.markProven(digest);
    }
  }

  /**
   * Where clients must sign, an unauthenticated request without a signature proves the leader faulty, whoever vouches
   * for it.
   */
  onProposal({ candidate, envelopes, unproven }: BatchProposal): void {
    if (this.#context.view.faultModel !== "malicious") return;
    if (candidate.batch.requests.some(({ digest }, at) => unproven.has(digest) && !isSigned(envelopes[at] ?? EMPTY)))
      this.#context.emit({ type: "misbehaved", replica: this.#ordering.acting, code: "PROPOSE_UNSIGNED" });
  }

  /** Requests for which others vouch already count as proven. The members are asked about the rest. */
  onExamined(proposal: BatchProposal): void {
    const { unproven, candidate } = proposal;
    for (const digest of unproven) if (this.#isVouched(digest)) unproven.delete(digest);
    // Signature checks that are still running may prove the requests without any message.
    if (unproven.size > 0 && !proposal.verifying) this.ask();
    if (this.#asking.size === 0) return;
    for (const { digest } of candidate.batch.requests) {
      if (!unproven.has(digest) && !this.#said.has(digest)) this.proven(digest);
    }
  }

  proven(digest: Digest): void {
    if (this.#asking.size > 0) this.#news.add(digest);
  }

  /** Earlier HAVE messages may have been lost, so the next one lists all pending requests again. */
  connected(peer: ReplicaId): void {
    this.#asking.delete(peer);
    this.#about.delete(peer);
  }

  onTimers(): void {
    if (this.#ordering.unprovenClients.length > 0) this.ask();
  }

  tick(): void {
    if (this.#asking.size === 0) return;
    for (const member of this.#asking.keys()) if (!this.listens(member)) this.#asking.delete(member);
    if (this.#news.size > 0) this.#say([...this.#asking.keys()], [...this.#news]);
    this.#news.clear();
  }

  get hasNews(): boolean {
    return this.#asking.size > 0 && this.#news.size > 0;
  }

  /** True if the member sent an ASK recently: it is cautious, or is holding a proposal. */
  listens(member: ReplicaId): boolean {
    return this.#context.nowUs - (this.#asking.get(member) ?? Number.NEGATIVE_INFINITY) <= ASK_LASTS_US;
  }

  #isVouched(digest: Digest): boolean {
    return this.#said.has(digest) || this.#holders.count(digest) >= this.#context.view.weakQuorum;
  }

  /** A batch selected by a SYNC was not authenticated here, so only its locally pending requests count. */
  #provenInProposal(): Digest[] {
    const proposal = this.#ordering.proposal;
    if (!proposal) return [];
    const { candidate, unproven, selected } = proposal;
    const digests = candidate.batch.requests.map(({ digest }) => digest);
    return digests.filter((digest) => (selected ? this.#queue.authentic(digest) : !unproven.has(digest)));
  }

  #say(to: readonly ReplicaId[], digests: readonly Digest[]): void {
    for (const digest of digests) keepNewest(this.#said.add(digest), SAID_MAX);
    for (let at = 0; at === 0 || at < digests.length; at += HAVE_DIGESTS_MAX) {
      const part = digests.slice(at, at + HAVE_DIGESTS_MAX);
      for (const member of to) this.#context.send(member, { type: "HAVE", ...this.#ordering.place, digests: part });
    }
  }
}
