/**
 * Decides what this replica may send (protocol section 4.5, and section 4, "Restart rules"). Every PROPOSE, vote,
 * STOPDATA and SYNC is checked here first.
 *
 * Invariants
 * 1. No vote is sent in instance i+1 before the journal has i with the decided digest, and before i is executed if it
 *    is an UPGRADE. Nor is a proposal, except an *early* one, which follows the leader's ACCEPT for its own batch i.
 * 2. After a crash a replica *abstains*: in the regency in which it stopped, it sends no PROPOSE or WRITE up to
 *    the first instance after its journal. It may have sent another message there and forgotten it.
 * 3. It may send ACCEPTs there, because an ACCEPT is on disk before it is sent. In cft mode there is no WRITE, so only
 *    a leader abstains, and the cluster need not decide more instances before the replica votes again.
 * 4. A replica whose journal is lost sends none of these messages until it has recovered (vote-recovery.ts). It still
 *    journals accept records, because it needs one to recover.
 * 5. Nothing is sent in a regency before it is in the journal, or after a higher one is installed.
 * 6. An early PROPOSE is one instance ahead of all votes, so no other member's answer shows it. After a crash, a leader
 *    therefore proposes nothing in the instance after those in which it abstains either.
 * 7. No SYNC is sent in the regency in which this process started, however the last one ended, nor in the one in which
 *    it recovered its journal. A SYNC can be for any instance, so abstaining does not cover it.
 */

import { assert } from "../../../protocol/base/errors.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import type { Chain } from "./chain.ts";
import type { AgreementContext } from "./context.ts";
import { allowsEarly } from "./proposal.ts";
import type { Regency } from "./regency.ts";
import type { Start } from "./restart.ts";
import type { RunningInstance, VotingRound } from "./running-instance.ts";
import type { ViewEnd } from "./view-end.ts";
import type { VoteRecovery } from "./vote-recovery.ts";

export class Permission {
  readonly #context: AgreementContext;
  readonly #regency: Regency;
  readonly #chain: Chain;
  readonly #viewEnd: ViewEnd;
  readonly #voteRecovery: VoteRecovery;
  readonly #until: number;
  readonly #startRegency: number;
  /** True after a crash: the messages sent up to `#until` are unknown. */
  readonly #forgetful: boolean;
  /**
   * True once the clean-stop record is erased. Until then, a restart after a crash would trust it and miss new
   * messages.
   */
  #started: boolean;

  constructor(
    context: AgreementContext,
    regency: Regency,
    chain: Chain,
    viewEnd: ViewEnd,
    voteRecovery: VoteRecovery,
    start: Start,
  ) {
    assert(start.abstainUntil >= start.journaledUpTo, "no new WRITE is sent in an instance that the journal had");
    this.#context = context;
    this.#regency = regency;
    this.#chain = chain;
    this.#viewEnd = viewEnd;
    this.#voteRecovery = voteRecovery;
    this.#until = start.abstainUntil;
    this.#startRegency = start.regency;
    // Nothing is forgotten after a clean stop, or in a view that began in this process.
    this.#forgetful = !start.eraseCleanStop && start.abstainUntil > start.lastDecided.instance;
    this.#started = !start.eraseCleanStop;
  }

