/**
 * The leader change: STOP, the regency on disk, signed STOPDATA, SYNC (protocol section 5). The SYNC shows which batch
 * to continue with; every replica verifies it and repeats the selection.
 *
 * Invariants
 * 0. A STOP is sent only once its regency is in the journal. So Q members remember an installed regency even after a
 *    crash, and can tell a replica that lost its journal (vote-recovery.ts). A STOP is within `reachFrom` the installed
 *    regency, unless it joins W members or the journal already covers it. That bounds the STOPs which a replica can
 *    lose with its journal.
 * 1. A regency is installed after Q STOPs, W signed STATUS that report it, or a SYNC with n-f valid STOPDATAs.
 * 2. The regency is on disk before a STOPDATA, SYNC or vote is sent in it.
 * 3. Only one SYNC of a regency is acted on, and only with n-f valid STOPDATAs and the batch that they select.
 * 4. No SYNC is sent in the regency in which this process started: an earlier process may have sent another one.
 */
import { type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { assert, isRejection, type Rejection, reject } from "../../../protocol/base/errors.ts";
import { STOP_CLIENTS_MAX } from "../../../protocol/base/limits.ts";
import { batchDigestOf } from "../../../protocol/ordering/batch.ts";
import { type Message, type MessageOf, statusStatement } from "../../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { AgreementContext } from "./context.ts";
import type { AgreementListener } from "./listener.ts";
import type { Ordering } from "./ordering.ts";
import type { HistorySource, Policy } from "./policy.ts";
import { type Regency, reachFrom } from "./regency.ts";
import type { Start } from "./restart.ts";
import { checkable, selected, synchronizerOf } from "./selection.ts";
import { ownStopData, StopDataCollector, SYNC_INTERVAL_US, type VerifiedSync } from "./stop-data-collector.ts";

/** SYNCs are costly to verify, so a member that sent an invalid one is ignored for this long. */
const INVALID_SYNC_PAUSE_US = 1_000_000;

export class Synchronization implements AgreementListener {
  readonly #context: AgreementContext;
  readonly #regency: Regency;
  readonly #ordering: Ordering;
  readonly #policy: Policy;
  readonly #history: HistorySource;
  readonly #stops = new Stops();
  #wanted = 0;
  /** The highest requested regency that is recorded on disk. */
  #askedFor: number;
  #stopSentUs = 0;
  readonly #collector: StopDataCollector;
  #stopDataSentUs = 0;
  /** A verified SYNC that is waiting for its regency to reach the disk, or for the preceding history. */
  #verified: VerifiedSync | null = null;
  readonly #verifying = new Map<ReplicaId, number>();
  readonly #pausedUntilUs = new Map<ReplicaId, number>();
  #checkingStatuses = false;

  constructor(
    context: AgreementContext,
    policy: Policy,
    regency: Regency,
    ordering: Ordering,
    history: HistorySource,
    start: Pick<Start, "wanted">,
  ) {
    this.#askedFor = start.wanted;
    this.#context = context;
    this.#regency = regency;
    this.#ordering = ordering;
    this.#policy = policy;
    this.#history = history;
    this.#collector = new StopDataCollector(context, policy, regency, ordering, history, () => this.progress());
  }

  get wanted(): number {
    return Math.max(this.#wanted, this.#regency.number);
  }

  /** The highest regency ever requested. Others may have installed it. */
  get askedFor(): number {
    return Math.max(this.#askedFor, this.wanted);
  }

  /** True once the synchronizer has delivered its SYNC, even if this replica still lacks history. */
  get delivered(): boolean {
    return this.#regency.isSynced || this.#verified?.regency === this.#regency.number;
  }

  /**
   * True while the synchronizer has sent neither its SYNC nor a STOP for this regency, which a quorum has journaled.
   */
  get synchronizerLags(): boolean {
    return !this.delivered && this.#stops.wantedBy(this.#synchronizer) < this.#regency.number;
  }

  get #synchronizer(): ReplicaId {
    return synchronizerOf(this.#context.view, this.#regency.number);
  }

  /** True if this replica has sent a SYNC that its journal does not show. */
  get hidesSync(): boolean {
    return this.#collector.ownSync !== null && this.#ordering.chain.newestAccepted?.regency !== this.#regency.number;
  }

  // ---- STOP

  /** The STOP is repeated until the next regency is installed. */
  leaveRegency(): void {
    this.#want(this.#regency.number + 1);
  }

  askFor(regency: number): void {
    this.#want(Math.min(regency, reachFrom(this.#context.view, this.#regency.number)));
  }

  onFloor(regency: number): void {
    this.askFor(regency);
  }

  onRecovered(wanted: number): void {
    this.#askedFor = Math.max(this.#askedFor, wanted);
  }

  /** Called when vote recovery lifts a restriction. Sends the STOPDATA, which the synchronizer may be waiting for. */
  onAllowed(): void {
    if (!this.#regency.journaled) return;
    if (!this.#regency.isSynced && this.#regency.number > 0 && this.#synchronizer !== this.#context.self) {
      this.#sendStopData();
    }
    this.progress();
  }

  #want(regency: number): void {
    if (regency <= this.wanted) return;
    this.#wanted = regency;
    const { view, self } = this.#context;
    const coveredUpTo = Math.max(this.#askedFor, this.#stops.reached(view.weakQuorum));
    assert(regency <= Math.max(reachFrom(view, this.#regency.number), coveredUpTo), "a STOP is bounded");
    const named = this.#ordering.unprovenClients.slice(0, STOP_CLIENTS_MAX);
    this.#stops.add(self, { regency, named });
    // A STOP that the journal already covers needs no write. Any other must survive a crash first (invariant 0).
    if (regency <= this.#askedFor) this.#sendStop();
    else {
      this.#context.journal([{ type: "wanted", view: view.id, regency }], () => {
        this.#askedFor = Math.max(this.#askedFor, regency);
        // Send the STOP even if the regency was installed meanwhile, because others may still need it.
        if (this.#wanted === regency && regency >= this.#regency.number) this.#sendStop();
      });
    }
    this.#countStops();
  }

  #sendStop(to?: ReplicaId): void {
    const { view, self, nowUs } = this.#context;
    // A timer or a new link must not send the STOP before it is on disk. The journal's callback will send it.
    if (this.#wanted > this.#askedFor) return;
    const named = this.#stops.namedOf(self);
    const message: Message = { type: "STOP", view: view.id, regency: this.#wanted, named: [...named] };
    if (to === undefined) {
      this.#stopSentUs = nowUs;
      this.#context.broadcast(message);
    } else this.#context.send(to, message);
  }

  onStop(from: ReplicaId, message: MessageOf<"STOP">): void {
    const { regency, named } = message;
    if (regency < this.#regency.number) return;
    const news = this.#stops.add(from, { regency, named });
    // This STOP is for the change that has already happened, so it must not be taken for the new leader's resignation.
    // It can still show what caused the change.
    if (regency === this.#regency.number) {
      if (news) this.#checkCause();
      return;
    }
    // If the leader itself sends a STOP, join at once. A repeated STOP counts too while no proposal is running, because
    // a rotating leader may have sent the first before its turn.
    const idle = this.#ordering.proposedSinceUs === null;
    if ((news || idle) && this.#ordering.acts(from)) this.leaveRegency();
    // The sender may still need a STOP that this replica sent before a restart. A lower STOP is joined only to help a
    // member reach its regency floor. A faulty member can claim to need that, and so replace the leader up to n times
    // after a recovery (decision 015).
    if (regency >= this.#askedFor || this.#history.abstains(from)) this.#want(Math.min(regency, this.#askedFor));
    if (news) this.#countStops();
  }

  #countStops(): void {
    const { view } = this.#context;
    // A correct member could not authenticate this client's request. The client must sign from now on, or it could
    // depose leader after leader with MACs that only some replicas accept.
    for (const client of this.#stops.namedBy(view.weakQuorum, { above: this.#regency.number })) {
      this.#context.tell((part) => part.onClientNamed?.(client));
    }
    // W members include a correct one, so faulty members alone cannot start a change. Joining them completes the quorum
    // even if this replica has seen no fault itself.
    this.#want(this.#stops.reached(view.weakQuorum));
    const installable = this.#stops.reached(view.quorum);
    if (installable > this.#regency.number) this.#install(installable);
  }

  // ---- installing a regency

  #install(number: number): void {
    if (number <= this.#regency.number) return;
    const failed = this.#ordering.acting;
    // A request that this replica cannot authenticate has blocked the proposal. This starts cautious mode, in which the
    // next leader proposes only requests that enough members vouch for, and so does not fail in the same way.
    if (this.#ordering.unprovenClients.length > 0) this.#context.tell((part) => part.onUnprovenChange?.());
    this.#regency.install(number);
    this.#checkCause();
    this.#wanted = Math.max(this.#wanted, number);
    this.#collector.regencyInstalled();
    // A SYNC that was still waiting is obsolete. If it stayed, the new regency's SYNC would be ignored as a second one.
    if (this.#verified && this.#verified.regency < number) this.#verified = null;
    this.#context.tell((part) => part.onRegency?.(failed));
    const { view } = this.#context;
    // A STOPDATA promises not to vote in lower regencies, and a crash must not erase that promise. If a higher regency
    // is installed during the write, its own write continues the change.
    this.#context.journal([{ type: "regency", view: view.id, regency: number }], () => {
      this.#regency.onDisk(number);
      if (this.#regency.number === number) this.#onDisk();
    });
  }

  /** Late STOPs count too. */
  #checkCause(): void {
    // Unauthenticated requests blocked a correct member, so cautious mode is needed even if this replica saw none.
    if (this.#stops.naming(this.#regency.number) >= this.#context.view.weakQuorum)
      this.#context.tell((part) => part.onUnprovenChange?.());
  }

  #onDisk(): void {
    this.#ordering.regencyOpened();
    if (this.#synchronizer === this.#context.self) this.#collector.begin();
    else if (!this.#hasSync) this.#sendStopData();
    this.#collector.takeEarly();
    this.progress();
  }

  #sendStopData(): void {
    const { view, nowUs } = this.#context;
    const own = ownStopData(this.#context, this.#regency, this.#ordering);
    // This replica is no member, may have lost an accept record, or has already accepted a batch in this regency.
    if (!own) return;
    this.#stopDataSentUs = nowUs;
    const { record, signature } = own;
    const regency = this.#regency.number;
    this.#context.send(this.#synchronizer, { type: "STOPDATA", view: view.id, regency, record, signature });
  }

  /** Installs a regency reported in W signed STATUS messages, because at least one sender is correct. */
  onStatuses(statuses: ReadonlyMap<ReplicaId, MessageOf<"STATUS">>): void {
    const { view, cluster } = this.#context;
    // One verification runs at a time. Nothing is lost, because members repeat their STATUS.
    if (this.#checkingStatuses) return;
    const ahead = [...statuses].filter(([, status]) => status.regency > this.#regency.number);
    if (ahead.length < view.weakQuorum) return;
    ahead.sort(([a, x], [b, y]) => y.regency - x.regency || a - b);
    const checks = ahead.map(([replica, status]) => ({
      publicKey: memberOf(view, replica)?.signKey ?? EMPTY,
      statement: statusStatement(cluster, status),
      signature: status.signature,
    }));
    this.#checkingStatuses = true;
    this.#context.verify(checks, (valid) => {
      this.#checkingStatuses = false;
      const signed = ahead.filter((_, index) => valid[index]);
      // Up to f members may exaggerate, but a correct one has reached the W-th highest regency.
      const reported = signed[view.weakQuorum - 1]?.[1].regency ?? 0;
      if (reported > this.#regency.number) this.#install(reported);
    });
  }

  // ---- STOPDATA, at the synchronizer

  onStopData(from: ReplicaId, message: MessageOf<"STOPDATA">): Rejection | null {
    return this.#collector.onStopData(from, message);
  }

  // ---- SYNC, at every replica

  onSync(from: ReplicaId, message: MessageOf<"SYNC">): Rejection | null {
    const { view, nowUs } = this.#context;
    const { regency } = message;
    // The SYNC is the regency's first proposal. Others could reuse its signed STOPDATAs to make a competing one.
    if (from !== synchronizerOf(view, regency)) return reject("ignore", "SYNC_NOT_SYNCHRONIZER");
    // Only the first valid SYNC of a regency counts. A faulty synchronizer's second one could select another batch.
    const known = this.#regency.isSynced || this.#verified !== null;
    if (regency < this.#regency.number || (regency === this.#regency.number && known)) return null;
    // Every member is the synchronizer of some higher regency, so a faulty one could keep the verifier busy with SYNCs.
    // The SYNC of the installed regency is exempt, because progress depends on it.
    if (regency > this.#regency.number) {
      if ((this.#pausedUntilUs.get(from) ?? 0) > nowUs) return null;
      this.#pausedUntilUs.set(from, nowUs + SYNC_INTERVAL_US);
    }
    // A synchronizer repeats its SYNC, and a copy may arrive while the first is still being verified.
    if ((this.#verifying.get(from) ?? -1) >= regency) return null;
    return this.#verify(from, message);
  }

  #verify(from: ReplicaId, message: MessageOf<"SYNC">): Rejection | null {
    const { view } = this.#context;
    const { regency } = message;
    const found = checkable(view, regency, message.stopData);
    // With fewer than n-f STOPDATAs, the synchronizer could leave out every correct member that accepted a decided
    // batch.
    if (found.length < view.reachable) return this.#invalidSync(from, regency);
    this.#verifying.set(from, regency);
    this.#context.verify(
      found.flatMap(({ checks }) => checks),
      (verdicts) => {
        this.#verifying.delete(from);
        let at = 0;
        const valid = found.filter(({ checks }) => {
          const own = verdicts.slice(at, at + checks.length);
          at += checks.length;
          return !own.includes(false);
        });
        if (valid.length < view.reachable) {
          const rejection = this.#invalidSync(from, regency);
          this.#context.emit({ type: "misbehaved", replica: from, code: rejection.code });
          return;
        }
        // The synchronizer may be faulty, so its choice is not trusted.
        const selection = selected(valid.map(({ data }) => data));
        this.#accept({ regency, selection, batch: message.batch, envelopes: message.envelopes });
      },
    );
    return null;
  }

  #invalidSync(from: ReplicaId, regency: number): Rejection {
    this.#pausedUntilUs.set(from, this.#context.nowUs + INVALID_SYNC_PAUSE_US);
    // The present synchronizer has proved faulty, so waiting is pointless. An invalid SYNC for another regency must not
    // count, or any member could depose a correct leader with one.
    if (regency === this.#regency.number) this.leaveRegency();
    return reject("ignore", "SYNC_INVALID");
  }

  #accept(sync: VerifiedSync): void {
    const { number, isSynced } = this.#regency;
    // Verification is asynchronous, so a higher regency or another SYNC may have come first.
    if (sync.regency < number || (sync.regency === number && (isSynced || this.#verified))) return;
    // This replica missed the STOPs, but the n-f signed STOPDATAs prove that the regency is installed.
    if (sync.regency > number) this.#install(sync.regency);
    this.#verified = sync;
    const { selection } = sync;
    assert(!selection || selection.regency < sync.regency, "a SYNC selects a record of an earlier regency");
    // The certificate proves all earlier batches. A lagging replica must fetch them before it can vote on this one.
    if (selection) {
      const { instance, digest } = selection;
      const batchDigest = batchDigestOf(this.#context.crypto, sync.batch);
      this.#history.anchor({ instance, digest, batchDigest });
      this.#history.historyAt(instance, [synchronizerOf(this.#context.view, sync.regency)]);
    }
    this.progress();
  }

  onBatches(): void {
    this.progress();
  }

  progress(): void {
    if (!this.#regency.journaled) return;
    const own = this.#verified ? null : this.#collector.trySync();
    if (own) this.#verified = own;
    const sync = this.#verified;
    if (!sync || sync.regency !== this.#regency.number) return;
    const { instance: decided, digest } = this.#ordering.chain.lastDecided;
    const instance = sync.selection?.instance ?? this.#context.firstInstance;
    // The batch can be checked only with the history before it, and at its level, which is unknown until a decided
    // UPGRADE is executed. The SYNC is kept for a later call.
    if (decided < instance - 1 || this.#ordering.chain.upgrading) return;
    this.#verified = null;
    const invalid = this.#vote(sync, { instance, decided, digest });
    // The STOPDATAs are valid, but the batch is not. A regency has only one SYNC, so it takes another to continue.
    if (invalid) {
      this.#context.emit({ type: "misbehaved", replica: this.#synchronizer, code: invalid.code });
      this.leaveRegency();
      return;
    }
    this.#regency.markSynced(instance);
    this.#ordering.regencyOpened();
  }

  /** The SYNC takes the place of a PROPOSE. A decided instance is voted on again, because others may need the vote. */
  #vote(
    { selection, batch, envelopes }: VerifiedSync,
    at: { readonly instance: number; readonly decided: number; readonly digest: Digest },
  ): Rejection | null {
    // A later instance is decided, which proves this one. Members that lack it can fetch it without this vote.
    if (at.decided > at.instance) return null;
    if (!selection) {
      // After a restart, the SYNC may arrive again for an instance that is already decided.
      return at.decided < this.#context.firstInstance ? this.#ordering.voteOnFree(batch, envelopes) : null;
    }
    if (at.decided === at.instance) {
      // A faulty synchronizer may send two valid SYNCs. The second one must not halt this replica.
      if (selection.digest !== at.digest) return reject("ignore", "SYNC_CONTRADICTS");
      this.#ordering.voteAgain();
      return null;
    }
    const candidate = this.#ordering.chain.candidateOf(batch);
    if (isRejection(candidate)) return candidate;
    // Otherwise a synchronizer could attach any batch to valid STOPDATAs, and so replace a decided one.
    if (candidate.digest !== selection.digest) return reject("ignore", "SYNC_BATCH");
    this.#ordering.voteOnSelected(candidate);
    return null;
  }

  // ---- time

  /** Resends messages that may have been lost. A synchronizer abandons a selected batch that it cannot fetch. */
  onTimers(): void {
    const againUs = this.#policy.timeoutUs("stopAgain");
    const { nowUs } = this.#context;
    if (this.#wanted > this.#regency.number && nowUs - this.#stopSentUs >= againUs) this.#sendStop();
    if (!this.#regency.journaled || this.#regency.isSynced) return;
    if (this.#synchronizer === this.#context.self) {
      this.#collector.giveUpSelection(this.#policy.timeoutUs("selection"));
      this.progress();
    } else if (nowUs - this.#stopDataSentUs >= againUs && !this.#hasSync) this.#sendStopData();
  }

  get #hasSync(): boolean {
    // A SYNC that is being verified counts, because the synchronizer would answer another STOPDATA with another copy.
    return this.delivered || this.#verifying.has(this.#synchronizer);
  }

  resend(to: ReplicaId): void {
    // The previous link to this member may have lost any of these messages, and the change may be waiting for it.
    if (this.#wanted > this.#regency.number) this.#sendStop(to);
    if (!this.#regency.journaled) return;
    const { ownSync } = this.#collector;
    if (ownSync) this.#context.send(to, ownSync);
    else if (!this.#regency.isSynced && to === this.#synchronizer) this.#sendStopData();
  }
}

interface Stop {
  readonly regency: number;
  readonly named: readonly Digest[];
}

/**
 * Tracks the regency that each member has requested (protocol section 5). A STOP counts for all lower regencies too, so
 * only the newest of each member is kept. It *names* the clients whose unproven requests kept its sender from voting.
 */
export class Stops {
  readonly #newest = new Map<ReplicaId, Stop>();

  /** Returns false if the sender has already requested this regency or a higher one. */
  add(sender: ReplicaId, stop: Stop): boolean {
    const known = this.#newest.get(sender);
    if (known && known.regency >= stop.regency) return false;
    this.#newest.set(sender, stop);
    return true;
  }

  wantedBy(sender: ReplicaId): number {
    return this.#newest.get(sender)?.regency ?? 0;
  }

  namedOf(sender: ReplicaId): readonly Digest[] {
    return this.#newest.get(sender)?.named ?? [];
  }

  /** The highest regency requested by at least `count` members, or 0. */
  reached(count: number): number {
    const wanted = [...this.#newest.values()].map((stop) => stop.regency).sort((a, b) => b - a);
    return wanted[count - 1] ?? 0;
  }

  /** How many members named clients in a STOP for this regency or a higher one. */
  naming(regency: number): number {
    return [...this.#newest.values()].filter((stop) => stop.regency >= regency && stop.named.length > 0).length;
  }

  /** Only STOPs that can still replace a leader count. Others cost a faulty member nothing. */
  namedBy(count: number, { above } = { above: 0 }): Digest[] {
    const counts = new Map<Digest, number>();
    for (const { named, regency } of this.#newest.values()) {
      if (regency <= above) continue;
      for (const client of new Set(named)) counts.set(client, (counts.get(client) ?? 0) + 1);
    }
    return [...counts]
      .filter(([, number]) => number >= count)
      .map(([client]) => client)
      .sort();
  }
}
