/**
 * Scripted attacks on one rule each, for what random schedules would seldom reach. Each is seeded and must pass with
 * every seed; test/mutations/ shows which bugs they find.
 */
import { clocksJumpBothWays, clocksSetBack, leaderPushesTime } from "./clocks.ts";
import { crashMode } from "./crash-mode.ts";
import { equivocation } from "./equivocation.ts";
import { falseHistory } from "./false-history.ts";
import { falseSynchronization } from "./false-synchronization.ts";
import { forgetting } from "./forgetting.ts";
import { lateVerification } from "./late-verification.ts";
import { lostRegencies } from "./lost-regencies.ts";
import { lyingProposer } from "./lying-proposer.ts";
import { oldRegencies } from "./old-regencies.ts";
import { reads } from "./reads.ts";
import { regencyClaims } from "./regency-claims.ts";
import { repairs } from "./repairs.ts";
import { replayedRequests } from "./replayed-requests.ts";
import { rights } from "./rights.ts";
import { slowNetwork } from "./slow-network.ts";
import { unservableRecord } from "./unservable-record.ts";
import { votesBeforeTheJournal } from "./votes-before-the-journal.ts";

export const ATTACKS: Readonly<Record<string, (seed: number) => void>> = {
  "clocks jump both ways": clocksJumpBothWays,
  "clocks set back": clocksSetBack,
  "crash mode": crashMode,
  equivocation,
  "false history": falseHistory,
  "false synchronization": falseSynchronization,
  forgetting,
  "late verification": lateVerification,
  "leader pushes time": leaderPushesTime,
  "lost regencies": lostRegencies,
  "lying proposer": lyingProposer,
  "old regencies": oldRegencies,
  reads,
  "regency claims": regencyClaims,
  repairs,
  "replayed requests": replayedRequests,
  rights,
  "slow network": slowNetwork,
  "unservable record": unservableRecord,
  "votes before the journal": votesBeforeTheJournal,
};

/** All of them with this seed. @throws Violation, Stall, or whatever the code under test throws. */
export function runTargeted(seed: number): void {
  for (const attack of Object.values(ATTACKS)) attack(seed);
}
