/** Determines the leader from the gateways' hints (protocol section 3, "Collected replies"). */
import { leaderOf, type ReplicaId } from "../../protocol/ordering/view.ts";
import type { Replicas } from "../connections/replicas.ts";
import { credibleMaximum } from "../requests/quorum.ts";

/** The leader of the highest regency that a weak quorum reports. Null until a quorum has reported. */
export function reportedLeader({ view, connections }: Pick<Replicas, "view" | "connections">): ReplicaId | null {
  const regencies = connections.flatMap(({ ready, collectorHint: hint }) =>
    ready && hint?.view === view.id ? [hint.regency] : [],
  );
  return regencies.length < view.quorum ? null : leaderOf(view, credibleMaximum(view, regencies), 0);
}
