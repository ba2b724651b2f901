/**
 * The normal case of Mod-SMaRt: PROPOSE, WRITE, ACCEPT, one instance at a time (protocol section 4). `progress` shows
 * the order of the steps. permission.ts decides what may be sent, proposer.ts is the leader's side, voting.ts takes a
 * round from proposal to ACCEPT, and chain.ts keeps the decisions.
 *
 * Invariants
 * 1. No vote is sent in instance i+1 before the journal has i with the decided digest, and before i is executed if it
 *    is an UPGRADE. Nor is a proposal, unless it is *early* (`Permission.mayProposeEarly`).
 * 2. Only votes of the installed regency count, and only for the running instance or that of the regency's SYNC.
 * 3. A PROPOSE counts only from the leader of its instance, and only above the instance of the SYNC. View, regency and
 *    instance determine the leader.
 * 4. Steps never nest: no vote is cast, and nothing else is decided, until `Chain.decide` has returned.
 */

import { type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { assert, isRejection, type Rejection, reject } from "../../../protocol/base/errors.ts";
import type { Link } from "../../../protocol/membership/view-chain.ts";
import type { Certificate, MessageOf } from "../../../protocol/ordering/messages.ts";
import { leaderOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import { Chain } from "./chain.ts";
import type { AgreementContext } from "./context.ts";
import { Equivocations } from "./equivocations.ts";
import { FutureMessages, type OrderingMessage } from "./future-messages.ts";
import type { AgreementListener } from "./listener.ts";
import type { Milestones } from "./milestones.ts";
import { OwnMessages } from "./own-messages.ts";
import { Permission } from "./permission.ts";
import type { Policy } from "./policy.ts";
import { approved, examine, examineAgain, proposalFault, trustedProposal, unprovenClients } from "./proposal.ts";
import { Proposer } from "./proposer.ts";
import { certificateOf } from "./records.ts";
import type { Regency } from "./regency.ts";
import type { Start } from "./restart.ts";
import {
  type BatchProposal,
  type Candidate,
  type Certification,
  type RunningInstance,
  VotingRound,
} from "./running-instance.ts";
import { ViewEnd } from "./view-end.ts";
import type { VoteRecovery } from "./vote-recovery.ts";
import type { VoteBox } from "./votes.ts";
import { Voting } from "./voting.ts";

/**
 * A proposal undecided after this time may be blocked on a member that still needs an ACCEPT for the previous instance.
 */
const STUCK_US = 10_000;

export class Ordering implements AgreementListener {
  readonly #context: AgreementContext;
  readonly #policy: Policy;
  readonly #regency: Regency;
  readonly #milestones: Milestones;
  readonly #future = new FutureMessages();
  readonly #viewEnd: ViewEnd;
  readonly #own: OwnMessages;
  readonly #voting: Voting;
  readonly #equivocations: Equivocations;
  readonly chain: Chain;
  readonly permission: Permission;
  readonly proposer: Proposer;
  /** The decided instance that the SYNC selected. It is voted on again until the next one is decided. */
  #revotingIn: number | null = null;
  #progressing = false;

  constructor(
    context: AgreementContext,
    policy: Policy,
    regency: Regency,
    milestones: Milestones,
    voteRecovery: VoteRecovery,
    start: Start,
  ) {
    this.#context = context;
    this.#policy = policy;
    this.#regency = regency;
    this.#milestones = milestones;
    this.#equivocations = new Equivocations(context);
    const progress = () => this.progress();
    this.#viewEnd = new ViewEnd(context, progress);
    this.chain = new Chain(context, policy, regency, milestones, this.#viewEnd, start, {
      progress,
      onDecided: (decided, candidate, below) => this.#onDecided(decided, candidate, below),
      onLearned: (certificate) => this.#onAccepted(certificate, true),
      needsRecord: () => voteRecovery.needsRecord,
    });
    this.permission = new Permission(context, regency, this.chain, this.#viewEnd, voteRecovery, start);
    this.#own = new OwnMessages(context, this.chain, this.#viewEnd, this.permission, voteRecovery);
    const { chain, permission } = this;
    this.proposer = new Proposer(context, { policy, regency, chain, permission, own: this.#own, progress });
    this.#voting = new Voting(
      context,
      this.chain,
      this.#viewEnd,
      this.permission,
      this.#own,
      (running, round, certification) => this.#onCertificationEnded(running, round, certification),
    );
  }

  get #running(): RunningInstance {
    return this.chain.running;
  }

  /** The header of a message. */
  get place(): { readonly view: number; readonly regency: number } {
    return { view: this.#context.view.id, regency: this.#regency.number };
  }

  get acting(): ReplicaId {
    return this.chain.acting;
  }

  /** Whether `replica` is the acting leader or leads the next instance, which others may have reached. */
  acts(replica: ReplicaId): boolean {
    const next = leaderOf(this.#context.view, this.#regency.number, this.#running.instance + 1);
    return replica === this.acting || replica === next;
  }

  /** True if this replica must act next, but may have done so before a restart and forgotten it. */
  get obstructs(): boolean {
    return this.acting === this.#context.self && this.permission.obstructs(this.#running);
  }

  get bufferedMessages(): number {
    return this.#future.size;
  }

  /** True while the vote is withheld, because a request is not authenticated yet or the timestamp is out of range. */
  get holding(): boolean {
    const { proposal, phase } = this.#running.round;
    return proposal !== null && phase === "proposed" && !approved(proposal, this.chain.isTimely(proposal));
  }

  get ending(): boolean {
    if (this.#viewEnd.ended) return true;
    const { round, candidates, lastRecord } = this.#running;
    const accepted = round.ownAccept?.digest ?? lastRecord?.digest;
    return accepted !== undefined && (candidates.get(accepted)?.next ?? null) !== null;
  }

  /** Call with a view link whose instance is decided here. */
  takeViewLink(link: Link): void {
    this.#viewEnd.take(link);
  }

  /** The clients whose unauthenticated requests keep this replica from voting for the proposal. */
  get unprovenClients(): readonly Digest[] {
    const { proposal } = this.#running.round;
    return proposal && this.holding && !proposal.verifying ? unprovenClients(proposal) : [];
  }

  get proposal(): BatchProposal | null {
    return this.#running.round.proposal;
  }

  get proposedSinceUs(): number | null {
    return this.#running.round.proposal?.sinceUs ?? null;
  }

  // ---- starting and stopping

  resume(start: Start): void {
    this.#own.resume(start);
  }

  /** The messages to save at a clean shutdown, or null if the next start must be treated like one after a crash. */
  stop(): readonly OrderingMessage[] | null {
    return this.#own.atStop(this.#voted());
  }

  // ---- regencies

  onRegency(): void {
    // Votes of different regencies must never add up to a quorum (invariant 2).
    this.#running.round = new VotingRound(this.#regency.number);
    this.#revotingIn = null;
    this.#own.regencyInstalled();
  }

  onAllowed(): void {
    this.progress();
  }

  /** Call when the regency is journaled or synced, to replay buffered messages. */
  regencyOpened(): void {
    this.#replay();
    this.progress();
  }

  /**
   * Votes on the batch that a SYNC selected for the running instance. Its requests and timestamp are not validated
   * again, because the members that accepted it have done so.
   */
  voteOnSelected(candidate: Candidate): void {
    this.#running.candidates.set(candidate.digest, candidate);
    this.#running.round.proposal ??= trustedProposal(this.#context, null, candidate);
  }

  /** A SYNC has selected the last decided instance. Members that have not decided it may need this replica's votes. */
  voteAgain(): void {
    const { previous, lastDecided } = this.chain;
    if (previous.round.regency !== this.#regency.number) previous.round = new VotingRound(this.#regency.number);
    this.#revotingIn = previous.instance;
    const candidate = previous.candidates.get(lastDecided.digest);
    if (candidate) previous.round.proposal ??= trustedProposal(this.#context, null, candidate);
  }

  /** A SYNC without accept records carries the synchronizer's own batch, which is validated like a PROPOSE. */
  voteOnFree(batch: Uint8Array, envelopes: readonly Uint8Array[]): Rejection | null {
    return this.#consider(null, batch, envelopes);
  }

  /** A certificate or decision of this regency shows that a correct replica has verified its SYNC. */
  #markSynced(instance: number): void {
    if (this.#regency.isSynced) return;
    this.#regency.markSynced(instance);
    this.#replay();
  }

  // ---- messages

  receive(from: ReplicaId, message: OrderingMessage): Rejection | null {
    assert(message.view === this.#context.view.id, "only messages of this view are counted");
    // Later instances belong to the next view, whose members decide them.
    if (this.#viewEnd.ended && message.instance >= this.#running.instance) return null;
    // Signed ACCEPTs of later regencies are buffered below. Otherwise one member could use them to evict the others'
    // ACCEPTs.
    if (message.type === "SIGNED_ACCEPT" && this.#viewEnd.ended && message.regency <= this.#regency.number) {
      this.#viewEnd.receive(from, message);
      return null;
    }
    const { number, journaled, isSynced } = this.#regency;
    // The previous instance is not dropped, because a SYNC may have it voted on again.
    if (message.regency < number || message.instance < this.#running.instance - 1) return null;
    // These messages cannot be judged yet, and are buffered because they are resent only on a new link. A PROPOSE needs
    // the level that an UPGRADE sets, and the SYNC, which may prescribe another batch for its instance.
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
    if (message.type === "WRITE") this.#equivocations.saw(from, message);
    const running = message.instance === this.#running.instance ? this.#running : this.#revoted;
    if (!running) return null;
    if (message.type === "SIGNED_ACCEPT") {
      this.#viewEnd.receive(from, message);
      return null;
    }
    // An instance that is voted on again takes its batch from the SYNC, never from a PROPOSE.
    if (message.type === "PROPOSE") return running === this.#running ? this.#onPropose(from, message) : null;
    const { round } = running;
    const { digest } = message;
    const box = message.type === "WRITE" ? round.writes : round.accepts;
    if (box.conflicts({ sender: from, digest })) return reject("ignore", "VOTE_CONFLICT");
    // Signatures are verified later, and only for the WRITEs that go into a certificate (voting.ts).
    if (message.type === "WRITE")
      box.add({ sender: from, digest, signature: message.signature, standing: "unverified" });
    else box.add({ sender: from, digest, signature: EMPTY, standing: "valid" });
    this.progress();
    return null;
  }

  /**
   * Counts a member's claim to have decided the running instance as its ACCEPT (section 4.4). A faulty member could
   * just as well have sent the ACCEPT.
   */
  onStatus(from: ReplicaId, { decided, digest }: MessageOf<"STATUS">): void {
    const { instance, round } = this.#running;
    // Ignore the claim before the SYNC, because a decision would wrongly mark the regency as synced.
    if (decided !== instance || !this.#regency.isSynced) return;
    if (round.accepts.has(from)) return;
    round.accepts.add({ sender: from, digest, signature: EMPTY, standing: "valid" });
    this.progress();
  }

  /** True if the last instance was decided without this replica's ACCEPT, which the others may still need. */
  get owesAccept(): boolean {
    const { round } = this.chain.previous;
    const { proposal } = this.#running.round;
    // With a certification, the ACCEPT is sent anyway. A recent proposal gets time to show that the others are not
    // stuck.
    if (round.certification || (proposal && this.#context.nowUs - proposal.sinceUs < STUCK_US)) return false;
    const { mode, quorum } = this.#context.view;
    return mode === "bft" && round.accepts.count(this.chain.lastDecided.digest) >= quorum;
  }

  get #revoted(): RunningInstance | null {
    return this.#revotingIn === this.chain.lastDecided.instance ? this.chain.previous : null;
  }

  #voted(): RunningInstance[] {
    const revoted = this.#revoted;
    return revoted ? [revoted, this.#running] : [this.#running];
  }

  #onPropose(from: ReplicaId, message: MessageOf<"PROPOSE">): Rejection | null {
    if (from !== this.chain.leader) return reject("ignore", "PROPOSE_NOT_LEADER");
    const { syncInstance, number } = this.#regency;
    // The SYNC has fixed the history up to its instance. A PROPOSE there could replace a batch that others have
    // decided.
    if (number > 0 && message.instance <= (syncInstance ?? 0)) return null;
    // Only the first proposal counts, so that a leader cannot get votes for two batches in one round.
    if (this.#running.round.proposal || this.#running.round.refused) return null;
    const rejection = this.#consider(message, message.batch, message.envelopes);
    // If the leader's previous batch was not the one decided, a pipelined PROPOSE may have an old timestamp. That is
    // not its fault.
    const proposed = this.chain.previous.round.proposal?.candidate.digest === this.chain.lastDecided.digest;
    return rejection?.code === "PROPOSE_TIMESTAMP" && !proposed ? null : rejection;
  }

  /** Validates the first proposal of the running round, from a PROPOSE or a SYNC. */
  #consider(
    message: MessageOf<"PROPOSE"> | null,
    batch: Uint8Array,
    envelopes: readonly Uint8Array[],
  ): Rejection | null {
    const { round } = this.#running;
    assert(round.regency === this.#regency.number, "the running round belongs to the installed regency");
    const candidate = this.chain.candidateOf(batch);
    const invalid = isRejection(candidate)
      ? candidate
      : proposalFault(this.#context, this.chain.lastDecided, candidate, envelopes);
    // Every correct replica finds the same fault, so there is no reason to wait for a timeout.
    if (isRejection(candidate) || invalid) {
      round.refused = true;
      this.#context.tell((part) => part.onLeaderFailed?.("PROPOSE_INVALID"));
      return reject("ignore", invalid?.code ?? "PROPOSE_INVALID");
    }
    this.#running.candidates.set(candidate.digest, candidate);
    const proposal = examine(this.#context, this.#policy, message, { candidate, envelopes }, () => {
      this.#context.tell((part) => part.onExamined?.(proposal));
      this.progress();
    });
    round.proposal = proposal;
    this.#context.tell((part) => part.onProposal?.(proposal));
    this.#context.tell((part) => part.onExamined?.(proposal));
    // This only reports the hold. The cause may be a faulty client or this replica's own clock, and not the leader.
    if (this.holding && !round.proposal.verifying) {
      const reason = this.chain.isTimely(round.proposal) ? "HELD_UNPROVEN" : "HELD_DRIFT";
      this.#context.emit({ type: "suspect", leader: this.acting, reason });
    }
    this.progress();
    return null;
  }

  /** Marks a request's origin as proven: it came from its client, or W replicas vouch for it. */
  markProven(digest: Digest): void {
    if (this.#running.round.proposal?.unproven.delete(digest)) this.progress();
  }

  // ---- progress of the running instance

  /** Takes every step that has become possible, in the order of the protocol. */
  progress(): void {
    // A decision replays buffered messages, which lead back here. The loop acts on them in its next pass.
    if (this.#progressing) return;
    this.#progressing = true;
    let before: RunningInstance | null = null;
    while (this.#running !== before && !this.chain.upgrading) {
      before = this.#running;
      const revoted = this.#revoted;
      // Without a journal record there can be no ACCEPT. This replica's STATUS takes its place.
      if (revoted?.lastRecord) this.#vote(revoted);
      else if (revoted) this.#voting.writeDecided(revoted);
      this.#vote(before);
      this.#decide();
    }
    this.#progressing = false;
  }

  #vote(running: RunningInstance): void {
    if (this.#context.view.mode === "cft") this.#voting.adopt(running);
    else {
      this.#voting.write(running);
      this.#voting.certify(running);
    }
    this.#voting.accept(running, running.round);
  }

  /** Runs after the verification and after the journal write, which finish in any order. */
  #onCertificationEnded(running: RunningInstance, round: VotingRound, certification: Certification): void {
    if (certification.verified && certification.journaled) {
      this.#onAccepted(certificateOf({ view: this.#context.view.id, regency: round.regency }, certification));
      this.#voting.accept(running, round);
    }
    this.progress();
  }

  #onAccepted(certificate: Certificate, isDecided?: boolean): void {
    this.#milestones.accepted(certificate, isDecided);
    if (certificate.regency === this.#regency.number) this.#markSynced(certificate.instance);
  }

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
      assert(this.#running.round.regency === this.#regency.number, "only votes of the installed regency decide");
      // After the last batch of a view, a recovery starts over anyway, and the departing members may soon be gone.
      if (!candidate.next && this.chain.awaitsCertificate(digest)) return;
      this.chain.decide(candidate);
      this.#markSynced(instance);
    }
  }

  /** The only batch that can still be decided in this round, and its ACCEPTs: signed ones if it ends the view. */
  #accepted(): { readonly digest: Digest; readonly votes: VoteBox } | null {
    const { round, candidates, instance } = this.#running;
    const { view } = this.#context;
    const plain = round.accepts;
    const signed = this.#viewEnd.votes(instance, round.regency);
    // W ACCEPTs leave no quorum for another batch. In cft mode W is 1 and an ACCEPT often overtakes the PROPOSE, so
    // there a missing batch is fetched only after a quorum.
    const enough = view.mode === "cft" ? view.quorum : view.weakQuorum;
    const digest = signed.reached(enough) ?? plain.reached(view.quorum) ?? plain.reached(enough);
    if (digest === null) return null;
    // Even without the batch, W signed ACCEPTs show that it ends the view.
    const endsView = candidates.get(digest)?.next || signed.count(digest) >= view.weakQuorum;
    return { digest, votes: endsView ? signed : plain };
  }

  #onDecided(decided: RunningInstance, candidate: Candidate, below: Digest): void {
    // `Chain.learn` decides outside of `progress`, and calls it afterwards.
    const progressing = this.#progressing;
    this.#progressing = true;
    const { batch } = candidate;
    if (candidate.next) this.#viewEnd.decided(candidate, below);
    this.#own.decided(decided);
    this.#own.resumeSent();
    this.#own.resumeEarly();
    this.#context.tell((part) => part.onNextInstance?.(decided, batch));
    this.#future.dropBelow(batch.instance);
    this.#replay();
    this.#progressing = progressing;
  }

  #replay(): void {
    if (this.#future.isEmpty) return;
    const { instance } = this.#running;
    for (const at of [instance - 1, instance]) {
      for (const { from, message } of this.#future.take(at)) {
        const rejection = this.receive(from, message);
        if (rejection) this.#context.emit({ type: "misbehaved", replica: from, code: rejection.code });
      }
    }
  }

  // ---- periodic checks and resending

  /** Retries a fetch, or re-examines a held proposal: time has passed, or a client's keys may be known now. */
  onTimers(): void {
    const { proposal, phase } = this.#running.round;
    if (proposal && phase === "proposed") examineAgain(this.#policy, proposal);
    else if (!this.#running.lacksBatch) return;
    this.progress();
  }

  resend(to: ReplicaId): void {
    this.#own.resend(to, this.#voted());
  }
}
