/** Classifies the inputs of a voting round, for which the driver saves a pass of the event loop. */
import type { Input } from "../consensus/state/contract.ts";

export function advancesRound(input: Input): boolean {
  if (input.type === "message") return input.message.type === "PROPOSE" || isVote(input);
  return input.type === "verified" || input.type === "journaled";
}

export function isVote(input: Input): boolean {
  return input.type === "message" && (input.message.type === "WRITE" || input.message.type === "ACCEPT");
}
