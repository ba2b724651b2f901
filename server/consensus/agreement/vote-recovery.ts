/**
 * Finds out at startup whether this replica has forgotten votes, and when that no longer matters (protocol section 4,
 * "Lost journal"; safety.md has the argument). It is *forgotten* if its journal is gone, or older than a vote that
 * another member shows.
 *
 * Invariants
 * 1. Until it is `active`, it sends no PROPOSE, vote, STOPDATA or SYNC, and answers no read. While it is forgotten, it
 *    answers no other member's query either.
 * 2. The journal does not grow before enough members have answered, or its end would hide forgotten votes after another
 *    crash.
 * 3. Recovery uses only answers given to this core, at least `view.rememberers` of them.
 * 4. Recovery ends when journal and state are beyond everything that was lost: its votes and replies, its regency and
 *    its STOPs.
 * 5. A joiner has recovered once the answers prove that its view had not ended before the loss, because it has then
 *    never voted.
 */

import { EMPTY } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import { certificateChecks, type SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import { type MessageOf, writeStatement } from "../../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { AgreementContext } from "./context.ts";
import type { AgreementListener } from "./listener.ts";
import type { Milestones } from "./milestones.ts";
import { type Regency, reachFrom } from "./regency.ts";
import { type Forgotten, type Start, UNBOUNDED } from "./restart.ts";
import type { Candidate } from "./running-instance.ts";
import { isNewer } from "./selection.ts";

type Offer = MessageOf<"OFFER">;
type WrittenVote = NonNullable<Offer["yourWrite"]>;
type Reached = Pick<Milestones, "executedUpTo" | "certifiedUpTo" | "newestAccepted">;

const ASK_INTERVAL_US = 500_000;
/** How long to wait for all answers before requesting the regency floor. One more answer may lower it. */
const FLOOR_WAIT_US = 10_000_000;

interface Testimony {
  /** The instance of the member's newest valid certificate, or 0. */
  readonly certified: number;
  readonly wanted: number;
  /** A verified WRITE of this replica; in cft mode an unsigned ACCEPT. */
  readonly write: WrittenVote | null;
}

export class VoteRecovery implements AgreementListener {
  readonly #context: AgreementContext;
  readonly #milestones: Reached;
  readonly #regency: Pick<Regency, "number">;
  readonly #consulted: number;
  /** Up to here, this replica knows its votes or abstains. */
  #horizon: { readonly instance: number; readonly regency: number };
  readonly #testimonies = new Map<ReplicaId, Testimony>();
  readonly #verifying = new Set<ReplicaId>();
  /**
   * Each member's newest WRITE (cft: ACCEPT). Unverified, because it is only returned to its sender, which verifies it.
   */
  readonly #votes = new Map<ReplicaId, WrittenVote>();
  #forgotten: Forgotten | null;
  /** During recovery, once enough members have answered: the last instance in which a vote may be forgotten. */
  #bound: { readonly until: number; readonly sinceUs: number } | null = null;
  #heard: boolean;
  #over = false;
  #endDecided = false;
  #recoveredIn = 0;
  #journaling = false;
  #askedUs = Number.NEGATIVE_INFINITY;

  constructor(context: AgreementContext, milestones: Reached, regency: Pick<Regency, "number">, start: Start) {
    this.#context = context;
    this.#milestones = milestones;
    this.#regency = regency;
    this.#consulted = start.hear;
    // A WRITE may precede its journal record, so it can be one instance ahead of the journal.
    const ahead = this.#crashOnly || start.fresh ? 0 : 1;
    this.#horizon = { instance: start.journaledUpTo + ahead, regency: start.regency };
    this.#forgotten = start.forgotten;
    this.#heard = start.hear === 0 && start.forgotten === null;
    context.holdJournal();
  }

  resume(): void {
    // The constructor always holds the journal. If no answer is needed, `#hear` never runs to release it.
    if (this.#heard) this.#context.releaseJournal();
  }

  get #crashOnly(): boolean {
    return this.#context.view.mode === "cft";
  }

  get heard(): boolean {
    return this.#heard;
  }

  /** As the journal has it. */
  get forgotten(): Forgotten | null {
    return this.#forgotten;
  }

  get active(): boolean {
    return this.#heard && this.#forgotten === null && !this.#over;
  }

  /** The regency that was installed when this core completed a recovery, or 0. */
  get recoveredIn(): number {
    return this.#recoveredIn;
  }

  /**
   * During recovery, the instance that must be decided next for it to end; otherwise 0. The leader orders empty batches
   * up to it.
   */
  get abstainingUntil(): number {
    return this.#bound ? Math.max(this.#bound.until, this.#milestones.executedUpTo) + 1 : 0;
  }

  /** True if a member has executed far enough to end its recovery, but has no accept record that is new enough. */
  get needsRecord(): boolean {
    if (!this.#bound || this.#context.observes) return false;
    const { executedUpTo, certifiedUpTo } = this.#milestones;
    return executedUpTo > this.#bound.until && certifiedUpTo <= this.#bound.until;
  }

  // ---- what this replica remembers of others

  sawVote(from: ReplicaId, message: MessageOf<"WRITE" | "ACCEPT">): void {
    // In bft mode only a signed WRITE can prove to its sender that it has voted. In cft mode there is no WRITE.
    if (message.type !== (this.#crashOnly ? "ACCEPT" : "WRITE")) return;
    const known = this.#votes.get(from);
    if (known && !isNewer(message, known)) return;
    const { regency, instance, digest } = message;
    const signature = message.type === "WRITE" ? message.signature : EMPTY;
    this.#votes.set(from, { regency, instance, digest, signature });
  }

  /** What this replica remembers of the peer's votes. Null while it is forgotten itself. */
  factsFor(peer: ReplicaId): Pick<Offer, "newest" | "yourWrite"> | null {
    // An answer from an incomplete journal would count toward the peer's threshold, and could hide its votes.
    if (this.#forgotten) return null;
    const newest = this.#milestones.newestAccepted;
    let yourWrite = this.#votes.get(peer) ?? null;
    const vote = newest?.votes.find(({ replica }) => replica === peer);
    // `#votes` is lost in a restart, whereas the votes in a certificate are on disk.
    if (newest && vote && isNewer(newest, yourWrite)) {
      const { regency, instance, digest } = newest;
      yourWrite = { regency, instance, digest, signature: vote.signature };
    }
    return { newest, yourWrite };
  }

  // ---- what others remember of this replica

  accountFor({ instance, regency }: { readonly instance: number; readonly regency: number }): void {
    const horizon = this.#horizon;
    this.#horizon = { instance: Math.max(horizon.instance, instance), regency: Math.max(horizon.regency, regency) };
  }

  onDecision(_: unknown, { next }: Candidate): void {
    // If the batch ends the view, a joiner may have been a member of the next one before its loss (invariant 5).
    if (next) this.#endDecided = true;
  }

  onViewLink(): void {
    // The view has ended, so this replica casts no new vote in it, and need not wait for the answers.
    if (!this.#heard) this.viewOver();
  }

  /**
   * Call when nothing more will be sent in this view, so earlier votes no longer matter. The next view may have newer
   * writes.
   */
  viewOver(): void {
    this.#over = true;
    this.#context.viewOver();
    if (!this.#heard) this.#hear();
  }

  connected(peer: ReplicaId): void {
    if (!this.#heard) this.#ask(peer);
  }

  onTimers(): void {
    this.#recover();
    const { nowUs, view, self } = this.#context;
    if (this.#settled || nowUs - this.#askedUs < ASK_INTERVAL_US) return;
    this.#askedUs = nowUs;
    for (const { id } of view.members) if (id !== self && !this.#testimonies.has(id)) this.#ask(id);
  }

  get #settled(): boolean {
    // A forgotten replica keeps asking the remaining members, because each answer can lower the regency floor.
    return this.#heard && (this.#forgotten === null || this.#testimonies.size >= this.#context.view.n - 1);
  }

  #ask(peer: ReplicaId): void {
    const { view } = this.#context;
    this.#context.send(peer, { type: "FETCH_OFFER", view: view.id, regency: this.#regency.number, rootsFrom: 0 });
  }

  onOffer(from: ReplicaId, offer: Offer): void {
    // One check at a time bounds the work that a member can cause. A late answer still matters if it shows a forgotten
    // vote, because its sender may be the only member that saw it.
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
      // Only this replica's own signature proves a vote, or a faulty member could keep it passive by inventing one.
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

  /** Null for a non-member, which has never voted in this view. */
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

  /** True if the vote is missing from a journal that was believed to be intact. */
  #isEvidence(write: WrittenVote | null): write is WrittenVote {
    if (!write || this.#forgotten) return false;
    return write.instance > this.#horizon.instance || write.regency > this.#horizon.regency;
  }

  /** Ignores implausible votes, so that those sent while this replica was faulty do not block it after its repair. */
  #isCredible(write: WrittenVote): boolean {
    return this.#crashOnly || (write.instance <= this.#until && write.regency <= (this.#floor ?? write.regency));
  }

  #conclude(): void {
    if (!this.#forgotten) {
      // Fewer answers might all come from members that are faulty or did not see this replica's last vote.
      if (this.#testimonies.size < this.#consulted) return;
      const writes = [...this.#testimonies.values()].map(({ write }) => write);
      if (writes.some((write) => this.#isEvidence(write) && this.#isCredible(write))) this.#forget();
      else if (!this.#heard) this.#hear();
    }
    const floor = this.#floor;
    // After a loss, the bounds are journaled once, as soon as there are enough answers for a floor.
    if (!this.#forgotten || this.#heard || this.#journaling || floor === null) return;
    assert(this.#context.holdsJournal, "the journal does not grow before enough members have answered");
    const until = this.#until;
    // An earlier bound in the journal is still true, because this replica has been passive since, and may be lower.
    const forgotten = { until: Math.min(until, this.#forgotten.until ?? until), regency: floor };
    this.#journaling = true;
    this.#context.journalNow([{ type: "forgotten", ...forgotten }], () => {
      this.#journaling = false;
      this.#forgotten = forgotten;
      this.#bound = { until, sinceUs: this.#context.nowUs };
      this.#hear();
    });
  }

  #forget(): void {
    this.#context.emit({ type: "forgotten", reason: "older" });
    this.#forgotten = UNBOUNDED;
    this.#heard = false;
    // Write this record first, or a later record followed by a crash could hide that the journal is stale.
    this.#context.holdJournal();
    this.#context.journalNow([{ type: "forgotten", ...UNBOUNDED }], () => undefined);
  }

  #hear(): void {
    this.#heard = true;
    this.#context.releaseJournal();
    this.#context.tell((part) => part.onAllowed?.());
  }

  /**
   * A vote in i+1 follows Q accept records for i, one of which the answers show. The view link proves the end of the
   * previous view.
   */
  get #until(): number {
    const own = this.#milestones.newestAccepted?.instance ?? 0;
    const shown = [...this.#testimonies.values()].map(({ certified }) => certified);
    return Math.max(this.#context.firstInstance - 1, own, ...shown) + 1;
  }

  /**
   * No higher regency was installed before the loss; null with too few answers. Any `rememberers` answers include a
   * correct member of the quorum that requested a regency, so the lowest suffice, and a faulty member cannot raise the
   * floor once all have answered.
   */
  get #floor(): number | null {
    const wanted = [...this.#testimonies.values()].map(({ wanted }) => wanted).sort((a, b) => a - b);
    const { view, observes } = this.#context;
    // A non-member does not count towards f, so one more of the members may lie.
    const needed = view.rememberers + (observes && view.weakQuorum > 1 ? 1 : 0);
    return wanted[needed - 1] ?? null;
  }

  #recover(): void {
    if (!this.#bound || this.#journaling) return;
    const { until, sinceUs } = this.#bound;
    const floor = this.#floor ?? Number.POSITIVE_INFINITY;
    const { executedUpTo, certifiedUpTo } = this.#milestones;
    const { view, self, observes } = this.#context;
    // A member must reach the floor, or it could vote below a regency for which it has already sent STOPDATA. It also
    // needs a certificate beyond `until`, so that its next STOPDATA is newer than any lost accept record, and must have
    // executed that far, so that its reads include every write that it had acknowledged.
    if (observes) {
      // Only a joiner, whose id is still unassigned, recovers as a non-member. If the view had ended before the loss,
      // an answer would show its last batch, so executing that far without an end proves that it has never voted.
      if (self >= view.idsBelow && executedUpTo >= until - 1 && !this.#endDecided) this.#remember(until, floor);
    } else if (this.#regency.number < floor) this.#askForFloor(floor, sinceUs);
    else if (Math.min(certifiedUpTo, executedUpTo) > until) this.#remember(until, floor);
  }

  /** The leader change must succeed without this replica, so n-f others must have answered. */
  #askForFloor(floor: number, sinceUs: number): void {
    const { view, nowUs } = this.#context;
    if (this.#testimonies.size < view.reachable || (!this.#settled && nowUs - sinceUs < FLOOR_WAIT_US)) return;
    this.#context.tell((part) => part.onFloor?.(floor));
  }

  /** The record of the installed regency was handed to the journal earlier, so it is on disk first. */
  #remember(until: number, floor: number): void {
    const { view } = this.#context;
    assert(this.#forgotten && this.#heard, "a recovery ends after its bound is journaled");
    assert(this.#testimonies.size >= view.rememberers, "a recovery rests on enough answers to this core");
    // Others may still count a lost STOP of this replica. Its answers must cover the highest one possible, or the next
    // replica that loses its journal could get too low a floor.
    const wanted = reachFrom(view, floor);
    this.#journaling = true;
    this.#context.journal([{ type: "wanted", view: view.id, regency: wanted }, { type: "remembered" }], () => {
      this.#journaling = false;
      const isBeyond = this.#regency.number >= floor && this.#milestones.certifiedUpTo > until;
      assert(isBeyond || this.#context.observes, "a member's new journal is beyond all that it has lost");
      // Members may still report the lost votes, which are not new evidence.
      this.accountFor({ instance: until, regency: floor });
      this.#forgotten = null;
      this.#bound = null;
      this.#recoveredIn = this.#regency.number;
      this.#context.emit({ type: "remembered" });
      this.#context.tell((part) => part.onRecovered?.(wanted));
      this.#context.tell((part) => part.onAllowed?.());
    });
  }
}
