/**
 * The logic of a state transfer (protocol section 6, "Large gap"), without I/O: `step(input)` returns effects. The
 * steps, each with its effect and the input that reports its completion:
 * 1. All members are asked repeatedly what they offer: `FETCH_OFFER`, answered by `OFFER` (offers.ts).
 * 2. One member is chosen as the donor of a checkpoint (donor-search.ts).
 * 3. Its chunks are fetched (checkpoint-fetch.ts) and written: `stage`, then `staged`. Meanwhile the log above the
 *    checkpoint is fetched from the other members (log-fetch.ts).
 * 4. The chunks become a state on which batches can be executed: `complete`, then `completed`.
 * 5. The log is executed up to the next instance where another member signed a root: `replay`, then `replayed`.
 * 6. The root of the state is computed there and compared: `computeRoot`, then `root` (confirmers.ts).
 * 7. Steps 5 and 6 repeat until f others have the same roots: the state is `believed`. The rest of the log is executed:
 *    `replay`.
 * 8. The state is `accepted`.
 *
 * A donor that lies or stalls is dropped (`discard`, then `discarded`), and the transfer continues at step 2. If in
 * step 5 the only roots are directly above the proven log, the batch of that instance is tried (trial.ts).
 *
 * Invariant: a donor is excluded permanently only with proof against it: its bytes contradict themselves or the proven
 * history, or W others have different roots. attempt.ts has the invariants of steps 3 to 7, and phases.ts the phases.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import type { DebugLog } from "../../protocol/base/debug-log.ts";
import { assert, assertNever, type QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { SignatureCheck, ViewAt } from "../../protocol/ordering/certificate.ts";
import { ROUTES } from "../../protocol/ordering/message-routes.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import { linkBytesPerSMin } from "../../protocol/ordering/progress.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { Attempt, type AttemptOutcome } from "./attempt.ts";
import type { DonorChoice } from "./donor-choice.ts";
import { DonorSearch } from "./donor-search.ts";
import { LogFetch } from "./log-fetch.ts";
import { Offers } from "./offers.ts";
import { Patience } from "./patience.ts";
import { assertTransition, type Phase, TRANSFER_TRANSITIONS } from "./phases.ts";
import { ProvenLog } from "./proven-log.ts";
import type { StagingReport, TransferEffect, TransferInput, TransferPort, TransferState } from "./transfer-contract.ts";

const OFFER_INTERVAL_US = 1_000_000;
const LOG_BUFFER_BYTES_MAX = 32 * 1024 * 1024;

export interface StateTransferOptions {
  readonly view: View;
  readonly viewAt: ViewAt;
  /** The cluster's first view, which is part of every root. */
  readonly genesis: View;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly bandwidthMbitMin: number;
  readonly rendezvousBytesMin?: number | undefined;
  /** The limits that earlier transfers have reached. */
  readonly patience?: Patience | undefined;
  readonly diskFreeBytes?: number | undefined;
  readonly logBufferBytesMax?: number;
  readonly debug?: DebugLog;
}

export class StateTransfer {
  readonly #options: StateTransferOptions;
  readonly #offers: Offers;
  readonly #donors: DonorSearch;
  readonly #log: ProvenLog;
  readonly #logFetch: LogFetch;
  readonly #port: TransferPort;
  #effects: TransferEffect[] = [];
  readonly #verifications = new Map<number, (valid: readonly boolean[]) => void>();
  #lastTicket = 0;
  #nowUs = 0;
  #held = new Map<Digest, number>();
  #offersAskedUs = Number.NEGATIVE_INFINITY;
  #phase: Phase<Attempt> = { type: "searching" };
  /** Whether the attempt's checkpoint was confirmed when it was chosen. */
  #isCommon = false;
  readonly #sources = new Set<ReplicaId>();
  /** The members whose data this process could not handle, by error code. */
  readonly #unsupported = new Map<string, Set<ReplicaId>>();

