/**
 * Finds the work of a request that only its execution shows (docs/internals/store.md, "Bounds of a batch").
 *
 * Invariant: from level 13 on, `FoundWork.work` is only the store's count of clients' commands. What a service reports,
 * and its accesses to the state, may depend on its caches, so they are `localWork`.
 */
import { SINCE } from "../../protocol/base/levels.ts";
import { BATCH_WORK_MAX } from "../../protocol/base/limits.ts";
import type { CommandCounter, ExecutionContext, Service } from "./contract.ts";

/**
 * The work of one unit of a service's own cost. A service counts `RESULTS_PACE` units in a millisecond, so an account's
 * bound is about 80 ms.
 */
const WORK_PER_SERVICE_COST = 4;

export interface FoundWork {
  /** The same on every replica, so it may defer a request. */
  readonly work: number;
  /** It only makes a leader propose less. */
  readonly localWork: number;
}

/** One way to find the work. `take` returns the work since its last call. */
interface Tally {
  execute(command: Uint8Array, context: ExecutionContext): Uint8Array;
  /** After a command of a request: the cost that the service has reported, and what its accesses add to that. */
  add(reportedCost: number, accessCost: number): void;
  take(): FoundWork;
}

class CountedTally implements Tally {
  readonly #service: Service;
  readonly #counter: CommandCounter | undefined;
  #work = 0;
  #localWork = 0;

  constructor(service: Service, counter: CommandCounter | undefined) {
    this.#service = service;
    this.#counter = counter;
    counter?.beginBatch();
  }

  execute(command: Uint8Array, context: ExecutionContext): Uint8Array {
    if (!this.#counter) return this.#service.execute(command, context);
    const result = this.#counter.execute(this.#service, command, context);
    this.#work += this.#counter.work ?? 0;
    return result;
  }

  add(reportedCost: number, accessCost: number): void {
    const counted = this.#counter?.work ?? null;
    // The store's count includes its accesses, and the cost that it reports.
    const uncounted = counted === null ? reportedCost + accessCost : Math.max(0, reportedCost - counted);
    this.#localWork += WORK_PER_SERVICE_COST * uncounted;
  }

  take(): FoundWork {
    const found = { work: this.#work, localWork: this.#localWork };
    this.#work = this.#localWork = 0;
    return found;
  }
}

/** Level 12 also defers by reported costs, and by every call of the store. Stored logs replay by that. */
class ReportedTally implements Tally {
  readonly #service: Service;
  #reportedCost = 0;
  #accessCost = 0;
  /** `RequestBounds.work` at the last `take`. */
  #takenWork: number;

  constructor(service: Service) {
    this.#service = service;
    this.#takenWork = service.requestBounds?.work() ?? 0;
  }

  execute(command: Uint8Array, context: ExecutionContext): Uint8Array {
    return this.#service.execute(command, context);
  }

  add(reportedCost: number, accessCost: number): void {
    this.#reportedCost += reportedCost;
    this.#accessCost += accessCost;
  }

  take(): FoundWork {
    const work = this.#service.requestBounds?.work() ?? null;
    const found =
      work === null
        ? { work: WORK_PER_SERVICE_COST * this.#reportedCost, localWork: WORK_PER_SERVICE_COST * this.#accessCost }
        : { work: Math.max(work - this.#takenWork, this.#reportedCost), localWork: 0 };
    this.#takenWork = work ?? 0;
    this.#reportedCost = this.#accessCost = 0;
    return found;
  }
}

export class WorkFinder {
  readonly #service: Service;
  readonly #counter: CommandCounter | undefined;
  readonly #level: () => number;
  #tally: Tally;

  constructor(service: Service, counter: CommandCounter | undefined, level: () => number) {
    this.#service = service;
    this.#counter = counter;
    this.#level = level;
    this.#tally = new CountedTally(service, undefined);
    counter?.attach();
  }

  /** Call after the service's `beginBatch`. */
  beginBatch(): void {
    this.#tally =
      this.#level() >= SINCE.countedCommands
        ? new CountedTally(this.#service, this.#counter)
        : new ReportedTally(this.#service);
  }

  execute(command: Uint8Array, context: ExecutionContext): Uint8Array {
    return this.#tally.execute(command, context);
  }

  /** The cost to charge for the last command, whose accesses to the state cost `accessCost`. */
  costOfLast(accessCost: number): number {
    // A negative or NaN cost must not cancel the work of other commands.
    const reported = Math.max(this.#service.executionCost || 0, 0);
    const cost = Math.max(reported, accessCost);
    this.#tally.add(Math.min(reported, BATCH_WORK_MAX), cost - reported || 0);
    return cost;
  }

  take(): FoundWork {
    return this.#tally.take();
  }
}
