/**
 * The I/O of a state transfer (protocol section 6): feeds `StateTransfer`, which makes all decisions, and performs its
 * effects, those on the staged state through `Staging`. Meanwhile the replica neither votes nor answers reads, and its
 * journal and entries do not change.
 */

import { addSources } from "../../platform/stack-sources.ts";
import { assertNever } from "../../protocol/base/errors.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { Certificate, Message } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { TransferPhase, TransferProgress } from "../../protocol/status.ts";
import type { Storage } from "../../storage/base/contract.ts";
import type { Views } from "../membership/views.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverLogger } from "../ports/logger.ts";
import { traceStep } from "../ports/step-trace.ts";
import type { Verifier } from "../ports/verifier.ts";
import type { Patience } from "../recovery/patience.ts";
import { reasonOf } from "../recovery/reasons.ts";
import { StateTransfer } from "../recovery/state-transfer.ts";
import type { StagingEffect, StagingReport, TransferEffect, TransferInput } from "../recovery/transfer-contract.ts";
import type { ServiceFactory } from "../service/contract.ts";
import type { LogTail } from "./log-tail.ts";
import { Pace } from "./pace.ts";
import { Staging, type StagingOptions } from "./staging.ts";

const TICK_US = 100_000;
const REPORT_US = 5_000_000;

export interface TransferParts {
  /** The cluster with the newest known view, whose members are asked. */
  readonly cluster: Cluster;
  readonly views: Views;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  readonly storage: Storage;
  readonly service: ServiceFactory;
  readonly levelNewest?: number | undefined;
  readonly clientLimits?: StagingOptions["clientLimits"];
  readonly heap?: StagingOptions["heap"];
  readonly bandwidthMbitMin: number;
  readonly rendezvousBytesMin?: number | undefined;
  readonly patience?: Patience | undefined;
  readonly diskFreeBytes?: number | undefined;
  readonly garbage?: StagingOptions["garbage"];
  readonly clock: Clock;
  readonly verifier: Verifier;
  readonly logger: DriverLogger;
  readonly send: (to: ReplicaId, message: Message) => void;
  /** Counts invalid data from a replica, for the metrics. */
  readonly fault: (from: ReplicaId, code: string) => void;
}

/** The staged state is ready for `Storage.install`. With its tail, it reaches `place`. */
export interface Transferred {
  readonly certificate: Certificate | null;
  readonly place: Position;
  readonly tail: LogTail;
}

export class Transfer {
  readonly #parts: TransferParts;
  readonly #pure: StateTransfer;
  readonly #staging: Staging;
  readonly #startedMs: number;
  readonly #pace = new Pace();
  readonly #inputs: TransferInput[] = [];
  readonly #toDo: StagingEffect[] = [];
  #working: Promise<void> | null = null;
  #stepping = false;
  #running = false;
  #needless = false;
  #cancelTick: (() => void) | null = null;
  #reportedUs = 0;
  #reportedPhase: TransferPhase | null = null;
  #settle: { resolve: (result: Transferred | null) => void; reject: (error: unknown) => void } | null = null;

