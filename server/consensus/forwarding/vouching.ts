/**
 * Requests that not every replica can check (protocol section 4, "Who vouches"). A client may prove the origin of a request to some
 * replicas only. If a replica holds a proposal because of such a request, it asks the other members which requests they would vote for
 * (ASK). They answer with HAVE.
 *
 * Invariants
 *  1. A replica says HAVE only for requests whose origin it has checked, or for which W other members vouch. If W members vouch for a
 *     request, at least one of them is correct. So the first correct replica that says HAVE cannot rely on others, and has checked the
 *     origin itself.
 *  2. A replica votes for every request for which it said HAVE, even if it has forgotten the request itself since then.
 *  3. A HAVE is never a reason to blame a leader for a late request. Only FORWARDs are (lateness.ts).
 *  4. While no proposal is held and no replica is cautious (caution.ts), vouching causes no messages.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { HAVE_DIGESTS_MAX } from "../../../protocol/base/limits.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Ordering } from "../ordering/ordering.ts";
import { type Holders, remember } from "../queue/holders.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Regency } from "../state/regency.ts";
import type { Proposal } from "../state/running-instance.ts";

/** The time after an ASK during which its sender is also told about newly proven requests. */
const ASK_LASTS_US = 1_000_000;
/** After a member has answered an ASK, it counts for this long as a member that answers. */
const ANSWER_LASTS_US = 1_000_000;
/** A member gets at most one answer about the same proposal in this time. An ASK is short, but its answer is a long list. */
const ANSWERS_APART_US = 25_000;
/**
 * This replica votes for every request for which it said HAVE. It remembers at most this many of them. Beyond that it forgets the oldest
 * one.
 */
const SAID_MAX = 4 * HAVE_DIGESTS_MAX;

/** A member that sent an ASK: the time of its last ASK, the time of the last answer, and the proposal of that answer. */
interface Asker {
  readonly askedUs: number;
  readonly answeredUs: number;
  readonly about: Digest | null;
}

export class Vouching {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #regency: Regency;
  readonly #holders: Holders;
  readonly #ordering: Ordering;
  readonly #asking = new Map<ReplicaId, Asker>();
  /** The time at which each member last answered an ASK. */
  readonly #answered = new Map<ReplicaId, number>();
  readonly #said = new Set<Digest>();
  /** The requests that were proven since the last tick. In the next tick, this replica names them to the members that sent an ASK. */
  readonly #news = new Set<Digest>();
  #askedUs = Number.NEGATIVE_INFINITY;

  constructor(context: CoreContext, queue: RequestQueue, regency: Regency, holders: Holders, ordering: Ordering) {
    this.#context = context;
    this.#queue = queue;
    this.#regency = regency;
    this.#holders = holders;
    this.#ordering = ordering;
  }

