/**
 * The progress of this replica: which instance is accepted, decided, in its journal, and executed (protocol section 4.5).
 *
 * Invariants
 *  1. There is no gap between decided instances.
 *  2. `durableUpTo` and `executedUpTo` never exceed the last decided instance and never fall.
 */
import { assert } from "../../../protocol/base/errors.ts";
import type { Position } from "../../../protocol/base/position.ts";
import type { Certificate } from "../../../protocol/ordering/messages.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { Start } from "./restart.ts";
import { isNewer } from "./selection.ts";

export class Milestones {
  #decided: Position;
  #durableUpTo: number;
  #executedUpTo: number;
  readonly #executing = new Map<number, readonly Request[]>();

  #newestAccepted: Certificate | null;

  constructor({ lastDecided, newestCertificate }: Pick<Start, "lastDecided" | "newestCertificate">) {
    this.#decided = lastDecided;
    this.#durableUpTo = lastDecided.instance;
    this.#executedUpTo = lastDecided.instance;
    this.#newestAccepted = newestCertificate;
  }

  /** The certificate of the newest accept record in all regencies of this view. A STOPDATA reports it. */
  get newestAccepted(): Certificate | null {
    return this.#newestAccepted;
  }

  get lastDecided(): Position {
    return this.#decided;
  }

  /** This replica's journal has the decided batches of all instances up to this one. */
  get durableUpTo(): number {
    return this.#durableUpTo;
  }

  get executedUpTo(): number {
    return this.#executedUpTo;
  }

  /** True if all decided instances are in this replica's journal. Only then may this replica propose or vote in the next instance. */
  get settled(): boolean {
    return this.#durableUpTo === this.#decided.instance;
  }

  /** The number of decided batches that wait for execution. */
  get executionLag(): number {
    return this.#decided.instance - this.#executedUpTo;
  }

  /** Call this when an accept record with this valid certificate is on disk. The newest such certificate is kept. */
  accepted(certificate: Certificate): void {
    if (isNewer(certificate, this.#newestAccepted)) this.#newestAccepted = certificate;
  }

  decide(position: Position, requests: readonly Request[]): void {
    assert(position.instance === this.#decided.instance + 1, "decisions are in order");
    this.#decided = position;
    this.#executing.set(position.instance, requests);
  }

  /**
   * Call this when the record of this instance is on disk. Then all earlier instances are on disk as well, because journal writes complete
   * in order. Returns false if the record was already known to be on disk.
   */
  durable(instance: number): boolean {
    assert(instance <= this.#decided.instance, "only decided instances become durable");
    if (instance <= this.#durableUpTo) return false;
    this.#durableUpTo = instance;
    return true;
  }

  /** Call this when an instance is executed. Returns the requests of the instance. */
  executed(instance: number): readonly Request[] {
    const requests = this.#executing.get(instance);
    assert(requests, "executed: an instance that was not decided");
    this.#executing.delete(instance);
    this.#executedUpTo = instance;
    return requests;
  }
}