  constructor(options: StateTransferOptions) {
    this.#options = options;
    const { view } = options;
    this.#port = {
      linkBytesPerSMin: linkBytesPerSMin(options, view),
      debug: options.debug,
      nowUs: () => this.#nowUs,
      send: (to, message) => this.#effects.push({ type: "send", to, message }),
      verify: (checks, then) => this.#verify(checks, then),
      blame: (replica, code, final) => this.#effects.push({ type: "blame", replica, code, final }),
    };
    this.#offers = new Offers(view, options.viewAt, this.#port);
    this.#log = new ProvenLog(options.logBufferBytesMax ?? LOG_BUFFER_BYTES_MAX);
    this.#donors = new DonorSearch({
      ...options,
      offers: this.#offers,
      patience: options.patience ?? new Patience(),
      nowUs: () => this.#nowUs,
      holdsChunks: () => this.#held.size > 0,
      servesLog: (member, from) => this.#logFetch.serves(member, from),
    });
    this.#logFetch = new LogFetch({
      ...options,
      port: this.#port,
      offers: this.#offers,
      log: this.#log,
      proven: (from) => {
        this.#sources.add(from);
        this.#phase.attempt?.onLog();
      },
    });
  }

  get state(): TransferState {
    const { attempt } = this.#phase;
    const sources = this.#options.view.members.map(({ id }) => id).filter((id) => this.#sources.has(id));
    const { bytes = 0, receivedBytes = 0, partialBytes = 0 } = attempt?.fetch ?? {};
    const bytesTotal = attempt?.header.bytes ?? 0;
    return {
      phase: this.#finished && attempt ? "install" : (attempt?.phase ?? "offers"),
      donor: attempt?.donor ?? null,
      sources,
      instance: attempt?.place.instance ?? 0,
      target: this.#offers.target,
      bytes,
      bytesTotal,
      receivedBytes: receivedBytes + partialBytes + this.#logFetch.requests.receivedBytes,
      missingBytes: Math.max(0, bytesTotal - bytes - partialBytes) + this.#logFetch.missingBytes,
      replays: !this.#isCommon && this.#offers.target > (attempt?.header.instance ?? 0),
      fetched: attempt?.fetch.complete ?? false,
    };
  }

  /** The effects must be performed in order. Not reentrant. */
  step(input: TransferInput): readonly TransferEffect[] {
    this.#effects = [];
    if (!this.#finished) this.#take(input);
    if (!this.#finished && input.type !== "progress") this.#advance();
    return this.#effects;
  }

  get #finished(): boolean {
    return this.#phase.type === "finished";
  }

  #enter(next: Phase<Attempt>): void {
    assertTransition(TRANSFER_TRANSITIONS, this.#phase.type, next.type);
    this.#phase = next;
  }

  #take(input: TransferInput): void {
    switch (input.type) {
      case "started":
        this.#nowUs = input.nowUs;
        this.#donors.start(input);
        this.#held = new Map(input.held);
        this.#offers.forgetRootsBelow(input.instance);
        return;
      case "tick":
        this.#nowUs = Math.max(this.#nowUs, input.nowUs);
        return;
      case "message":
        this.#onMessage(input.from, input.message);
        return;
      case "progress":
        this.#logFetch.requests.onProgress(input.from, input.progress);
        this.#phase.attempt?.fetch.onProgress(input.from, input.progress);
        this.#phase.attempt?.trial.onProgress(input.from, input.progress);
        return;
      case "connected":
        this.#logFetch.requests.connected(input.peer);
        this.#phase.attempt?.fetch.reconnected(input.peer);
        this.#askOffer(input.peer);
        return;
      case "disconnected":
        this.#logFetch.requests.disconnected(input.peer);
        return;
      case "verified": {
        const then = this.#verifications.get(input.ticket);
        this.#verifications.delete(input.ticket);
        then?.(input.valid);
        return;
      }
      case "discarded":
        this.#enter({ type: "searching" });
        this.#held = new Map(input.held);
        return;
      default:
        this.#onReport(input);
    }
  }

  /** Ignored if the donor was dropped meanwhile: `discarded` will report which chunks are on disk. */
  #onReport(input: Exclude<StagingReport, { type: "discarded" }>): void {
    const { attempt } = this.#phase;
    if (!attempt) return;
    attempt.progressed();
    switch (input.type) {
      case "staged":
        attempt.onStaged(input.digests);
        return;
      case "completed":
      case "replayed":
      case "root":
        attempt.onReport(input);
        return;
      case "tried":
        // The confirmer supplied this batch, so the donor stays.
        if (input.unsupported) this.#countUnsupported(attempt.trial.excuse(), input.unsupported);
        attempt.onReport(input);
        return;
      case "unusable":
        this.#end(attempt, { type: "lied", code: "CHECKPOINT_UNUSABLE" });
        return;
      case "unsupported":
        this.#countUnsupported(attempt.donor, input.error);
        if (!this.#finished) this.#drop(attempt, input.error.code);
        return;
      default:
        assertNever(input);
    }
  }

  /**
   * One member can make up a level or a state that fills the heap, so the transfer ends only after W have shown one.
   */
  #countUnsupported(member: ReplicaId, error: QuorateError): void {
    const members = this.#unsupported.getOrInsert(error.code, new Set()).add(member);
    if (members.size >= this.#options.view.weakQuorum) this.#finish({ type: "unsupported", error });
  }

  #onMessage(from: ReplicaId, message: Message): void {
    const { view, self } = this.#options;
    // Former members and invited replicas have links too, but the bound of f faulty ones covers only the members.
    if (from === self || !memberOf(view, from)) return;
    // From another view, only messages that carry their own proof count.
    if (message.view !== view.id && ROUTES[message.type].senders !== "members") return;
    const { attempt } = this.#phase;
    switch (message.type) {
      case "OFFER":
        this.#donors.offered(from);
        this.#offers.onOffer(from, message);
        return;
      case "ROOT":
        this.#offers.onRoot(from, message);
        return;
      case "STATUS":
        this.#offers.onStatus(from, message);
        return;
      case "HISTORY":
        attempt?.trial.onHistory(from, message);
        this.#logFetch.onHistory(from, message);
        return;
      case "MANIFEST":
      case "CHUNK":
        if (attempt) this.#end(attempt, attempt.fetch.onAnswer(from, message));
        return;
      default:
      // Votes and requests are ignored during a transfer.
    }
  }

  // ---- offers and donors

  #askOffer(to: ReplicaId): void {
    const { view, self } = this.#options;
    if (to === self) return;
    const rootsFrom = this.#phase.attempt?.rootsFrom(to) ?? this.#donors.rootsFrom;
    const message = { type: "FETCH_OFFER", view: view.id, regency: 0, rootsFrom } as const;
    this.#port.send(to, message);
  }

  #begin(choice: DonorChoice): void {
    const attempt = new Attempt(choice, {
      ...this.#options,
      port: this.#port,
      offers: this.#offers,
      held: this.#held,
      donors: this.#donors,
      log: this.#log,
      logFetch: this.#logFetch,
      emit: (effect) => this.#effects.push(effect),
    });
    this.#enter({ type: "attempting", attempt });
    this.#isCommon = this.#donors.isCommon(choice.donor, choice.header);
    this.#log.rebase(choice.header.instance);
    this.#effects.push({ type: "chosen", donor: choice.donor, header: choice.header });
  }

  #drop(attempt: Attempt, code: string): void {
    // Verified chunks stay valid for the next donor, so those still in memory are written first.
    attempt.fetch.flush();
    this.#donors.dropped(attempt.donor);
    this.#enter({ type: "discarding" });
    // This lowers the floor again, because the next donor's checkpoint may be older than the dropped state.
    this.#offers.forgetRootsBelow(this.#donors.position);
    this.#effects.push({ type: "dropped", donor: attempt.donor, code }, { type: "discard" });
  }

  // ---- advancing the transfer

  #advance(): void {
    const intervalUs = this.#phase.attempt ? OFFER_INTERVAL_US : Math.min(this.#donors.expectedUs, OFFER_INTERVAL_US);
    if (this.#nowUs - this.#offersAskedUs >= intervalUs) {
      this.#offersAskedUs = this.#nowUs;
      for (const member of this.#options.view.members) this.#askOffer(member.id);
    }
    // While discarding, no attempt may begin: it must know which chunks are still on disk.
    if (this.#phase.type === "searching") {
      const choice = this.#donors.next();
      if (choice) this.#begin(choice);
      else if (this.#donors.needless) this.#finish({ type: "needless" });
    }
    const { attempt } = this.#phase;
    if (!attempt) return;
    // A confirmed state needs no more log, and a busy cluster would keep supplying it. The donor is spared as a source
    // until its chunks have arrived and only log is missing.
    if (!attempt.believed) this.#logFetch.ask(this.#offers.target, attempt.starved ? null : attempt.donor);
    this.#end(attempt, attempt.advance());
  }

  #end(attempt: Attempt, ending: AttemptOutcome | null): void {
    switch (ending?.type) {
      case undefined:
        return;
      case "complete":
        this.#accept(attempt);
        return;
      case "lied":
        this.#donors.lied(attempt.donor);
        this.#port.blame(attempt.donor, ending.code, true);
        this.#drop(attempt, ending.code);
        return;
      case "gone":
        // The offer of a dead donor stays, so its checkpoint would otherwise be chosen again and again.
        this.#donors.gone(attempt);
        this.#drop(attempt, ending.code);
        return;
      case "slow":
        this.#donors.patience.wasSlow();
        this.#drop(attempt, "SLOW");
        return;
      case "dropped":
        this.#drop(attempt, ending.code);
        return;
      case "needless":
        // The member that offers the log may be faulty, so the next transfer must be more patient in every way.
        this.#donors.patience.wasSlow();
        this.#donors.patience.dropped(attempt.donor);
        this.#donors.patience.allFailed();
        this.#finish({ type: "needless" });
        return;
      default:
        assertNever(ending);
    }
  }

  #accept({ place, trial, believed }: Attempt): void {
    assert(believed, "only a believed state is accepted");
    // A trial confirms only the state after its batch. Until that instance is executed, some entries may be wrong.
    const settledFrom = place.instance >= trial.settledFrom ? 0 : trial.settledFrom;
    // In bft mode a certificate has the signed votes of Q members. In crash mode it shows only that one member has
    // accepted a batch, so this replica must not keep it as its own.
    const certificate = this.#options.view.mode === "cft" ? null : this.#offers.certificateAt(place.instance);
    this.#finish({ type: "accepted", certificate, place, settledFrom });
  }

  #finish(effect: Extract<TransferEffect, { type: "accepted" | "needless" | "unsupported" }>): void {
    this.#enter({ type: "finished", attempt: this.#phase.attempt });
    this.#effects.push(effect);
  }

  #verify(checks: readonly SignatureCheck[], then: (valid: readonly boolean[]) => void): void {
    const ticket = ++this.#lastTicket;
    this.#verifications.set(ticket, then);
    this.#effects.push({ type: "verify", ticket, checks });
  }
}
