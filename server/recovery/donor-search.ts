/**
 * Decides from which member to fetch a checkpoint, and how long to wait for a better checkpoint (protocol section 6). While a
 * transfer runs, this class repeats the choice of donor-choice.ts with everything that this replica has learned about the members so far.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { rootOf } from "../../protocol/ordering/image.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { chooseDonor, type DonorChoice, isStale } from "./donor-choice.ts";
import type { Offers } from "./offers.ts";

/** How long this replica waits for the OFFERs of all other members. Then it chooses a donor among the members that have sent an OFFER. */
const OFFERS_PATIENCE_US = 1_000_000;
/**
 * If no member offers a usable checkpoint for this long, this replica asks the members to take a new checkpoint at the newest decided
 * instance.
 */
const NO_DONOR_US = 5_000_000;
/**
 * If the other members perhaps still have the missing batches in their logs, no checkpoint is needed. Then this replica searches for a
 * donor only for this long.
 */
const OPTIONAL_US = 20_000_000;
/** How long this replica waits for a newer checkpoint before it uses an old one. */
const YOUNGER_PATIENCE_US = 10_000_000;

export interface DonorSearchOptions {
  readonly view: View;
  /** The first view of the cluster. Every root depends on it. */
  readonly genesis: View;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly offers: Offers;
  readonly nowUs: () => number;
  /** Returns whether this member could serve the log from `from` on, as far as is known. */
  readonly servesLog: (member: ReplicaId, from: number) => boolean;
}

export class DonorSearch {
  readonly #options: DonorSearchOptions;
  #startedUs = 0;
  #position = 0;
  #optional = false;
  /** The time when the present search began: at the start of the transfer, or when the last donor was dropped. */
  #sinceUs = 0;
  /**
   * If the offered checkpoints are too old, this replica asks members for a root from this instance on, so that they take a new checkpoint.
   * 0 if the offered checkpoints are new enough.
   */
  #youngerFrom = 0;
  readonly #liars = new Set<ReplicaId>();
  readonly #tried = new Set<ReplicaId>();
  /**
   * Roots of checkpoints that a member did not have any more, or did not deliver. This replica does not fetch these checkpoints from the
   * member until the member sends a new offer.
   */
  readonly #gone = new Map<ReplicaId, Set<Digest>>();

  constructor(options: DonorSearchOptions) {
    this.#options = options;
  }

  /**
   * Starts the search. Only checkpoints above `position` help. `optional` is true if this replica can perhaps fetch the missing log
   * instead.
   */
  start({ position, optional }: { readonly position: number; readonly optional: boolean }): void {
    this.#startedUs = this.#options.nowUs();
    this.#sinceUs = this.#startedUs;
    this.#position = position;
    this.#optional = optional;
  }

  /** The last instance of this replica's current state. */
  get position(): number {
    return this.#position;
  }

  /** While there is no donor, this replica asks members for roots from this instance on. 0 if no roots are needed. */
  get rootsFrom(): number {
    if (this.#youngerFrom > 0) return this.#youngerFrom;
    if (this.#searchedUs < OFFERS_PATIENCE_US) return 0;
    const above = this.#position + 1;
    return this.#searchedUs < NO_DONOR_US ? above : Math.max(above, this.#options.offers.target);
  }

  get #searchedUs(): number {
    return this.#options.nowUs() - this.#sinceUs;
  }

  /** Returns the donor to fetch from, or null if there is none yet. */
  next(): DonorChoice | null {
    if (!this.#offersAreIn()) return null;
    const choice = this.#choose();
    if (!choice || this.#awaitsYounger(choice)) return null;
    if (this.#tried.has(choice.donor)) this.#tried.clear();
    this.#youngerFrom = 0;
    return choice;
  }

  /**
   * True if this replica can continue without a checkpoint. It must not wait for a checkpoint forever: if the other members need its votes
   * to decide anything, they make no newer checkpoint.
   */
  get needless(): boolean {
    if (!this.#optional || !this.#offersAreIn() || this.#choose()) return false;
    const { offers, view } = this.#options;
    // At least W members must have answered. A member that has not answered has perhaps decided newer instances.
    const nothingNewer = offers.all.size >= view.weakQuorum && offers.target <= this.#position;
    return this.#searchedUs >= OPTIONAL_US || nothingNewer;
  }

  /** True if a member offers the whole log above this replica's current state. Then this replica does not need a checkpoint. */
  get logMayDo(): boolean {
    const next = this.#position + 1;
    const { offers, servesLog } = this.#options;
    return (
      this.#optional &&
      [...offers.all].some(([id, { logFirst }]) => logFirst > 0 && logFirst <= next && servesLog(id, next))
    );
  }

  /** Returns the best donor other than this one. Returns null if there is none, or if it was tried already. */
  other(donor: ReplicaId): DonorChoice | null {
    const other = this.#choose(donor);
    return other !== null && !this.#tried.has(other.donor) ? other : null;
  }

  /** Called when this replica stops fetching from this donor. Other donors are tried first from then on. */
  dropped(donor: ReplicaId): void {
    this.#tried.add(donor);
    this.#sinceUs = this.#options.nowUs();
  }

  /** Called when this donor lied. The present transfer never uses it again. */
  lied(donor: ReplicaId): void {
    this.#liars.add(donor);
  }

  gone({ donor, header }: Pick<DonorChoice, "donor" | "header">): void {
    const { crypto, genesis } = this.#options;
    const roots = this.#gone.get(donor) ?? new Set();
    this.#gone.set(donor, roots.add(rootOf(crypto, genesis, header)));
  }

  /**
   * Called when a member sent a new offer. The member has the checkpoints that it offers, so these checkpoints may be chosen again, even if
   * an earlier attempt to fetch them failed. This is necessary because there are no newer checkpoints while the cluster decides nothing.
   */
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
      position: this.#position,
      target: offers.target,
      servesLog,
      excluded: (member, header) =>
        member === withoutThis ||
        this.#liars.has(member) ||
        (this.#gone.get(member)?.has(rootOf(crypto, genesis, header)) ?? false),
      tried: this.#tried,
    });
  }

  /**
   * Returns true if it is faster to wait for a newer checkpoint than to execute the log above the chosen one. Then this replica asks all
   * members to take a new checkpoint.
   */
  #awaitsYounger({ donor, header }: DonorChoice): boolean {
    if (this.#searchedUs >= YOUNGER_PATIENCE_US) return false;
    const { target } = this.#options.offers;
    const offer = this.#options.offers.of(donor);
    if (!offer || !isStale(header, offer, target)) return false;
    if (this.#youngerFrom === 0) this.#youngerFrom = target;
    return true;
  }

  /** Returns true if all other members have sent an OFFER, or have had enough time for it. */
  #offersAreIn(): boolean {
    const { view, offers, nowUs } = this.#options;
    if (nowUs() - this.#startedUs < OFFERS_PATIENCE_US) return offers.all.size >= view.n - 1 && !offers.checking;
    return !offers.checking || this.#searchedUs >= 2 * OFFERS_PATIENCE_US;
  }
}
