/**
 * Tracks the last instance that was accepted, decided, journaled and executed (protocol section 4.5).
 *
 * Invariants
 * 1. There is no gap between decided instances.
 * 2. `durableUpTo` and `executedUpTo` never exceed the last decided instance and never decrease.
 */
import { assert } from "../../../protocol/base/errors.ts";
import type { Position } from "../../../protocol/base/position.ts";
import type { Certificate } from "../../../protocol/ordering/messages.ts";
import type { Start } from "./restart.ts";
import { isNewer } from "./selection.ts";

export class Milestones {
  #decided: Position;
  #durableUpTo: number;
  #executedUpTo: number;
  #newestAccepted: Certificate | null;
  #certifiedUpTo = 0;

  constructor({ lastDecided, newestCertificate }: Pick<Start, "lastDecided" | "newestCertificate">) {
    this.#decided = lastDecided;
    this.#durableUpTo = lastDecided.instance;
    this.#executedUpTo = lastDecided.instance;
    this.#newestAccepted = newestCertificate;
    if (newestCertificate && newestCertificate.instance <= lastDecided.instance)
      this.#certifiedUpTo = newestCertificate.instance;
  }

  /** The newest accepted certificate in any regency of this view. A STOPDATA reports it. */
  get newestAccepted(): Certificate | null {
    return this.#newestAccepted;
  }

  /**
   * The journal keeps a certificate for this instance or a later one. That of an undecided batch can still be
   * overwritten.
   */
  get certifiedUpTo(): number {
    return this.#certifiedUpTo;
  }

  get lastDecided(): Position {
    return this.#decided;
  }

  get durableUpTo(): number {
    return this.#durableUpTo;
  }

  get executedUpTo(): number {
    return this.#executedUpTo;
  }

  /** True if every decision is in the journal, which is required to propose or vote in the next instance. */
  get settled(): boolean {
    return this.#durableUpTo === this.#decided.instance;
  }

  get executionLag(): number {
    return this.#decided.instance - this.#executedUpTo;
  }

  /** Call when the accept record is on disk and its certificate is valid. */
  accepted(certificate: Certificate, isDecided = certificate.digest === this.#decided.digest): void {
    if (isNewer(certificate, this.#newestAccepted)) this.#newestAccepted = certificate;
    if (isDecided) this.#certifiedUpTo = Math.max(this.#certifiedUpTo, certificate.instance);
  }

  decide(position: Position): void {
    assert(position.instance === this.#decided.instance + 1, "decisions are in order");
    this.#decided = position;
    if (this.#newestAccepted?.digest === position.digest) this.#certifiedUpTo = position.instance;
  }

  /** Covers earlier instances too, because journal writes complete in order. False if nothing is new. */
  durable(instance: number): boolean {
    assert(instance <= this.#decided.instance, "only decided instances become durable");
    if (instance <= this.#durableUpTo) return false;
    this.#durableUpTo = instance;
    return true;
  }

  executed(instance: number): void {
    assert(instance === this.#executedUpTo + 1, "execution is in order");
    assert(instance <= this.#durableUpTo, "a batch is executed only after it is in the journal");
    this.#executedUpTo = instance;
  }
}
