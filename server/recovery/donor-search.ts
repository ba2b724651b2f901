/**
 * Repeats the choice of a donor (donor-choice.ts) with what the transfer has learned about the members, and decides how
 * long to wait for a better checkpoint (protocol section 6).
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type ImageHeader, rootOf } from "../../protocol/ordering/image.ts";
import { leaderOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { OfferedCheckpoint } from "./chunk-source.ts";
import { chooseDonor, closestCheckpoint, type DonorChoice, isStale } from "./donor-choice.ts";
import type { Offer, Offers } from "./offers.ts";
import type { Patience } from "./patience.ts";
import { Rendezvous } from "./rendezvous.ts";
import type { TransferInput } from "./transfer-contract.ts";

/** How long to wait for the OFFERs of all members before choosing among those received. */
const OFFERS_WAIT_US = 1_000_000;
/** After this long without a usable checkpoint, the members are asked for one at the newest decided instance. */
const NO_DONOR_US = 5_000_000;
/** How long the search lasts if fetching the log is an alternative. */
const OPTIONAL_US = 20_000_000;
/**
 * How long to wait for a newer checkpoint before using a stale one. The time to compute it at `IMAGE_BYTES_PER_US` is
 * added.
 */
const YOUNGER_WAIT_US = 10_000_000;
const IMAGE_BYTES_PER_US = 10;
/** Below this size, loading a false state and then another is faster than waiting for a common checkpoint. */
const RENDEZVOUS_BYTES_MIN = 8 * 1024 * 1024;
/** Members answer at most every 100 ms. */
const FIRST_OFFER_INTERVAL_US = 200_000;
/** Longer than the interval of offers while a rendezvous finds its instance. */
const SAMPLE_US = 300_000;

export interface DonorSearchOptions {
  readonly view: View;
  /** The cluster's first view, which is part of every root. */
  readonly genesis: View;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly offers: Offers;
  readonly patience: Patience;
  readonly nowUs: () => number;
  readonly rendezvousBytesMin?: number | undefined;
  readonly diskFreeBytes?: number | undefined;
  readonly holdsChunks: () => boolean;
  /** False if the member is known not to serve the log from `from` on. */
  readonly servesLog: (member: ReplicaId, from: number) => boolean;
}

export class DonorSearch {
  readonly patience: Patience;
  readonly #options: DonorSearchOptions;
  #startedUs = 0;
  #position = 0;
  #optional = false;
  #suspects: readonly ReplicaId[] = [];
  /** The start of the transfer, or when the last donor was dropped. */
  #sinceUs = 0;
  /** Set while the members are asked for new checkpoints. */
  #rendezvous: Rendezvous | null = null;
  readonly #liars = new Set<ReplicaId>();
  readonly #tried = new Set<ReplicaId>();
  /** Roots of checkpoints that a member failed to deliver. They are skipped until its next offer. */
  readonly #gone = new Map<ReplicaId, Set<Digest>>();

  constructor(options: DonorSearchOptions) {
    this.#options = options;
    this.patience = options.patience;
  }

  start({ instance, optional, suspects = [] }: Extract<TransferInput, { type: "started" }>): void {
    this.#suspects = suspects;
    this.#startedUs = this.#options.nowUs();
    this.#sinceUs = this.#startedUs;
    this.#position = instance;
    this.#optional = optional;
  }

  get position(): number {
    return this.#position;
  }

