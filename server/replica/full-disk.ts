/**
 * The effects that a replica still performs on a full disk (protocol section 8). It sends nothing that depends on a
 * write, and fetches nothing. It still executes what its journal holds, so reads see every batch that a quorum has
 * journaled.
 */
import type { Effect } from "../consensus/state/contract.ts";

export function possibleOnFullDisk(effect: Effect): boolean {
  switch (effect.type) {
    case "verify":
    case "decide":
    case "durable":
    case "equivocated":
    case "probeDisk":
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
