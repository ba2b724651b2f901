/**
 * Determines at startup whether this replica has forgotten votes, and what it may still send (protocol section 4,
 * "Lost journal"). It is *forgotten* if its journal is gone, or older than a vote that another replica shows.
 * 1. Every other member is asked for its newest certificate and the newest vote of this replica that it knows
 *    (`onOffer`). Until `heard`, no vote is sent and the journal is held.
 * 2. These votes are compared with the *horizon*, up to which this replica knows its votes. A credible vote above it shows
 *    that the replica is forgotten (`#isEvidence`, `#isCredible`).
 * 3. If it is not forgotten, or the bounds of step 4 are on disk from an earlier start, `heard` becomes true.
 * 4. Otherwise the answers give two bounds: `until`, the last instance in which it may have voted, and the *floor*, the
 *    lowest regency in which it may vote now. Once both are on disk, `heard` becomes true (`#bound`).
 * 5. More answers may show that a faulty member raised the floor (`#lowerFloor`).
 * 6. With a certificate above `until` and a regency at the floor, the forgotten votes are harmless (`#remember`).
 *
 * Why `until` is correct: a replica that voted in i+1 had i as decided, so Q members had accepted i, Q-f of them
 * correct. Any `view.rememberers` other members include one of these, which shows a certificate for i or later. So if C
 * is the newest certified instance, this replica has not voted above C+1.
 *
 * In cft mode no member lies: one answer is evidence, and the floor is the highest regency that any member asked for. With
 * an intact journal only a leader's PROPOSEs can be forgotten there; with a lost one, ACCEPTs too.
 *
 * Invariants
 * 1. No vote, proposal or SYNC is sent before `heard`, and by a forgotten replica none up to `until` or below the
 *    floor.
 * 2. `until` and the floor are on disk before any vote. The journal does not grow before `heard`, or its end would hide
 *    forgotten votes after another crash.
 * 3. A forgotten replica sends no STOPDATA or SYNC before it has a certificate above `until`. A synchronizer may need a
 *    lost record to find a decided batch; a newer certificate proves that batch too.
 */