  /** While there is no donor, the instance from which members are asked for roots; 0 for none. */
  get rootsFrom(): number {
    const instance = this.#rendezvous?.instance ?? 0;
    // Until the rendezvous has an instance, a request would only use up the members' limit on requested checkpoints.
    if (instance === 0) return 0;
    // The checkpoints of the rendezvous may have become useless, for example because the log after them is gone.
    const asksAgain = this.#searchedUs >= NO_DONOR_US && !this.#choose();
    return Math.max(this.#position + 1, instance, asksAgain ? this.#options.offers.target : 0);
  }

  /** How soon a donor can be expected. The longer it has taken, the less a short interval between offers gains. */
  get expectedUs(): number {
    const isExpected = this.#tried.size === 0 || this.#rendezvous !== null;
    return isExpected ? Math.max(FIRST_OFFER_INTERVAL_US, this.#searchedUs / 10) : Number.POSITIVE_INFINITY;
  }

  /** The W-th highest claim, which f faulty members cannot raise. */
  #credible(claim: (offer: Offer) => number): number {
    const { offers, view } = this.#options;
    return [...offers.all.values()].map(claim).sort((a, b) => b - a)[view.weakQuorum - 1] ?? 0;
  }

  get credibleBytes(): number {
    return this.#credible(({ checkpoints }) => Math.max(0, ...checkpoints.map(({ bytes }) => bytes)));
  }

  get #leader(): ReplicaId {
    const regency = this.#credible((offer) => offer.regency);
    return leaderOf(this.#options.view, regency, this.#options.offers.target);
  }

  /** Each member's checkpoint that should share the most chunks with this one. The leader's comes last. */
  closestTo({ instance }: ImageHeader): OfferedCheckpoint[] {
    const { crypto, genesis, offers } = this.#options;
    const { credibleBytes } = this;
    const found = [...offers.all].flatMap(([member, { checkpoints }]) => {
      const header = closestCheckpoint(checkpoints, { instance, credibleBytes });
      return header && !this.#liars.has(member) ? [{ member, header, root: rootOf(crypto, genesis, header) }] : [];
    });
    const leader = this.#leader;
    return found.sort((a, b) => Number(a.member === leader) - Number(b.member === leader) || a.member - b.member);
  }

  get #searchedUs(): number {
    return this.#options.nowUs() - this.#sinceUs;
  }

