/**
 * This file decides what this replica may send at the moment (protocol section 4.5, and section 4, "Restart rules"). Every part of
 * the core checks this before it sends a PROPOSE, a vote, a STOPDATA or a SYNC. Each condition is a reason not to send.
 *
 * Invariants
 *  1. This replica sends no vote and no proposal in instance i+1 before its journal has instance i with the decided digest. If the batch of
 *     i is an UPGRADE, this replica must also have executed it.
 *  2. If this replica did not stop cleanly, it sends no PROPOSE, SYNC or WRITE in the regency in which it stopped, up to the first instance
 *     after the end of its journal. It may have sent a different message there and forgotten it.
 *  3. In those instances, this replica may send ACCEPTs, because the record of an ACCEPT is on disk before the ACCEPT is sent. In cft mode
 *     there is no WRITE, so only a leader has to abstain. The cluster does not have to decide more instances before this replica may vote
 *     again.
 *  4. A replica whose journal is lost sends no vote, proposal or SYNC as long as vote-recovery.ts forbids it.
 *  5. This replica sends nothing in a regency before the regency is in its journal, or after it has installed a higher one.
 */

import type { CoreContext } from "../state/context.ts";
import type { Regency } from "../state/regency.ts";
import type { Start } from "../state/restart.ts";
import type { Ballot, RunningInstance } from "../state/running-instance.ts";
import type { Chain } from "./chain.ts";
import type { ViewEnd } from "./view-end.ts";
import type { VoteRecovery } from "./vote-recovery.ts";

export class Permission {
  readonly #context: CoreContext;
  readonly #regency: Regency;
  readonly #chain: Chain;
  readonly #viewEnd: ViewEnd;
  readonly #voteRecovery: VoteRecovery;
  readonly #until: number;
  readonly #startRegency: number;
  /** True if this replica did not stop cleanly before this start. Then it does not know what it sent up to instance `#until`. */
  readonly #forgetful: boolean;
  /**
   * True once the clean-stop record is erased. Until then, this replica sends no new messages. If it sent some and then crashed, the next
   * start would trust the old clean-stop record, which does not have these messages.
   */
  #started: boolean;

  constructor(
    context: CoreContext,
    regency: Regency,
    chain: Chain,
    viewEnd: ViewEnd,
    voteRecovery: VoteRecovery,
    start: Start,
  ) {
    this.#context = context;
    this.#regency = regency;
    this.#chain = chain;
    this.#viewEnd = viewEnd;
    this.#voteRecovery = voteRecovery;
    this.#until = start.abstainUntil;
    this.#startRegency = start.regency;
    // This replica has forgotten nothing in two cases: after a clean stop, and if the view began in this process. In the second case it has
    // sent nothing in the view yet.
    this.#forgetful = !start.eraseCleanStop && start.abstainUntil > start.lastDecided.instance;
    this.#started = !start.eraseCleanStop;
  }

  /** Call this when the clean-stop record is erased on disk. Only after that may this replica send new votes. */
  cleanStopErased(): void {
    this.#started = true;
  }

  // ---- what may be sent

  /** If this is false, this replica votes on no new proposal, and proposes no batch itself. */
  get mayVote(): boolean {
    return this.#started && this.#chain.settled && this.#voteRecovery.heard;
  }

  /** Returns true if this replica may propose a batch for the running instance when it is the leader. */
  mayPropose(running: RunningInstance): boolean {
    const { number, journaled, syncInstance } = this.#regency;
    if (!this.mayVote || this.#viewEnd.ended || this.#chain.executionLags) return false;
    if (this.#abstains(running)) return false;
    // In the instance of a regency's SYNC, the SYNC itself is the proposal.
    return journaled && syncInstance !== null && (number === 0 || running.instance > syncInstance);
  }

  mayWrite(running: RunningInstance): boolean {
    if (!this.isOpen(running.ballot) || !this.mayVote || this.#chain.executionLags) return false;
    return !this.#abstains(running) && !(this.#viewEnd.ended && running === this.#chain.running);
  }

  /**
   * Returns true if this replica may write a proposal to its journal and then send an ACCEPT for it. This function is used only in cft
   * mode, where no WRITE comes before the ACCEPT.
   */
  mayAdopt(running: RunningInstance): boolean {
    if (!this.isOpen(running.ballot) || !this.mayVote || this.#chain.executionLags) return false;
    return !this.#context.observes && !this.#silent(running);
  }

  /** Returns true if this replica may send its ACCEPT in this ballot once the record of the ACCEPT is on disk. */
  mayAccept(running: RunningInstance, ballot: Ballot): boolean {
    return this.isOpen(ballot) && !this.#context.observes && !this.#silent(running);
  }

  /** True if this replica may send a STOPDATA, which tells the synchronizer what this replica has accepted. */
  get mayTestify(): boolean {
    return this.#voteRecovery.testifies && !this.#context.observes;
  }

  /** True if this replica may send the SYNC of the installed regency when it is the synchronizer. */
  get maySync(): boolean {
    return this.mayTestify && this.#started && !this.forgetful;
  }

  /** Returns true if this ballot belongs to the installed regency and that regency is on disk. */
  isOpen(ballot: Ballot): boolean {
    return ballot.regency === this.#regency.number && this.#regency.journaled;
  }

  // ---- what may be forgotten

  /** True if this replica may have sent a PROPOSE or SYNC in this regency and forgotten it. */
  get forgetful(): boolean {
    return this.#forgetful && this.#regency.number === this.#startRegency;
  }

  /**
   * Returns true if this replica may have sent a PROPOSE or SYNC in this instance and forgotten it. If this replica is also the acting
   * replica, all others wait for it without success. If its journal is lost, the result is true only once this replica has caught up.
   * Before that, its running instance is already decided by the others, so nobody waits for this replica there.
   */
  obstructs(running: RunningInstance): boolean {
    if (this.forgetful && running.instance <= this.#until) return true;
    const { forgotten, heard } = this.#voteRecovery;
    const until = forgotten?.until ?? Number.POSITIVE_INFINITY;
    return heard && running.instance >= until - 1 && this.#silent(running);
  }

  /**
   * The last instance in which this replica will not vote, or 0 if it does not have to abstain any more. This replica tells the others this
   * number.
   */
  get abstainingUntil(): number {
    const over = this.#chain.executedUpTo >= this.#until || this.#regency.number !== this.#startRegency;
    const { mode } = this.#context.view;
    return Math.max(over || mode === "cft" ? 0 : this.#until, this.#voteRecovery.abstainingUntil);
  }

  /**
   * Returns true if a clean-stop record would lack a message that this replica sent. This happens if this replica may have sent messages in
   * this ballot before its last start and forgotten them.
   */
  hides(running: RunningInstance): boolean {
    return this.#forgetful && this.#abstains(running);
  }

  /**
   * Returns true if this replica may have sent a message in this ballot before a restart and forgotten it. Then it may send no PROPOSE and
   * no WRITE in this ballot. It may still send an ACCEPT, because the record of an ACCEPT is on disk before the ACCEPT is sent. There is
   * one exception: if the journal may have lost such a record, this replica sends nothing (`#silent`).
   */
  #abstains(running: RunningInstance): boolean {
    if (this.#silent(running)) return true;
    return running.ballot.regency === this.#startRegency && running.instance <= this.#until;
  }

  /**
   * Returns true if the journal may have lost the records of this replica's earlier ACCEPTs in this ballot. Then this replica must send
   * nothing at all in this ballot, not even an ACCEPT.
   */
  #silent(running: RunningInstance): boolean {
    return this.#voteRecovery.silent(running.instance, running.ballot.regency);
  }
}
