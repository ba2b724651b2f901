/**
 * Finds the UPGRADEs that this replica does not propose any more, because they are overdue (protocol section 9.4). Normally an
 * UPGRADE expires when the timestamps of batches pass its last valid time. But if too few members know its level, it is never decided. Then
 * no other batch is decided either, the timestamps stand still, and the UPGRADE would never expire. So an UPGRADE is also overdue if it has
 * waited at this replica for as long as an UPGRADE is valid.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { PENDING_STATEMENTS_MAX, UPGRADE_VALID_MS } from "../../../protocol/base/limits.ts";
import { upgradeIn } from "../../../protocol/ordering/administration.ts";
import type { Request } from "../../../protocol/ordering/request.ts";

export class OverdueUpgrades {
  /** The time at which this replica first saw each UPGRADE, the oldest first. */
  readonly #seenUs = new Map<Digest, number>();

  /**
   * Returns true if the request is an overdue UPGRADE, and false for all other requests. `nowMs` is the time on the clock, or the timestamp
   * of the batch that would contain the request.
   */
  has(request: Request, { nowUs, nowMs }: { readonly nowUs: number; readonly nowMs: number }): boolean {
    const upgrade = upgradeIn(request);
    if (upgrade === null) return false;
    const seenUs = this.#seenUs.get(request.digest);
    if (seenUs === undefined) this.#remember(request.digest, nowUs);
    return upgrade.signed.notAfterMs < nowMs || nowUs - (seenUs ?? nowUs) > UPGRADE_VALID_MS * 1_000;
  }

  #remember(digest: Digest, nowUs: number): void {
    const [oldest] = this.#seenUs.keys();
    if (oldest !== undefined && this.#seenUs.size >= PENDING_STATEMENTS_MAX) this.#seenUs.delete(oldest);
    this.#seenUs.set(digest, nowUs);
  }
}
