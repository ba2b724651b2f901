/**
 * One attempt to get a state from one donor (protocol section 6): steps 3 to 7 of state-transfer.ts.
 *
 * Invariants
 * 1. The state is *believed* only when f members besides the donor confirm it: each has signed a root at or above the
 *    checkpoint, and the state has the same root there, after executing proven log.
 * 2. Until then, batches are executed only up to the next instance for which a member has a root, so none is skipped.
 * 3. Chunks or batches that trickle in cannot prolong the attempt without bound while another donor exists.
 * 4. No limit assumes a bandwidth. Each grows with the failed attempts, and with the time that this one has invested.
 * 5. Once the state is stuck, all members are asked for roots and a trial begins, whatever anybody claims or sends. The
 *    attempt is not given up before each signer of the next instance has had its turn.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type ImageHeader, rootOf } from "../../protocol/ordering/image.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { CheckpointFetch } from "./checkpoint-fetch.ts";
import type { FetchFailure } from "./chunk-source.ts";
import { Confirmers } from "./confirmers.ts";
import type { DonorChoice } from "./donor-choice.ts";
import type { DonorSearch } from "./donor-search.ts";
import type { LogFetch } from "./log-fetch.ts";
import type { Offers } from "./offers.ts";
import { LOG_SILENCE_TIMES, TRICKLE_PERIODS } from "./patience.ts";
import { ATTEMPT_TRANSITIONS, type AttemptPhase, assertTransition } from "./phases.ts";
import type { ProvenLog } from "./proven-log.ts";
import { timestampMsOf } from "./segments.ts";
import type { StagingReport, TransferEffect, TransferPort } from "./transfer-contract.ts";
import { Trial } from "./trial.ts";

/** The timeout while waiting for a state root, besides the time to compute it. */
const ROOT_STALL_US = 60_000_000;
/** The state is *stuck* after this long without a step on it. Log that it cannot use yet does not count. */
const STUCK_US = 3_000_000;
const STARVED_US = 1_000_000;
const REPLAY_BYTES = 4 * 1024 * 1024;

export interface AttemptOptions {
  readonly view: View;
  /** The cluster's first view, which is part of every root. */
  readonly genesis: View;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly port: TransferPort;
  readonly offers: Offers;
  readonly donors: DonorSearch;
  readonly log: ProvenLog;
  readonly held: ReadonlyMap<Digest, number>;
  readonly logFetch: Pick<LogFetch, "requests" | "plentiful">;
  readonly emit: (effect: TransferEffect) => void;
}

export type AttemptOutcome =
  | { readonly type: "complete" }
  | FetchFailure
  /** Another donor may be better. */
  | { readonly type: "dropped"; readonly code: string }
  /** The chunks or the log arrive, but too slowly. */
  | { readonly type: "slow" }
  /** No checkpoint is needed, because the missing log can be fetched instead. */
  | { readonly type: "needless" };

export class Attempt {
  readonly donor: ReplicaId;
  readonly header: ImageHeader;
  readonly fetch: CheckpointFetch;
  readonly trial: Trial;
  readonly #options: AttemptOptions;
  readonly #root: Digest;
  /** True if no chunks were staged by an earlier attempt or process. */
  readonly #startedEmpty: boolean;
  readonly #confirmers: Confirmers;
  #phase: AttemptPhase = "fetching";
  #place: Position;
  readonly #startedUs: number;
  #progressUs: number;
  #steppedUs: number;
  /** How long the chunks have taken, up to the last one that was written. */
  #investedUs = 0;
  /** The part of `#logWaitUs` that is not held against the donor. */
  #logExcusedUs = 0;
  /** The total time spent waiting only for log batches. Unlike `#progressUs`, it is not reset by a batch. */
  #logWaitUs = 0;
  #logWaitSinceUs: number | null = null;

