/**
 * The installed regency (protocol section 5).
 *
 * Invariants
 * 1. Its number only increases.
 * 2. Nothing is sent in a regency before it is in the journal.
 * 3. In a regency above 0, a PROPOSE counts only above `syncInstance`, where the SYNC takes its place.
 */
import { assert } from "../../../protocol/base/errors.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import type { Start } from "./restart.ts";

/** Messages and the journal have 32 bits for a regency. Only a faulty member's claim comes near this limit. */
const REGENCY_MAX = 0xffff_ffff;

/**
 * The highest regency that a correct replica may be the first to request while `installed` is the highest installed
 * one. A MOVE skips at most n-1 regencies. With n, the leader of both regencies is the same.
 */
export function reachFrom(view: View, installed: number): number {
  return Math.min(installed + view.n, REGENCY_MAX);
}

export class Regency {
  #number: number;
  #durable: number;
  #syncInstance: number | null;

  constructor(start: Pick<Start, "regency" | "newestCertificate">) {
    this.#number = start.regency;
    this.#durable = start.regency;
    // Regency 0 follows no leader change, so it needs no SYNC.
    this.#syncInstance = start.regency === 0 ? 0 : null;
    const { newestCertificate } = start;
    // No certificate can form in a regency before its SYNC, so a restarted replica need not wait for that again.
    if (newestCertificate?.regency === start.regency) this.markSynced(newestCertificate.instance);
  }

  get number(): number {
    return this.#number;
  }

  get journaled(): boolean {
    return this.#durable === this.#number;
  }

  /**
   * The highest regency on disk. Only this one is reported to peers: they may install it, so it must survive a crash.
   */
  get durable(): number {
    return this.#durable;
  }

  get isSynced(): boolean {
    return this.#syncInstance !== null;
  }

  /**
   * The instance at which this regency's SYNC applies, or that of a certificate or decision that implies it. 0 in
   * regency 0.
   */
  get syncInstance(): number | null {
    return this.#syncInstance;
  }

  install(number: number): void {
    assert(number > this.#number, "regencies only rise");
    this.#number = number;
    this.#syncInstance = null;
  }

  onDisk(number: number): void {
    assert(number <= this.#number, "only an installed regency is journaled");
    this.#durable = Math.max(this.#durable, number);
  }

  /** Marks the regency as synced. The proof is the verified SYNC, or a certificate or decision of this regency. */
  markSynced(instance: number): void {
    this.#syncInstance ??= instance;
  }
}
