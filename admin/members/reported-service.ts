/** Tells which service a cluster runs. Another service may crash on a store command, so none is sent to it unasked. */
import { FOUNDING_LEVEL, SINCE } from "../../protocol/base/levels.ts";
import { type View, weakQuorumOf } from "../../protocol/ordering/view.ts";
import type { ReportedStatus } from "../../protocol/status.ts";

/** Null unless a weak quorum agrees, so that faulty members can neither provoke store commands nor prevent them. */
export function identifyService(
  sizes: Pick<View, "f" | "mode">,
  reports: readonly { readonly status: ReportedStatus | null }[],
): "store" | "other" | null {
  const claims = reports.map(({ status }) => status && claimIn(status));
  const count = (service: string): number => claims.filter((claim) => claim === service).length;
  return (["store", "other"] as const).find((service) => count(service) >= weakQuorumOf(sizes)) ?? null;
}

function claimIn({ service, history, level = FOUNDING_LEVEL }: ReportedStatus): string | null {
  if (service !== undefined) return service;
  // Releases up to 0.7.0 do not name their service, but from level 2 on the store reports its history.
  if (history) return "store";
  return level >= SINCE.store ? "other" : null;
}
