/**
 * What the parts of the core share:
 * - the view, this replica's identity and options, and the time of the last input;
 * - the effects of the running step. An asynchronous effect has a *ticket*; the input that answers it carries the same ticket and runs the
 *   continuation;
 * - the list of parts that receive events (`tell`), and measurements that several of them use (`arrivals`, `writes`, `repeats`, `clocks`);
 * - synchronous queries of the driver, which are not inputs: `authenticate`, `settled`, `level`, `foundingUpgrade`, `wakeMs`, `executedMs`, `viewAt` and `links`.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import type { Crypto, Signer } from "../../../protocol/crypto/contract.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { linkBytesPerSMin } from "../../../protocol/ordering/progress.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../../protocol/ordering/view.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import { Arrivals } from "./arrivals.ts";
import { Clocks } from "./clocks.ts";
import type {
  Authenticate,
  ConsensusOptions,
  CoreRecord,
  Effect,
  LinkFacts,
  Settled,
  SignatureCheck,
  Ticket,
} from "./contract.ts";
import { JournalWrites } from "./journal-writes.ts";
import { Repeats } from "./link-budget.ts";
import type { Listener } from "./listener.ts";
import { SentVotes } from "../agreement/sent-votes.ts";

/** The only messages that a non-member may send. */
const OBSERVERS_SAY: ReadonlySet<Message["type"]> = new Set(["FETCH_BATCH", "FETCH_HISTORY", "FETCH_OFFER", "BATCH"]);

const NO_EFFECTS: readonly Effect[] = [];

export interface ContextOptions {
  readonly view: View;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly signer: Signer;
  readonly authenticate: Authenticate;
  readonly settled: Settled;
  readonly options: ConsensusOptions;
  readonly firstInstance: number;
  readonly viewAt: (instance: number) => View;
  /** Carried over from the previous view (caution.ts). */
  readonly cautiousUntilUs: number;
  readonly levelNewest: number;
  /** The level in force. It may affect what this replica proposes, votes for and reports, but not whether a certificate or decision counts. */
  readonly level: () => number;
  readonly wakeMs: () => number | null;
  /** Whether the cluster orders an empty batch at its start (wake-time.ts). */
  readonly wantsFirstBatch: boolean;
  readonly executedMs: () => number;
  /** The UPGRADE that a new cluster needs next, if any (server/replica/founding.ts). */
  readonly foundingUpgrade: () => Request | null;
  readonly links: () => LinkFacts | null;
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
  readonly wantsFirstBatch: boolean;
  readonly executedMs: () => number;
  readonly foundingUpgrade: () => Request | null;
  /** T as configured, without its doublings. */
  readonly requestTimeoutUs: number;
  readonly linkBytesPerSMin: number;
  /** The size limit of a priority batch of small requests: what a link at the minimum rate carries in T. */
  readonly priorityBytesMax: number;
  readonly links: () => LinkFacts | null;
  readonly arrivals: Arrivals;
  readonly writes = new JournalWrites();
  readonly repeats: Repeats = new Repeats(this);
  #observes: boolean;
  readonly clocks: Clocks;
  listeners: readonly Listener[] = [];
  /** A recent leader change whose STOPs took longer than T, although no member was absent. A fast instance ends it. */
  slowChange: { readonly tookUs: number; readonly untilUs: number } | null = null;
  nowUs = 0;
  /** The wall clock, with `clockCorrectionMs` applied. */
  wallMs = 0;
  /** 0 unless the other members show that this clock is wrong (clocks.ts). */
  clockCorrectionMs = 0;
  readonly #sentVotes = new SentVotes();
  #effects: Effect[] = [];
  #nextTicket: Ticket = 1;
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
    this.levelNewest = options.levelNewest;
    this.level = options.level;
    this.wakeMs = options.wakeMs;
    this.wantsFirstBatch = options.wantsFirstBatch;
    this.executedMs = options.executedMs;
    this.foundingUpgrade = options.foundingUpgrade;
    this.linkBytesPerSMin = linkBytesPerSMin(options.options, options.view);
    this.requestTimeoutUs = options.options.requestTimeoutMs * 1_000;
    this.priorityBytesMax = Math.min(
      options.options.batchBytesMax,
      (this.linkBytesPerSMin * this.requestTimeoutUs) / 1e6,
    );
    this.links = options.links;
    this.arrivals = new Arrivals(this, this.linkBytesPerSMin);
    this.#observes = !memberOf(options.view, options.self);
    this.clocks = new Clocks({ view: options.view, toleranceMs: options.options.clockDriftMs / 2 });
  }

  timePassed({ nowUs, wallMs }: { readonly nowUs: number; readonly wallMs: number }): void {
    this.nowUs = nowUs;
    this.clockCorrectionMs = this.clocks.correctionMs(wallMs, nowUs);
    this.wallMs = wallMs + this.clockCorrectionMs;
  }

  /** Sends the uncorrected clock, because the correction is derived from the other members' clocks. */
  tellClock(regency: number, to?: ReplicaId): void {
    const wallMs = Math.max(0, this.wallMs - this.clockCorrectionMs);
    const message: Message = { type: "CLOCK", view: this.view.id, regency, wallMs };
    if (to === undefined) this.broadcast(message);
    else this.send(to, message);
  }

  /** The time that a leader gets for fetching an announced request (forwarding/missing-requests.ts). */
  readonly fetchUs = (bytes: number): number => this.requestTimeoutUs * TIMES_T.fetch + this.arrivals.transferUs(bytes);

  get cluster(): Digest {
    return this.view.cluster;
  }

  tell(event: (listener: Listener) => void): void {
    for (const listener of this.listeners) event(listener);
  }

  emit(effect: Effect): void {
    this.#effects.push(effect);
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
    this.#effects.push({ type: "send", to, message });
  }

  broadcast(message: Message): void {
    if (this.#observes && !OBSERVERS_SAY.has(message.type)) return;
    this.#sentVotes.check(message);
    this.#effects.push({ type: "broadcast", message });
  }

  /**
   * Delays journal writes until `releaseJournal`. Vote recovery compares the journal's end with the votes that peers report, and a write
   * followed by a crash would invalidate that comparison.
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
    this.writes.begin(ticket, this.nowUs, then);
    this.#effects.push({ type: "journal", ticket, records });
  }

  verify(checks: readonly SignatureCheck[], then: (valid: readonly boolean[]) => void): void {
    const ticket = this.#nextTicket++;
    this.#verifying.set(ticket, then);
    this.#effects.push({ type: "verify", ticket, checks });
  }

  journaled(ticket: Ticket): void {
    this.writes.end(ticket, this.nowUs);
  }

  verified(ticket: Ticket, valid: readonly boolean[]): void {
    const then = this.#verifying.get(ticket);
    assert(then, "verified: unknown ticket");
    this.#verifying.delete(ticket);
    then(valid);
  }

  takeEffects(): readonly Effect[] {
    const effects = this.#effects;
    if (effects.length === 0) return NO_EFFECTS;
    this.#effects = [];
    return effects;
  }

  member(id: ReplicaId): Member {
    const member = memberOf(this.view, id);
    assert(member, `replica ${id} is not a member`);
    return member;
  }
}
