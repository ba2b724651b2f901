/**
 * What the parts of the core share, beyond what agreement needs:
 * - the options, the wall clock, and the effects of the running step;
 * - the list of parts that receive events (`tell`), and measurements that several of them use (`arrivals`, `allowance`,
 *   `repeats`, `clocks`);
 * - synchronous queries of the driver, which are not inputs: `authenticate`, `settled`, `rechecks`, `wakeMs`,
 *   `executedMs`, `viewAt`, `links` and `batchCostMax`;
 * - `debug`, which only writes to the log.
 */

import type { DebugLog } from "../../../protocol/base/debug-log.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { linkBytesPerSMin } from "../../../protocol/ordering/progress.ts";
import type { ReplicaId, View } from "../../../protocol/ordering/view.ts";
import { AgreementContext, type AgreementOptions } from "../agreement/context.ts";
import { LeaderAllowance } from "../deadlines/leader-allowance.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import { Arrivals } from "./arrivals.ts";
import { Clocks } from "./clocks.ts";
import type { Authenticate, ConsensusOptions, Effect, LinkFacts, Rechecks, Settled, Ticket } from "./contract.ts";
import { Repeats } from "./link-budget.ts";
import type { Listener } from "./listener.ts";

const NO_EFFECTS: readonly Effect[] = [];

export interface ContextOptions extends AgreementOptions {
  readonly authenticate: Authenticate;
  readonly settled: Settled;
  /** Without it, every scan checks all requests. */
  readonly rechecks?: Rechecks;
  readonly options: ConsensusOptions;
  readonly viewAt: (instance: number) => View;
  /** Carried over from the previous view (caution.ts). */
  readonly cautiousUntilUs: number;
  readonly wakeMs: () => number | null;
  /** Whether the cluster orders an empty batch at its start (wake-time.ts). */
  readonly wantsFirstBatch: boolean;
  readonly executedMs: () => number;
  readonly links: () => LinkFacts | null;
  /** The cost of a batch whose changes fit into the heap. */
  readonly batchCostMax?: (() => number) | undefined;
  readonly debug?: DebugLog;
}

export class CoreContext extends AgreementContext {
  readonly authenticate: Authenticate;
  readonly settled: Settled;
  readonly rechecks: Rechecks;
  readonly options: ConsensusOptions;
  readonly viewAt: (instance: number) => View;
  readonly wakeMs: () => number | null;
  readonly debug: DebugLog;
  readonly wantsFirstBatch: boolean;
  readonly executedMs: () => number;
  readonly batchCostMax?: ContextOptions["batchCostMax"];
  /** T as configured, without its doublings. */
  readonly requestTimeoutUs: number;
  readonly linkBytesPerSMin: number;
  /** The size limit of a priority batch of small requests: what a link at the minimum rate carries in T. */
  readonly priorityBytesMax: number;
  readonly links: () => LinkFacts | null;
  readonly arrivals: Arrivals;
  readonly allowance: LeaderAllowance;
  readonly repeats: Repeats = new Repeats(this);
  readonly clocks: Clocks;
  listeners: readonly Listener[] = [];
  /** Execution time of the last batch, an estimate of how long the leader is busy before its next proposal. */
  executionUs = 0;
  /**
   * Until when so many batches awaited execution here that a leader would not have proposed; infinite while they do.
   */
  backloggedUntilUs = 0;
  /** The wall clock, with `clockCorrectionMs` applied. */
  wallMs = 0;
  /** 0 unless the other members show that this clock is wrong (clocks.ts). */
  clockCorrectionMs = 0;
  #effects: Effect[] = [];

  constructor(options: ContextOptions) {
    super(options);
    const { requestTimeoutMs, batchBytesMax, clockDriftMs } = options.options;
    this.authenticate = options.authenticate;
    this.debug = options.debug;
    this.settled = options.settled;
    this.rechecks = options.rechecks ?? { settled: options.settled, endScan: () => true };
    this.options = options.options;
    this.viewAt = options.viewAt;
    this.wakeMs = options.wakeMs;
    this.wantsFirstBatch = options.wantsFirstBatch;
    this.executedMs = options.executedMs;
    this.batchCostMax = options.batchCostMax;
    this.linkBytesPerSMin = linkBytesPerSMin(options.options, options.view);
    this.requestTimeoutUs = requestTimeoutMs * 1_000;
    this.priorityBytesMax = Math.min(batchBytesMax, (this.linkBytesPerSMin * this.requestTimeoutUs) / 1e6);
    this.links = options.links;
    this.arrivals = new Arrivals(this, this.linkBytesPerSMin);
    this.allowance = new LeaderAllowance({ ...options.options, self: options.self, link: this.arrivals });
    this.clocks = new Clocks({ view: options.view, toleranceMs: clockDriftMs / 2 });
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

  tell(event: (listener: Listener) => void): void {
    for (const listener of this.listeners) event(listener);
  }

  emit(effect: Effect): void {
    if (effect.type === "journal") this.allowance.syncBegan(effect.ticket, this.nowUs);
    this.#effects.push(effect);
  }

  override journaled(ticket: Ticket): void {
    this.allowance.syncEnded(ticket, this.nowUs);
    super.journaled(ticket);
  }

  takeEffects(): readonly Effect[] {
    const effects = this.#effects;
    if (effects.length === 0) return NO_EFFECTS;
    this.#effects = [];
    return effects;
  }
}
