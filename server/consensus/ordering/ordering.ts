/**
 * This file orders one instance after the other (protocol section 4). It receives messages, judges proposals, and makes proposals
 * if this replica is the leader. `progress` shows the order of the steps. `permission.ts` says what this replica may send. `voting.ts`
 * takes a ballot from the proposal to the ACCEPT. `chain.ts` keeps the history of decisions. `synchronization.ts` installs regencies.
 *
 * Invariants
 *  1. This replica sends no vote and no proposal in instance i+1 before its journal has instance i with the decided digest. If the batch of
 *     i is an UPGRADE, this replica must also have executed it.
 *  2. Only votes of the installed regency count, and only for the running instance or for the instance of this regency's SYNC.
 *  3. A PROPOSE counts only if it comes from the leader of its instance, and if this instance is above the instance of the regency's SYNC.
 *     View, regency and instance determine the leader. Where leaders take turns, the next leader takes over as soon as the last instance of
 *     a turn is decided.
 */

import { type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { assert, isRejection, type Rejection, reject } from "../../../protocol/base/errors.ts";
import type { Link } from "../../../protocol/membership/view-chain.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { Certificate, MessageOf } from "../../../protocol/ordering/messages.ts";
import { leaderOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Milestones } from "../state/milestones.ts";
import { certificateOf } from "../state/records.ts";
import type { Regency } from "../state/regency.ts";
import type { Start } from "../state/restart.ts";
import {
  Ballot,
  type Candidate,
  type Certification,
  type Proposal,
  type RunningInstance,
} from "../state/running-instance.ts";
import { synchronizerOf } from "../state/selection.ts";
import type { VoteBox } from "../state/votes.ts";
import type { LedInstance } from "../suspicion/leader-record.ts";
import type { Suspicion } from "../suspicion/suspicion.ts";
import { Batching } from "./batching.ts";
import { Chain } from "./chain.ts";
import { Founding, type Taken } from "./founding.ts";
import { FutureMessages, type OrderingMessage } from "./future-messages.ts";
import { OwnMessages } from "./own-messages.ts";
import { Permission } from "./permission.ts";
import {
  approved,
  examine,
  examineAgain,
  invalidity,
  lacksSignature,
  unprovenClients,
  unquestioned,
} from "./proposal.ts";
import { ViewEnd } from "./view-end.ts";
import type { VoteRecovery } from "./vote-recovery.ts";
import { Voting } from "./voting.ts";

/** So much of T counts against a leader although it may have lacked the request. It is half of what makes a leader slow. */
const DOUBT_SHARE = 1 / 8;
/** A proposal that is not decided after this time may lack the vote of a member that still waits for an ACCEPT of the instance before. */
const STUCK_US = 10_000;

/** The events that `Ordering` reports to the core. */
export interface OrderingPort {
  /**
   * A proposal was examined, or the signatures of its requests were checked. If this replica could not check where some requests come from,
   * it can ask the other members whether they could. The core then calls `Vouching.examined`.
   */
  onExamined(proposal: Proposal): void;
  /**
   * The leader broke a rule in a way that every correct replica notices, or no batch can get a quorum in the leader's ballot any more. The
   * core then calls `LeaderWatch.suspect`.
   */
  onLeaderFailed(reason: string): void;
  /**
   * An instance is decided. `led` says which leader proposed the batch, and the earliest time at which that leader could have done so.
   * `led` is null if the batch came with a SYNC or from the log of other replicas. The core then calls `LeaderWatch.decided` and
   * `ProvenEnd.onDecided`.
   */
  onDecided(led: LedInstance | null): void;
  /** The turn of a leader is over, and another one leads. The core then calls `LeaderWatch.handedOver`. */
  onHandedOver(): void;
  /**
   * The last instance of the view is decided, and the view link is complete. A replica that still asks the others which of its votes they
   * remember does not need the answers any more. The core then calls `CoreContext.viewOver` and `VoteRecovery.viewOver`.
   */
  onViewLink(): void;
}

export class Ordering {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #regency: Regency;
  readonly #milestones: Milestones;
  readonly #suspicion: Suspicion;
  readonly #port: OrderingPort;
  readonly #future = new FutureMessages();
  readonly #batching: Batching;
  readonly #viewEnd: ViewEnd;
  readonly #own: OwnMessages;
  readonly #voting: Voting;
  /** The running instance, and the history of decided instances before it. */
  readonly chain: Chain;
  readonly permission: Permission;
  /** True if the SYNC of this regency is about the last decided instance. Then this replica votes in that instance again. */
  #revoting = false;

  constructor(
    context: CoreContext,
    queue: RequestQueue,
    regency: Regency,
    milestones: Milestones,
    voteRecovery: VoteRecovery,
    suspicion: Suspicion,
    start: Start,
    port: OrderingPort,
  ) {
    this.#context = context;
    this.#queue = queue;
    this.#regency = regency;
    this.#milestones = milestones;
    this.#suspicion = suspicion;
    this.#port = port;
    const founding = new Founding(context.foundingUpgrades, context.view.n);
    this.#batching = new Batching(queue, context.options, context.view.rotation, founding);
    const progress = () => this.progress();
    this.#viewEnd = new ViewEnd(context, { progress, onViewLink: () => port.onViewLink() });
    this.chain = new Chain(context, queue, regency, milestones, this.#viewEnd, start, {
      progress,
      onDecided: (decided, candidate, below) => this.#onDecided(decided, candidate, below),
      onAccepted: (certificate) => this.#onAccepted(certificate),
    });
    this.permission = new Permission(context, regency, this.chain, this.#viewEnd, voteRecovery, start);
    this.#own = new OwnMessages(context, this.chain, this.#viewEnd, this.permission, voteRecovery);
    this.#voting = new Voting(
      context,
      this.chain,
      this.#viewEnd,
      this.permission,
      this.#own,
      (running, ballot, certification) => this.#onCertificationEnded(running, ballot, certification),
    );
  }

  get #running(): RunningInstance {
    return this.chain.running;
  }

  /** The member that must do the next step: the leader, or the synchronizer while the SYNC of the regency is missing. */
  get acting(): ReplicaId {
    const { number, isSynced } = this.#regency;
    return isSynced ? this.chain.leader : synchronizerOf(this.#context.view, number);
  }

  /**
   * Returns true if this member is the acting replica, or if it leads the next instance. Other replicas may have reached the next instance
   * already.
   */
  acts(replica: ReplicaId): boolean {
    const next = leaderOf(this.#context.view, this.#regency.number, this.#running.instance + 1);
    return replica === this.acting || replica === next;
  }

  /**
   * True if this replica is the acting replica, but must not do the next step. It may have done that step before a restart and forgotten
   * it.
   */
  get obstructs(): boolean {
    return this.acting === this.#context.self && this.permission.obstructs(this.#running);
  }

  get bufferedMessages(): number {
    return this.#future.size;
  }

  /**
   * True if this replica holds a proposal, because a request's origin is not proven or because the proposal's timestamp is too early or too
   * late.
   */
  get holding(): boolean {
    const { proposal, answered } = this.#running.ballot;
    return proposal !== null && !answered && !approved(proposal, this.chain.isTimely(this.#running, proposal));
  }

  /** True if this replica has accepted or decided a batch that ends the view. */
  get ending(): boolean {
    if (this.#viewEnd.ended) return true;
    const { ballot, candidates, lastRecord } = this.#running;
    const accepted = ballot.ownAccept?.digest ?? lastRecord?.digest;
    return accepted !== undefined && (candidates.get(accepted)?.next ?? null) !== null;
  }

  /** Takes the view link to the next view from another replica. This replica has already decided the instance of that view link. */
  takeViewLink(link: Link): void {
    this.#viewEnd.take(link);
  }

  /**
   * Returns the clients whose requests keep this replica from voting for the running proposal, because too few members vouch for these
   * requests.
   */
  get unprovenClients(): readonly Digest[] {
    const { proposal } = this.#running.ballot;
    return proposal && this.holding && !proposal.verifying ? unprovenClients(proposal) : [];
  }

  get proposal(): Proposal | null {
    return this.#running.ballot.proposal;
  }

  /** The time since which a proposal has waited for its decision; null if there is no proposal. */
  get proposedSinceUs(): number | null {
    return this.#running.ballot.proposal?.sinceUs ?? null;
  }

  // ---- starting and stopping

  /** Sends this replica's messages from before the start again, if they still count. */
  resume(start: Start): void {
    this.#own.resume(start);
  }

  /** Returns the messages for the clean-stop record; null if no clean-stop record may be written. */
  stop(): readonly OrderingMessage[] | null {
    return this.#own.atStop(this.#voted());
  }

  // ---- regencies

  /**
   * Call this when another regency is installed. The ballots of the new regency start empty. Messages of the old regency are not sent any
   * more, and do not count any more.
   */
  regencyInstalled(): void {
    this.#running.ballot = new Ballot(this.#regency.number);
    this.#revoting = false;
    this.#own.regencyInstalled();
    this.#queue.proposalsDropped();
    this.#batching.forget();
  }

  /**
   * Call this when this replica may do more in the installed regency, for example because the regency is on disk. This function then
   * handles the messages that arrived too early.
   */
  regencyOpened(): void {
    this.#replay();
    this.progress();
  }

  /**
   * Votes on the batch that a verified SYNC selected for `instance`. This is the running or the last decided instance. The batch is treated
   * like the batch of a PROPOSE, but its requests and its timestamp are not judged again, because the members that accepted the batch have
   * already judged them.
   */
  voteOnSelected(instance: number, candidate: Candidate): void {
    const revoting = instance === this.chain.lastDecided.instance;
    const running = revoting ? this.chain.previous : this.#running;
    if (running?.instance !== instance) return;
    if (revoting && running.ballot.regency !== this.#regency.number) running.ballot = new Ballot(this.#regency.number);
    this.#revoting = revoting;
    running.candidates.set(candidate.digest, candidate);
    running.ballot.proposal ??= unquestioned(this.#context, null, candidate);
  }

  /**
   * Judges the batch of a SYNC whose STOPDATAs contain no accept record. The synchronizer built this batch itself, so the batch is judged
   * like the batch of a PROPOSE. Returns null if the batch is well formed.
   */
  voteOnFree(batch: Uint8Array, envelopes: readonly Uint8Array[]): Rejection | null {
    return this.#consider(null, batch, envelopes);
  }

  /**
   * Builds a new batch for the running instance, and returns it with the envelopes of its requests. The batch is for a PROPOSE, or for a
   * SYNC whose STOPDATAs contain no accept record.
   */
  freeBatch(): Taken {
    const { instance } = this.#running;
    const { nowUs, level } = this.#context;
    const { agreedTime, elapsedTime } = this.chain;
    return this.#batching.take(
      { instance, timestampMs: agreedTime.next(), elapsedMs: elapsedTime.next() },
      nowUs,
      level(),
    );
  }

  /**
   * Call this when there is a certificate or a decision of this regency. Each of them shows that a correct replica has verified the SYNC of
   * the regency.
   */
  #proven(instance: number): void {
    if (this.#regency.isSynced) return;
    this.#regency.proven(instance);
    this.#replay();
  }

  // ---- messages

  /** Handles a message of another member. Returns a Rejection if the sender broke a rule that every correct replica keeps. */
  receive(from: ReplicaId, message: OrderingMessage): Rejection | null {
    if (this.#viewEnd.ended && message.instance >= this.#running.instance) return null;
    if (message.type === "SIGNED_ACCEPT" && this.#viewEnd.ended) {
      this.#viewEnd.receive(from, message);
      return null;
    }
    const { number, journaled, isSynced } = this.#regency;
    if (message.regency < number || message.instance < this.#running.instance - 1) return null;
    const early =
      message.regency > number ||
      !journaled ||
      message.instance > this.#running.instance ||
      (this.chain.upgrading && message.type === "PROPOSE") ||
      (!isSynced && (message.type === "PROPOSE" || message.instance < this.#running.instance));
    if (early) {
      this.#future.add(from, message);
      return null;
    }
    const running = message.instance === this.#running.instance ? this.#running : this.#revoted;
    if (!running) return null;
    if (message.type === "SIGNED_ACCEPT") {
      this.#viewEnd.receive(from, message);
      return null;
    }
    if (message.type === "PROPOSE") return running === this.#running ? this.#onPropose(from, message) : null;
    const { ballot } = running;
    const { digest } = message;
    const box = message.type === "WRITE" ? ballot.writes : ballot.accepts;
    if (box.conflicts({ sender: from, digest })) return reject("ignore", "VOTE_CONFLICT");
    if (message.type === "WRITE") {
      box.add({ sender: from, digest, signature: message.signature, standing: "unverified" });
      this.#checkHopeless(running);
    } else box.add({ sender: from, digest, signature: EMPTY, standing: "valid" });
    this.progress();
    return null;
  }

  /**
   * Counts a member's word that it has decided the running instance as its ACCEPT (section 4.4). If the member is correct, the batch is
   * decided. If it lies, it could as well have sent an ACCEPT.
   */
  onStatus(from: ReplicaId, { decided, digest }: MessageOf<"STATUS">): void {
    const { instance, ballot } = this.#running;
    // Without a SYNC, a decision would count as a proof of the regency (`#proven`).
    if (decided !== instance || !this.#regency.isSynced || this.#context.view.mode === "cft") return;
    if (ballot.accepts.has(from)) return;
    ballot.accepts.add({ sender: from, digest, signature: EMPTY, standing: "valid" });
    this.progress();
  }

  /** True if this replica has decided the last instance without sending an ACCEPT, and nothing shows that the others could do the same. */
  get owesAccept(): boolean {
    const ballot = this.chain.previous?.ballot;
    const { proposal } = this.#running.ballot;
    if (!ballot || ballot.certification || (proposal && this.#context.nowUs - proposal.sinceUs < STUCK_US))
      return false;
    const { mode, quorum } = this.#context.view;
    return mode === "bft" && ballot.accepts.count(this.chain.lastDecided.digest) >= quorum;
  }

  /**
   * Reports the leader if the votes are so divided that no batch can get a quorum. Then the leader, or the voters, told different things to
   * different replicas.
   */
  #checkHopeless({ ballot }: RunningInstance): void {
    const { view } = this.#context;
    if (ballot.writes.hopeless(view.quorum, view.n)) this.#port.onLeaderFailed("BALLOT_DIVIDED");
  }

  get #revoted(): RunningInstance | null {
    return this.#revoting ? this.chain.previous : null;
  }

  /** The instances in which this replica votes at the moment. */
  #voted(): RunningInstance[] {
    const revoted = this.#revoted;
    return revoted ? [revoted, this.#running] : [this.#running];
  }

  #onPropose(from: ReplicaId, message: MessageOf<"PROPOSE">): Rejection | null {
    if (from !== this.chain.leader) return reject("ignore", "PROPOSE_NOT_LEADER");
    const { syncInstance, number } = this.#regency;
    if (number > 0 && message.instance <= (syncInstance ?? 0)) return null;
    if (this.#running.ballot.proposal || this.#running.ballot.refused) return null;
    return this.#consider(message, message.batch, message.envelopes);
  }

  /** Judges the first proposal of the running ballot. It comes from the leader, or from the synchronizer with its SYNC. */
  #consider(
    message: MessageOf<"PROPOSE"> | null,
    batch: Uint8Array,
    envelopes: readonly Uint8Array[],
  ): Rejection | null {
    const { ballot } = this.#running;
    const candidate = this.chain.candidateOf(batch);
    const invalid = isRejection(candidate)
      ? candidate
      : invalidity(this.#context, this.chain.lastDecided, candidate, envelopes);
    if (isRejection(candidate) || invalid) {
      ballot.refused = true;
      this.#port.onLeaderFailed(invalid?.code ?? "PROPOSE_INVALID");
      return reject("ignore", invalid?.code ?? "PROPOSE_INVALID");
    }
    this.#running.candidates.set(candidate.digest, candidate);
    const waitingSinceUs = this.#waitingSinceUs(candidate.batch.requests, this.#context.nowUs);
    ballot.executionUs = this.chain.executionUs;
    if (waitingSinceUs !== null) {
      const sinceUs = Math.max(waitingSinceUs, this.#running.sinceUs) + ballot.executionUs;
      this.#suspicion.proposedAfter(Math.max(0, this.#context.nowUs - sinceUs));
    }
    const proposal = examine(this.#context, this.#queue, message, { candidate, envelopes }, () => {
      this.#port.onExamined(proposal);
      this.progress();
    });
    ballot.proposal = proposal;
    if (this.#context.view.faultModel === "malicious" && lacksSignature(proposal)) {
      this.#context.emit({ type: "misbehaved", replica: this.acting, code: "PROPOSE_UNSIGNED" });
      this.#port.onLeaderFailed("PROPOSE_UNSIGNED");
    }
    this.#port.onExamined(proposal);
    if (this.holding && !ballot.proposal.verifying) {
      const reason = this.chain.isTimely(this.#running, ballot.proposal) ? "HELD_UNPROVEN" : "HELD_DRIFT";
      this.#context.emit({ type: "suspect", leader: this.acting, reason });
    }
    this.progress();
    return null;
  }

  /** Call this when the origin of this request is proven: it came directly from its client, or W replicas vouch for it. */
  vouched(digest: Digest): void {
    if (this.#running.ballot.proposal?.unproven.delete(digest)) this.progress();
  }

  // ---- progress of the running instance

  /**
   * Takes every step that has become possible, in the order of the protocol. It is called after every change. At the leader, `propose`
   * comes before these steps.
   */
  progress(): void {
    if (this.chain.upgrading) return;
    let before: RunningInstance;
    do {
      before = this.#running;
      for (const running of this.#voted()) {
        if (this.#context.view.mode === "cft") this.#voting.adopt(running);
        else {
          this.#voting.write(running);
          this.#voting.certify(running);
        }
        this.#voting.accept(running, running.ballot);
      }
      this.#decide();
    } while (this.#running !== before);
  }

  /**
   * Called after each of two steps: the verification of a certificate, and the journal write of the accept record. Once both steps are
   * complete, this replica sends its ACCEPT if the certificate is valid.
   */
  #onCertificationEnded(running: RunningInstance, ballot: Ballot, certification: Certification): void {
    if (certification.verified && certification.journaled) {
      this.#onAccepted(certificateOf({ view: this.#context.view.id, regency: ballot.regency }, certification));
      this.#voting.accept(running, ballot);
    }
    this.progress();
  }

  /**
   * Called when an accept record is on disk and its certificate is valid. The certificate also proves that there was a SYNC of its regency.
   */
  #onAccepted(certificate: Certificate): void {
    this.#milestones.accepted(certificate);
    if (certificate.regency === this.#regency.number) this.#proven(certificate.instance);
  }

  /** Decides the running instance once Q members have accepted its batch. */
  #decide(): void {
    if (this.#viewEnd.ended) return;
    const { candidates, instance } = this.#running;
    const accepted = this.#accepted();
    if (accepted === null) return;
    const { digest, votes } = accepted;
    const candidate = candidates.get(digest);
    if (!candidate) {
      const voters = votes.of(digest).map((vote) => vote.sender);
      this.chain.fetchBatch(instance, digest, voters);
    } else if (votes.count(digest) >= this.#context.view.quorum) {
      this.chain.decide(candidate);
      this.#proven(instance);
    }
  }

  /**
   * Returns the only batch that can still be decided in the running ballot, and the ACCEPTs that count for it. Returns null while too few
   * members have accepted the same batch. A batch that ends the view is decided by signed ACCEPTs (view-end.ts), every other batch by plain
   * ones.
   */
  #accepted(): { readonly digest: Digest; readonly votes: VoteBox } | null {
    const { ballot, candidates, instance } = this.#running;
    const { view } = this.#context;
    const plain = ballot.accepts;
    const signed = this.#viewEnd.votes(instance, ballot.regency);
    // Once W replicas have accepted one batch, no other batch can reach a quorum, neither of plain nor of signed ACCEPTs. In cft mode W is
    // 1, and the first ACCEPT often arrives before the PROPOSE. So in that mode a missing batch is fetched only once a quorum accepts it.
    const enough = view.mode === "cft" ? view.quorum : view.weakQuorum;
    const digest = signed.reached(enough) ?? plain.reached(view.quorum) ?? plain.reached(enough);
    if (digest === null) return null;
    // If this replica does not have the batch yet, W signed ACCEPTs show that the batch ends the view.
    const endsView = candidates.get(digest)?.next || signed.count(digest) >= view.weakQuorum;
    return { digest, votes: endsView ? signed : plain };
  }

  /** Called when an instance is decided and the next one is running. */
  #onDecided(decided: RunningInstance, candidate: Candidate, below: Digest): void {
    const { batch } = candidate;
    if (candidate.next) this.#viewEnd.decided(candidate, below);
    this.#own.decided(decided);
    this.#revoting = false;
    this.#batching.decided(batch.requests, this.#context.nowUs);
    this.#own.resumeSent();
    this.#port.onDecided(this.#ledInstance(decided, batch));
    const { view } = this.#context;
    if (leaderOf(view, this.#regency.number, batch.instance) !== this.chain.leader) this.#port.onHandedOver();
    this.#future.dropBelow(batch.instance);
    this.#replay();
  }

  #waitingSinceUs(requests: Batch["requests"], proposedUs: number): number | null {
    const doubtUs = this.#context.options.requestTimeoutMs * 1_000 * DOUBT_SHARE;
    return this.#queue.waitingSinceUs(requests, { nowUs: proposedUs, doubtUs });
  }

  #ledInstance({ ballot, sinceUs, instance }: RunningInstance, { requests }: Batch): LedInstance | null {
    const { proposal, regency, executionUs } = ballot;
    if (!proposal?.message || proposal.candidate.batch.instance !== instance) return null;
    const waitingUs = this.#waitingSinceUs(requests, proposal.sinceUs);
    return {
      leader: leaderOf(this.#context.view, regency, instance),
      startedUs: waitingUs === null ? null : Math.max(waitingUs, sinceUs) + executionUs,
      requests: requests.length,
      bytes: proposal.candidate.bytes.length,
    };
  }

  /** Handles the messages that arrived too early and were stored (future-messages.ts). */
  #replay(): void {
    const { instance } = this.#running;
    for (const at of [instance - 1, instance]) {
      for (const { from, message } of this.#future.take(at)) this.receive(from, message);
    }
  }

  // ---- the leader

  /** Proposes a batch if this replica leads, there is no proposal yet, and there is something to propose. */
  propose(): void {
    const { ballot, instance, sinceUs } = this.#running;
    if (ballot.proposal || this.chain.leader !== this.#context.self || !this.permission.mayPropose(this.#running))
      return;
    const { nowUs, view } = this.#context;
    const dueUs = this.#batching.due(nowUs, sinceUs);
    if (dueUs === null) return;
    if (dueUs > 0) {
      this.#context.emit({ type: "wake", atUs: dueUs });
      return;
    }
    const { batch, requests, envelopes } = this.freeBatch();
    const regency = this.#regency.number;
    const message: MessageOf<"PROPOSE"> = { type: "PROPOSE", view: view.id, regency, instance, batch, envelopes };
    const candidate = this.chain.hold(batch, requests);
    assert(!isRejection(candidate), "a proposal of our own is malformed");
    ballot.proposal = unquestioned(this.#context, message, candidate);
    this.#context.broadcast(message);
    this.progress();
  }

  /**
   * Makes the leader propose a batch even if no request waits. There are two reasons to call this: a member that abstains needs more
   * decided instances before it can vote again, or the service wants a batch at a certain time (wake-time.ts).
   */
  wantEmptyBatch(): void {
    this.#batching.wantEmpty();
  }

  // ---- checks at regular intervals, and resending

  /**
   * Checks for changes that no message reports. A fetch may have to be repeated. Or this replica may now vote for a proposal that it held,
   * because time has passed or because it has learned a client's keys.
   */
  tick(): void {
    const { proposal, answered } = this.#running.ballot;
    if (proposal && !answered) examineAgain(this.#context, this.#queue, proposal);
    else if (!this.#running.fetch) return;
    this.progress();
  }

  /**
   * Sends this replica's messages again to a replica whose connection was interrupted: those of the ballots in which this replica still
   * votes.
   */
  resend(to: ReplicaId): void {
    this.#own.resend(to, this.#voted());
  }
}
