/**
 * What the parts of the core share: which replica this is, the time of the last tick, and the effects of the step in progress. Each
 * asynchronous effect has a number, its *ticket*, and the input that answers the effect has the same ticket. In the step of this input, the
 * core calls the function that waits for the answer.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import { FOUNDING_LEVEL, LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import type { Crypto, Signer } from "../../../protocol/crypto/contract.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../../protocol/ordering/view.ts";
import { Clocks } from "./clocks.ts";
import type {
  Authenticate,
  ConsensusOptions,
  CoreRecord,
  Effect,
  Settled,
  SignatureCheck,
  Ticket,
} from "./contract.ts";

/** The messages that a replica may send while it is not a member of the view. */
const OBSERVERS_SAY: ReadonlySet<Message["type"]> = new Set(["FETCH_BATCH", "FETCH_HISTORY", "FETCH_OFFER", "BATCH"]);

export interface ContextOptions {
  readonly view: View;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly signer: Signer;
  readonly authenticate: Authenticate;
  readonly settled: Settled;
  readonly options: ConsensusOptions;
  /** The first instance of the view. */
  readonly firstInstance: number;
  /** Returns the view in which an instance is ordered, as far as this replica knows the chain of views. */
  readonly viewAt: (instance: number) => View;
  /** This replica is cautious until this time (caution.ts). The value comes from the previous view. */
  readonly cautiousUntilUs?: number;
  /** The newest level that this replica knows. It is the newest level of this release, unless a test sets another one. */
  readonly levelNewest?: number;
  /**
   * Returns the level in force. Without this function, the level is 0. The core must use the level only to decide whether this replica
   * votes for a proposal.
   */
  readonly level?: () => number;
  /** Returns the agreed time at which the service wants the next batch, or null if it wants none (`Service.wakeMs`). */
  readonly wakeMs?: () => number | null;
  /** Returns the agreed time of the last executed batch. */
  readonly executedMs?: () => number;
  /** The requests that a new cluster orders before anything else (founding.ts). */
  readonly foundingUpgrades?: readonly Request[];
}

export class CoreContext {
  readonly view: View;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly signer: Signer;
  readonly authenticate: Authenticate;
  readonly settled: Settled;
  readonly options: ConsensusOptions;
  readonly firstInstance: number;
  readonly viewAt: (instance: number) => View;
  readonly levelNewest: number;
  readonly level: () => number;
  readonly wakeMs: () => number | null;
  readonly executedMs: () => number;
  readonly foundingUpgrades: readonly Request[];
  #observes: boolean;
  readonly clocks: Clocks;
  nowUs = 0;
  /** The wall clock in milliseconds since 1970, corrected by the clocks of the other members if it is wrong. */
  wallMs = 0;
  /**
   * The correction of this replica's clock in milliseconds. It comes from the clocks of the other members, and is 0 unless this replica's
   * clock is wrong.
   */
  clockCorrectionMs = 0;
  #effects: Effect[] = [];
  #nextTicket: Ticket = 1;
  readonly #journaling = new Map<Ticket, () => void>();
  /** The journal writes that wait between `holdJournal` and `releaseJournal`, in order. Null if journal writes do not have to wait. */
  #held: (() => void)[] | null = null;
  readonly #verifying = new Map<Ticket, (valid: readonly boolean[]) => void>();

  constructor(options: ContextOptions) {
    this.view = options.view;
    this.self = options.self;
    this.crypto = options.crypto;
    this.signer = options.signer;
    this.authenticate = options.authenticate;
    this.settled = options.settled;
    this.options = options.options;
    this.firstInstance = options.firstInstance;
    this.viewAt = options.viewAt;
    this.levelNewest = options.levelNewest ?? LEVEL_NEWEST;
    this.level = options.level ?? (() => FOUNDING_LEVEL);
    this.wakeMs = options.wakeMs ?? (() => null);
    this.executedMs = options.executedMs ?? (() => 0);
    this.foundingUpgrades = options.foundingUpgrades ?? [];
    this.#observes = !memberOf(options.view, options.self);
    this.clocks = new Clocks({ view: options.view, toleranceMs: options.options.clockDriftMs / 2 });
  }