  next(): DonorChoice | null {
    // Choosing from the first offers would favor whoever answers fastest, which a faulty member always can.
    if (!this.#offersAreIn()) return null;
    const choice = this.#choose();
    if (!choice || this.#awaitsCommon(choice) || this.#awaitsUnsuspected(choice)) {
      const { view, offers, nowUs } = this.#options;
      this.#rendezvous ??= new Rendezvous(view, SAMPLE_US);
      this.#rendezvous.observe({ nowUs: nowUs(), decided: offers.target });
      return null;
    }
    this.#rendezvous = null;
    return choice;
  }

  /**
   * Whether to give up on a checkpoint and fetch the log. The wait is bounded, because a cluster that needs this
   * replica's votes cannot create new checkpoints.
   */
  get needless(): boolean {
    // A transfer is optional only if the journal continues the current state. With a gap, it must never give up.
    if (!this.#optional || !this.#offersAreIn() || this.#choose()) return false;
    const { offers, view } = this.#options;
    // With this replica, the answers must make up n-f members. Then a correct one shows the newest decision.
    const nothingNewer =
      offers.all.size >= Math.max(view.weakQuorum, view.reachable - 1) && offers.target <= this.#position;
    return this.#searchedUs >= OPTIONAL_US || nothingNewer;
  }

  /** False if the journal begins above the current state, so that only a checkpoint can close the gap. */
  get optional(): boolean {
    return this.#optional;
  }

  /** True if a member offers the whole log above the current state. */
  get logMayDo(): boolean {
    const next = this.#position + 1;
    const { offers, servesLog } = this.#options;
    return (
      this.#optional &&
      offers.all.entries().some(([id, { logFirst }]) => logFirst > 0 && logFirst <= next && servesLog(id, next))
    );
  }

  /** The donor that would follow this one, even if it has failed before. */
  other(donor: ReplicaId): DonorChoice | null {
    return this.#choose(donor);
  }

  /**
   * True if every other donor has had an attempt. A second attempt shows that too, whatever is offered now: a faulty
   * member could offer a checkpoint only while it cannot be chosen.
   */
  isLast(donor: ReplicaId): boolean {
    const other = this.other(donor);
    return other === null || this.#tried.has(other.donor) || this.#tried.has(donor);
  }

  /** Moves the donor behind all others. */
  dropped(donor: ReplicaId): void {
    this.#tried.delete(donor);
    this.#tried.add(donor);
    this.patience.dropped(donor);
    this.#sinceUs = this.#options.nowUs();
  }

  lied(donor: ReplicaId): void {
    this.#liars.add(donor);
  }

  gone({ donor, header }: Pick<DonorChoice, "donor" | "header">): void {
    const { crypto, genesis } = this.#options;
    this.#gone.getOrInsert(donor, new Set()).add(rootOf(crypto, genesis, header));
  }

  /** A new offer makes failed checkpoints eligible again, because an idle cluster makes no newer ones. */
  offered(donor: ReplicaId): void {
    this.#gone.delete(donor);
  }

  #choose(withoutThis: ReplicaId | null = null): DonorChoice | null {
    const { view, genesis, self, crypto, offers, servesLog } = this.#options;
    return chooseDonor({
      view,
      self,
      offers: offers.all,
      rootsOf: (member) => offers.rootsOf(member),
      isCommon: (member, header) => this.isCommon(member, header),
      position: this.#position,
      target: offers.target,
      servesLog,
      excluded: (member, header) =>
        member === withoutThis ||
        this.#liars.has(member) ||
        (this.#gone.get(member)?.has(rootOf(crypto, genesis, header)) ?? false),
      leader: this.#leader,
      tried: this.#tried,
      diskFreeBytes: this.#options.diskFreeBytes,
      sizeTimes: this.patience.sizeTimes,
      suspects: this.#suspects,
    });
  }

  /**
   * A faulty member can offer a checkpoint at once, so the others get the time to compute theirs before a suspect is
   * used.
   */
  #awaitsUnsuspected({ donor, header }: DonorChoice): boolean {
    // A correct member vouches for a common checkpoint, so it is safe to load even from a suspect.
    if (!this.#suspects.includes(donor) || this.isCommon(donor, header)) return false;
    const { view, self } = this.#options;
    const isBetter = (id: ReplicaId): boolean => id !== self && !this.#suspects.includes(id) && !this.#tried.has(id);
    return this.#shunsSuspects && view.members.some(({ id }) => isBetter(id));
  }

  get #shunsSuspects(): boolean {
    return this.#searchedUs < YOUNGER_WAIT_US + this.imageUs;
  }

  /** The time that a member may need to compute a root. */
  get imageUs(): number {
    return this.credibleBytes / IMAGE_BYTES_PER_US;
  }

  /**
   * Those of the waiting members whose turn in a trial may begin now. A suspect's batch may end the process, so it
   * waits and ranks as it does as a donor.
   */
  forTrial(waiting: readonly ReplicaId[]): ReplicaId[] {
    const rankOf = (id: ReplicaId): number => this.#suspects.indexOf(id);
    const best = Math.min(...waiting.map(rankOf));
    return best >= 0 && this.#shunsSuspects ? [] : waiting.filter((id) => rankOf(id) === best);
  }

  isCommon(donor: ReplicaId, header: ImageHeader): boolean {
    const { view, genesis, crypto, offers } = this.#options;
    // A faulty member could otherwise win with a true but ancient checkpoint, and make this replica execute a long log.
    if (
      header.instance < this.#credible(({ checkpoints }) => Math.max(0, ...checkpoints.map(({ instance }) => instance)))
    )
      return false;
    const root = rootOf(crypto, genesis, header);
    const signers = view.members.filter(({ id }) => id !== donor && offers.rootsOf(id).get(header.instance) === root);
    return signers.length >= view.rootWitnesses;
  }

  /** Whether to wait for a common checkpoint instead: if this one is stale, or large and unconfirmed. */
  #awaitsCommon({ donor, header }: DonorChoice): boolean {
    const { offers, nowUs, holdsChunks, rendezvousBytesMin = RENDEZVOUS_BYTES_MIN } = this.#options;
    const bytes = Math.max(
      this.credibleBytes,
      this.#credible((offer) => offer.logBytes),
    );
    // A common checkpoint only saves time, and may never come: a faulty member can use up the others' limit on
    // requested checkpoints. So both of these checks end the wait.
    if (this.#searchedUs >= YOUNGER_WAIT_US + bytes / IMAGE_BYTES_PER_US) return false;
    if (this.#rendezvous?.isOver(nowUs(), [...offers.all.values()])) return false;
    const offer = offers.of(donor);
    const isRequested = header.instance >= (this.#rendezvous?.instance || Number.POSITIVE_INFINITY);
    // The rendezvous will bring nothing newer than the checkpoint that it asked for, even if that is stale by now.
    if (!isRequested && offer && isStale(header, offer, offers.target)) return true;
    // Once keys are overwritten, a new checkpoint has few of the chunks that are already here.
    return this.credibleBytes >= rendezvousBytesMin && !this.isCommon(donor, header) && !holdsChunks();
  }

  /** True if all other members have sent an OFFER, or have had time to. */
  #offersAreIn(): boolean {
    const { view, offers, nowUs } = this.#options;
    // Roots count toward a donor's rank only once they are verified, so running checks get some time too.
    if (nowUs() - this.#startedUs < OFFERS_WAIT_US) return offers.all.size >= view.n - 1 && !offers.checking;
    return !offers.checking || this.#searchedUs >= 2 * OFFERS_WAIT_US;
  }
}
