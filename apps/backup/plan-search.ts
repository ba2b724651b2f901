/**
 * Polls the members of one view until their offers allow a plan, and decides how new the snapshot must be
 * (docs/internals/snapshot-format.md, "Saving").
 */
import { DENIED } from "../../admin/members/admin-port.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { AdminClient } from "./admin-client.ts";
import { Failures } from "./failures.ts";
import { OfferPoll, type Problem } from "./offer-poll.ts";
import {
  acknowledgedBound,
  choosePlan,
  credibleDecided,
  knownDecided,
  offersSplit,
  type Plan,
  type PlanQuestion,
  sizesOffered,
} from "./plan.ts";
import { SearchRounds } from "./search-rounds.ts";
import type { StatusWatch } from "./status-watch.ts";
import type { WaitLimit } from "./wait-limit.ts";
import { Repeat, type SaveClock, waitFor } from "./waiting.ts";

/** When a search that has no plan looks for a cause: newer views, or full disks. */
const INQUIRIES = { firstMs: 500, pauseMsMax: 16_000 };
/** The reports from the start of the save suffice for this long. */
const STATUS_VALID_MS = 4_000;
const REPORTS = { firstMs: 60_000, pauseMsMax: Number.POSITIVE_INFINITY };
/** Members refuse requests for a moment while they enter a new view. */
const REFUSED_MS_MAX = 2_000;

export interface PlanSearchOptions {
  readonly crypto: Crypto;
  readonly chain: ViewChain;
  readonly client: AdminClient;
  /** Include everything decided before the command began, instead of taking the first provable checkpoint. */
  readonly fresh: boolean;
  /** Orders a request that changes no key. Resolves to false if the cluster does not. */
  readonly orderBatch: () => Promise<unknown>;
  /** Asks the members for newer views and addresses, and returns all known views. */
  readonly follow: () => Promise<ViewChain>;
  readonly onTrouble: (line: string) => void;
  readonly clock: SaveClock;
  readonly wait: WaitLimit;
  readonly status: StatusWatch;
}

/** A search ends with a plan, or with newer views, which need a search of their own. */
export type Found = { readonly plan: Plan } | { readonly chain: ViewChain };

export class PlanSearch {
  readonly chain: ViewChain;
  readonly failures: Failures;
  readonly poll: OfferPoll;
  readonly #options: PlanSearchOptions;
  readonly #reports = new Repeat(REPORTS);
  /** What W members had decided at the start. A faulty member and one that lags can make it too low. */
  #claimed: number | null = null;
  /** See `acknowledgedBound`. */
  #bound = Number.POSITIVE_INFINITY;
  /** What was decided when a request could not be ordered. */
  #stuckAt: number | null = null;

  constructor(options: PlanSearchOptions) {
    this.#options = options;
    this.chain = options.chain;
    this.failures = new Failures(options.chain.newest, options.wait);
    this.poll = new OfferPoll(options);
  }

  /**
   * Whether the state after this instance has every write that was acknowledged before the start, provided that the
   * view has not ended there.
   */
  isComplete(instance: number): boolean {
    return instance >= this.#bound;
  }

