/**
 * Why a replica suspects the acting leader (protocol section 5, "Reasons and timers"). Logs and metrics show these
 * codes.
 */

export type Reason =
  | "BACKSTOP_OVERDUE"
  | "NO_SYNC"
  | "REQUEST_OVERDUE"
  | "PROPOSAL_OVERDUE"
  | "BATCH_OVERDUE"
  | "INCLUSION_OVERDUE"
  | "REQUEST_UNPROVEN"
  | "SLOW_LEADER"
  | "LEADER_DOWN"
  | "LEADER_SILENT"
  | "PROPOSE_INVALID";
