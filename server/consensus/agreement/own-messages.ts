/**
 * This replica's messages in unfinished rounds, which are resent unchanged after a restart or on a new link (protocol
 * section 4, "Restart rules").
 *
 * Invariants
 * 1. The *clean-stop record*, written to the journal at a clean stop, has every PROPOSE and WRITE of these rounds,
 *    and the early PROPOSE.
 * 2. An ACCEPT is sent and counted after a restart only by a member, and only if its record is on disk and from the
 *    installed regency.
 * 3. An early PROPOSE becomes the proposal of its instance, so the leader makes no second one.
 * 4. Nothing is repeated while the journal is known to be lost or restored.
 */
import { EMPTY } from "../../../protocol/base/bytes.ts";
import { assert, isRejection } from "../../../protocol/base/errors.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { leaderOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Chain } from "./chain.ts";
import type { AgreementContext } from "./context.ts";
import { isOrderingMessage, type OrderingMessage } from "./future-messages.ts";
import type { Permission } from "./permission.ts";
import { trustedProposal } from "./proposal.ts";
import { acceptMessage } from "./records.ts";
import type { Start } from "./restart.ts";
import type { Accept, RunningInstance } from "./running-instance.ts";
import type { ViewEnd } from "./view-end.ts";
import type { VoteRecovery } from "./vote-recovery.ts";

export class OwnMessages {
  readonly #context: AgreementContext;
  readonly #chain: Chain;
  readonly #viewEnd: ViewEnd;
  readonly #permission: Permission;
  readonly #voteRecovery: VoteRecovery;
  /** The ACCEPT for the last decided instance, which others may still need. */
  #lastAccept: Accept | null = null;
  /** The PROPOSE and WRITE for the last decided instance, resent in case the others need a lagging member's ACCEPT. */
  #lastVotes: readonly OrderingMessage[] = [];
  #restored: readonly OrderingMessage[] = [];
  /** The early proposal for the instance after the running one. */
  #early: { readonly message: MessageOf<"PROPOSE">; readonly requests: readonly Request[] } | null = null;

  constructor(
    context: AgreementContext,
    chain: Chain,
    viewEnd: ViewEnd,
    permission: Permission,
    voteRecovery: VoteRecovery,
  ) {
    this.#context = context;
    this.#chain = chain;
    this.#viewEnd = viewEnd;
    this.#permission = permission;
    this.#voteRecovery = voteRecovery;
  }

  // ---- while running

