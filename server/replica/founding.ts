/**
 * The UPGRADEs that a new cluster's leader proposes before anything else (protocol section 9). They are not in the
 * queue, so no leader is blamed for them.
 *
 * Invariants
 * 1. The next one follows from the executed state alone, so restarts, empty batches and leader changes do not end the
 *    series.
 * 2. A cluster that has been used is upgraded only by its administrators.
 * 3. Clients do not wait for ever. The next one is never refused, and if fewer than Q members know its level, a correct
 *    one that does not will lead, and serve them.
 */
import { upgradeIn } from "../../protocol/ordering/administration.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import type { Executor } from "../service/executor.ts";

type Executed = Pick<Executor, "governed" | "view" | "level" | "levelNewest">;

/** Returns a function that gives the UPGRADE to propose now, or null. */
export function followFounding(upgrades: readonly Request[], executor: Executed): () => Request | null {
  const byLevel = new Map(upgrades.map((request) => [upgradeIn(request)?.level, request]));
  return () => {
    const { level } = executor;
    const next = level < executor.levelNewest ? byLevel.get(level + 1) : undefined;
    if (!next || executor.governed.hasServedClients || executor.view.id > 0) return null;
    // An UPGRADE's number is its level. A higher number is another statement's, or that of an UPGRADE which a faulty
    // leader ordered early.
    return executor.governed.statements.number <= level ? next : null;
  };
}
