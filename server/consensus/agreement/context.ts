/**
 * What the parts of agreement share: the view, this replica's identity, and the way to the network, the journal and the
 * verifier. An asynchronous effect has a *ticket*; the input that answers it carries the same ticket, and runs the
 * continuation.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import type { Crypto, Signer } from "../../../protocol/crypto/contract.ts";
import type { SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../../protocol/ordering/view.ts";
import type { AgreementEffect, CoreRecord, Ticket } from "./effects.ts";
import type { AgreementListener } from "./listener.ts";
import { SentVotes } from "./sent-votes.ts";

/** The only messages that a non-member may send. */
const OBSERVERS_SAY: ReadonlySet<Message["type"]> = new Set(["FETCH_BATCH", "FETCH_HISTORY", "FETCH_OFFER", "BATCH"]);

export interface AgreementOptions {
  readonly view: View;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly signer: Signer;
  readonly firstInstance: number;
  readonly levelNewest: number;
  /**
   * The level in force. It may affect what this replica proposes, votes for and reports, but not whether a certificate
   * or decision counts.
   */
  readonly level: () => number;
  /** The UPGRADE that a new cluster needs next, if any (server/replica/founding.ts). */
  readonly foundingUpgrade: () => Request | null;
}

export abstract class AgreementContext {
  readonly view: View;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly signer: Signer;
  readonly firstInstance: number;
  readonly levelNewest: number;
  readonly level: () => number;
  readonly foundingUpgrade: () => Request | null;
  /** The monotonic time of the last input. */
  nowUs = 0;
  #observes: boolean;
  readonly #sentVotes = new SentVotes();
  #nextTicket: Ticket = 1;
  #held: (() => void)[] | null = null;
  readonly #writing = new Map<Ticket, () => void>();
  readonly #verifying = new Map<Ticket, (valid: readonly boolean[]) => void>();

  constructor(options: AgreementOptions) {
    this.view = options.view;
    this.self = options.self;
    this.crypto = options.crypto;
    this.signer = options.signer;
    this.firstInstance = options.firstInstance;
    this.levelNewest = options.levelNewest;
    this.level = options.level;
    this.foundingUpgrade = options.foundingUpgrade;
    this.#observes = !memberOf(options.view, options.self);
  }

  abstract tell(event: (listener: AgreementListener) => void): void;

  abstract emit(effect: AgreementEffect): void;

  get cluster(): Digest {
    return this.view.cluster;
  }

  /** True for a non-member, which only follows and sends nothing that could influence a decision. */
  get observes(): boolean {
    return this.#observes;
  }

  viewOver(): void {
    this.#observes = true;
  }

  send(to: ReplicaId, message: Message): void {
    if (this.#observes && !OBSERVERS_SAY.has(message.type)) return;
    this.emit({ type: "send", to, message });
  }

  broadcast(message: Message): void {
    if (this.#observes && !OBSERVERS_SAY.has(message.type)) return;
    this.#sentVotes.check(message);
    this.emit({ type: "broadcast", message });
  }

  /**
   * Delays journal writes until `releaseJournal`. Vote recovery compares the journal's end with the votes that peers
   * report, and a write followed by a crash would invalidate that comparison.
   */
  holdJournal(): void {
    this.#held ??= [];
  }

  get holdsJournal(): boolean {
    return this.#held !== null;
  }

  releaseJournal(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const journal of held) journal();
  }

  /** Calls `then` once the records are on disk. */
  journal(records: readonly CoreRecord[], then: () => void): void {
    if (this.#held) this.#held.push(() => this.journalNow(records, then));
    else this.journalNow(records, then);
  }

  journalNow(records: readonly CoreRecord[], then: () => void): void {
    const ticket = this.#nextTicket++;
    this.#writing.set(ticket, then);
    this.emit({ type: "journal", ticket, records });
  }

  verify(checks: readonly SignatureCheck[], then: (valid: readonly boolean[]) => void): void {
    const ticket = this.#nextTicket++;
    this.#verifying.set(ticket, then);
    this.emit({ type: "verify", ticket, checks });
  }

  journaled(ticket: Ticket): void {
    const then = this.#writing.get(ticket);
    assert(then, "journaled: unknown ticket");
    this.#writing.delete(ticket);
    then();
  }

  verified(ticket: Ticket, valid: readonly boolean[]): void {
    const then = this.#verifying.get(ticket);
    assert(then, "verified: unknown ticket");
    this.#verifying.delete(ticket);
    then(valid);
  }

  member(id: ReplicaId): Member {
    const member = memberOf(this.view, id);
    assert(member, `replica ${id} is not a member`);
    return member;
  }
}