  timePassed({ nowUs, wallMs }: { readonly nowUs: number; readonly wallMs: number }): void {
    this.nowUs = nowUs;
    this.clockCorrectionMs = this.clocks.correctionMs(wallMs, nowUs);
    this.wallMs = wallMs + this.clockCorrectionMs;
  }

  /**
   * Tells one member, or all members, the time on this replica's clock. The correction is left out, because it comes from the clocks of the
   * others.
   */
  tellClock(regency: number, to?: ReplicaId): void {
    const wallMs = Math.max(0, this.wallMs - this.clockCorrectionMs);
    const message: Message = { type: "CLOCK", view: this.view.id, regency, wallMs };
    if (to === undefined) this.broadcast(message);
    else this.send(to, message);
  }

  get cluster(): Digest {
    return this.view.cluster;
  }

  emit(effect: Effect): void {
    this.#effects.push(effect);
  }

  /**
   * True if this replica is not a member of the view: it has not joined yet, or it has left. Then it only follows the other replicas, and
   * sends nothing that could influence a decision.
   */
  get observes(): boolean {
    return this.#observes;
  }

  /** Call this when the view is over. Nothing that this replica sends in this view counts any more. */
  viewOver(): void {
    this.#observes = true;
  }

  send(to: ReplicaId, message: Message): void {
    if (this.#observes && !OBSERVERS_SAY.has(message.type)) return;
    this.#effects.push({ type: "send", to, message });
  }

  broadcast(message: Message): void {
    if (this.#observes && !OBSERVERS_SAY.has(message.type)) return;
    this.#effects.push({ type: "broadcast", message });
  }

  /**
   * Delays all journal records except those of the type `forgotten`. After each start, this replica compares the end of its journal with
   * the votes that other members have received from it (vote-recovery.ts). If the replica crashes before `releaseJournal`, the next start
   * needs the same end of the journal for this comparison.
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

  /**
   * Writes records, and calls `then` once they are on disk. The steps are: the effect `journal` -> the driver (`Driver.#journal`) ->
   * storage/journal/journal.ts -> the input `journaled` -> `then`. After `holdJournal`, the records wait here first, until `releaseJournal`.
   */
  journal(records: readonly CoreRecord[], then: () => void): void {
    if (this.#held) this.#held.push(() => this.journalNow(records, then));
    else this.journalNow(records, then);
  }

  /** Writes records to the journal immediately, even after `holdJournal`. Calls `then` once they are on disk. */
  journalNow(records: readonly CoreRecord[], then: () => void): void {
    const ticket = this.#nextTicket++;
    this.#journaling.set(ticket, then);
    this.#effects.push({ type: "journal", ticket, records });
  }

  /**
   * Checks signatures, and calls `then` with the results. The steps are: the effect `verify` -> the driver (`Driver.#perform`) ->
   * ports/verifier.ts -> the input `verified` -> `then`.
   */
  verify(checks: readonly SignatureCheck[], then: (valid: readonly boolean[]) => void): void {
    const ticket = this.#nextTicket++;
    this.#verifying.set(ticket, then);
    this.#effects.push({ type: "verify", ticket, checks });
  }

  journaled(ticket: Ticket): void {
    const then = this.#journaling.get(ticket);
    assert(then, "journaled: unknown ticket");
    this.#journaling.delete(ticket);
    then();
  }

  verified(ticket: Ticket, valid: readonly boolean[]): void {
    const then = this.#verifying.get(ticket);
    assert(then, "verified: unknown ticket");
    this.#verifying.delete(ticket);
    then(valid);
  }

  takeEffects(): Effect[] {
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  member(id: ReplicaId): Member {
    const member = memberOf(this.view, id);
    assert(member, `replica ${id} is not a member`);
    return member;
  }
}
