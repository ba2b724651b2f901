/**
 * UPGRADEs that are not proposed any more (protocol section 9.4). One whose level too few members know blocks all
 * decisions, so timestamps stand still and it would never expire. So it is also overdue once it has waited here for as
 * long as an UPGRADE is valid.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { PENDING_STATEMENTS_MAX, UPGRADE_VALID_MS } from "../../../protocol/base/limits.ts";
import { upgradeIn } from "../../../protocol/ordering/administration.ts";
import type { Request } from "../../../protocol/ordering/request.ts";

export class OverdueUpgrades {
  readonly #seenUs = new Map<Digest, number>();

  /** `nowMs` is the clock, or the timestamp of the batch that would hold the request. */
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
