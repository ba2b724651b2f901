/**
 * Polls the members until their offers allow a plan, and decides how new the snapshot must be
 * (docs/internals/snapshot-format.md, "Saving"). All searches of one save share one time limit.
 */
import { DENIED } from "../../client/admin/admin-port.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { AdminClient } from "./admin-client.ts";
import type { Failures } from "./failures.ts";
import type { OfferPoll, Problem } from "./offer-poll.ts";
import { acknowledgedBound, choosePlan, credibleDecided, knownDecided, type Plan, type PlanQuestion } from "./plan.ts";
import { SearchRounds } from "./search-rounds.ts";
import { type SaveClock, waitFor } from "./waiting.ts";

export interface PlanSearchOptions {
  readonly crypto: Crypto;
  readonly chain: ViewChain;
  readonly client: AdminClient;
  /** Include everything decided before the command began, instead of taking the first provable checkpoint. */
  readonly fresh: boolean;
  /** How long to wait for usable offers, in total. */
  readonly waitMs: number;
  /** Orders a request that changes no key. Resolves to false if the cluster does not. */
  readonly orderBatch: () => Promise<unknown>;
  readonly clock: SaveClock;
}

export class PlanSearch {
  readonly #options: PlanSearchOptions;
  readonly #failures: Failures;
  readonly #poll: OfferPoll;
  /** What W members had decided at the start. A faulty member and one that lags can make it too low. */
  #claimed: number | null = null;
  /** No write that was acknowledged before the start is above this instance. Infinite until a quorum has answered. */
  #bound = Number.POSITIVE_INFINITY;
  #canOrder = true;

  constructor(options: PlanSearchOptions, failures: Failures, poll: OfferPoll) {
    this.#options = options;
    this.#failures = failures;
    this.#poll = poll;
  }

  /** Whether the state after this instance is known to have every write that was acknowledged before the start. */
  isComplete(instance: number): boolean {
    return instance >= this.#bound;
  }

  /** @throws QuorateError QUORUM_UNAVAILABLE, NOT_PERMITTED */
  async next(): Promise<Plan> {
    const { chain, clock, fresh, waitMs } = this.#options;
    const originMs = clock.monotonicMs() - this.#failures.waitedMs;
    const rounds = new SearchRounds(chain.newest, clock.monotonicMs());
    for (;;) {
      await this.#ask(rounds.rootsFrom);
      const nowMs = clock.monotonicMs();
      const plan = this.#choose();
      rounds.observe({ nowMs, offers: this.#poll.offers, hasPlan: plan !== null });
      // The first new root already allows a plan with an old checkpoint and a log, which costs two more scans and a
      // load.
      const waitsForCommon = fresh && this.#canMeet && rounds.expectsCommon;
      if (plan && (plan.end === plan.header.instance || !waitsForCommon)) return plan;
      this.#requireAccess();
      if (nowMs - originMs >= waitMs) return plan ?? this.#chooseLastResort();
      await this.#prepareRound(rounds);
      this.#failures.waitedMs = clock.monotonicMs() - originMs;
    }
  }

  async #prepareRound(rounds: SearchRounds): Promise<void> {
    const { chain, clock, orderBatch } = this.#options;
    const { offers } = this.#poll;
    const decided = knownDecided(chain, offers);
    const pauseMs = rounds.advance({ decided, credible: credibleDecided(chain.newest, offers), least: this.#least });
    if (this.#needsBatch(decided, rounds)) this.#canOrder = (await orderBatch()) !== false;
    await waitFor(clock, pauseMs);
  }

  async #ask(rootsFrom: number): Promise<void> {
    const { chain } = this.#options;
    await this.#poll.ask(rootsFrom);
    const { offers } = this.#poll;
    if (offers.length >= chain.newest.weakQuorum) this.#claimed ??= credibleDecided(chain.newest, offers);
    this.#bound = Math.min(this.#bound, acknowledgedBound(chain, offers));
  }

  /**
   * The lowest instance at which the snapshot may end. Without a working quorum, the survivors must still be able to
   * save theirs.
   */
  get #least(): number {
    if (!this.#options.fresh) return 0;
    return Math.max(this.#claimed ?? 0, this.#canOrder && Number.isFinite(this.#bound) ? this.#bound : 0);
  }

  /**
   * Survivors that stand at different instances would replace their provable checkpoints with ones that nobody can
   * confirm.
   */
  get #canMeet(): boolean {
    const view = this.#options.chain.newest;
    const { offers } = this.#poll;
    const furthest = Math.max(...offers.map(({ decided }) => decided));
    return offers.length >= view.quorum || credibleDecided(view, offers) === furthest;
  }

  #choose(changed: Partial<PlanQuestion> = {}): Plan | null {
    const { crypto, chain } = this.#options;
    const { offers } = this.#poll;
    const proven = Math.max(0, ...offers.map((offer) => offer.proven));
    return choosePlan({ crypto, chain, offers, proven, failures: this.#failures, least: this.#least, ...changed });
  }

  /** A snapshot that may lack writes, or whose size no other member confirms, is better than none. */
  #chooseLastResort(): Plan {
    this.#canOrder = false;
    const plan = this.#choose() ?? this.#choose({ allowsUnconfirmedSize: true });
    if (plan) return plan;
    throw this.#explainNoPlan();
  }

  #needsBatch(decided: number, { isIdle }: SearchRounds): boolean {
    if (this.#poll.offers.length < this.#options.chain.newest.weakQuorum) return false;
    // Replicas take no checkpoint before their first batch.
    if (this.#poll.offers.every((offer) => offer.decided === 0) || decided === 0) return true;
    if (!isIdle || !this.#canOrder) return false;
    // Only the next batch decides or proves the last one.
    return this.#least > decided || this.#choose({ proven: decided + 1 }) !== null;
  }

  /** Fails at once if waiting cannot help. */
  #requireAccess(): void {
    const { weakQuorum } = this.#options.chain.newest;
    const { offers, problems } = this.#poll;
    if (offers.length >= weakQuorum) return;
    if (problems.filter(({ status }) => status === DENIED).length >= weakQuorum) throw denied();
    if (problems.every(isRefusal)) throw this.#explainNoPlan();
  }

  #explainNoPlan(): QuorateError {
    const { weakQuorum, n } = this.#options.chain.newest;
    const { offers, problems } = this.#poll;
    const why =
      offers.length >= weakQuorum
        ? `${offers.length} replicas responded, but no checkpoint is confirmed by ${weakQuorum} of them yet; try again, with a longer --timeout; if the others are lost, use kv snapshot salvage`
        : `${offers.length} of ${n} replicas offer a snapshot, but ${weakQuorum} are needed`;
    const said = problems.length === 0 ? "" : ` (${problems.map(({ text }) => text).join("; ")})`;
    return new QuorateError("QUORUM_UNAVAILABLE", `${why}${said}`);
  }
}

function isRefusal({ status }: Problem): boolean {
  return status !== undefined && status >= 400 && status < 500;
}

function denied(): QuorateError {
  const why = "a snapshot needs read access to every key, and this client does not have it";
  const todo = "ask an administrator to run: kv client grant --keys HEX --read ''";
  return new QuorateError("NOT_PERMITTED", `${why}; ${todo} (a wrong clock on this machine also causes this error)`);
}
