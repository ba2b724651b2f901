/**
 * From level 6 on, leases end on time, by the true time of the world and whatever faults last (docs/internals/store.md,
 * "Leases"). A lease is late only by the time in which the cluster could certainly decide.
 */
import { hex } from "../../../protocol/base/bytes.ts";
import { Violation } from "../contract.ts";
import type { RunObserver } from "./events.ts";

const BOUND_MS = 10_000;
/** A replica that starts has forgotten how much time was not reported, and has new credit. */
const START_MS = 4_000;
/** So much of the time between two batches counts even in a standstill. */
const STANDSTILL_MS = 1_000;

export interface TrueTime {
  nowUs(): number;
  /** True if nothing but liars keeps the cluster from deciding until the world is healed, when members may die. */
  readonly fewFaults: boolean;
  /** Monotonic clocks run up to this much faster or slower. */
  readonly drift: number;
}

interface Moment {
  readonly trueMs: number;
  /** The time in which the cluster could decide. */
  readonly runningMs: number;
  readonly starts: number;
}

export class LeaseTimes implements RunObserver {
  readonly #time: TrueTime;
  readonly #renewals = new Map<string, Moment & { readonly lastsMs: number }>();
  #fewFaults: boolean;
  #now: Moment = { trueMs: 0, runningMs: 0, starts: 0 };

  constructor(time: TrueTime) {
    this.#time = time;
    this.#fewFaults = time.fewFaults;
  }

  healed(): void {
    this.#fewFaults = false;
  }

  restarted(): void {
    this.#now = { ...this.#now, starts: this.#now.starts + 1 };
  }

  /** Checks the leases that have lived until the batch that is decided now. */
  batchBegins(instance: number): void {
    const trueMs = this.#time.nowUs() / 1_000;
    const gapMs = trueMs - this.#now.trueMs;
    const runningMs = this.#now.runningMs + (this.#fewFaults ? gapMs : Math.min(gapMs, STANDSTILL_MS));
    this.#now = { ...this.#now, trueMs, runningMs };
    for (const [lease, renewal] of this.#renewals) {
      const lateMs = (runningMs - renewal.runningMs) * (1 - this.#time.drift) - renewal.lastsMs;
      if (lateMs > this.#boundMs(renewal)) throw broken(instance, lease, `is ${Math.round(lateMs)} ms late`);
    }
  }

  renewed(lease: string, seconds: number): void {
    this.#renewals.set(lease, { ...this.#now, lastsMs: seconds * 1_000 });
  }

  revoked(lease: string): void {
    this.#renewals.delete(lease);
  }

  expired(instance: number, lease: string): void {
    const renewal = this.#renewals.get(lease);
    if (!renewal) return;
    this.#renewals.delete(lease);
    const earlyMs = renewal.lastsMs - (this.#now.trueMs - renewal.trueMs) * (1 + this.#time.drift);
    if (earlyMs > this.#boundMs(renewal)) throw broken(instance, lease, `ends ${Math.round(earlyMs)} ms early`);
  }

  #boundMs({ starts }: Moment): number {
    return BOUND_MS + (this.#now.starts - starts) * START_MS;
  }
}

function broken(instance: number, lease: string, what: string): Violation {
  return new Violation("leases", `at instance ${instance} the lease ${hex(lease)} ${what}`);
}
