/**
 * The change of the leader (protocol section 5). The steps are: STOP, the regency on disk, signed STOPDATA, and SYNC. With the
 * SYNC, the new synchronizer shows with which batch the replicas must continue. Every replica verifies the whole SYNC, and selects the
 * batch again itself.
 *
 * Invariants
 *  0. A replica sends a STOP only once the regency that it asks for is in its journal. So if a regency was installed, Q members remember it
 *     even after a crash, and can tell it to a replica that lost its journal (vote-recovery.ts).
 *  1. A replica installs a regency after Q STOPs, after W signed STATUS that report it, or after a SYNC with n-f valid STOPDATAs for it.
 *  2. The regency is on disk before the replica sends a STOPDATA, a SYNC or a vote in it.
 *  3. A replica acts on only one SYNC of a regency, and only if the SYNC contains n-f valid STOPDATAs and the batch that they select.
 *  4. After a restart without a clean stop, a replica sends no SYNC for the regency in which it stopped, because it may have sent another
 *     SYNC there. After a clean stop, it sends no SYNC before the clean-stop record is erased.
 */

import { type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { isRejection, type Rejection, reject } from "../../../protocol/base/errors.ts";
import { STOP_CLIENTS_MAX } from "../../../protocol/base/limits.ts";
import { batchDigestOf } from "../../../protocol/ordering/batch.ts";
import { type Message, type MessageOf, statusStatement } from "../../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Caution } from "../forwarding/caution.ts";
import type { Ordering } from "../ordering/ordering.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Regency } from "../state/regency.ts";
import type { Start } from "../state/restart.ts";
import { checkable, selected, synchronizerOf } from "../state/selection.ts";
import { Gathering, type HistorySource, ownStopData, SYNC_INTERVAL_US, type VerifiedSync } from "./gathering.ts";
import { Stops } from "./stops.ts";

/**
 * After an invalid SYNC of a member, that member's SYNCs for higher regencies are ignored for this long, because verifying them takes much
 * CPU time.
 */
const INVALID_SYNC_PAUSE_US = 1_000_000;

/**
 * Called when another regency is installed. `failed` is the acting replica of the previous regency. The core then calls
 * `LeaderWatch.regencyInstalled`.
 */
export type RegencyInstalled = (failed: ReplicaId) => void;

export class Synchronization {
  readonly #context: CoreContext;
  readonly #regency: Regency;
  readonly #ordering: Ordering;
  readonly #queue: RequestQueue;
  readonly #caution: Caution;
  readonly #history: HistorySource;
  readonly #onInstalled: RegencyInstalled;
  readonly #stops = new Stops();
  #wanted = 0;
  /** The highest regency that this replica asked for, as recorded on disk. */
  #askedFor: number;
  #stopSentUs = 0;
  /** Collects STOPDATA messages and makes the SYNC when this replica is the synchronizer. */
  readonly #gathering: Gathering;
  #stopDataSentUs = 0;
  /** A verified SYNC that waits until its regency is on disk, or until this replica has the history before the instance of the SYNC. */
  #verified: VerifiedSync | null = null;
  readonly #verifying = new Map<ReplicaId, number>();
  readonly #pausedUntilUs = new Map<ReplicaId, number>();
  #checkingStatuses = false;

  constructor(
    context: CoreContext,
    queue: RequestQueue,
    regency: Regency,
    ordering: Ordering,
    caution: Caution,
    history: HistorySource,
    start: Pick<Start, "wanted">,
    onInstalled: RegencyInstalled,
  ) {
    this.#askedFor = start.wanted;
    this.#context = context;
    this.#regency = regency;
    this.#ordering = ordering;
    this.#queue = queue;
    this.#caution = caution;
    this.#history = history;
    this.#onInstalled = onInstalled;
    this.#gathering = new Gathering(context, regency, ordering, history, () => this.progress());
  }

  /** The regency that this replica asks for. If it asks for none, this is the installed regency. */
  get wanted(): number {
    return Math.max(this.#wanted, this.#regency.number);
  }

  /** The highest regency that this replica ever asked for. Others may have installed it. */
  get askedFor(): number {
    return Math.max(this.#askedFor, this.wanted);
  }

  /**
   * True if this replica has received and verified the SYNC of the installed regency. Then the synchronizer has done its part, even if this
   * replica still lacks the history before the instance of the SYNC.
   */
  get delivered(): boolean {
    return this.#regency.isSynced || this.#verified?.regency === this.#regency.number;
  }

  get #synchronizer(): ReplicaId {
    return synchronizerOf(this.#context.view, this.#regency.number);
  }

  /**
   * Continues after a start. A SYNC that this replica sent before a clean stop still counts, and is sent again. An unfinished
   * synchronization goes on.
   */
  resume(messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.type !== "SYNC" || message.regency !== this.#regency.number) continue;
      this.#gathering.restore(message);
      this.#context.broadcast(message);
      this.#verify(this.#context.self, message);
    }
    const { number, isSynced } = this.#regency;
    if (number > 0 && !isSynced && !this.#ordering.permission.forgetful) this.#onDisk();
  }

  /**
   * Returns the messages for the clean-stop record: this replica's own SYNC, if it sent one. An accept record of the same regency takes the
   * place of the SYNC: it also shows after a restart that there was a SYNC.
   */
  stop(): readonly Message[] {
    const accepted = this.#ordering.chain.newestAccepted?.regency === this.#regency.number;
    const { ownSync } = this.#gathering;
    return ownSync && !accepted ? [ownSync] : [];
  }

  // ---- STOP

  /** Asks for the next regency. This replica repeats its STOP until that regency is installed. */
  leaveRegency(): void {
    this.#want(this.#regency.number + 1);
  }

  /** Asks for this regency. Call this when this replica may vote only in this regency and in higher ones (vote-recovery.ts). */
  want(regency: number): void {
    this.#want(regency);
  }

  /**
   * Call this when this replica may send STOPDATA messages, which tell the synchronizer what this replica has accepted. This function sends
   * one if the synchronizer still waits for it.
   */
  allowed(): void {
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
    const named = this.#ordering.unprovenClients.slice(0, STOP_CLIENTS_MAX);
    this.#stops.add(self, { regency, named });
    if (regency <= this.#askedFor) this.#sendStop();
    else {
      this.#context.journal([{ type: "wanted", view: view.id, regency }], () => {
        this.#askedFor = Math.max(this.#askedFor, regency);
        // This replica sends its STOP here, unless it already wants a higher regency. It sends the STOP even if it has installed the
        // regency during the write, because other members may still need this STOP.
        if (this.#wanted === regency && regency >= this.#regency.number) this.#sendStop();
      });
    }
    this.#countStops();
  }

  #sendStop(to?: ReplicaId): void {
    const { view, self, nowUs } = this.#context;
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
    if (regency === this.#regency.number) {
      if (news) this.#lookWhy();
      return;
    }
    // If the leader itself sends a STOP, this replica immediately sends one, too. Where leaders take turns, the leader may have sent its
    // first STOP before its turn. So this replica also follows a repeated STOP of the leader, unless a batch is already proposed.
    const idle = this.#ordering.proposedSinceUs === null;
    if ((news || idle) && this.#ordering.acts(from)) this.leaveRegency();
    // If this replica asked for the regency of this STOP before a restart, it asks for that regency again now. The sender still needs this
    // replica's STOP.
    this.#want(Math.min(message.regency, this.#askedFor));
    if (news) this.#countStops();
  }

  #countStops(): void {
    const { view } = this.#context;
    for (const client of this.#stops.namedBy(view.weakQuorum)) {
      if (this.#queue.mustSign(client)) this.#context.emit({ type: "mustSign", client });
    }
    this.#want(this.#stops.reached(view.weakQuorum));
    const installable = this.#stops.reached(view.quorum);
    if (installable > this.#regency.number) this.#install(installable);
  }

  // ---- installing a regency

  #install(number: number): void {
    if (number <= this.#regency.number) return;
    const failed = this.#ordering.acting;
    if (this.#ordering.unprovenClients.length > 0) this.#caution.begin();
    this.#regency.install(number);
    this.#lookWhy();
    this.#wanted = Math.max(this.#wanted, number);
    this.#gathering.regencyInstalled();
    if (this.#verified && this.#verified.regency < number) this.#verified = null;
    this.#ordering.regencyInstalled();
    this.#onInstalled(failed);
    const { view } = this.#context;
    this.#context.journal([{ type: "regency", view: view.id, regency: number }], () => {
      this.#regency.onDisk(number);
      if (this.#regency.number === number) this.#onDisk();
    });
  }

  /**
   * Checks whether the members asked for this regency because clients deceived the earlier leader (caution.ts). STOPs that arrive after the
   * new regency is installed also count.
   */
  #lookWhy(): void {
    if (this.#stops.naming(this.#regency.number) >= this.#context.view.weakQuorum) this.#caution.begin();
  }

  /**
   * Called when the installed regency is on disk. From now on this replica may vote in it. This replica also sends its STOPDATA, or
   * collects the STOPDATAs if it is the synchronizer.
   */
  #onDisk(): void {
    this.#ordering.regencyOpened();
    if (this.#synchronizer === this.#context.self) this.#gathering.begin();
    else this.#sendStopData();
    this.#gathering.takeEarly();
    this.progress();
  }

  #sendStopData(): void {
    const { view, nowUs } = this.#context;
    const own = ownStopData(this.#context, this.#regency, this.#ordering);
    if (!own) return;
    this.#stopDataSentUs = nowUs;
    const { record, signature } = own;
    const regency = this.#regency.number;
    this.#context.send(this.#synchronizer, { type: "STOPDATA", view: view.id, regency, record, signature });
  }

  /**
   * Installs a higher regency if W signed STATUS messages report it. At least one of them comes from a correct replica, which has installed
   * that regency.
   */
  onStatuses(statuses: ReadonlyMap<ReplicaId, MessageOf<"STATUS">>): void {
    const { view, cluster } = this.#context;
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
      const reported = signed[view.weakQuorum - 1]?.[1].regency ?? 0;
      if (reported > this.#regency.number) this.#install(reported);
    });
  }

  // ---- STOPDATA, at the synchronizer

  onStopData(from: ReplicaId, message: MessageOf<"STOPDATA">): Rejection | null {
    return this.#gathering.onStopData(from, message);
  }

  // ---- SYNC, at every replica

  onSync(from: ReplicaId, message: MessageOf<"SYNC">): Rejection | null {
    const { view, nowUs } = this.#context;
    const { regency } = message;
    if (from !== synchronizerOf(view, regency)) return reject("ignore", "SYNC_NOT_SYNCHRONIZER");
    const known = this.#regency.isSynced || this.#verified !== null;
    if (regency < this.#regency.number || (regency === this.#regency.number && known)) return null;
    if (regency > this.#regency.number) {
      if ((this.#pausedUntilUs.get(from) ?? 0) > nowUs) return null;
      this.#pausedUntilUs.set(from, nowUs + SYNC_INTERVAL_US);
    }
    if ((this.#verifying.get(from) ?? -1) >= regency) return null;
    return this.#verify(from, message);
  }

  #verify(from: ReplicaId, message: MessageOf<"SYNC">): Rejection | null {
    const { view } = this.#context;
    const { regency } = message;
    const found = checkable(view, regency, message.stopData);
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
        const selection = selected(valid.map(({ data }) => data));
        this.#accept({ regency, selection, batch: message.batch, envelopes: message.envelopes });
      },
    );
    return null;
  }

  #invalidSync(from: ReplicaId, regency: number): Rejection {
    this.#pausedUntilUs.set(from, this.#context.nowUs + INVALID_SYNC_PAUSE_US);
    if (regency === this.#regency.number) this.leaveRegency();
    return reject("ignore", "SYNC_INVALID");
  }

  #accept(sync: VerifiedSync): void {
    const { number, isSynced } = this.#regency;
    if (sync.regency < number || (sync.regency === number && (isSynced || this.#verified))) return;
    if (sync.regency > number) this.#install(sync.regency);
    this.#verified = sync;
    const { selection } = sync;
    if (selection) {
      const { instance, digest } = selection;
      const batchDigest = batchDigestOf(this.#context.crypto, sync.batch);
      this.#history.anchor({ instance, digest, batchDigest });
      this.#history.historyAt(instance, [synchronizerOf(this.#context.view, sync.regency)]);
    }
    this.progress();
  }

  /** Takes every step of the change of the leader that has become possible. It is called when a regency is on disk, and after decisions. */
  progress(): void {
    if (!this.#regency.journaled) return;
    const own = this.#verified ? null : this.#gathering.trySync();
    if (own) this.#verified = own;
    const sync = this.#verified;
    if (!sync || sync.regency !== this.#regency.number) return;
    const { instance: decided, digest } = this.#ordering.chain.lastDecided;
    const instance = sync.selection?.instance ?? this.#context.firstInstance;
    if (decided < instance - 1 || this.#ordering.chain.upgrading) return;
    this.#verified = null;
    const invalid = this.#vote(sync, { instance, decided, digest });
    if (invalid) {
      this.#context.emit({ type: "misbehaved", replica: this.#synchronizer, code: invalid.code });
      this.leaveRegency();
      return;
    }
    this.#regency.proven(instance);
    this.#ordering.regencyOpened();
  }

  /**
   * Votes for the batch of a SYNC. The SYNC takes the place of the PROPOSE in its instance. If this replica has already decided that
   * instance, it votes again for the same batch, because other members may still need its vote to decide the instance.
   */
  #vote(
    { selection, batch, envelopes }: VerifiedSync,
    at: { readonly instance: number; readonly decided: number; readonly digest: Digest },
  ): Rejection | null {
    if (at.decided > at.instance) return null;
    if (!selection) {
      // If the instance is already decided, there is nothing to vote for. This happens if a replica receives the SYNC again after a restart
      // in this regency.
      return at.decided < this.#context.firstInstance ? this.#ordering.voteOnFree(batch, envelopes) : null;
    }
    if (at.decided === at.instance) {
      // A SYNC for another batch than the decided one is rejected. A faulty synchronizer may send two valid SYNCs, and the instance may be
      // decided after the first one. This replica must not halt because of the second one.
      if (selection.digest !== at.digest) return reject("ignore", "SYNC_CONTRADICTS");
      const candidate = this.#ordering.chain.candidate(at.instance, at.digest);
      if (candidate) this.#ordering.voteOnSelected(at.instance, candidate);
      return null;
    }
    const candidate = this.#ordering.chain.candidateOf(batch);
    if (isRejection(candidate)) return candidate;
    if (candidate.digest !== selection.digest) return reject("ignore", "SYNC_BATCH");
    this.#ordering.voteOnSelected(at.instance, candidate);
    return null;
  }

  // ---- time

  /**
   * Sends messages again that may have been lost. The synchronizer may lack the batch that it must put into the SYNC. If no member sends
   * this batch, the synchronizer selects again without the STOPDATAs that name it, if there are enough others.
   */
  tick(timeoutUs: number): void {
    const { nowUs } = this.#context;
    if (this.#wanted > this.#regency.number && nowUs - this.#stopSentUs >= timeoutUs) this.#sendStop();
    if (!this.#regency.journaled || this.#regency.isSynced) return;
    if (this.#synchronizer === this.#context.self) {
      this.#gathering.giveUpSelection(timeoutUs / 2);
      this.progress();
    } else if (nowUs - this.#stopDataSentUs >= timeoutUs) this.#sendStopData();
  }

  /** Sends this replica's STOP, SYNC and STOPDATA again, as far as they still matter, to a replica whose connection was interrupted. */
  resend(to: ReplicaId): void {
    if (this.#wanted > this.#regency.number) this.#sendStop(to);
    if (!this.#regency.journaled) return;
    const { ownSync } = this.#gathering;
    if (ownSync) this.#context.send(to, ownSync);
    else if (!this.#regency.isSynced && to === this.#synchronizer) this.#sendStopData();
  }
}
