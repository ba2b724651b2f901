/**
 * Executes a MOVE (protocol section 5, "Moving the leader"). Success means that it is valid, not that the leader
 * changed.
 */
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { type AdministrationResult, administrationRefused } from "../../../protocol/ordering/administration.ts";
import { decodeMove, moveFault } from "../../../protocol/ordering/move.ts";
import type { ReplicaId, View } from "../../../protocol/ordering/view.ts";

/** `leader` is null if the statement is refused. */
export function judgeMove(view: View, body: Uint8Array): { result: AdministrationResult; leader: ReplicaId | null } {
  const leader = decoded(() => decodeMove(body));
  if (isRejection(leader)) {
    return { result: administrationRefused("INVALID_ARGUMENT", "the bytes name no replica"), leader: null };
  }
  const fault = moveFault(view, leader);
  if (fault !== null) return { result: administrationRefused("REFUSED", fault), leader: null };
  return { result: { type: "executed" }, leader };
}
