/** Tells which service a cluster runs. Another service may crash on a store command, so none is sent to it unasked. */
import { type View, weakQuorumOf } from "../../protocol/ordering/view.ts";
import type { ReportedStatus } from "../../protocol/status.ts";

/** Null unless a weak quorum agrees, so that faulty members can neither provoke store commands nor prevent them. */
export function identifyService(
  sizes: Pick<View, "f" | "mode">,
  reports: readonly { readonly status: ReportedStatus | null }[],
): "store" | "other" | null {
  const claims = reports.map(({ status }) => status?.service);
  const count = (service: string): number => claims.filter((claim) => claim === service).length;
  return (["store", "other"] as const).find((service) => count(service) >= weakQuorumOf(sizes)) ?? null;
}
