/**
 * The catch-up deadline (protocol section 5, "Reasons and timers"): a replica that W members have left behind fetches
 * the log after T, whatever is arriving. Clients depend on this replica if the leader withholds its replies.
 *
 * Invariant: only decisions end the wait, so no message that a member sends can prolong it.
 */
export class Lag {
  readonly #limitUs: number;
  /** Instances that W members have decided and this replica has not, oldest first. */
  readonly #missing: { readonly instance: number; readonly sinceUs: number }[] = [];

  constructor(limitUs: number) {
    this.#limitUs = limitUs;
  }

  /** Call whenever `credible`, the instance that W members have reached, may have risen. */
  isOverdue({ decided, credible }: { readonly decided: number; readonly credible: number }, nowUs: number): boolean {
    const missing = this.#missing;
    // A faulty member may lower its claim again.
    while (missing[0] && (missing[0].instance <= decided || credible <= decided)) missing.shift();
    if (missing[0] && nowUs - missing[0].sinceUs >= this.#limitUs) return true;
    // Each new height has its own deadline, so that deciding an older instance does not restart the wait for it.
    if (credible > (missing.at(-1)?.instance ?? decided)) missing.push({ instance: credible, sinceUs: nowUs });
    return false;
  }
}