  writeSent(place: { readonly instance: number; readonly regency: number }): void {
    assert(this.#voteRecovery.active, "a passive replica sends no WRITE");
    // Otherwise a late answer that shows this vote would be taken as proof of a restored disk.
    this.#voteRecovery.accountFor(place);
  }

  acceptSent({ instance }: RunningInstance, accept: Accept): void {
    assert(!this.#voteRecovery.forgotten, "a replica with a lost journal sends no ACCEPT");
    // In cft mode, the answers show ACCEPTs instead of WRITEs.
    if (this.#context.view.mode === "cft") this.#voteRecovery.accountFor(accept);
    // The others' votes can decide an instance before this ACCEPT is sent, in which case `decided` has missed it.
    if (instance === this.#chain.lastDecided.instance) this.#lastAccept = accept;
  }

  decided(decided: RunningInstance): void {
    this.#lastVotes = this.#votesIn(decided);
    this.#lastAccept = decided.round.ownAccept;
  }

  /**
   * The PROPOSE and the WRITE. Under rotating leaders, the leader of the next instance must not repeat this PROPOSE.
   */
  #votesIn({ round, instance }: RunningInstance): OrderingMessage[] {
    const { view, self } = this.#context;
    const proposed = leaderOf(view, round.regency, instance) === self ? round.proposal?.message : null;
    return [proposed, round.ownWrite].filter((message) => !!message);
  }

  regencyInstalled(): void {
    this.#lastAccept = null;
    this.#lastVotes = [];
    this.#restored = [];
    this.#early = null;
  }

  get proposedEarly(): boolean {
    return this.#early !== null || this.#restored.some(({ instance }) => instance > this.#chain.running.instance);
  }

  sendEarly(message: MessageOf<"PROPOSE">, requests: readonly Request[]): void {
    assert(!this.#early && message.instance === this.#chain.running.instance + 1, "one proposal is one instance early");
    this.#early = { message, requests };
    this.#context.broadcast(message);
  }

  /**
   * Call after a decision, to make the pipelined proposal the current one. If another batch was decided, a quorum has
   * left the regency, so this is harmless.
   */
  resumeEarly(): void {
    if (this.#early) this.#takeUp(this.#early.message, this.#early.requests);
    this.#early = null;
  }

  #takeUp(message: MessageOf<"PROPOSE">, requests?: readonly Request[]): void {
    const candidate = this.#chain.addCandidate(message.batch, requests);
    assert(!isRejection(candidate), "a proposal of our own is malformed");
    this.#chain.running.round.proposal = trustedProposal(this.#context, message, candidate);
  }

  resend(to: ReplicaId, voted: readonly RunningInstance[]): void {
    // These messages may come from a restored journal, and the replica must stay passive until it has recovered.
    if (this.#voteRecovery.forgotten) return;
    for (const message of this.#lastVotes) this.#context.send(to, message);
    if (this.#lastAccept) this.#context.send(to, this.#lastAccept);
    for (const each of voted) {
      for (const message of this.#votesIn(each)) this.#context.send(to, message);
      if (each.round.ownAccept) this.#context.send(to, each.round.ownAccept);
    }
    if (this.#early) this.#context.send(to, this.#early.message);
  }

  // ---- clean stop and restart

  /**
   * The messages to save at a clean shutdown. Null if some may have been forgotten in a crash, so that the next start
   * abstains too.
   */
  atStop(voted: readonly RunningInstance[]): readonly OrderingMessage[] | null {
    const { running } = this.#chain;
    if (this.#permission.hides(running)) return null;
    const messages = voted.flatMap((each) => this.#votesIn(each));
    if (this.#early) messages.push(this.#early.message);
    // Restored messages of a later instance are in no round yet, so a second clean stop would forget them.
    messages.push(...this.#restored.filter((message) => message.instance > running.instance));
    return messages;
  }

  resume(start: Start): void {
    this.#restored = start.resend.filter(isOrderingMessage);
    this.resumeSent();
    this.#resumeAccept(start);
  }

  /**
   * Puts restored messages into the running round. They may be for the next instance, so this runs after every
   * decision.
   */
  resumeSent(): void {
    if (this.#voteRecovery.forgotten) return;
    const { round, instance } = this.#chain.running;
    for (const message of this.#restored) {
      if (message.instance !== instance || message.regency !== round.regency) continue;
      if (message.type === "WRITE") {
        // As part of the round, the WRITE keeps this replica from voting for another batch there.
        const { digest, signature } = message;
        round.ownWrite = message;
        round.writes.add({ sender: this.#context.self, digest, signature, standing: "valid" });
      } else if (message.type === "PROPOSE") this.#takeUp(message);
      this.#context.broadcast(message);
    }
  }

  /** Restores the newest accept record after a restart. Its certificate was already verified during startup. */
  #resumeAccept({ newest, newestAccepted, forgotten, regency: installed }: Start): void {
    const { running } = this.#chain;
    if (newest?.instance === running.instance) {
      // The batch is journaled but not known to be decided. After a crash of all replicas, only journals still have it.
      const candidate = this.#chain.addCandidate(newest.batch);
      const fits = !isRejection(candidate) && candidate.digest === newest.digest;
      assert(fits, "the newest journal record contradicts the history");
      const certified = newestAccepted?.instance === newest.instance;
      running.lastRecord = { digest: newest.digest, certification: null, certified, durable: true };
    }
    // A passive replica must not vote, a non-member's ACCEPT must not count toward a quorum, and no vote may be sent in
    // a regency that this replica has left.
    if (forgotten || this.#context.observes || !newestAccepted || newestAccepted.regency !== installed) return;
    const { instance, digest, regency } = newestAccepted;
    const plain = acceptMessage(this.#context.view.id, regency, newestAccepted);
    const endsView = (this.#chain.candidate(instance, digest)?.next ?? null) !== null;
    // The last batch of a view needs signed ACCEPTs, which form the view link. `ViewEnd` counts them, not the round.
    const accept = endsView ? this.#viewEnd.sign(plain) : plain;
    if (accept.type === "SIGNED_ACCEPT") this.#viewEnd.own(accept);
    // The ACCEPT may never have left before the restart, and the others may need it even if the instance is decided
    // here. For older instances they fetch the log.
    if (instance === running.instance) {
      running.round.certification = { instance, digest, votes: [], verified: true, journaled: true };
      running.round.ownAccept = accept;
      const { self } = this.#context;
      if (!endsView) running.round.accepts.add({ sender: self, digest, signature: EMPTY, standing: "valid" });
    } else if (instance === this.#chain.lastDecided.instance) this.#lastAccept = accept;
    else return;
    this.#context.broadcast(accept);
  }
}