  /** @throws QuorateError QUORUM_UNAVAILABLE, NOT_PERMITTED */
  async next(heldRoot: Digest | null): Promise<Found> {
    const { chain, clock, fresh, wait, status } = this.#options;
    const sinceMs = clock.monotonicMs();
    const rounds = new SearchRounds(chain.newest, sinceMs);
    const inquiries = new Repeat(INQUIRIES);
    for (let countedMs = sinceMs; ;) {
      await this.ask(rounds.rootsFrom);
      const nowMs = clock.monotonicMs();
      wait.add(nowMs - countedMs, { isPromising: this.#isPromising });
      countedMs = nowMs;
      const plan = this.#choose({ heldRoot });
      rounds.observe({ nowMs, offers: this.poll.offers, hasPlan: plan !== null });
      // The first new root already allows a plan with an old checkpoint and a log, which costs two more scans and a
      // load.
      const waitsForCommon = fresh && this.#canMeet && rounds.expectsCommon;
      const isTimeUp = wait.isOver(sizesOffered(this.poll.offers)[chain.newest.weakQuorum - 1] ?? 0);
      if (plan && (plan.end === plan.header.instance || plan.root === heldRoot || !waitsForCommon || isTimeUp)) {
        // A quorum may be missing only because its members have moved on.
        return (fresh && !this.isComplete(plan.end) && (await this.#follow())) || { plan };
      }
      const obstacle = !plan && (isTimeUp || this.#hasHeardAll) ? status.obstacle(chain.newest, isTimeUp) : null;
      if (isTimeUp || obstacle || this.#isRefused(nowMs - sinceMs))
        return (await this.#follow()) ?? { plan: this.#chooseLastResort(obstacle) };
      const newer = !plan && inquiries.isDue(nowMs - sinceMs) ? await this.#inquire() : null;
      if (newer) return newer;
      this.#reportWait();
      await this.#prepareRound(rounds);
    }
  }

  /** A request can also fail in a leader change, after which the cluster goes on. */
  get #canOrder(): boolean {
    return this.#stuckAt === null || knownDecided(this.chain, this.poll.offers) > this.#stuckAt;
  }

  /** Whether a checkpoint will come in the end, because a quorum works. */
  get #isPromising(): boolean {
    const view = this.chain.newest;
    const { offers } = this.poll;
    const isSplit = this.#options.status.showsSplit(view) || offersSplit(view, offers);
    return offers.length >= view.quorum && this.#canOrder && !isSplit;
  }

  /** False while a member may still supply a plan, because its offer is late, or it will be tried again. */
  get #hasHeardAll(): boolean {
    return this.poll.offers.length + this.poll.problems.length === this.chain.newest.n && !this.failures.hasBackoffs;
  }

  async #inquire(): Promise<Found | null> {
    const { status, wait } = this.#options;
    if (wait.waitedMs >= STATUS_VALID_MS) void status.renew();
    const isInView = this.poll.offers.filter(({ isAhead }) => !isAhead).length === this.chain.newest.n;
    return isInView ? null : await this.#follow();
  }

  async #follow(): Promise<Found | null> {
    const chain = await this.#options.follow();
    return chain.newest.id > this.chain.newest.id ? { chain } : null;
  }

  /** Only a terminal shows the phases. */
  #reportWait(): void {
    const { wait, onTrouble } = this.#options;
    if (!this.#reports.isDue(wait.waitedMs)) return;
    const responding = `${this.poll.offers.length} of ${this.chain.newest.n} replicas respond`;
    onTrouble(`still waiting for checkpoints after ${Math.round(wait.waitedMs / 1_000)} s; ${responding}`);
  }

  async #prepareRound(rounds: SearchRounds): Promise<void> {
    const { chain, clock, orderBatch } = this.#options;
    const { offers } = this.poll;
    const decided = knownDecided(chain, offers);
    const pauseMs = rounds.advance({ decided, credible: credibleDecided(chain.newest, offers), least: this.#least });
    if (this.#needsBatch(decided, rounds)) this.#stuckAt = (await orderBatch()) === false ? decided : null;
    await waitFor(clock, pauseMs);
  }

  async ask(rootsFrom: number): Promise<void> {
    const { chain } = this.#options;
    await this.poll.ask(rootsFrom);
    const { offers } = this.poll;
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
    const { offers } = this.poll;
    const furthest = Math.max(...offers.map(({ decided }) => decided));
    return offers.length >= view.quorum || credibleDecided(view, offers) === furthest;
  }

  #choose(changed: Partial<PlanQuestion> = {}): Plan | null {
    const { crypto, chain } = this.#options;
    const { offers } = this.poll;
    const proven = Math.max(0, ...offers.map((offer) => offer.proven));
    return choosePlan({ crypto, chain, offers, proven, failures: this.failures, least: this.#least, ...changed });
  }

  /** A snapshot that may lack writes, or whose size no other member confirms, is better than none. */
  #chooseLastResort(obstacle: string | null): Plan {
    this.#stuckAt = Number.POSITIVE_INFINITY;
    const plan = this.#choose() ?? this.#choose({ allowsUnconfirmedSize: true });
    if (plan) return plan;
    throw obstacle === null ? this.#explainNoPlan() : new QuorateError("QUORUM_UNAVAILABLE", obstacle);
  }

  #needsBatch(decided: number, { isIdle }: SearchRounds): boolean {
    if (this.poll.offers.length < this.#options.chain.newest.weakQuorum) return false;
    // Replicas take no checkpoint before their first batch.
    if (this.poll.offers.every((offer) => offer.decided === 0) || decided === 0) return true;
    if (!isIdle || !this.#canOrder) return false;
    // Only the next batch decides or proves the last one.
    return this.#least > decided || this.#choose({ proven: decided + 1 }) !== null;
  }

  /** Whether the members refuse the requests, so that waiting cannot help. */
  #isRefused(waitedMs: number): boolean {
    if (this.poll.offers.length >= this.chain.newest.weakQuorum) return false;
    return this.#isDenied || (waitedMs >= REFUSED_MS_MAX && this.poll.problems.every(isRefusal));
  }

  get #isDenied(): boolean {
    return this.poll.problems.filter(({ status }) => status === DENIED).length >= this.chain.newest.weakQuorum;
  }

  #explainNoPlan(): QuorateError {
    const { weakQuorum, n } = this.#options.chain.newest;
    const { offers, problems } = this.poll;
    if (offers.length < weakQuorum && this.#isDenied) return denied();
    const lack = this.failures.hasBackoffs
      ? "the downloads from them have failed"
      : `no checkpoint is confirmed by ${weakQuorum} of them yet`;
    const why =
      offers.length >= weakQuorum
        ? `${offers.length} replicas responded, but ${lack}; try again, with a longer --timeout; if the others are lost, use kv snapshot salvage`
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
  const todo = "ask an administrator to run: kv client grant --keys HEX --read-all";
  return new QuorateError("NOT_PERMITTED", `${why}; ${todo} (a wrong clock on this machine also causes this error)`);
}