import { EMPTY } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import { certificateChecks, type SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import { type MessageOf, writeStatement } from "../../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { CoreContext } from "../state/context.ts";
import type { Listener } from "../state/listener.ts";
import type { Milestones } from "../state/milestones.ts";
import { type Regency, reachFrom } from "../state/regency.ts";
import type { Forgotten, Start } from "../state/restart.ts";
import { isNewer } from "../state/selection.ts";

type Offer = MessageOf<"OFFER">;
type WrittenVote = NonNullable<Offer["yourWrite"]>;

const ASK_INTERVAL_US = 500_000;
/** How long to wait for more answers once there are enough. One more may expose a faulty member. */
const MORE_ANSWERS_WAIT_US = 2_000_000;

/**
 * How long to wait for all answers before requesting the lowest regency in which this replica may vote. A faulty member may have
 * inflated it.
 */
const FLOOR_WAIT_US = 10_000_000;

interface Testimony {
  /** The instance of the member's newest valid certificate, or 0. */
  readonly certified: number;
  readonly wanted: number;
  /** A verified WRITE of this replica; in cft mode an unsigned ACCEPT. */
  readonly write: WrittenVote | null;
}

export class VoteRecovery implements Listener {
  readonly #context: CoreContext;
  readonly #milestones: Pick<Milestones, "executedUpTo" | "newestAccepted">;
  readonly #regency: Pick<Regency, "number">;
  readonly #consulted: number;
  #horizon: { readonly instance: number; readonly regency: number };
  readonly #testimonies = new Map<ReplicaId, Testimony>();
  readonly #verifying = new Set<ReplicaId>();
  /** Each member's newest WRITE (cft: ACCEPT). Unverified, because it is only returned to its sender, which verifies it. */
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
  ) {
    this.#context = context;
    this.#milestones = milestones;
    this.#regency = regency;
    this.#consulted = start.hear;
    // A WRITE may precede its journal record, so it can be one instance ahead of the journal.
    const ahead = this.#crashOnly || start.fresh ? 0 : 1;
    this.#horizon = { instance: start.journaledUpTo + ahead, regency: start.regency };
    this.#forgotten = start.forgotten;
    this.#heard = this.#needed === 0 && start.forgotten?.until !== null;
  }

  resume(): void {
    if (this.#heard) this.#context.releaseJournal();
  }

  get #crashOnly(): boolean {
    return this.#context.view.mode === "cft";
  }

  get #needed(): number {
    return this.#forgotten?.until === null ? this.#context.view.rememberers : this.#consulted;
  }

  get heard(): boolean {
    return this.#heard;
  }

  get forgotten(): Forgotten | null {
    return this.#forgotten;
  }

  /** True if no message may be sent in this round, because another may have been sent and forgotten. */
  silent(instance: number, regency: number): boolean {
    if (!this.#heard) return true;
    const forgotten = this.#forgotten;
    if (!forgotten) return false;
    return instance <= (forgotten.until ?? Number.POSITIVE_INFINITY) || regency < forgotten.regency;
  }

  /** True if the state is at least as new as every reply that clients received before the journal was lost. */
  get current(): boolean {
    const until = this.#forgotten === null ? 0 : (this.#forgotten.until ?? Number.POSITIVE_INFINITY);
    return this.#heard && this.#milestones.executedUpTo >= until;
  }

  get testifies(): boolean {
    if (!this.#heard) return false;
    const { until } = this.#forgotten ?? { until: 0 };
    return this.#forgotten === null || (until !== null && (this.#milestones.newestAccepted?.instance ?? 0) > until);
  }

  /**
   * After a journal loss: the instance that must be decided before this replica fully recovers, or 0. STATUS reports it, and the leader
   * orders empty batches up to it.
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
   * What this replica remembers of the peer's votes. Null while it is recovering from a lost journal itself, because it may have
   * lost newer ones.
   */
  factsFor(peer: ReplicaId): Pick<Offer, "newest" | "yourWrite"> | null {
    const newest = this.#milestones.newestAccepted;
    if (this.#forgotten) return null;
    let yourWrite = this.#votes.get(peer) ?? null;
    const vote = newest?.votes.find(({ replica }) => replica === peer);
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

  onViewLink(): void {
    if (!this.#heard) this.viewOver();
  }

  /** Call when nothing more will be sent in this view, so earlier votes no longer matter. */
  viewOver(): void {
    this.#context.viewOver();
    if (this.#heard) return;
    this.#heard = true;
    this.#context.releaseJournal();
    this.#context.tell((part) => part.onAllowed?.());
  }

  connected(peer: ReplicaId): void {
    if (!this.#heard) this.#ask(peer);
  }

  onTimers(): void {
    this.#remember();
    const { nowUs, view, self } = this.#context;
    this.#askForFloor();
    if (this.#settled || nowUs - this.#askedUs < ASK_INTERVAL_US) return;
    this.#askedUs = nowUs;
    for (const { id } of view.members) if (id !== self && !this.#testimonies.has(id)) this.#ask(id);
    this.#conclude();
  }

  get #settled(): boolean {
    return this.#heard && (this.#forgotten === null || this.#testimonies.size >= this.#context.view.n - 1);
  }

  #askForFloor(): void {
    const forgotten = this.#forgotten;
    if (!this.#heard || !forgotten || this.#regency.number >= forgotten.regency) return;
    const waitedUs = this.#context.nowUs - (this.#enoughUs ?? Number.NEGATIVE_INFINITY);
    if (this.#crashOnly || this.#settled || waitedUs >= FLOOR_WAIT_US)
      this.#context.tell((part) => part.onFloor?.(forgotten.regency));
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

  /** True if this replica's reported vote is missing from its journal. */
  #isEvidence(write: WrittenVote | null): boolean {
    if (!write || (this.#forgotten && write.instance <= (this.#forgotten.until ?? write.instance))) return false;
    return write.instance > this.#horizon.instance || write.regency > this.#horizon.regency;
  }

  /** Ignores implausible votes, so that those sent while this replica was faulty do not block it after its repair. */
  #isCredible(write: WrittenVote | null, testimonies: readonly Testimony[]): boolean {
    if (!write || this.#crashOnly) return write !== null;
    return write.instance <= this.#certifiedBy(testimonies) + 1 && write.regency <= this.#floorOf(testimonies);
  }

  /** Runs steps 2 to 5 of the file header, as far as the answers allow. */
  #conclude(): void {
    const testimonies = [...this.#testimonies.values()];
    if (testimonies.length < this.#needed) return;
    const older = testimonies.some(({ write }) => this.#isEvidence(write) && this.#isCredible(write, testimonies));
    if (older && this.#forgotten?.until !== null) {
      const forgotten = { until: null, regency: this.#forgotten?.regency ?? 0 };
      this.#context.emit({ type: "forgotten", reason: "older" });
      this.#forgotten = forgotten;
      this.#heard = false;
      // Write this record first, or a later record followed by a crash could hide that the journal is stale.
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
      this.#context.tell((part) => part.onAllowed?.());
      return;
    }
    const { nowUs, view } = this.#context;
    this.#enoughUs ??= nowUs;
    if (testimonies.length >= view.n - 1 || nowUs - this.#enoughUs >= MORE_ANSWERS_WAIT_US) this.#bound(testimonies);
  }

  #bound(testimonies: readonly Testimony[]): void {
    assert(testimonies.length >= this.#context.view.rememberers, "the bounds of a lost journal need enough answers");
    const until = this.#certifiedBy(testimonies) + 1;
    const regency = this.#floorOf(testimonies);
    this.#journaling = true;
    this.#context.journalNow([{ type: "forgotten", until, regency }], () => {
      this.#journaling = false;
      this.#forgotten = { until, regency };
      this.#heard = true;
      this.#context.releaseJournal();
      this.#context.tell((part) => part.onAllowed?.());
    });
  }

  /** Never below the last instance of the previous view, which the view link proves. */
  #certifiedBy(testimonies: readonly Testimony[]): number {
    const own = this.#milestones.newestAccepted?.instance ?? 0;
    return Math.max(this.#context.firstInstance - 1, own, ...testimonies.map((testimony) => testimony.certified));
  }

  /**
   * A faulty member may report too high a regency, so take the highest of the `#needed` lowest. One of these comes from a correct replica
   * that knows every regency that this replica may have installed.
   */
  #floorOf(testimonies: readonly Testimony[]): number {
    const wanted = testimonies.map((testimony) => testimony.wanted).sort((a, b) => a - b);
    if (this.#crashOnly) return wanted.at(-1) ?? 0;
    return wanted[this.#context.view.rememberers - 1] ?? 0;
  }

  #lowerFloor(testimonies: readonly Testimony[]): void {
    if (testimonies.length < this.#context.view.rememberers) return;
    const forgotten = this.#forgotten;
    const regency = this.#floorOf(testimonies);
    if (!forgotten || forgotten.until === null || regency >= forgotten.regency) return;
    const lower = { until: forgotten.until, regency };
    this.#journaling = true;
    this.#context.journal([{ type: "forgotten", ...lower }], () => {
      this.#journaling = false;
      if (this.#forgotten !== forgotten) return;
      this.#forgotten = lower;
      this.#context.tell((part) => part.onAllowed?.());
    });
  }

  #remember(): void {
    const forgotten = this.#forgotten;
    if (!forgotten || this.#journaling || !this.testifies || this.#regency.number < forgotten.regency) return;
    if (!this.current) return;
    this.#journaling = true;
    const { view } = this.#context;
    const wanted = reachFrom(view, forgotten.regency);
    this.#context.journal([{ type: "wanted", view: view.id, regency: wanted }, { type: "remembered" }], () => {
      this.#journaling = false;
      if (this.#forgotten !== forgotten) return;
      // Members may still report votes up to `until`, which are not new evidence.
      this.accountFor({ instance: forgotten.until ?? 0, regency: forgotten.regency });
      this.#forgotten = null;
      this.#context.emit({ type: "remembered" });
      this.#context.tell((part) => part.onRecovered?.(wanted));
      this.#context.tell((part) => part.onAllowed?.());
    });
  }
}
