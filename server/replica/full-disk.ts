/**
 * The effects that a replica still performs on a full disk (protocol section 8). It acts as if no write ever completed, so it sends
 * nothing that must wait for one, and it requests nothing. It still decides and executes what its journal holds, so a
 * batch that a quorum has journaled is seen by a quorum of reads.
 */
import type { Effect } from "../consensus/state/contract.ts";

export function possibleOnFullDisk(effect: Effect): boolean {
  switch (effect.type) {
    case "verify":
    case "decide":
    case "durable":
    case "equivocated":
    case "throttle":
    case "wake":
      return true;
    case "send":
    case "broadcast": {
      const { type } = effect.message;
      return type === "STATUS" || type === "WRITE" || type === "ACCEPT";
    }
    default:
      return false;
  }
}
