/**
 * One attempt to get a state from one donor (protocol section 6): steps 3 to 7 of the list in state-transfer.ts.
 *
 * Invariants
 *  1. The state is `believed` only when f members besides the donor confirm it: each of them has signed a root for an instance at or above
 *     the donor's checkpoint, and the state has the same root at that instance. To reach these instances, this replica executes proven log
 *     on the state.
 *  2. Until the state is `believed`, batches are executed only up to the next instance for which a member has a root. So no root is
 *     skipped.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type ImageHeader, rootOf } from "../../protocol/ordering/image.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { CheckpointFetch, type FetchFailure } from "./checkpoint-fetch.ts";
import type { DonorChoice } from "./donor-choice.ts";
import type { DonorSearch } from "./donor-search.ts";
import type { Offers } from "./offers.ts";
import type { ProvenLog } from "./proven-log.ts";
import { timestampMsOf } from "./segments.ts";
import type { StagingReport, TransferEffect, TransferPort } from "./transfer-contract.ts";
import { Trial } from "./trial.ts";
import { Witnesses } from "./witnesses.ts";

/** If this replica has no log to execute for this long, it tries another donor, if there is one. */
const LOG_STALL_US = 10_000_000;
/** If no member has a root to compare for this long, this replica tries another donor, if there is one. */
const ROOT_STALL_US = 60_000_000;
const REPLAY_BYTES = 4 * 1024 * 1024;

export interface AttemptOptions {
  readonly view: View;
  /** The first view of the cluster. Every root depends on it. */
  readonly genesis: View;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly port: TransferPort;
  readonly offers: Offers;
  readonly donors: DonorSearch;
  readonly log: ProvenLog;
  readonly held: ReadonlyMap<Digest, number>;
  readonly retain: (digests: ReadonlySet<Digest>) => void;
  readonly emit: (effect: TransferEffect) => void;
}

/** How an attempt to get a state from one donor ends. */
export type Ending =
  /** The state is complete. */
  | { readonly type: "complete" }
  | FetchFailure
  /** This replica drops the donor, because another donor is perhaps better. */
  | { readonly type: "dropped"; readonly code: string }
  /** This replica does not need the state, because it can fetch the missing log instead. */
  | { readonly type: "needless" };

export class Attempt {
  readonly donor: ReplicaId;
  readonly header: ImageHeader;
  readonly fetch: CheckpointFetch;
  readonly trial: Trial;
  readonly #options: AttemptOptions;
  readonly #witnesses: Witnesses;
  /**
   * What happens to the staged state. First its chunks are fetched, then the state is loaded. After that, the state is `busy` while batches
   * are executed on it or its root is computed. Between such steps, the state is `ready`.
   */
  #stage: "fetching" | "loading" | "ready" | "busy" = "fetching";
  #place: Position;
  #believed = false;
  #progressUs: number;
  /**
   * If no member has sent more proven log for a long time, this is the last proven instance. Then this replica stops waiting for more log,
   * and a trial can begin (trial.ts). Otherwise this is null.
   */
  #provenEnd: number | null = null;