  constructor(parts: TransferParts) {
    this.#parts = parts;
    const { cluster, views, clock, logger } = parts;
    const { genesis } = views.chain;
    const viewAt = (instance: number): View => views.chain.at(instance);
    this.#pure = new StateTransfer({
      ...parts,
      view: cluster.view,
      viewAt,
      genesis,
      debug: logger.debug?.bind(logger),
    });
    this.#staging = new Staging(parts);
    this.#startedMs = clock.wallMs();
  }

  get progress(): TransferProgress {
    const { phase, donor, sources, instance, bytes, bytesTotal } = this.#pure.state;
    const { bytesPerSecond, secondsLeft } = this.#pace;
    const pace = { bytesPerSecond: Math.round(bytesPerSecond), secondsLeft };
    return { phase, donor, sources, instance, bytes, bytesTotal, ...pace, startedMs: this.#startedMs };
  }

  /** True if the transfer ended without a new state, because fetching the missing log suffices. */
  get needless(): boolean {
    return this.#needless;
  }

  /**
   * Resolves when the staged state is confirmed and complete on disk; with null after `stop`, or if it is `needless`.
   * @throws QuorateError STORAGE_FAILED, STORAGE_FULL, STORAGE_DAMAGED, LEVEL_UNKNOWN, MEMORY_FULL (rejections)
   */
  async start(): Promise<Transferred | null> {
    this.#running = true;
    await this.#staging.open();
    // `stop` was called during the open, so nothing would ever settle the promise below.
    if (!this.#running) return null;
    const ended = new Promise<Transferred | null>((resolve, reject) => {
      this.#settle = { resolve, reject };
    });
    this.#reportedUs = this.#parts.clock.nowUs();
    const { journal, state } = this.#parts.storage;
    const { instance } = state.applied;
    // If the journal begins above the state, only a checkpoint can close the gap between them.
    const optional = instance >= journal.base.instance;
    const { held, suspects } = this.#staging;
    this.input({ type: "started", nowUs: this.#parts.clock.nowUs(), instance, optional, held, suspects });
    this.#tick();
    return ended;
  }

  /** The staged chunks stay on disk for the next start, unless a state was already built from them. */
  async stop(): Promise<void> {
    this.#end({ result: null });
    this.#staging.abandon();
    await this.#working;
    await this.#staging.close();
  }

  // ---- inputs

  #tick(): void {
    if (!this.#running) return;
    const { clock } = this.#parts;
    const nowUs = clock.nowUs();
    this.input({ type: "tick", nowUs });
    // The tick may have ended the transfer, which must not leave a timer behind.
    if (!this.#running) return;
    this.#pace.sample(nowUs, this.#pure.state);
    this.#report(nowUs);
    this.#cancelTick = clock.at(nowUs + TICK_US, () => this.#tick());
  }

  /**
   * Inputs that an effect triggers synchronously are queued, because `step` is not reentrant. A message's sender is
   * authenticated, and the message must not refer to memory that is reused.
   */
  input(input: TransferInput): void {
    // The links deliver messages before `start` has opened the staged state, and after the end. Early ones can be
    // dropped, because the transfer begins by asking all members.
    if (!this.#settle || !this.#running) return;
    this.#inputs.push(input);
    if (this.#stepping) return;
    this.#stepping = true;
    try {
      for (let next = this.#inputs.shift(); next && this.#running; next = this.#inputs.shift()) {
        const effects = this.#pure.step(next);
        if (this.#parts.logger.trace) traceStep(this.#parts.logger, "transfer", next, effects);
        for (const effect of effects) this.#perform(effect);
      }
    } catch (error) {
      this.#end({ error });
    } finally {
      this.#stepping = false;
    }
  }

  // ---- effects

  #perform(effect: TransferEffect): void {
    const { logger, send, verifier } = this.#parts;
    switch (effect.type) {
      case "send":
        send(effect.to, effect.message);
        return;
      case "verify":
        verifier(effect.checks, (valid) => this.input({ type: "verified", ticket: effect.ticket, valid }));
        return;
      case "chosen": {
        const { instance, bytes } = effect.header;
        logger.info({ donor: effect.donor, instance, bytes }, "fetching a checkpoint from a peer");
        return;
      }
      case "dropped":
        this.#pace.restart();
        logger.info(
          { donor: effect.donor, code: effect.code, reason: reasonOf(effect.code) },
          "stopped fetching from a peer",
        );
        return;
      case "blame":
        this.#blame(effect.replica, effect.code);
        return;
      case "believed":
        this.#staging.believe();
        logger.info({ instance: effect.instance }, "enough other replicas confirmed the fetched state");
        return;
      case "unsupported":
        this.#end({ error: effect.error });
        return;
      case "needless":
        this.#needless = true;
        logger.info({}, "no checkpoint available or needed; catching up from the log");
        this.#end({ result: null });
        return;
      default:
        // The discard is queued behind steps for the dropped donor, which may take long and are now useless.
        if (effect.type === "discard") this.#staging.abandon();
        this.#toDo.push(effect);
        this.#working ??= this.#work();
    }
  }

  #blame(replica: ReplicaId, code: string): void {
    this.#parts.fault(replica, code);
    this.#parts.logger.warn(
      { peer: replica, code, reason: reasonOf(code) },
      "a peer sent invalid data during state transfer and may be faulty",
    );
  }

  async #work(): Promise<void> {
    try {
      for (let effect = this.#toDo.shift(); effect && this.#running; effect = this.#toDo.shift()) {
        const report = await this.#carryOut(effect);
        if (report?.type === "unusable" && report.error) {
          this.#parts.logger.warn({ err: addSources(report.error) }, "the fetched state is unusable");
        }
        if (report) this.input(report);
      }
    } catch (error) {
      this.#end({ error });
    } finally {
      this.#working = null;
    }
  }

  #carryOut(effect: StagingEffect): Promise<StagingReport | null> {
    const staging = this.#staging;
    switch (effect.type) {
      case "retain":
        return staging.retain(effect.digests);
      case "stage":
        return this.#stage(effect);
      case "complete":
        return staging.complete(effect.place, effect.donor);
      case "replay":
        return staging.replay(effect.batches);
      case "try":
        return staging.tryOut(effect.batch, effect.confirmer);
      case "computeRoot":
        return staging.root(effect.instance);
      case "discard":
        return staging.discard();
      case "accepted":
        return this.#accept(effect);
      default:
        return assertNever(effect);
    }
  }

  async #stage({ chunks }: Extract<StagingEffect, { type: "stage" }>): Promise<StagingReport> {
    const { clock } = this.#parts;
    const sinceUs = clock.nowUs();
    const report = await this.#staging.add(chunks);
    this.#pace.wrote({ bytes: chunks.reduce((sum, { bytes }) => sum + bytes, 0), tookUs: clock.nowUs() - sinceUs });
    return report;
  }

  async #accept({ certificate, place, settledFrom }: Extract<StagingEffect, { type: "accepted" }>): Promise<null> {
    const tail = await this.#staging.accept(settledFrom);
    this.#parts.logger.info({ instance: place.instance, settledFrom }, "state transfer complete");
    this.#end({ result: { certificate, place, tail } });
    return null;
  }

  // ---- reports, and the end of the transfer

  #report(nowUs: number): void {
    const { phase } = this.#pure.state;
    if (phase === this.#reportedPhase && nowUs - this.#reportedUs < REPORT_US) return;
    this.#reportedPhase = phase;
    this.#reportedUs = nowUs;
    const { donor, sources, instance, bytes, bytesTotal, bytesPerSecond, secondsLeft } = this.progress;
    const detail = { phase, donor, sources, instance, bytes, bytesTotal, bytesPerSecond, secondsLeft };
    this.#parts.logger.info(detail, "fetching the state from the other replicas");
  }

  #end(outcome: { readonly result: Transferred | null } | { readonly error: unknown }): void {
    this.#running = false;
    this.#cancelTick?.();
    this.#cancelTick = null;
    this.#toDo.length = 0;
    if ("error" in outcome) this.#settle?.reject(outcome.error);
    else this.#settle?.resolve(outcome.result);
  }
}