  constructor({ donor, header }: DonorChoice, options: AttemptOptions) {
    const { view, genesis, self, crypto, port, offers, held, donors, emit } = options;
    const { instance, digest, timestampMs } = header;
    this.donor = donor;
    this.header = header;
    this.#options = options;
    this.#place = { instance, digest, timestampMs };
    this.#startedUs = port.nowUs();
    this.#progressUs = this.#startedUs;
    this.#steppedUs = this.#startedUs;
    this.#root = rootOf(crypto, genesis, header);
    this.#startedEmpty = held.size === 0;
    this.fetch = new CheckpointFetch({
      crypto,
      view: view.id,
      port,
      donor: { member: donor, header, root: this.#root },
      others: () => donors.closestTo(header),
      secondariesMax: Math.max(1, view.weakQuorum - 1),
      held,
      periodUs: donors.patience.periodUs(0),
      credibleBytes: () => donors.credibleBytes,
      silenceUs: (member) => this.#silenceUs(member),
      lied: (member, code) => {
        donors.lied(member);
        port.blame(member, code, true);
      },
      retain: (digests) => emit({ type: "retain", digests }),
      stage: (chunks) => emit({ type: "stage", chunks }),
    });
    this.#confirmers = new Confirmers({
      view,
      self,
      donor,
      rootsOf: (member) => offers.rootsOf(member),
      contradictsItself: (member) => port.blame(member, "ROOTS_CONTRADICT", true),
    });
    this.trial = new Trial({
      view,
      crypto,
      port,
      donors,
      confirmers: this.#confirmers,
      silenceUs: () => this.#silenceUs(donor),
    });
  }

  /** The last instance of the staged state, including the batches being executed. */
  get place(): Position {
    return this.#place;
  }

  get believed(): boolean {
    return this.#phase === "believed" || this.#phase === "finishing";
  }

  #enter(next: AttemptPhase): void {
    assertTransition(ATTEMPT_TRANSITIONS, this.#phase, next);
    this.#phase = next;
  }

  /** True if all chunks have arrived and the attempt is waiting for log batches. */
  get starved(): boolean {
    return this.#logWaitUs >= STARVED_US;
  }

  get phase(): "checkpoint" | "log" | "verify" {
    if (this.#phase === "fetching" || this.#phase === "loading") return "checkpoint";
    const { log } = this.#options;
    return this.#phase === "ready" && log.through <= log.base ? "verify" : "log";
  }

  /** The instance from which the member is asked for a root; 0 if enough are known. */
  rootsFrom(member: ReplicaId): number {
    const { instance } = this.#place;
    // The known roots may be of no use. And a member below the state may never get further without this replica's vote,
    // but its root can confirm the next attempt.
    if (this.#isStuck) return Math.max(1, Math.min(instance, this.#options.offers.of(member)?.decided ?? instance));
    // A request for roots can make every member compute a checkpoint, so it is sent only while roots are missing.
    if (this.believed || this.#confirmers.enough(instance, this.#reachable)) return 0;
    return Math.max(1, instance);
  }

  /** The instance up to which the log is decided. Its last batch may have no proof. */
  get #reachable(): number {
    return Math.max(this.#options.offers.target, this.#place.instance);
  }

  /** The next instance with a root to compare. A trial reaches one instance beyond the log. */
  get #nextRoot(): number | null {
    const reachable = this.#reachable;
    const end = this.#options.offers.hasVotesIn(reachable + 1) ? reachable + 1 : reachable;
    return this.#confirmers.next(this.#place.instance, end);
  }

  get #stalledUs(): number {
    return this.#options.port.nowUs() - this.#progressUs;
  }

  get #isStuck(): boolean {
    return this.#phase === "ready" && this.#options.port.nowUs() - this.#steppedUs >= STUCK_US;
  }

  progressed(): void {
    this.#progressUs = this.#options.port.nowUs();
  }

  onStaged(digests: readonly Digest[]): void {
    this.#investedUs = this.#options.port.nowUs() - this.#startedUs;
    this.fetch.onStaged(digests);
  }

  get #periodUs(): number {
    return this.#options.donors.patience.periodUs(this.#investedUs);
  }

  #silenceUs(member: ReplicaId): number {
    return this.#options.donors.patience.silenceUs(member, this.#investedUs);
  }

  /**
   * Restarts the timeout when proven log arrives, unless only faulty members may have the log: they could then stall
   * the transfer.
   */
  onLog(): void {
    this.progressed();
    // Batches above a gap excuse nothing, because a dead member's last offer can make the log seem plentiful.
    if (this.#options.logFetch.plentiful && this.#options.log.first) this.#logExcusedUs = this.#logWaitUs;
  }

  onReport(report: Extract<StagingReport, { type: "completed" | "replayed" | "root" | "tried" }>): void {
    this.#enter(this.believed ? "believed" : "ready");
    this.#steppedUs = this.#options.port.nowUs();
    if (report.type === "root") this.#confirmers.add(report.instance, report.root);
    if (report.type === "tried") this.trial.tried(report.instance, report.root);
  }

  /** Takes the next possible step. Null while the attempt continues. */
  advance(): AttemptOutcome | null {
    const fault = this.#historyFault();
    if (fault) return { type: "lied", code: fault };
    if (this.#phase === "fetching") return this.#fetch();
    if (this.#phase === "ready") this.#judgeRoots();
    this.trial.ask(this.#place.instance + 1);
    // Only the log that is already buffered is passed on. The replica catches up with the rest after its start.
    if (this.#phase === "believed") return this.#replay(Number.POSITIVE_INFINITY) ? null : { type: "complete" };
    // A step is still running on the staged state, and the next one depends on its report.
    if (this.#phase !== "ready") return null;
    if (this.#confirmers.refuted) return { type: "lied", code: "CHECKPOINT_ROOT" };
    this.#towardsRoot();
    const trickles = this.#logTrickles();
    // If a local step has just begun, the attempt is not waiting for any member, so it cannot have stalled.
    if (this.#phase !== "ready" || this.#awaitsTrial) return null;
    return this.#stalled() ?? (trickles && !this.believed ? { type: "slow" } : null);
  }

  get #awaitsTrial(): boolean {
    const next = this.#place.instance + 1;
    return this.#nextRoot === next && this.trial.waitingAt(next).length > 0;
  }

  #logTrickles(): boolean {
    const { port, donors } = this.#options;
    const nowUs = port.nowUs();
    this.#logWaitUs += nowUs - (this.#logWaitSinceUs ?? nowUs);
    const waits = this.#phase === "ready" && this.#needsLog;
    this.#logWaitSinceUs = waits ? nowUs : null;
    // Each batch restarts the stall timeout, so a faulty member could send them one by one for ever (invariant 3).
    // Without another donor, slow log is still better than none.
    return waits && this.#logIsOverdue && donors.other(this.donor) !== null;
  }

  /** Where no roots are needed, only the log can confirm the state. */
  get #needsLog(): boolean {
    return this.#options.view.rootWitnesses === 0 || this.#lacksLogToRoot;
  }

  get #lacksLogToRoot(): boolean {
    return this.#nextRoot !== null && this.#place.instance < this.#reachable;
  }

  get #logIsOverdue(): boolean {
    return this.#logWaitUs - this.#logExcusedUs >= TRICKLE_PERIODS * this.#periodUs;
  }

  /** A fault code if the proven log contradicts the checkpoint below it. */
  #historyFault(): string | null {
    const { header } = this;
    const executed = this.#place;
    const { base, baseDigest, first: next } = this.#options.log;
    // The checkpoint's history digest is only the donor's claim, whereas the log's is proven.
    if (baseDigest !== null && base === executed.instance && baseDigest !== executed.digest)
      return "CHECKPOINT_HISTORY";
    // The next batch's voters checked that time does not move backward, so a later checkpoint timestamp must be false.
    if (base !== header.instance) return null;
    return next && timestampMsOf(next) < header.timestampMs ? "CHECKPOINT_TIME" : null;
  }

  #fetch(): AttemptOutcome | null {
    const { fetch, donor } = this;
    if (fetch.complete) {
      this.#enter("loading");
      this.#options.emit({ type: "complete", place: this.#place, donor });
      return null;
    }
    fetch.ask();
    // Give up even if there is no other donor, because this one is probably down.
    if (fetch.stalled) return { type: "gone", code: "STALLED" };
    // Giving up a slow donor gains nothing unless another one can take over.
    return fetch.outpaced && this.#options.donors.other(donor) ? { type: "slow" } : null;
  }

  #judgeRoots(): void {
    const { view, log, offers } = this.#options;
    const { instance } = this.header;
    // The chunks were verified against the checkpoint's root, so skip recomputing it if a member signed the same root.
    if (
      this.#startedEmpty &&
      this.#confirmers.at(instance).some((id) => offers.rootsOf(id).get(instance) === this.#root)
    )
      this.#confirmers.add(instance, this.#root);
    this.#confirmers.judge();
    // If no other member has to confirm the root (f = 0, or crash mode), the proven history must confirm the
    // checkpoint, unless there is no history above it yet.
    const grounded = view.rootWitnesses > 0 || log.baseDigest !== null || this.header.instance >= offers.target;
    if (!this.#confirmers.refuted && this.#confirmers.believed && grounded) this.#believe();
  }

  #believe(): void {
    assert(this.#confirmers.believed && !this.#confirmers.refuted, "only a confirmed state is believed");
    this.#enter("believed");
    this.#options.emit({ type: "believed", instance: this.#place.instance });
  }

  /** Executes the log up to the next instance for which another member has a root, and computes the root there. */
  #towardsRoot(): void {
    const { instance } = this.#place;
    const next = this.#nextRoot;
    if (next === null) return;
    this.#confirmers.headFor(next);
    if (next === instance) {
      this.#enter("busy");
      this.#options.emit({ type: "computeRoot", instance });
    } else if (!this.#replay(next) && this.#isStuck) this.#try();
  }

  /** Waiting for the proof of the next batch could deadlock, because it may need this replica's vote. */
  #try(): void {
    const next = this.trial.advance(this.#place);
    if (!next) return;
    this.#enter("busy");
    this.#options.emit({ type: "try", ...next });
  }

  /** Executes as much of the log up to `to` as has arrived. Returns false if none has. */
  #replay(to: number): boolean {
    const { log, offers, emit } = this.#options;
    const batches = log.take(to, REPLAY_BYTES);
    const last = batches.at(-1);
    if (!last) return false;
    const rootAt = this.believed ? null : this.#nextRoot;
    assert(rootAt === null || last.instance <= rootAt, "no root is skipped before the state is believed");
    assert(last.instance === this.#place.instance + batches.length, "the log continues the staged state");
    this.#enter(this.believed ? "finishing" : "busy");
    this.#place = { instance: last.instance, digest: last.digest, timestampMs: timestampMsOf(last) };
    offers.forgetRootsBelow(last.instance);
    emit({ type: "replay", batches });
    return true;
  }

  /** Handles a stall: after a timeout, tries another donor or the log, whether or not this donor is at fault. */
  #stalled(): AttemptOutcome | null {
    const { view, donors, logFetch } = this.#options;
    if (this.#stalledUs < LOG_SILENCE_TIMES * this.#silenceUs(this.donor)) return null;
    // On a slow link, one answer can take longer than the timeout, and another donor would not make it faster.
    if (this.#needsLog && logFetch.requests.arriving && !this.#logIsOverdue) return null;
    const other = donors.other(this.donor);
    const isLast = donors.isLast(this.donor);
    // Do not wait for state roots if the log alone would suffice: the members without a root may be fetching state too,
    // causing a deadlock.
    if (isLast && donors.logMayDo) return { type: "needless" };
    // No member sends the log after this state. If none can lie (crash mode, or f = 0), accept the state as it is: the
    // others may be waiting for this replica's votes.
    if (isLast && view.rootWitnesses === 0) {
      this.#believe();
      return null;
    }
    // Wait longer for roots, which are slow to compute, unless another donor's checkpoint is already confirmed.
    if (!this.#needsLog && !other?.confirmable && this.#stalledUs < ROOT_STALL_US + donors.imageUs) return null;
    // The others may be waiting for a leader change, in which a replica takes no part during a transfer.
    if (isLast && donors.optional) return { type: "needless" };
    if (isLast) donors.patience.allFailed();
    // Even a donor that failed before is better: this one may have made up its instance.
    if (!other) this.progressed();
    else if (this.#logIsOverdue) return { type: "slow" };
    return other && { type: "dropped", code: this.#needsLog ? "LOG_MISSING" : "ROOTS_MISSING" };
  }
}
