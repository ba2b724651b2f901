/**
 * The installed regency, and what this replica may do in it at the moment (protocol section 5).
 *
 * Invariants
 *  1. The number of the regency only rises.
 *  2. This replica sends nothing in a regency before the regency is in its journal.
 *  3. A PROPOSE of a regency above 0 counts only if its instance is above `syncInstance`. Normally this is the instance of the regency's
 *     verified SYNC, and there the SYNC takes the place of the PROPOSE.
 */
import { assert } from "../../../protocol/base/errors.ts";
import type { Start } from "./restart.ts";

export class Regency {
  #number: number;
  #durable: number;
  #syncInstance: number | null;

  constructor(start: Pick<Start, "regency" | "newestCertificate">) {
    this.#number = start.regency;
    this.#durable = start.regency;
    this.#syncInstance = start.regency === 0 ? 0 : null;
    const { newestCertificate } = start;
    if (newestCertificate?.regency === start.regency) this.proven(newestCertificate.instance);
  }

  get number(): number {
    return this.#number;
  }

  get journaled(): boolean {
    return this.#durable === this.#number;
  }

  /**
   * The newest regency on disk. This replica reports only this regency to the others, because they may install a regency that is reported.
   * So after a crash, this replica still knows every regency that it has reported.
   */
  get durable(): number {
    return this.#durable;
  }

  /** True if a SYNC of this regency is verified, or if a certificate or a decision proves that there was one. Regency 0 needs no SYNC. */
  get isSynced(): boolean {
    return this.#syncInstance !== null;
  }

  /**
   * The instance of the SYNC of this regency. If this replica did not get the SYNC, a certificate or a decision of this regency proves that
   * there was one, and this is the instance of that proof. It is 0 in regency 0, and null while `isSynced` is false.
   */
  get syncInstance(): number | null {
    return this.#syncInstance;
  }

  /** Installs a higher regency. This replica must not send anything in the new regency before `onDisk` was called for it. */
  install(number: number): void {
    assert(number > this.#number, "regencies only rise");
    this.#number = number;
    this.#syncInstance = null;
  }

  onDisk(number: number): void {
    this.#durable = Math.max(this.#durable, number);
  }

  /**
   * Call this when the SYNC of this regency is verified; `instance` is the instance of the SYNC. Call it also when there is a certificate
   * or a decision of this regency, because each of them proves that there was a SYNC.
   */
  proven(instance: number): void {
    this.#syncInstance ??= instance;
  }
}
