/**
 * The UPGRADEs that a new cluster's leader proposes before anything else (protocol section 9). They are not in the queue, so no leader is
 * blamed for them.
 *
 * Invariants
 * 1. The next one follows from the level in force, so restarts, empty batches and leader changes do not end the series.
 * 2. It cannot keep clients waiting for ever: if fewer than Q members know a level, a correct one that does not will lead, and serve them.
 */
import { upgradeIn } from "../../../protocol/ordering/administration.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { CoreContext } from "../state/context.ts";

type Context = Pick<CoreContext, "foundingUpgrades" | "level" | "levelNewest">;

export class Founding {
  readonly #context: Context;
  /** By the level that each raises to. */
  readonly #upgrades: Map<number | undefined, Request>;

  constructor(context: Context) {
    this.#context = context;
    this.#upgrades = new Map(context.foundingUpgrades.map((request) => [upgradeIn(request)?.level, request]));
  }

  get next(): Request | null {
    const { level, levelNewest } = this.#context;
    if (this.#upgrades.size === 0 || level() >= levelNewest) return null;
    return this.#upgrades.get(level() + 1) ?? null;
  }

  /** Any other request ends the series: a cluster that is in use is upgraded only by its administrators. */
  decided([first]: readonly Request[]): void {
    if (!first || this.#upgrades.size === 0) return;
    if (this.#upgrades.get(upgradeIn(first)?.level)?.digest !== first.digest) this.#upgrades.clear();
  }
}
