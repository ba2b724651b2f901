/** Switches off the early reasons for a leader change, to show that the bounds do not depend on them. */
import { PreVote } from "../../../server/consensus/leader-change/pre-vote.ts";

const DEADLINES = new Set(["BACKSTOP_OVERDUE", "NO_SYNC", "REQUEST_OVERDUE", "PROPOSAL_OVERDUE", "BATCH_OVERDUE"]);

/** Affects every replica in this process until `run` has settled. */
export async function withDeadlinesOnly<T>(run: () => Promise<T>): Promise<T> {
  const { suspect } = PreVote.prototype;
  PreVote.prototype.suspect = function (this: PreVote, reason, ...rest): void {
    if (DEADLINES.has(reason)) suspect.call(this, reason, ...rest);
  };
  try {
    return await run();
  } finally {
    PreVote.prototype.suspect = suspect;
  }
}
