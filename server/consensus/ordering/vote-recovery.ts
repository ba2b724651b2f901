/**
 * After a start, this file finds out whether the replica has forgotten some of its own votes, and decides what the replica may still send
 * (protocol section 4, "Lost journal"). The replica is *forgotten* if its journal is gone, or if another replica shows a vote of
 * this replica that is newer than the journal. These are the steps after every start:
 *  1. This replica asks all other members which of its votes they remember. Each member answers with its newest certificate and with the
 *     newest vote of this replica that the member knows (`onOffer`). Until `heard` is true, this replica sends no vote, and most journal
 *     records wait (`CoreContext.holdJournal`).
 *  2. This replica compares these votes with the *horizon*: the instance and the regency up to which this replica knows its own votes. A
 *     credible vote above the horizon shows that this replica is forgotten (`#isEvidence`, `#isCredible`).
 *  3. If this replica is not forgotten, or the bounds of step 4 are on disk from an earlier start, `heard` becomes true.
 *  4. Otherwise the answers give two bounds: `until`, the last instance in which this replica may have voted, and the *floor*, the lowest
 *     regency in which it may vote now. Once both are on disk, `heard` becomes true, and this replica votes only above `until` and not
 *     below the floor (`#bound`).
 *  5. More answers may show that a lying member raised the floor. Then this replica lowers it (`#lowerFloor`).
 *  6. Once this replica has a certificate above `until`, and its regency has reached the floor, the forgotten votes cannot do harm any more
 *     (`#remember`).
 *
 * Why the bound `until` is correct: if a replica voted in i+1, its journal had i as decided, so Q members had accepted i. At least Q-f of
 * them are correct. Among any `view.rememberers` other members there is at least one of these correct members, and it shows a certificate
 * for i or a later instance. So if C is the newest instance for which a member shows a certificate, i is at most C, and this replica has
 * not voted above C+1.
 *
 * In cft mode no member lies. So the answer of one other member is enough evidence, and the floor is the highest regency that any member
 * has asked for. If the journal is intact, only the PROPOSEs of a leader can be forgotten in that mode, because the record of an ACCEPT is
 * on disk before the ACCEPT is sent. If the journal is lost, the ACCEPTs are forgotten as well.
 *
 * Invariants
 *  1. This replica sends no vote, proposal or SYNC before `heard` is true. While it is forgotten, it sends none up to instance `until`, and
 *     none in a regency below the floor.
 *  2. `until` and the floor are on disk before this replica votes. The journal does not grow before `heard` is true. Otherwise the end of
 *     the journal would hide forgotten votes after another crash.
 *  3. While it is forgotten, this replica sends no STOPDATA and no SYNC before it has a certificate above `until`. The reason: a
 *     synchronizer may need one of the lost records to find a batch that is already decided. A newer certificate proves that batch, too.
 */
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { certificateChecks, type SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import { type MessageOf, writeStatement } from "../../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { CoreContext } from "../state/context.ts";
import type { Milestones } from "../state/milestones.ts";
import type { Regency } from "../state/regency.ts";
import type { Forgotten, Start } from "../state/restart.ts";
import { isNewer } from "../state/selection.ts";

type Offer = MessageOf<"OFFER">;
type WrittenVote = NonNullable<Offer["yourWrite"]>;

/** The time after which this replica sends FETCH_OFFER again to the members that have not answered. */
const ASK_INTERVAL_US = 500_000;
/** Once enough members have answered, this replica waits this long for the other answers. One more answer may show that a member lied. */
const PATIENCE_US = 2_000_000;

/**
 * A lying member may have raised the *floor*, the lowest regency in which this replica may vote. More answers can correct the floor. So
 * this replica waits this long for the answers of all other members before it sends a STOP for that regency.
 */
const FLOOR_PATIENCE_US = 10_000_000;

/** The answer of one other member: what it remembers of this replica. */
interface Testimony {
  /** The instance of the newest valid certificate that the member showed; 0 if it showed none. */
  readonly certified: number;
  readonly wanted: number;
  /** A WRITE of this replica with a valid signature. In cft mode it is an ACCEPT, without a signature. */
  readonly write: WrittenVote | null;
}

/** The events that `VoteRecovery` reports to the core. */
export interface VoteRecoveryPort {
  /**
   * This replica may vote now, or it may vote in more instances or regencies than before. The core then calls `Ordering.progress` and
   * `Synchronization.allowed`.
   */
  onAllowed(): void;
  /**
   * This replica does not know how it voted in lower regencies, so it may vote only in this regency and in higher ones. It must ask for
   * this regency with a STOP. The core then calls `Synchronization.want`.
   */
  onWanted(regency: number): void;
}

export class VoteRecovery {
  readonly #context: CoreContext;
  readonly #milestones: Pick<Milestones, "executedUpTo" | "newestAccepted">;
  readonly #regency: Pick<Regency, "number">;
  readonly #port: VoteRecoveryPort;
  readonly #consulted: number;
  /** This replica knows its own votes up to this instance and this regency: the journal has them, or this process has sent them. */
  #horizon: { readonly instance: number; readonly regency: number };
  readonly #testimonies = new Map<ReplicaId, Testimony>();
  readonly #verifying = new Set<ReplicaId>();
  /**
   * The newest vote of each other member: a WRITE, or in cft mode an ACCEPT. This replica does not check the signature of such a vote. The
   * vote is only reported to the member that sent it, and that member checks the signature itself.
   */
  readonly #votes = new Map<ReplicaId, WrittenVote>();
  #forgotten: Forgotten | null;
  #heard: boolean;
  #journaling = false;
  #askedUs = Number.NEGATIVE_INFINITY;
  #enoughUs: number | null = null;

  constructor(
    context: CoreContext,
    milestones: Pick<Milestones, "executedUpTo" | "newestAccepted">,
    regency: Pick<Regency, "number">,
    start: Start,
    port: VoteRecoveryPort,
  ) {
    this.#context = context;
    this.#milestones = milestones;
    this.#regency = regency;
    this.#port = port;
    this.#consulted = start.hear;
    // A WRITE may be sent before the journal has a record of its instance. So a WRITE one instance above the end of the journal does not
    // show that the journal is too old. An ACCEPT is never sent before its record is on disk.
    const ahead = this.#crashOnly || start.fresh ? 0 : 1;
    this.#horizon = { instance: start.journaledUpTo + ahead, regency: start.regency };
    this.#forgotten = start.forgotten;
    this.#heard = this.#needed === 0 && start.forgotten?.until !== null;
  }

  /**
   * Call this at the end of a start. If this replica needs no answers about its own earlier votes, its journal records are written
   * immediately. Otherwise they wait until enough members have answered.
   */
  resume(): void {
    if (this.#heard) this.#context.releaseJournal();
  }

  get #crashOnly(): boolean {
    return this.#context.view.mode === "cft";
  }

  /** The number of other members that must say which of this replica's votes they remember. */
  get #needed(): number {
    return this.#forgotten?.until === null ? this.#context.view.rememberers : this.#consulted;
  }

  /** True if enough other members have said what they remember of this replica. */
  get heard(): boolean {
    return this.#heard;
  }

  get forgotten(): Forgotten | null {
    return this.#forgotten;
  }

  /**
   * Returns true if this replica must send nothing in this ballot, because it may have sent a different message in this ballot before, and
   * forgotten that.
   */
  silent(instance: number, regency: number): boolean {
    if (!this.#heard) return true;
    const forgotten = this.#forgotten;
    if (!forgotten) return false;
    return instance <= (forgotten.until ?? Number.POSITIVE_INFINITY) || regency < forgotten.regency;
  }

  /**
   * True if this replica has executed every instance whose results it may have shown to clients before its journal was lost. Until then,
   * its state may be older than its earlier answers.
   */
  get current(): boolean {
    const until = this.#forgotten === null ? 0 : (this.#forgotten.until ?? Number.POSITIVE_INFINITY);
    return this.#heard && this.#milestones.executedUpTo >= until;
  }

  /**
   * True if this replica may send a STOPDATA or a SYNC. A forgotten replica may do so only once it has a certificate above `until`, because
   * the records that it has lost are not needed after that.
   */
  get testifies(): boolean {
    if (!this.#heard) return false;
    const { until } = this.#forgotten ?? { until: 0 };
    return this.#forgotten === null || (until !== null && (this.#milestones.newestAccepted?.instance ?? 0) > until);
  }

  /**
   * A forgotten replica needs a certificate for an instance above `until`, the last instance in which it may have forgotten a vote. The
   * value is the next instance that can give this replica such a certificate, or 0 if it needs none. This replica reports the number in its
   * STATUS messages. Then the leader orders instances up to this number, with empty batches if no request waits.
   */
  get abstainingUntil(): number {
    const until = this.#forgotten?.until ?? null;
    if (!this.#heard || until === null || this.testifies) return 0;
    return Math.max(until, this.#milestones.executedUpTo) + 1;
  }

  // ---- what this replica remembers of others

  sawVote(from: ReplicaId, message: MessageOf<"WRITE" | "ACCEPT">): void {
    if (message.type !== (this.#crashOnly ? "ACCEPT" : "WRITE")) return;
    const known = this.#votes.get(from);
    if (known && !isNewer(message, known)) return;
    const { regency, instance, digest } = message;
    const signature = message.type === "WRITE" ? message.signature : EMPTY;
    this.#votes.set(from, { regency, instance, digest, signature });
  }

  /**
   * Returns the newest vote of a member that this replica remembers, and this replica's newest certificate. Returns null while this replica
   * is itself forgotten, because it may have lost a newer vote of the member.
   */
  factsFor(peer: ReplicaId): Pick<Offer, "newest" | "yourWrite"> | null {
    const newest = this.#milestones.newestAccepted;
    const until = this.#forgotten?.until;
    // `until` is the last instance for which this replica may have lost a record. If the newest certificate is for this instance or a later
    // one, the lost records are not needed any more.
    const known = Math.min(this.#milestones.executedUpTo, newest?.instance ?? 0);
    if (until !== undefined && (until === null || known < until)) return null;
    let yourWrite = this.#votes.get(peer) ?? null;
    const vote = newest?.votes.find(({ replica }) => replica === peer);
    if (newest && vote && isNewer(newest, yourWrite)) {
      const { regency, instance, digest } = newest;
      yourWrite = { regency, instance, digest, signature: vote.signature };
    }
    return { newest, yourWrite };
  }

  // ---- what others remember of this replica

  /**
   * Call this when this replica knows its own votes up to this instance and this regency. If a member shows one of these votes, that is no
   * evidence that this replica is forgotten.
   */
  accountFor({ instance, regency }: { readonly instance: number; readonly regency: number }): void {
    const horizon = this.#horizon;
    this.#horizon = { instance: Math.max(horizon.instance, instance), regency: Math.max(horizon.regency, regency) };
  }

  /** Call this when the view is over. This replica sends nothing in it any more, so it does not matter what it sent before. */
  viewOver(): void {
    if (this.#heard) return;
    this.#heard = true;
    this.#context.releaseJournal();
    this.#port.onAllowed();
  }

  connected(peer: ReplicaId): void {
    if (!this.#heard) this.#ask(peer);
  }

  tick(): void {
    this.#remember();
    const { nowUs, view, self } = this.#context;
    this.#askForFloor();
    if (this.#settled || nowUs - this.#askedUs < ASK_INTERVAL_US) return;
    this.#askedUs = nowUs;
    for (const { id } of view.members) if (id !== self && !this.#testimonies.has(id)) this.#ask(id);
    this.#conclude();
  }

  /** True if this replica needs no more answers about its own earlier votes. */
  get #settled(): boolean {
    return this.#heard && (this.#forgotten === null || this.#testimonies.size >= this.#context.view.n - 1);
  }

  /** Sends a STOP for the lowest regency in which this replica may vote (the floor), if the installed regency is lower. */
  #askForFloor(): void {
    const forgotten = this.#forgotten;
    if (!this.#heard || !forgotten || this.#regency.number >= forgotten.regency) return;
    const waitedUs = this.#context.nowUs - (this.#enoughUs ?? Number.NEGATIVE_INFINITY);
    if (this.#crashOnly || this.#settled || waitedUs >= FLOOR_PATIENCE_US) this.#port.onWanted(forgotten.regency);
  }

  #ask(peer: ReplicaId): void {
    const { view } = this.#context;
    this.#context.send(peer, { type: "FETCH_OFFER", view: view.id, regency: this.#regency.number, rootsFrom: 0 });
  }

  onOffer(from: ReplicaId, offer: Offer): void {
    if (this.#verifying.has(from) || (this.#settled && !this.#isEvidence(offer.yourWrite))) return;
    const { view } = this.#context;
    const certificate = offer.newest ? certificateChecks(view, offer.newest) : null;
    if (offer.newest && !certificate) this.#blame(from, "OFFER_CERTIFICATE");
    const own = offer.yourWrite && !this.#crashOnly ? this.#ownCheck(offer.yourWrite) : null;
    const certified = certificate ?? [];
    this.#verifying.add(from);
    this.#context.verify(own ? [...certified, own] : certified, (valid) => {
      this.#verifying.delete(from);
      const proven = certificate !== null && !valid.slice(0, certified.length).includes(false);
      if (certificate && !proven) this.#blame(from, "OFFER_CERTIFICATE");
      const written = this.#crashOnly || (own !== null && valid[certified.length] === true);
      if (offer.yourWrite && !written) this.#blame(from, "OFFER_WRITE");
      this.#testimonies.set(from, {
        certified: proven && offer.newest ? offer.newest.instance : 0,
        wanted: offer.wanted,
        write: written ? offer.yourWrite : null,
      });
      this.#conclude();
    });
  }

  /**
   * Returns the check for the signature of this replica's own WRITE. Returns null if this replica is not a member: then it has never voted
   * in this view.
   */
  #ownCheck(write: WrittenVote): SignatureCheck | null {
    const { view, self, cluster } = this.#context;
    const member = memberOf(view, self);
    if (!member) return null;
    const statement = writeStatement(cluster, { view: view.id, ...write });
    return { publicKey: member.signKey, statement, signature: write.signature };
  }

  #blame(replica: ReplicaId, code: string): void {
    this.#context.emit({ type: "misbehaved", replica, code });
  }

  /**
   * Returns true if this is a vote of this replica that its journal should have, but does not have. Then the state on disk is older than
   * the state that this replica had before.
   */
  #isEvidence(write: WrittenVote | null): boolean {
    if (!write || (this.#forgotten && write.instance <= (this.#forgotten.until ?? write.instance))) return false;
    return write.instance > this.#horizon.instance || write.regency > this.#horizon.regency;
  }

  /**
   * Returns true if this replica could have sent this WRITE while it was correct. If this replica was faulty before a repair, its false
   * votes from that time must not keep it from voting now.
   */
  #isCredible(write: WrittenVote | null, testimonies: readonly Testimony[]): boolean {
    if (!write || this.#crashOnly) return write !== null;
    return write.instance <= this.#certifiedBy(testimonies) + 1 && write.regency <= this.#floorOf(testimonies);
  }

  /**
   * Takes steps 2 to 5 of the list at the top of this file, as far as the answers allow. It is called after every answer, and again at
   * regular intervals.
   */
  #conclude(): void {
    const testimonies = [...this.#testimonies.values()];
    if (testimonies.length < this.#needed) return;
    const older = testimonies.some(({ write }) => this.#isEvidence(write) && this.#isCredible(write, testimonies));
    if (older && this.#forgotten?.until !== null) {
      const forgotten = { until: null, regency: this.#forgotten?.regency ?? 0 };
      this.#context.emit({ type: "forgotten", reason: "older" });
      this.#forgotten = forgotten;
      this.#heard = false;
      // This record must be on disk before any later record. Otherwise this replica might not notice after another crash that its journal
      // is too old.
      this.#context.holdJournal();
      this.#context.journalNow([{ type: "forgotten", ...forgotten }], () => undefined);
    }
    if (this.#journaling) return;
    if (this.#heard) {
      this.#lowerFloor(testimonies);
      return;
    }
    if (this.#forgotten?.until !== null) {
      this.#heard = true;
      this.#context.releaseJournal();
      this.#port.onAllowed();
      return;
    }
    const { nowUs, view } = this.#context;
    this.#enoughUs ??= nowUs;
    if (testimonies.length >= view.n - 1 || nowUs - this.#enoughUs >= PATIENCE_US) this.#bound(testimonies);
  }

  /**
   * Computes two bounds from the answers, and writes them to the journal: `until`, the last instance in which this replica may have voted,
   * and `regency`, the lowest regency in which it may vote now (the floor). Call this once enough members have answered.
   */
  #bound(testimonies: readonly Testimony[]): void {
    const until = this.#certifiedBy(testimonies) + 1;
    const regency = this.#floorOf(testimonies);
    this.#journaling = true;
    this.#context.journalNow([{ type: "forgotten", until, regency }], () => {
      this.#journaling = false;
      this.#forgotten = { until, regency };
      this.#heard = true;
      this.#context.releaseJournal();
      this.#port.onAllowed();
    });
  }

  /**
   * Returns the newest instance for which another member or this replica has a certificate. The result is never below the last instance of
   * the previous view, because the view link proves that instance.
   */
  #certifiedBy(testimonies: readonly Testimony[]): number {
    const own = this.#milestones.newestAccepted?.instance ?? 0;
    return Math.max(this.#context.firstInstance - 1, own, ...testimonies.map((testimony) => testimony.certified));
  }

  /**
   * Returns the floor, the lowest regency in which this replica may vote. In cft mode this is the highest regency that a member named. In
   * bft mode a lying member may name one that is too high. So this function takes the `#needed` lowest of the named regencies, and returns
   * the highest of these. At least one of them comes from a correct replica, which knows every regency that this replica may have
   * installed.
   */
  #floorOf(testimonies: readonly Testimony[]): number {
    const wanted = testimonies.map((testimony) => testimony.wanted).sort((a, b) => a - b);
    if (this.#crashOnly) return wanted.at(-1) ?? 0;
    return wanted[this.#needed - 1] ?? 0;
  }

  /** Lowers the floor, the lowest regency in which this replica may vote, if one more answer shows that a lying member had raised it. */
  #lowerFloor(testimonies: readonly Testimony[]): void {
    const forgotten = this.#forgotten;
    const regency = this.#floorOf(testimonies);
    if (!forgotten || forgotten.until === null || regency >= forgotten.regency) return;
    const lower = { until: forgotten.until, regency };
    this.#journaling = true;
    this.#context.journal([{ type: "forgotten", ...lower }], () => {
      this.#journaling = false;
      if (this.#forgotten !== forgotten) return;
      this.#forgotten = lower;
      this.#port.onAllowed();
    });
  }

  /**
   * Treats the journal as complete again once this replica has a certificate above `until`, the last instance in which it may have
   * forgotten a vote. Then the forgotten votes cannot do harm any more.
   */
  #remember(): void {
    const forgotten = this.#forgotten;
    if (!forgotten || this.#journaling || !this.testifies || this.#regency.number < forgotten.regency) return;
    this.#journaling = true;
    this.#context.journal([{ type: "remembered" }], () => {
      this.#journaling = false;
      if (this.#forgotten !== forgotten) return;
      // Members may still report old votes of this replica for instances up to `until`. These votes must not make it count as forgotten
      // again.
      this.accountFor({ instance: forgotten.until ?? 0, regency: forgotten.regency });
      this.#forgotten = null;
      this.#context.emit({ type: "remembered" });
      this.#port.onAllowed();
    });
  }
}
