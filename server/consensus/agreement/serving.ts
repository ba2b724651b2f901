/**
 * Answers other replicas' requests for batches, log, offers and their own votes (protocol sections 4 and 6).
 * Former and future members get answers too; membership/audience.ts limits them.
 *
 * Invariant: no peer gets the same answer more often than a correct replica would ask for it, because answers are
 * large.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import { type MessageOf, WANTED_FORGOTTEN } from "../../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { AgreementContext } from "./context.ts";
import type { OfferFacts } from "./effects.ts";
import type { Ordering } from "./ordering.ts";
import type { Policy } from "./policy.ts";
import type { Synchronization } from "./synchronization.ts";
import type { VoteRecovery } from "./vote-recovery.ts";

const OFFER_INTERVAL_US = 100_000;

export class Serving {
  readonly #context: AgreementContext;
  readonly #policy: Policy;
  readonly #ordering: Ordering;
  readonly #voteRecovery: VoteRecovery;
  readonly #synchronization: Synchronization;
  readonly #offeredUs = new Map<ReplicaId, number>();
  readonly #served = new Map<ReplicaId, { readonly digest: Digest; readonly atUs: number }>();
  /** The value of `batchRequests` when each member first asked for the last batch of a fetched state. */
  readonly #waitsSince = new Map<ReplicaId, number>();

  constructor(
    context: AgreementContext,
    policy: Policy,
    ordering: Ordering,
    voteRecovery: VoteRecovery,
    synchronization: Synchronization,
  ) {
    this.#context = context;
    this.#policy = policy;
    this.#ordering = ordering;
    this.#voteRecovery = voteRecovery;
    this.#synchronization = synchronization;
  }

  /** The core's part of an OFFER. */
  get offerFacts(): OfferFacts {
    const { view, regency } = this.#ordering.place;
    const newest = this.#ordering.chain.newestAccepted;
    const wanted = this.#voteRecovery.forgotten ? WANTED_FORGOTTEN : this.#synchronization.askedFor;
    return { view, regency, wanted, decided: this.#decided, newest, yourWrite: null };
  }

  /** Only journaled decisions are served. */
  get #decided(): number {
    const { lastDecided, durableUpTo } = this.#ordering.chain;
    return Math.min(lastDecided.instance, durableUpTo);
  }

  onFetchBatch(to: ReplicaId, message: MessageOf<"FETCH_BATCH">): void {
    const { instance, digest, view } = message;
    const batch = this.#ordering.chain.candidate(instance, digest)?.bytes;
    const { regency } = this.#ordering.place;
    if (batch) {
      if (this.#mayServe(to, digest, batch.length))
        this.#context.send(to, { type: "BATCH", view, regency, instance, digest, batch });
    } else if (instance <= this.#ordering.chain.lastDecided.instance) {
      this.#context.emit({ type: "serveBatch", to, instance, digest });
    }
  }

  #mayServe(to: ReplicaId, digest: Digest, bytes: number): boolean {
    const { nowUs } = this.#context;
    const last = this.#served.get(to);
    if (last?.digest === digest && !this.#policy.mayRepeat("BATCH", to, bytes, last.atUs)) return false;
    this.#served.set(to, { digest, atUs: nowUs });
    return true;
  }

  onFetchHistory(to: ReplicaId, { from, to: last }: MessageOf<"FETCH_HISTORY">): void {
    const { previous, newestAccepted } = this.#ordering.chain;
    if (from === previous.instance && !previous.lastRecord && this.#serveFetched(to)) return;
    // A member with a fetched state asks for its last batch, which all others may have only accepted. Like any batch
    // in a HISTORY, it counts for nothing without a proof.
    const isAccepted = from === last && from === newestAccepted?.instance;
    const upTo = isAccepted ? last : Math.min(last, this.#decided);
    if (from > 0 && from <= upTo) this.#context.emit({ type: "serveHistory", to, from, upTo });
  }

  /**
   * Serves the last batch of a fetched state, or fetches it for the peer's next request. False if the peer should be
   * told that the log lacks it. That waits until every member was asked, because it can send the peer into a transfer,
   * and a stalled cluster needs the peer's vote.
   */
  #serveFetched(to: ReplicaId): boolean {
    const { chain, place } = this.#ordering;
    const { lastFetched, lastDecided } = chain;
    const { instance, digest } = lastDecided;
    const { view, firstInstance } = this.#context;
    if (instance < firstInstance || !memberOf(view, to)) return false;
    if (!lastFetched) {
      const members = view.members.map(({ id }) => id);
      chain.fetchBatch(instance, digest, members);
      // The peer's requests are no measure: a source that trickles keeps its turn for several of them.
      const { batchRequests } = chain.previous;
      const since = this.#waitsSince.get(to) ?? batchRequests;
      this.#waitsSince.set(to, since);
      return batchRequests - since < view.n;
    }
    const { bytes, previous } = lastFetched;
    if (this.#mayServe(to, digest, bytes.length))
      this.#context.send(to, { type: "HISTORY", ...place, from: instance, previous, batches: [bytes], proof: null });
    return true;
  }

  onFetchOffer(to: ReplicaId, { rootsFrom }: MessageOf<"FETCH_OFFER">): void {
    const { nowUs } = this.#context;
    if (nowUs - (this.#offeredUs.get(to) ?? Number.NEGATIVE_INFINITY) < OFFER_INTERVAL_US) return;
    const remembered = this.#voteRecovery.factsFor(to);
    if (!remembered) return;
    assert(!this.#voteRecovery.forgotten, "a replica with a lost journal answers no recovery query");
    this.#offeredUs.set(to, nowUs);
    this.#context.emit({ type: "offer", to, rootsFrom, facts: { ...this.offerFacts, ...remembered } });
  }
}
