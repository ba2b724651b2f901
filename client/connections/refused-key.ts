/** Distinguishes a revoked key from an outage. */
import type { View } from "../../protocol/ordering/view.ts";
import type { ReplicaState } from "./replicas.ts";

/** True if the replicas that refuse the key include a correct one, and the rest cannot form a quorum. */
export function isKeyRefused(states: readonly ReplicaState[], view: Pick<View, "quorum" | "weakQuorum">): boolean {
  const refusing = states.filter(({ fault }) => fault?.definite && fault.code === "REFUSED").length;
  return refusing >= view.weakQuorum && states.length - refusing < view.quorum;
}
