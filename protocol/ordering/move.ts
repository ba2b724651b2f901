/** The body of a MOVE, with which administrators choose the leader (protocol section 5, "Moving the leader"). */
import { decodeU32, encodeU32 } from "../base/layout.ts";
import { memberOf, type ReplicaId, type View } from "./view.ts";

export const encodeMove = encodeU32;
export const decodeMove = decodeU32;

/**
 * Why this replica cannot be made the leader, or null. Replicas must agree on the texts, so changing them needs a new
 * level.
 */
export function moveFault(view: View, leader: ReplicaId): string | null {
  if (view.rotation > 0) return "the members of this cluster lead in turn, so none can be chosen";
  if (memberOf(view, leader)) return null;
  return `replica ${leader} is not a member; the members are ${view.members.map(({ id }) => id).join(", ")}`;
}