  /**
   * True if 2f other members answer this replica's ASKs. Together with this replica they are 2f+1 members, so at least W correct ones say
   * what they would vote for.
   */
  get enoughAnswer(): boolean {
    const sinceUs = this.#context.nowUs - ANSWER_LASTS_US;
    let answering = 1;
    for (const answeredUs of this.#answered.values()) if (answeredUs > sinceUs) answering++;
    return answering >= this.#context.view.witnesses;
  }

  ask(): void {
    const { view, nowUs } = this.#context;
    this.#askedUs = nowUs;
    this.#context.broadcast({ type: "ASK", view: view.id, regency: this.#regency.number });
  }

  /**
   * Answers an ASK. The answer is sent even if its list is empty, so that the asking replica knows which members answer. It lists the
   * proven requests of the running proposal. If the member has not asked within the last second, the answer also lists all pending
   * requests. Later requests follow in `tick`.
   */
  onAsk(from: ReplicaId): void {
    const { nowUs } = this.#context;
    const about = this.#ordering.proposal?.candidate.digest ?? null;
    const asker = this.#asking.get(from);
    const first = !this.#listens(from);
    if (asker && !first && asker.about === about && nowUs - asker.answeredUs < ANSWERS_APART_US) {
      this.#asking.set(from, { ...asker, askedUs: nowUs });
      return;
    }
    this.#asking.set(from, { askedUs: nowUs, answeredUs: nowUs, about });
    const digests = new Set(this.#provenInProposal());
    if (first) for (const { digest } of this.#queue.pendingRequests()) digests.add(digest);
    this.#say([from], [...digests]);
  }

  onHave(from: ReplicaId, digests: readonly Digest[]): void {
    const { nowUs, view } = this.#context;
    if (nowUs - this.#askedUs > ASK_LASTS_US) return;
    this.#answered.set(from, nowUs);
    const voice = { replica: from, kind: "named" } as const;
    for (const digest of digests) {
      if (this.#queue.authentic(digest)) {
        this.#queue.voice(digest, from, "named");
        continue;
      }
      this.#holders.add(voice, digest);
      if (this.#holders.count(digest) >= view.weakQuorum) this.#ordering.vouched(digest);
    }
  }

  /**
   * Call this when a proposal was examined. If other members already vouch for an unproven request, it counts as proven from now on. If
   * unproven requests remain, this replica asks the other members about them.
   */
  examined(proposal: Proposal): void {
    const { unproven, candidate } = proposal;
    for (const digest of unproven) if (this.#isVouched(digest)) unproven.delete(digest);
    if (unproven.size > 0 && !proposal.verifying) this.ask();
    if (this.#asking.size === 0) return;
    for (const { digest } of candidate.batch.requests) {
      if (!unproven.has(digest) && !this.#said.has(digest)) this.proven(digest);
    }
  }

  /**
   * Call this when the origin of a request is proven, so that this replica would vote for the request. The members that sent an ASK then
   * get a HAVE for it.
   */
  proven(digest: Digest): void {
    if (this.#asking.size > 0) this.#news.add(digest);
  }

  /**
   * Call this when there is a new link to a member. Messages on the old link may be lost, so the answer to the next ASK lists all pending
   * requests again.
   */
  connected(peer: ReplicaId): void {
    this.#asking.delete(peer);
  }

  /** Names the newly proven requests to the members that sent an ASK. Called in each tick. */
  tick(): void {
    if (this.#asking.size === 0) return;
    const listening = [...this.#asking.keys()].filter((member) => this.#listens(member));
    for (const member of this.#asking.keys()) if (!listening.includes(member)) this.#asking.delete(member);
    if (this.#news.size > 0) this.#say(listening, [...this.#news]);
    this.#news.clear();
  }

  #listens(member: ReplicaId): boolean {
    return this.#context.nowUs - (this.#asking.get(member)?.askedUs ?? Number.NEGATIVE_INFINITY) <= ASK_LASTS_US;
  }

  #isVouched(digest: Digest): boolean {
    return this.#said.has(digest) || this.#holders.count(digest) >= this.#context.view.weakQuorum;
  }

  /**
   * Returns the proven requests of the running proposal. If the batch came with a SYNC, this replica has not checked the requests for this
   * proposal. Then the function returns only the requests that this replica itself has received and checked.
   */
  #provenInProposal(): Digest[] {
    const proposal = this.#ordering.proposal;
    if (!proposal) return [];
    const { candidate, unproven, selected } = proposal;
    const digests = candidate.batch.requests.map(({ digest }) => digest);
    return digests.filter((digest) => (selected ? this.#queue.authentic(digest) : !unproven.has(digest)));
  }

  #say(to: readonly ReplicaId[], digests: readonly Digest[]): void {
    const { view } = this.#context;
    for (const digest of digests) remember(this.#said, digest, SAID_MAX);
    for (let at = 0; at === 0 || at < digests.length; at += HAVE_DIGESTS_MAX) {
      const part = digests.slice(at, at + HAVE_DIGESTS_MAX);
      for (const member of to) {
        this.#context.send(member, { type: "HAVE", view: view.id, regency: this.#regency.number, digests: part });
      }
    }
  }
}
