/**
 * What a replica still does while its disk is full (protocol section 8). Such a replica behaves as if its disk never completed a
 * write, so it sends no message that must wait for a write. It still decides and executes the batches that its journal already holds. So if
 * a quorum has journaled a batch, a quorum can also answer reads that must see this batch. The replica with the full disk requests nothing
 * from the others.
 */
import type { Effect } from "../consensus/state/contract.ts";

export function possibleOnFullDisk(effect: Effect): boolean {
  switch (effect.type) {
    case "verify":
    case "decide":
    case "durable":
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