  constructor({ donor, header }: DonorChoice, options: AttemptOptions) {
    const { view, genesis, self, crypto, port, offers, held, retain, emit } = options;
    const { instance, digest, timestampMs } = header;
    this.donor = donor;
    this.header = header;
    this.#options = options;
    this.#place = { instance, digest, timestampMs };
    this.#progressUs = port.nowUs();
    this.fetch = new CheckpointFetch({
      crypto,
      view: view.id,
      port,
      donor,
      header,
      root: rootOf(crypto, genesis, header),
      held,
      retain,
      stage: (chunks) => emit({ type: "stage", chunks }),
    });
    this.#witnesses = new Witnesses({
      view,
      self,
      donor,
      rootsOf: (member) => offers.rootsOf(member),
      contradictsItself: (member) => port.blame(member, "ROOTS_CONTRADICT", true),
    });
    this.trial = new Trial({ view, crypto, port, witnesses: this.#witnesses });
  }

  /** The last instance of the staged state, including the batches that are being executed on it now. */
  get place(): Position {
    return this.#place;
  }

  /** True if enough other members have the same roots as the staged state. */
  get believed(): boolean {
    return this.#believed;
  }

  get phase(): "checkpoint" | "log" | "verify" {
    if (this.#stage === "fetching" || this.#stage === "loading") return "checkpoint";
    const { log } = this.#options;
    return this.#believed || this.#stage === "busy" || log.through > log.base ? "log" : "verify";
  }

  /** If too few roots are known, this replica asks members for roots from this instance on. 0 if no more roots are needed. */
  get rootsFrom(): number {
    const { instance } = this.#place;
    if (this.#believed || this.#witnesses.enough(instance, this.#reachable)) return 0;
    return Math.max(1, instance);
  }

  /** The instance up to which the log can be proven. */
  get #reachable(): number {
    return Math.max(this.#options.offers.target, this.#place.instance);
  }

  progressed(): void {
    this.#progressUs = this.#options.port.nowUs();
  }

  /** Called when the present work on the staged state is done. */
  onReport(report: Extract<StagingReport, { type: "completed" | "replayed" | "root" | "tried" }>): void {
    this.#stage = "ready";
    if (report.type === "root") this.#witnesses.add(report.instance, report.root);
    if (report.type === "tried") this.trial.tried(report.instance, report.root);
  }

  /** Takes the next step that is possible now. Returns how the attempt ends, or null if it continues. */
  advance(): Ending | null {
    const fault = this.#historyFault();
    if (fault) return { type: "lied", code: fault };
    if (this.#stage === "fetching") return this.#fetch();
    if (this.#stage !== "ready") return null;
    if (!this.#believed) this.#judgeRoots();
    if (this.#believed) return this.#replay(Number.POSITIVE_INFINITY) ? null : { type: "complete" };
    if (this.#witnesses.refuted) return { type: "lied", code: "CHECKPOINT_ROOT" };
    this.#towardsRoot();
    return this.#stage === "ready" ? this.#stalled() : null;
  }

  /** Returns a fault code if the proven log contradicts the checkpoint below it, otherwise null. */
  #historyFault(): string | null {
    const { header } = this;
    const executed = this.#place;
    const { base, baseDigest, first: next } = this.#options.log;
    if (baseDigest !== null && base === executed.instance && baseDigest !== executed.digest)
      return "CHECKPOINT_HISTORY";
    // The members that voted for the next batch checked that its time is not earlier than the time of the batch before it. So if the next
    // batch has an earlier time than the checkpoint, the time of the checkpoint is false.
    if (base !== header.instance) return null;
    return next && timestampMsOf(next) < header.timestampMs ? "CHECKPOINT_TIME" : null;
  }

  #fetch(): Ending | null {
    const { fetch, donor } = this;
    if (fetch.complete) {
      this.#stage = "loading";
      this.#options.emit({ type: "complete", place: this.#place });
      return null;
    }
    fetch.ask();
    // A stalled donor counts as gone, even if there is no other donor, because it is useless to wait for a donor that is down.
    if (fetch.stalled) return { type: "gone", code: "STALLED" };
    return fetch.slow && this.#options.donors.other(donor) ? { type: "dropped", code: "SLOW" } : null;
  }

  #judgeRoots(): void {
    const { view, log, offers } = this.#options;
    this.#witnesses.judge();
    // If no root witnesses are needed (f = 0, or crash mode), no roots confirm the checkpoint. Then the proven history must confirm it,
    // unless there is no history above the checkpoint yet.
    const grounded = view.rootWitnesses > 0 || log.baseDigest !== null || this.header.instance >= offers.target;
    if (!this.#witnesses.refuted && this.#witnesses.believed && grounded) this.#believe();
  }

  #believe(): void {
    const { emit, port } = this.#options;
    this.#believed = true;
    emit({ type: "believed", instance: this.#place.instance });
    for (const member of this.#witnesses.contradicting) port.blame(member, "ROOT_CONTRADICTS", false);
  }

  /** Executes the log up to the next instance for which another member has a root, and computes the root of the staged state there. */
  #towardsRoot(): void {
    const { instance } = this.#place;
    const next = this.#witnesses.next(instance, this.#reachable);
    if (next === instance) {
      this.#stage = "busy";
      this.#witnesses.computing(instance);
      this.#options.emit({ type: "computeRoot", instance });
    } else if (next === null) this.#towardsTrial(this.#reachable);
    else if (!this.#replay(next) && this.#provenEnd === instance) this.#towardsTrial(instance);
  }

  /** Executes the log up to the instance `to`, as far as this replica has the log. Returns false if there is nothing to execute. */
  #replay(to: number): boolean {
    const { log, offers, emit } = this.#options;
    const batches = log.take(to, REPLAY_BYTES);
    const last = batches.at(-1);
    if (!last) return false;
    this.#stage = "busy";
    this.#place = { instance: last.instance, digest: last.digest, timestampMs: timestampMsOf(last) };
    offers.forgetRootsBelow(last.instance);
    emit({ type: "replay", batches });
    return true;
  }

  /** Called when no next step is possible. After a while, another donor is tried, whether this donor is at fault or not. */
  #stalled(): Ending | null {
    const { view, donors, port } = this.#options;
    const stalledUs = port.nowUs() - this.#progressUs;
    if (stalledUs < LOG_STALL_US) return null;
    const { instance } = this.#place;
    const needsRoots = view.rootWitnesses > 0;
    const forLog = this.#witnesses.next(instance, this.#reachable) !== null;
    const other = donors.other(this.donor);
    // If this replica can fetch the missing log instead, the transfer ends. This replica must not wait for roots then: the members without
    // a root perhaps fetch a state, too, and all of them would wait for each other.
    if (!forLog && !other && donors.logMayDo) return { type: "needless" };
    // Members need time to compute roots, so this replica waits longer for roots than for log. But it does not wait if there are already
    // enough roots for the checkpoint of another donor.
    if (needsRoots && !forLog && !other?.witnessed && stalledUs < ROOT_STALL_US) return null;
    if (other) return { type: "dropped", code: forLog ? "LOG_MISSING" : "ROOTS_MISSING" };
    // There is no other donor, and no member sends the log above this state. If no root witnesses are needed (in crash mode, or if f is 0),
    // no member lies. So this replica accepts the state without comparing roots, because other members perhaps wait for its votes.
    if (!needsRoots) this.#believe();
    else {
      this.#provenEnd = instance;
      this.progressed();
    }
    return null;
  }

  // ---- the rare case: one instance beyond what is proven (trial.ts)

  /** Called when there is no root to compare within the proven history, which ends at `end`. */
  #towardsTrial(end: number): void {
    const to = this.trial.advance({ executed: this.#place.instance, end, progressUs: this.#progressUs });
    if (to !== null) this.#replay(to);
  }

  /** Takes the batch for a trial. Returns false if the message does not answer a request for such a batch. */
  onTrialBatch(from: ReplicaId, message: MessageOf<"HISTORY">): boolean {
    if (this.#stage !== "ready" || this.#believed || !this.trial.awaits(from, message, this.#place)) return false;
    const batch = this.trial.begin(from, message, this.#place);
    if (batch) {
      this.#stage = "busy";
      this.#options.emit({ type: "try", batch });
    }
    return true;
  }
}
