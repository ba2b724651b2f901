/** Builds the parts that send to clients. The driver calls them itself, and lends some to the intake. */
import type { IntakeCounts, IntakeParts, ServingReplica } from "./intake-contract.ts";
import { ReadPauses } from "./read-pauses.ts";
import { ReadScheduler } from "./read-scheduler.ts";
import { Refusals } from "./refusals.ts";
import { Replies } from "./replies.ts";
import { Watches } from "./watches/watches.ts";

export interface Answering {
  readonly counts: IntakeCounts;
  readonly replies: Replies;
  readonly refusals: Refusals;
  readonly watches: Watches;
  readonly reads: ReadScheduler;
}

export function buildAnswering(parts: IntakeParts, replica: ServingReplica): Answering {
  const counts: IntakeCounts = { admitted: 0, unordered: 0, repeated: 0, busy: 0, shed: 0, refused: 0 };
  const replies = new Replies(parts, replica);
  const refusals = new Refusals(parts, replies, counts);
  // Reads and watches share one allowance of time for each account.
  const pauses = new ReadPauses(parts.clock, (account) => replica.core.servesOthersThan(account));
  const watches = new Watches(parts, replica, replies, pauses);
  const reads = new ReadScheduler(parts, replica, { counts, replies, refusals, watches, pauses });
  return { counts, replies, refusals, watches, reads };
}