  cleanStopErased(): void {
    assert(!this.#started, "nothing is voted on while a clean-stop record exists");
    this.#started = true;
  }

  // ---- what may be sent

  get mayVote(): boolean {
    return this.#started && this.#chain.settled && this.#voteRecovery.heard;
  }

  mayPropose(running: RunningInstance): boolean {
    const { number, journaled, syncInstance } = this.#regency;
    if (!this.mayVote || this.#viewEnd.ended || this.#chain.executionLags) return false;
    if (this.#abstains(running)) return false;
    if (this.#mayHaveProposedEarly(running)) return false;
    // In the instance of a SYNC, the SYNC is the proposal.
    return journaled && syncInstance !== null && (number === 0 || running.instance > syncInstance);
  }

  /**
   * Whether the leader may pipeline a proposal for the next instance, given `mayPropose`. Its accept record must be on
   * disk, so that it abstains there after a restart. The next view and level must be known. Releases below level 6 lack
   * invariant 6, so it needs that level.
   */
  mayProposeEarly({ round: { proposal, ownAccept } }: RunningInstance): boolean {
    // The batch of a SYNC has no PROPOSE message, and no early proposal follows it.
    if (!proposal?.message || ownAccept?.digest !== proposal.candidate.digest || !this.#leadsEarly) return false;
    const { next, batch } = proposal.candidate;
    return next === null && batch.upgrade === undefined && this.#context.level() >= SINCE.earlyProposals;
  }

  get #leadsEarly(): boolean {
    const { view, self } = this.#context;
    return allowsEarly(view) && this.#chain.leader === self;
  }

  mayWrite(running: RunningInstance): boolean {
    if (!this.isOpen(running.round) || !this.mayVote || this.#chain.executionLags) return false;
    // The instance after a view's last batch belongs to the next view, whose members vote on it.
    return !this.#abstains(running) && !(this.#viewEnd.ended && running === this.#chain.running);
  }

  /** Whether to journal a proposal in cft mode, which has no WRITE. */
  mayAdopt(running: RunningInstance): boolean {
    return this.isOpen(running.round) && this.mayVote && !this.#chain.executionLags && !this.#context.observes;
  }

  mayAccept(round: VotingRound): boolean {
    return this.isOpen(round) && this.mayTestify;
  }

  get mayTestify(): boolean {
    return this.#voteRecovery.active && !this.#context.observes;
  }

  get maySync(): boolean {
    return this.mayTestify && !this.#mayHaveSynced;
  }

  isOpen(round: VotingRound): boolean {
    return round.regency === this.#regency.number && this.#regency.journaled;
  }

  // ---- what may be forgotten

  get #mayHaveSynced(): boolean {
    return this.#regency.number <= Math.max(this.#startRegency, this.#voteRecovery.recoveredIn);
  }

  /** True if this replica may have forgotten a PROPOSE of this regency. */
  get #mayHaveProposed(): boolean {
    return this.#forgetful && this.#regency.number === this.#startRegency;
  }

  /**
   * True if this replica cannot act in this instance, so that the others would wait in vain. With a lost journal, this
   * applies only once it has caught up.
   */
  obstructs(running: RunningInstance): boolean {
    // The regency still needs a SYNC, which this replica must not send (invariant 7).
    if (this.#mayHaveSynced && !this.#regency.isSynced) return true;
    if (this.#mayHaveProposed && running.instance <= this.#until) return true;
    if (this.#mayHaveProposedEarly(running)) return true;
    const { forgotten, heard } = this.#voteRecovery;
    return heard && running.instance >= (forgotten?.until ?? Number.POSITIVE_INFINITY) - 1;
  }

  /** The last instance in which this replica abstains, or 0. STATUS reports it. */
  get abstainingUntil(): number {
    const over = this.#chain.executedUpTo >= this.#until || this.#regency.number !== this.#startRegency;
    const { mode } = this.#context.view;
    // The leader orders empty batches up to the reported instance. After a crash in cft mode, none are needed
    // (invariant 3).
    return Math.max(over || mode === "cft" ? 0 : this.#until, this.#voteRecovery.abstainingUntil);
  }

  /**
   * True if this replica may have sent a message in this round and forgotten it, so that it must not record a clean
   * shutdown.
   */
  hides(running: RunningInstance): boolean {
    return this.#forgetful && (this.#abstains(running) || this.#mayHaveProposedEarly(running));
  }

  /** Also applies after a crash, because a disk that was rolled back by one instance looks like a crash. */
  #mayHaveProposedEarly({ instance }: RunningInstance): boolean {
    return this.#mayHaveProposed && this.#until === instance - 1 && this.#leadsEarly;
  }

  #abstains(running: RunningInstance): boolean {
    if (!this.mayTestify) return true;
    return running.round.regency === this.#startRegency && running.instance <= this.#until;
  }
}
