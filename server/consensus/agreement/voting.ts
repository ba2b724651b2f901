/**
 * The steps of a voting round: WRITE, write certificate, synced journal record, ACCEPT (protocol sections 4.2 and 4.3).
 * In cft mode the record follows the proposal directly (section 4, "Crash mode").
 *
 * Invariants
 * 1. At most one WRITE and one ACCEPT is sent per (view, instance, regency). A replica that abstains sends no WRITE. It
 *    may send an ACCEPT, because an earlier one would be in its journal.
 * 2. The ACCEPT is sent and counted only once the certificate is verified and the record is on disk.
 * 3. An accept record replaces a record on disk only if its certificate is verified and its regency still installed.
 * 4. Regardless of other members' votes, no vote is cast for an UPGRADE that the administrators did not sign, or whose
 *    level this release does not know (section 9).
 */
import { type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import { writeStatement } from "../../../protocol/ordering/messages.ts";
import { leaderOf } from "../../../protocol/ordering/view.ts";
import type { Chain } from "./chain.ts";
import type { AgreementContext } from "./context.ts";
import type { OwnMessages } from "./own-messages.ts";
import type { Permission } from "./permission.ts";
import { approved } from "./proposal.ts";
import { acceptMessage, certificateOf, instanceRecord, writeChecks } from "./records.ts";
import type {
  BatchProposal,
  Candidate,
  Certification,
  LastRecord,
  RunningInstance,
  VotingRound,
} from "./running-instance.ts";
import type { ViewEnd } from "./view-end.ts";

/** Runs after the verification and after the journal write. The instance or regency may be over by then. */
export type CertificationEnded = (running: RunningInstance, round: VotingRound, certification: Certification) => void;

export class Voting {
  readonly #context: AgreementContext;
  readonly #chain: Chain;
  readonly #viewEnd: ViewEnd;
  readonly #permission: Permission;
  readonly #own: OwnMessages;
  readonly #onCertificationEnded: CertificationEnded;

  constructor(
    context: AgreementContext,
    chain: Chain,
    viewEnd: ViewEnd,
    permission: Permission,
    own: OwnMessages,
    onCertificationEnded: CertificationEnded,
  ) {
    this.#context = context;
    this.#chain = chain;
    this.#viewEnd = viewEnd;
    this.#permission = permission;
    this.#own = own;
    this.#onCertificationEnded = onCertificationEnded;
  }

  write(running: RunningInstance): void {
    const { round } = running;
    const { proposal } = round;
    if (!proposal || round.ownWrite || !this.#permission.mayWrite(running)) return;
    const { digest, votable } = proposal.candidate;
    if (!votable || !this.#endorsed(proposal, round.writes.count(digest))) return;
    this.#sendWrite(running, digest);
  }

  /** Votes for the last decided batch by its digest alone, which is all that a replica with a fetched state has. */
  writeDecided(running: RunningInstance): void {
    const { instance, digest } = this.#chain.lastDecided;
    assert(running.instance === instance, "only the last decided instance is voted on without its batch");
    if (this.#context.view.mode === "cft" || running.round.ownWrite || !this.#permission.mayWrite(running)) return;
    this.#sendWrite(running, digest);
  }

  #sendWrite(running: RunningInstance, digest: Digest): void {
    const { round, instance } = running;
    this.#assertFollowsJournal(running);
    assert(!this.#chain.upgrading, "no WRITE is sent before a decided UPGRADE is executed");
    const { self, signer, cluster } = this.#context;
    const { id: view } = this.#context.view;
    const { regency } = round;
    const signature = signer(writeStatement(cluster, { view, regency, instance, digest }));
    round.ownWrite = { type: "WRITE", view, regency, instance, digest, signature };
    this.#context.broadcast(round.ownWrite);
    this.#own.writeSent(round.ownWrite);
    round.writes.add({ sender: self, digest, signature, standing: "valid" });
  }

  #assertFollowsJournal({ instance }: RunningInstance): void {
    assert(instance <= this.#chain.durableUpTo + 1, "a vote follows the journal record of the previous decision");
  }

  #followersOf({ round, instance }: RunningInstance, { candidate }: BatchProposal): number {
    const leader = leaderOf(this.#context.view, round.regency, instance);
    // The leader's own ACCEPT does not count, because it is the leader's clock that is in doubt.
    return round.accepts.count(candidate.digest) - (round.accepts.has(leader) ? 1 : 0);
  }

  /** If W members vote for the proposal, at least one correct member has checked it. */
  #endorsed(proposal: BatchProposal, votes: number): boolean {
    const vouched = votes >= this.#context.view.weakQuorum;
    return vouched || approved(proposal, this.#chain.isTimely(proposal));
  }

  /**
   * In cft mode a leader proposes one batch per round, so the proposal replaces the write certificate. The leader's
   * clock may be wrong, so a proposal can be held until a follower has accepted it.
   */
  adopt(running: RunningInstance): void {
    const { round, instance } = running;
    const { proposal } = round;
    if (!proposal || round.certification || !this.#permission.mayAdopt(running)) return;
    if (!proposal.candidate.votable || !this.#endorsed(proposal, this.#followersOf(running, proposal))) return;
    const { candidate } = proposal;
    const { digest } = candidate;
    const certification: Certification = { instance, digest, votes: [], verified: true, journaled: false };
    round.certification = certification;
    this.#journal(running, round, candidate, certification);
  }

  /**
   * Builds a certificate from Q WRITEs. An instance's first record is written during the verification, later ones after
   * it.
   */
  certify(running: RunningInstance): void {
    const { round, instance } = running;
    if (round.certification || !this.#permission.isOpen(round)) return;
    const digest = round.writes.reached(this.#context.view.quorum);
    if (digest === null) return;
    const votes = round.writes.of(digest);
    const candidate = running.candidates.get(digest);
    // The accept record must contain the batch, so that a later leader can fetch it. The correct voters have it.
    if (!candidate) {
      const voters = votes.map((vote) => vote.sender);
      this.#chain.fetchBatch(instance, digest, voters);
      return;
    }
    if (!this.#permission.mayVote || !candidate.votable) return;
    const valid = votes.filter((vote) => vote.standing === "valid");
    const unverified = votes.filter((vote) => vote.standing === "unverified");
    const chosen = [...valid, ...unverified].slice(0, this.#context.view.quorum);
    const certification: Certification = { instance, digest, votes: chosen, verified: false, journaled: false };
    round.certification = certification;
    // An earlier record may be the only one of a decided batch, so an unverified certificate must not replace it.
    const replaced = running.lastRecord;
    this.#verifyWrites(running, round, certification, () => {
      if (replaced && this.#mayReplace(replaced, running, round, digest)) {
        this.#journal(running, round, candidate, certification);
      }
    });
    if (!replaced) this.#journal(running, round, candidate, certification);
  }

  /**
   * Whether the journal record may be replaced. Rechecked after verification, because a later regency may have been
   * journaled meanwhile, or another batch decided.
   */
  #mayReplace(replaced: LastRecord, running: RunningInstance, round: VotingRound, digest: Digest): boolean {
    const isUndecided = running === this.#chain.running && running.lastRecord === replaced;
    return this.#permission.isOpen(round) && (isUndecided || running.lastRecord?.digest === digest);
  }

  #verifyWrites(
    running: RunningInstance,
    round: VotingRound,
    certification: Certification,
    verified: () => void,
  ): void {
    const open = certification.votes.filter((vote) => vote.standing === "unverified");
    if (open.length === 0) {
      certification.verified = true;
      verified();
      return;
    }
    const { instance, digest } = certification;
    const place = { view: this.#context.view.id, regency: round.regency, instance, digest };
    const votes = open.map((vote) => ({ replica: vote.sender, signature: vote.signature }));
    this.#context.verify(writeChecks(this.#context, place, votes), (valid) => {
      open.forEach((vote, index) => {
        if (valid[index]) {
          vote.standing = "valid";
          return;
        }
        round.writes.invalidate(vote);
        this.#context.emit({ type: "misbehaved", replica: vote.sender, code: "WRITE_SIGNATURE" });
      });
      certification.verified = valid.every((ok) => ok);
      if (certification.verified) verified();
      else this.#failed(running, round, certification);
      this.#onCertificationEnded(running, round, certification);
    });
  }

  /** Discards an invalid certificate. The remaining votes may still form a valid one. */
  #failed(running: RunningInstance, round: VotingRound, certification: Certification): void {
    if (round.certification === certification) round.certification = null;
    // Only a record that was written during this verification holds the invalid certificate.
    if (running.lastRecord?.certification !== certification) return;
    running.lastRecord.certified = false;
    this.#chain.certificateFailed(running, certification.digest);
  }

  #journal(running: RunningInstance, round: VotingRound, candidate: Candidate, certification: Certification): void {
    const { mode, quorum } = this.#context.view;
    this.#assertFollowsJournal(running);
    assert(candidate.votable, "an invalid UPGRADE is not accepted");
    assert(certification.votes.length === (mode === "bft" ? quorum : 0), "a certificate has a quorum of WRITEs");
    assert(certification.verified || !running.lastRecord, "an unverified certificate replaces no record");
    const isDecided = running !== this.#chain.running;
    assert(!isDecided || running.lastRecord?.digest === candidate.digest, "a decided batch is never replaced");
    const place = { view: this.#context.view.id, regency: round.regency };
    const lastRecord: LastRecord = { digest: candidate.digest, certification, certified: true, durable: false };
    running.lastRecord = lastRecord;
    this.#context.journal([instanceRecord(place, candidate, certificateOf(place, certification))], () => {
      certification.journaled = true;
      lastRecord.durable = true;
      this.#chain.journaled(running);
      this.#onCertificationEnded(running, round, certification);
    });
  }

  accept(running: RunningInstance, round: VotingRound): void {
    const { certification } = round;
    // An ACCEPT promises that this replica can show a valid certificate in a leader change, even after a crash.
    // Otherwise the next leader could replace a decided batch.
    if (!certification?.verified || !certification.journaled || round.ownAccept) return;
    if (!this.#permission.mayAccept(round)) return;
    const { digest } = certification;
    const accept = acceptMessage(this.#context.view.id, round.regency, certification);
    // The batch is known, because it was certified here.
    const endsView = running.candidates.get(digest)?.next !== null;
    // The ACCEPTs of a view's last batch are signed, because they become the view link that proves the next view.
    round.ownAccept = endsView ? this.#viewEnd.sign(accept) : accept;
    this.#context.broadcast(round.ownAccept);
    if (round.ownAccept.type === "SIGNED_ACCEPT") this.#viewEnd.own(round.ownAccept);
    else round.accepts.add({ sender: this.#context.self, digest, signature: EMPTY, standing: "valid" });
    this.#own.acceptSent(running, round.ownAccept);
  }
}
